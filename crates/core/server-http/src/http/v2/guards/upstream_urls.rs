//! Keeps the path of an upstream's URL, which may have a token, from those who read a repository's parts directly.

use gossamer_oci::{Reference, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_server_access::access::{Missing, Principal, Purpose};
use gossamer_server_base::origins::shortened;
use gossamer_server_gateway::settings;
use gossamer_settings::Setting;

use crate::http::v2::Call;
use crate::http::v2::error::Failure;

/// How the annotations end in which mirrors keep their settings, and the outcome of their last sync.
const OF_MIRRORS: [&str; 2] = [".properties", ".sync"];

/// The part in which the host of formats keeps the indexes of an upstream.
const OF_INDEXES: &str = "/upstream.index";

/// The parts in which the bundled formats keep settings, and what has come from an upstream.
const WITH_URLS: [&str; 4] = ["/settings", "/simple.index", "/upstream", OF_INDEXES];

pub(super) async fn require_manifest(
    call: &Call<'_>,
    stored: &RepositoryName,
    reference: &Reference,
) -> Result<(), Failure> {
    if !is_direct(call, stored) {
        return Ok(());
    }
    let Ok(found) = call.registry().manifest(stored, reference).await else { return Ok(()) };
    let text = String::from_utf8_lossy(&found.content);
    if shortened(&text) == text {
        return Ok(());
    }
    let is_of_mirror =
        |key: &String| key.starts_with("dev.gossamer.") && OF_MIRRORS.iter().any(|end| key.ends_with(end));
    let has_url = match part(call, stored) {
        _ if found.manifest.annotations().keys().any(is_of_mirror) => true,
        Some(part) if has_settings(&part, stored) => true,
        Some(part) if part.is_fetched() => {
            settings::upstream_start(call.registry(), &part).await?.is_some_and(|start| text.contains(&start))
        }
        Some(_) => false,
        None => is_undeclared(call, stored),
    };
    if has_url { require_configure(call, stored).await } else { Ok(()) }
}

/// For the document of a record's section. One that cannot be read may have anything.
pub(in crate::http::v2) async fn require_document(
    call: &Call<'_>,
    stored: &RepositoryName,
    setting: &Setting,
) -> Result<(), Failure> {
    let text = serde_json::json!(setting).to_string();
    if matches!(setting, Setting::Unreadable(_)) || shortened(&text) != text {
        return require_configure(call, stored).await;
    }
    Ok(())
}

/// An upstream's indexes link to its files.
pub(super) async fn require_blob(call: &Call<'_>, stored: &RepositoryName) -> Result<(), Failure> {
    if !is_direct(call, stored) {
        return Ok(());
    }
    if stored.as_str().ends_with(".index") && is_undeclared(call, stored) {
        return require_configure(call, stored).await;
    }
    let part = part(call, stored).filter(|part| {
        part.is_index() || stored.as_str().ends_with(OF_INDEXES) || has_settings(part, stored)
    });
    match part {
        Some(part) if settings::upstream_start(call.registry(), &part).await?.is_some() => {
            require_configure(call, stored).await
        }
        Some(_) | None => Ok(()),
    }
}

/// Whoever makes a snapshot can read its settings, and those are the source's.
pub(in crate::http::v2) async fn check_snapshot(
    call: &Call<'_>,
    stored: &RepositoryName,
) -> Result<(), Box<Missing>> {
    let snapshot = call.delegated.filter(|delegated| delegated.purpose() == Purpose::Snapshot);
    let Some(snapshot) = snapshot else { return Ok(()) };
    let Some(source) = part(call, stored).filter(|part| part.repository != *snapshot.repository()) else {
        return Ok(());
    };
    if settings::upstream_start(call.registry(), &source).await.is_ok_and(|start| start.is_none()) {
        return Ok(());
    }
    call.check_configure(stored)
        .await
        .map_err(|missing| Box::new(missing.needed_to("copy the URL of its upstream")))
}

/// The gateway shortens what a repository's own plugin answers.
fn is_direct(call: &Call<'_>, stored: &RepositoryName) -> bool {
    stored.as_str().starts_with("artifacts/")
        && *call.principal != Principal::Core
        && stored.plugin().map(Principal::Plugin).as_ref() != Some(call.principal)
}

/// Without its plugin, only the name tells what a part is.
fn is_undeclared(call: &Call<'_>, stored: &RepositoryName) -> bool {
    part(call, stored).is_none() && WITH_URLS.iter().any(|end| stored.as_str().ends_with(end))
}

fn part(call: &Call<'_>, stored: &RepositoryName) -> Option<Part> {
    call.state.guard.access()?.part(stored)
}

fn has_settings(part: &Part, stored: &RepositoryName) -> bool {
    part.settings().is_some_and(|(of_settings, _)| of_settings == *stored)
}

async fn require_configure(call: &Call<'_>, stored: &RepositoryName) -> Result<(), Failure> {
    let checked = call.check_configure(stored).await;
    call.refuse(
        checked.map_err(|missing| Box::new(missing.needed_to("read what has the URL of its upstream"))),
    )
    .await
}
