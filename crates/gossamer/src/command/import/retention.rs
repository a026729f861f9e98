//! Keeps the settings of `repo keep` from deleting, in silence, what the target had or what was imported.

use std::collections::{BTreeMap, HashSet};

use gossamer_sdk::layout::name_tag;
use reqwest::Method;
use serde_json::{Value, json};

use super::copy::Copier;
use super::{Item, Work};
use crate::command::answer::items;
use crate::command::managed::Managed;
use crate::command::repo::keep::check_for_old_images;
use crate::exit::{Class, Failure};

pub(super) const PART: &str = "/gossamer.retention";
const TAG: &str = "retention";

/// A warning, if `part` has a setting that must not be copied.
pub(super) async fn objection(copier: &Copier<'_>, part: &str) -> anyhow::Result<Option<String>> {
    check_for_old_images(copier.target, part, true).await?;
    let Some(repository) = part.strip_suffix(PART).and_then(|owner| managed(copier, owner)) else {
        return Ok(None);
    };
    if !copier.overwrite && copier.digest_here(part, TAG).await?.is_some() {
        return Ok(None);
    }
    let manifest = copier.fetch(part, TAG).await?.manifest;
    let setting = manifest.annotations().get("dev.gossamer.retention").map_or("{}", String::as_str);
    let deleted = surplus(&repository, &serde_json::from_str(setting)?).await?;
    // Warnings are also a field of the JSON, whose values stay as they were released.
    let repository = repository.name;
    Ok(deleted.first().map(|name| {
        format!("the source's `repo keep` for {repository} is left out, because it would delete {name} here")
    }))
}

/// The repositories whose rule deletes files that the source has, or cannot be asked about that.
pub(super) async fn losses(copier: &Copier<'_>, works: &[Work]) -> Vec<(String, anyhow::Error)> {
    let mut owners: BTreeMap<&str, HashSet<&str>> = BTreeMap::new();
    for Work { repository, items } in works {
        let tags =
            items.iter().filter_map(|item| if let Item::Tag(tag) = item { Some(tag.as_str()) } else { None });
        owners.entry(repository.rsplit_once('/').map_or("", |(owner, _)| owner)).or_default().extend(tags);
    }
    let mut losses = Vec::new();
    for (owner, tags) in owners {
        let Some(repository) = managed(copier, owner) else { continue };
        let checking = async {
            let setting = repository.read("/retention").await;
            let inherits = setting.as_ref().is_ok_and(|setting| setting.get("inherited").is_some());
            if !inherits && copier.digest_here(&format!("{owner}{PART}"), TAG).await?.is_none() {
                return Ok(());
            }
            let deleted = surplus(&repository, &setting?).await?;
            match deleted.iter().find(|name| name_tag(name).is_some_and(|tag| tags.contains(tag.as_str()))) {
                Some(name) => {
                    anyhow::bail!("`repo keep` deletes {name} here; keep more versions, and import again")
                }
                None => Ok(()),
            }
        };
        losses.extend(checking.await.err().map(|error| (owner.to_owned(), error)));
    }
    losses
}

fn managed<'a>(copier: &Copier<'a>, owner: &'a str) -> Option<Managed<'a>> {
    let (plugin, _) = owner.strip_prefix("artifacts/")?.split_once('/')?;
    Some(Managed::new(copier.target, plugin, owner))
}

/// The files that this setting would delete now.
async fn surplus(repository: &Managed<'_>, setting: &Value) -> anyhow::Result<Vec<String>> {
    let fields = match setting.get("keep") {
        Some(rule) => json!({ "keep": rule, "dry_run": true }),
        None => json!({ "keep_versions": setting.get("keep_versions"), "dry_run": true }),
    };
    match repository.call(Method::PUT, "/retention", fields).await {
        Err(error)
            if error.downcast_ref::<Failure>().is_some_and(|failure| failure.class == Class::NotFound) =>
        {
            Ok(Vec::new())
        }
        answer => Ok(items(&answer?, "deleted").filter_map(Value::as_str).map(str::to_owned).collect()),
    }
}
