//! What the restore of one repository must do besides pushing, or refuse, because of the plugin that it belongs to.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use gossamer_server::backup::SnapshotEntry;
use reqwest::Method;
use serde_json::json;

use super::order::MARKS;
use crate::api::Api;
use crate::command::managed::Managed;
use crate::command::repo::catalog::search;
use crate::command::repo::keep::check_for_old_images;
use crate::command::transfer::resolve;

pub(super) async fn check(api: &Api, entries: &[SnapshotEntry]) -> anyhow::Result<()> {
    for repository in entries.iter().map(|entry| &entry.repository).collect::<BTreeSet<_>>() {
        check_for_old_images(api, repository, true).await?;
    }
    let parts: BTreeSet<_> = entries.iter().filter_map(|entry| entry.repository.rsplit_once('/')).collect();
    for (owner, part) in parts {
        ensure!(
            !owner.starts_with("artifacts/jobs/"),
            "the jobs of {owner} would run with your rights in place of their deployer's: use `gossamer job deploy`"
        );
        if part == MARKS
            && let Some(present) = search(api, owner).await?.remove(owner)
        {
            ensure!(
                present.iter().any(|part| part.as_str().ends_with(MARKS)),
                "{owner} was a snapshot, and what it has now would become a part of that: delete it first"
            );
        }
    }
    Ok(())
}

/// Leaves out each summary that would replace a signed one. That may list later refs, and nobody here can sign another.
pub(super) async fn sparing_signed_summaries(
    api: &Api,
    mut entries: Vec<SnapshotEntry>,
) -> anyhow::Result<Vec<SnapshotEntry>> {
    let is_summary = |entry: &SnapshotEntry| {
        entry.repository.starts_with("artifacts/ostree/")
            && matches!(entry.tag.as_deref(), Some("summary" | "summary.sig"))
    };
    let parts: BTreeSet<_> =
        entries.iter().filter(|entry| is_summary(entry)).map(|entry| entry.repository.clone()).collect();
    for part in parts {
        if resolve(api, &part, "summary").await?.is_some()
            && resolve(api, &part, "summary.sig").await?.is_some()
        {
            entries.retain(|entry| entry.repository != part || !is_summary(entry));
        }
    }
    Ok(entries)
}

/// Has the summaries list the refs that were there and those that were restored. That of a snapshot cannot change.
pub(super) async fn summarise(api: &Api, restored: &BTreeSet<String>) -> anyhow::Result<()> {
    let owners: BTreeSet<_> = restored.iter().filter_map(|part| Some(part.rsplit_once('/')?.0)).collect();
    for owner in owners {
        if owner.starts_with("artifacts/ostree/") && !restored.contains(&format!("{owner}/{MARKS}")) {
            let repository = Managed::new(api, "ostree", owner);
            let summarised = repository.call(Method::POST, "/summary", json!({})).await;
            summarised.with_context(|| format!("the summary of {owner} may lack refs"))?;
        }
    }
    Ok(())
}
