//! Keeps the path of an upstream's URL, which may have a token, from those who read a repository's parts directly.

use gossamer_oci::{Reference, RepositoryName};
use gossamer_policy::parts::Part;
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_base::origins::shortened;
use gossamer_server_gateway::settings;

use crate::http::v2::Call;
use crate::http::v2::error::Failure;

/// How the annotations end in which mirrors keep their settings, and the outcome of their last sync.
const OF_MIRRORS: [&str; 2] = [".properties", ".sync"];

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
    if shortened(&text, None) == text {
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
        Some(_) | None => false,
    };
    if has_url { require_configure(call, stored).await } else { Ok(()) }
}

/// An upstream's indexes link to its files.
pub(super) async fn require_blob(call: &Call<'_>, stored: &RepositoryName) -> Result<(), Failure> {
    let part = part(call, stored).filter(|part| part.is_index() || has_settings(part, stored));
    match part.filter(|_| is_direct(call, stored)) {
        Some(part) if settings::upstream_start(call.registry(), &part).await?.is_some() => {
            require_configure(call, stored).await
        }
        Some(_) | None => Ok(()),
    }
}

/// The gateway shortens what a plugin answers.
fn is_direct(call: &Call<'_>, stored: &RepositoryName) -> bool {
    stored.as_str().starts_with("artifacts/")
        && !matches!(call.principal, Principal::Plugin(_) | Principal::Core)
}

fn part(call: &Call<'_>, stored: &RepositoryName) -> Option<Part> {
    call.state.guard.access()?.part(stored)
}

fn has_settings(part: &Part, stored: &RepositoryName) -> bool {
    part.settings().is_some_and(|(of_settings, _)| of_settings == *stored)
}

async fn require_configure(call: &Call<'_>, stored: &RepositoryName) -> Result<(), Failure> {
    let Some(access) = call.state.guard.access() else { return Ok(()) };
    let whole = part(call, stored).map(|part| part.repository);
    let whole = whole.or_else(|| gossamer_events::owner_key(stored).parse().ok());
    let holder = call.user().holder();
    let checked = access.require_configure(&holder, Action::Update, whole.as_ref().unwrap_or(stored)).await;
    call.refuse(
        checked.map_err(|missing| Box::new(missing.needed_to("read what has the URL of its upstream"))),
    )
    .await
}
