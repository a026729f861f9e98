//! Brings what another Gossamer has set for images: groups, caches and immutable tags. They are not in its content.

use anyhow::{Context as _, ensure};
use gossamer_guards::{Reach, Scope};
use gossamer_server::api::calls;
use gossamer_server::api::{RepositoryResource, Resources};
use serde_json::json;

use super::Work;
use super::gossamer::Peer;
use super::report::Report;
use crate::api::Api;
use crate::command::repo::resource::is_stored;
use crate::command::resource::{Fields, Resource};

/// `named` are the repositories to which the import is limited.
pub(super) async fn bring(
    source: &Peer<'_>,
    target: &Api,
    works: &[Work],
    named: &[String],
    report: &mut Report,
) -> anyhow::Result<()> {
    let images: Vec<_> =
        works.iter().map(|work| work.repository.as_str()).filter(|it| is_of_images(it)).collect();
    if images.is_empty() {
        return Ok(());
    }
    let Some(listed) = source.ask("repository-settings", &[]).await? else {
        let warning = "the source does not show its groups, caches and immutable tags to this login";
        report.warnings.push(warning.to_owned());
        return Ok(());
    };
    let listed: Resources =
        serde_json::from_value(listed).context("the source is newer than this program")?;
    for there in listed.repositories.iter().filter(|there| is_of_images(&there.name)) {
        if !named.is_empty() && !images.iter().any(|image| covers(&there.name, image)) {
            continue;
        }
        // It would delete what the source has kept for its use there.
        if there.keep.is_some() {
            report
                .warnings
                .push(format!("{} has a clean-up in the source: see `gossamer repo keep`", there.name));
        }
        if let Err(error) = copy(target, there).await {
            report.fail(
                &there.name,
                &error.context("cannot copy its settings; set them with `gossamer repo set`"),
            );
        }
    }
    Ok(())
}

fn is_of_images(name: &str) -> bool {
    !matches!(Scope::of(name).reach(), Reach::Format(_) | Reach::Formats)
}

fn covers(name: &str, image: &str) -> bool {
    match Scope::of(name) {
        Scope::Pattern(pattern) => gossamer_guards::names_repository(pattern, image),
        Scope::Repository(name) => format!("{image}/").starts_with(&format!("{name}/")),
        Scope::Team(_) => false,
    }
}

/// Settings that the target has stay as they are.
async fn copy(target: &Api, there: &RepositoryResource) -> anyhow::Result<()> {
    if there.settings.is_empty() && there.upstream.is_none() {
        return Ok(());
    }
    let resource = Resource::new(target, calls::REPOSITORY_SETTINGS, &there.name);
    let mut here: Fields = resource.read().await?.typed;
    let has_all = there
        .settings
        .iter()
        .all(|(key, value)| here.get("settings").and_then(|it| it.get(key)) == Some(value));
    if has_all && (there.upstream.is_none() || here.contains_key("upstream")) {
        return Ok(());
    }
    ensure!(!is_stored(&here), "it has others here");
    here.insert("settings".to_owned(), json!(there.settings));
    // Which networks it may reach is for this registry's administrator to say, and the source shows no password.
    here.extend(
        there.upstream.as_ref().map(|upstream| ("upstream".to_owned(), json!({ "url": upstream.url }))),
    );
    resource.replace(&here).await.map(drop)
}
