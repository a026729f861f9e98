//! Lists and deletes repositories as users know them: a plugin stores each of its own in several OCI repositories.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use gossamer_events::owner_key;
use gossamer_oci::RepositoryName;
use gossamer_server::api::calls;
use reqwest::Method;
use serde_json::json;

use super::resource::{is_prefix, is_stored};
use super::settings::find_resource;
use crate::api::Api;
use crate::cli::Output;
use crate::command::managed::Managed;
use crate::exit::{Class, Failure};
use crate::{names, print};

/// The plugins that have Beskar's call for deleting a repository. To another, that request could mean a file.
const DELETING: [&str; 4] = ["static", "yum", "ostree", "mirror"];

/// How long a plugin has to show that it is a package format.
const PROBE_MAX: Duration = Duration::from_secs(10);

/// The repositories whose names contain the words, each with the OCI repositories that store it.
pub(in crate::command) async fn search(
    api: &Api,
    words: &str,
) -> anyhow::Result<BTreeMap<String, Vec<RepositoryName>>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for part in names::search(api, words).await? {
        // The marks of a snapshot of images are a part of it, as those of a plugin's are.
        let repository = owner_key(&part).trim_end_matches("/gossamer.snapshot").to_owned();
        found.entry(repository).or_default().push(part);
    }
    Ok(found)
}

fn format(parts: &[RepositoryName]) -> String {
    parts.first().and_then(RepositoryName::plugin).map_or("oci".to_owned(), |plugin| plugin.to_string())
}

pub(super) async fn list(api: &Api, words: &[String], output: Output) -> anyhow::Result<()> {
    let found = search(api, &words.join(" ")).await?;
    let mut known: Vec<_> = found.values().filter_map(|parts| parts.first().cloned()).collect();
    names::retain_known(api, &mut known).await?;
    let formats: BTreeSet<_> =
        known.iter().filter_map(RepositoryName::plugin).map(|plugin| plugin.to_string()).collect();
    let mut described = Vec::new();
    let mut rows = Vec::new();
    for (name, parts) in &found {
        let (format, short) = match formats.get(&format(parts)) {
            Some(format) => (format.as_str(), names::short(name)),
            None => ("oci", name.as_str()),
        };
        // Where an image has the short name, only the long one leads to the format's repository.
        let shown = if found.contains_key(short) { name.as_str() } else { short };
        described.push(json!({ "name": name, "short_name": short, "format": format }));
        rows.push([shown.to_owned(), format.to_owned()]);
    }
    rows.sort();
    match output {
        Output::Json => print::json(&json!({ "repositories": described }))?,
        Output::Text => print::table(["NAME", "FORMAT"], &rows),
    }
    Ok(())
}

pub(super) async fn delete(api: &Api, given: &str, is_confirmed: bool) -> anyhow::Result<()> {
    let mut found = search(api, given).await?;
    let name = names::existing(given, |name| found.contains_key(name));
    let name = name.as_str();
    let Some(mut parts) = found.remove(name) else {
        if let Some(advice) = advice_without_content(api, name).await? {
            bail!(
                Failure::new(Class::NotFound, format!("{name} has only settings, and no images of its own"))
                    .advise(advice)
            );
        }
        // `go/main` is also a part of `artifacts/cargo/main`.
        let is_alike = |like: &&String| format!("/{like}").contains(&format!("/{name}"));
        let advice = found
            .keys()
            .find(is_alike)
            .map_or("See `gossamer ls`.".to_owned(), |like| format!("Did you mean {}?", names::short(like)));
        bail!(
            Failure::new(Class::NotFound, format!("there is no repository {name} that you may pull"))
                .advise(advice)
        );
    };
    ensure!(
        format(&parts) != "jobs",
        "{given} is a project, whose jobs would keep running: use `gossamer job delete` instead"
    );
    // Who may pull only some parts does not see the others, and would be told that all are deleted.
    api.find(api.request_with(calls::BROWSE_TAGS.of(name), &Default::default())).await?;
    if !is_confirmed {
        confirm(given, &format!("Delete {given} with everything in it?"))?;
    }
    let format = format(&parts);
    if DELETING.contains(&&*format) {
        let everything = json!({ "repository": name, "delete_files": true, "delete_packages": true });
        let path = format!("/artifacts/{format}/api/v1/repository");
        // A plugin does not know a repository that has only blobs, and may itself be gone.
        if api.find(api.request(Method::DELETE, &path).json(&everything)).await?.is_some() {
            return require_gone(api, name).await;
        }
    } else if parts.iter().any(|part| part.plugin().is_some()) {
        let repository = Managed::new(api, &format, name);
        if is_of_format(&repository).await {
            let deleted = repository.call(Method::DELETE, "", json!({})).await;
            deleted
                .with_context(|| format!("cannot delete all of {given}; check its packages and settings"))?;
            return require_gone(api, name).await;
        }
    }
    // Otherwise pypi would write its index again, and a plugin would look up the deleted names at its upstream.
    parts.sort_by_key(|part| !["/simple.index", "/settings"].iter().any(|end| part.as_str().ends_with(end)));
    for (done, part) in parts.iter().enumerate() {
        let deleted = api.find(api.request_of(calls::DELETE_REPOSITORY.of(part.as_str()))).await;
        deleted
            .with_context(|| format!("cannot delete {part}; {done} of {} parts are deleted", parts.len()))?;
    }
    require_gone(api, name).await
}

/// How to be rid of a name that has settings and stores nothing. None for any other.
async fn advice_without_content(api: &Api, name: &str) -> anyhow::Result<Option<String>> {
    if name.starts_with("artifacts/") {
        return Ok(None);
    }
    let Some(stored) = find_resource(api, name).await?.filter(is_stored) else { return Ok(None) };
    Ok(Some(if stored.contains_key("upstream") {
        format!("End the cache with `gossamer repo set {name} --no-upstream`.")
    } else if is_prefix(&stored) {
        format!("End the group with `gossamer repo set {name} --remove --include MEMBER` for its members.")
    } else {
        format!("`gossamer repo show {name}` lists them, and `repo set --remove` takes them away.")
    }))
}

/// Whether pypi or a package format answers for it. The name does not tell: a plugin called npm may be the user's own.
async fn is_of_format(repository: &Managed<'_>) -> bool {
    let has = async |what, query: &[(&str, &str)], key: &str| {
        repository.read_of_format(what, query).await.is_ok_and(|answer| answer.get(key).is_some())
    };
    let both =
        async { has("settings", &[], "revision").await && has("packages", &[("limit", "1")], "total").await };
    tokio::time::timeout(PROBE_MAX, both).await.unwrap_or(false)
}

async fn require_gone(api: &Api, name: &str) -> anyhow::Result<()> {
    ensure!(!is_there(api, name).await?, "something has written to {name} meanwhile: repeat the command");
    Ok(())
}

/// Whether any part of the repository is stored. `name` is in full.
pub(super) async fn is_there(api: &Api, name: &str) -> anyhow::Result<bool> {
    Ok(search(api, name).await?.contains_key(name))
}

pub(in crate::command) fn confirm(name: &str, question: &str) -> anyhow::Result<()> {
    ensure!(
        std::io::stdin().is_terminal(),
        "deleting {name} needs a confirmation: repeat the command with --yes"
    );
    eprint!("{question} [y/N] ");
    let answer = std::io::stdin().lines().next().transpose()?.unwrap_or_default();
    ensure!(["y", "yes"].contains(&&*answer.trim().to_lowercase()), "nothing was deleted");
    Ok(())
}

/// The bundled formats whose repositories can be nested.
const NESTING_FORMATS: [&str; 5] = ["mirror", "ostree", "pypi", "static", "yum"];

/// Whether `name` is a format's repository below another, by the OCI repositories that are `stored`. The OCI repository of
/// that very name is then a part of its parent, such as a project of pypi, and does not belong to it.
pub(in crate::command) fn is_nested_repository<'a>(
    name: &str,
    mut stored: impl Iterator<Item = &'a str>,
) -> bool {
    let placed = name.strip_prefix("artifacts/").and_then(|rest| rest.split_once('/'));
    let is_nested =
        placed.is_some_and(|(plugin, path)| NESTING_FORMATS.contains(&plugin) && path.contains('/'));
    is_nested && stored.any(|part| part.rsplit_once('/').is_some_and(|(repository, _)| repository == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_format_that_nests_has_nested_repositories() {
        for (name, is_nested) in [
            ("artifacts/pypi/shop/lib", true),
            ("artifacts/yum/shop/packages", true),
            ("artifacts/yum/shop", false),
            ("artifacts/acme/team/tool", false),
        ] {
            let below = format!("{name}/files");
            assert_eq!(is_nested_repository(name, [name, &below].into_iter()), is_nested, "{name}");
        }
    }
}
