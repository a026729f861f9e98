//! What the plugins of Beskar keep outside its registry, or in another layout: keys, upstreams and mirrored trees.

use std::collections::BTreeMap;

use anyhow::Context as _;
use gossamer_egress::read;
use gossamer_oci::{Descriptor, Digest, media_type};
use gossamer_plugin_mirror::Record;
use reqwest::{Method, StatusCode, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::copy::{Copier, Outcome, succeeded};
use super::{Item, Work};
use crate::command::managed::Managed;

/// Beskar lists a mirror in one answer: some million files.
const ANSWER_BYTES_MAX: usize = 1 << 30;

/// Prepares the target's plugins, once for each of their repositories.
pub(super) struct Plugins<'a> {
    copier: &'a Copier<'a>,
    is_dry_run: bool,
    /// None if its settings could not be imported.
    prepared: BTreeMap<String, Option<Kind>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Its tags are copied as they are.
    Plain,
    HostedYum,
    MirroredYum,
    /// It has an OCI repository for each directory, and here one for all.
    BeskarTree,
}

#[derive(Deserialize)]
struct Properties {
    properties: Value,
}

#[derive(Deserialize)]
struct Files {
    repository_files: Option<Vec<Record>>,
}

impl<'a> Plugins<'a> {
    pub(super) fn new(copier: &'a Copier<'a>, is_dry_run: bool) -> Self {
        Self { copier, is_dry_run, prepared: BTreeMap::new() }
    }

    /// What to copy for an OCI repository of the source, which its catalog may not have listed. Settings come first:
    /// keys must be there before packages.
    pub(super) async fn work(
        &mut self,
        name: &str,
        is_listed: bool,
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<Option<Work>> {
        let mut kind = Kind::Plain;
        if let Some((plugin, owner)) = owner(name) {
            let is_first = !self.prepared.contains_key(&owner);
            if is_first {
                self.prepared.insert(owner.clone(), None);
                let kind = self
                    .settings((plugin, &owner), is_listed || name != owner, warnings)
                    .await
                    .context("cannot import its settings")?;
                self.prepared.insert(owner.clone(), Some(kind));
            }
            match self.prepared.get(&owner).copied().flatten() {
                Some(Kind::BeskarTree) if is_first => return self.tree(&owner).await.map(Some),
                Some(Kind::BeskarTree) | None => return Ok(None),
                Some(kind) if kind != Kind::Plain && name == owner => return Ok(None),
                Some(prepared) => kind = prepared,
            }
        }
        let mut tags: Vec<String> =
            match self.copier.source.list(&format!("/v2/{name}/tags/list"), "tags").await? {
                Ok(tags) => tags,
                Err(StatusCode::NOT_FOUND) if !is_listed => {
                    anyhow::bail!("the source has no such repository")
                }
                Err(StatusCode::NOT_FOUND) => {
                    self.copier.source.ensure_routed(name).await?;
                    warnings.push(format!("the source has no tags in {name}"));
                    return Ok(None);
                }
                Err(status) => anyhow::bail!("the source answers {status} for its tags"),
            };
        tags.retain(|tag| !is_made_here(kind, name, tag));
        Ok(Some(Work { repository: name.to_owned(), items: tags.into_iter().map(Item::Tag).collect() }))
    }

    /// Settings that the target has already stay.
    async fn settings(
        &self,
        (plugin, owner): (&str, &str),
        may_have_tags: bool,
        warnings: &mut Vec<String>,
    ) -> anyhow::Result<Kind> {
        let Some((Properties { mut properties }, is_beskar)) = self.ask(plugin, "", owner).await? else {
            anyhow::ensure!(may_have_tags, "the source has no such repository");
            warnings.push(format!(
                "the source's {plugin} plugin does not know {owner}, so it comes without settings"
            ));
            return Ok(if plugin == "yum" { Kind::HostedYum } else { Kind::Plain });
        };
        if clean(&mut properties) {
            warnings.push(format!("an upstream of {owner} has credentials, which are left out: give them with `gossamer repo set --upstream-user`"));
        }
        let target = Managed::new(self.copier.target, plugin, owner);
        if plugin == "mirror" && !is_beskar {
            return Ok(Kind::Plain);
        }
        match target.properties().await? {
            Some(present)
                if present.get("gpg_key").filter(|key| *key != "")
                    != properties.get("gpg_key").filter(|key| *key != "") =>
            {
                warnings.push(format!("{owner} has other keys here than in the source, and keeps them"));
                properties = present;
            }
            Some(present) => properties = present,
            None if self.is_dry_run => {}
            None => drop(
                target
                    .call(Method::POST, "", json!({ "properties": properties }))
                    .await
                    .with_context(|| format!("the {plugin} plugin must run here"))?,
            ),
        }
        Ok(match (plugin, properties.get("mirror") == Some(&Value::Bool(true))) {
            ("yum", true) => Kind::MirroredYum,
            ("yum", false) => Kind::HostedYum,
            _ => Kind::BeskarTree,
        })
    }

    async fn tree(&self, owner: &str) -> anyhow::Result<Work> {
        let (Files { repository_files }, _) =
            self.ask("mirror", "/file:list", owner).await?.context("the source does not list its files")?;
        let records = repository_files.into_iter().flatten().filter(|record| record.name() != ".");
        Ok(Work {
            repository: format!("{owner}/files"),
            items: records.map(Box::new).map(Item::Entry).collect(),
        })
    }

    /// The answer of a plugin of the source, and whether that is Beskar. None for 404.
    async fn ask<T: DeserializeOwned>(
        &self,
        plugin: &str,
        call: &str,
        owner: &str,
    ) -> anyhow::Result<Option<(T, bool)>> {
        let (path, body) =
            (format!("/artifacts/{plugin}/api/v1/repository{call}"), json!({ "repository": owner }));
        let answer = self.copier.source.fetch(Method::GET, &path, move |request| request.json(&body)).await?;
        if answer.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let is_beskar = !answer.headers().contains_key("gossamer-decision");
        let content = read(succeeded(answer).await?, ANSWER_BYTES_MAX).await?;
        Ok(Some((
            serde_json::from_slice(&content).context("the source's answer is not that of a plugin")?,
            is_beskar,
        )))
    }
}

/// Copies a file, directory or link of a mirrored tree into its part `files`.
pub(super) async fn entry(copier: &Copier<'_>, files: &str, record: &Record) -> anyhow::Result<Outcome> {
    let mut content = None;
    if let Some((directory, tag)) = record.stored_at() {
        let from = format!("{}{directory}", files.strip_suffix("files").unwrap_or(files));
        let manifest = copier.fetch(&from, tag.as_str()).await?.manifest;
        // Beskar stores one file for all names that differ only in case.
        let layer = manifest.layers().first().filter(|layer| layer.size == record.size()).cloned();
        content = Some((
            from,
            layer.context(
                "the source has other content than it lists; a sync of the mirror here will fetch it",
            )?,
        ));
    }
    let (tag, image) = record
        .image(content.as_ref().map(|(_, layer)| (layer.digest, layer.size)))?
        .context("it is the root")?;
    let (manifest, tag) = (image.manifest(), tag.to_string());
    let outcome = copier
        .digest_here(files, &tag)
        .await?
        .map_or(Outcome::Copied, |here| copier.compare(here, Digest::sha256(&manifest)));
    if outcome == Outcome::Copied {
        let empty = Descriptor {
            media_type: image.config_media_type,
            digest: Digest::sha256(b""),
            size: 0,
            artifact_type: None,
            annotations: BTreeMap::new(),
        };
        for (from, blob) in content.iter().chain([&(files.to_owned(), empty)]) {
            copier.blob(from, files, blob).await?;
        }
        copier.put(files, (&tag, None), media_type::IMAGE_MANIFEST, manifest.into()).await?;
    }
    Ok(outcome)
}

/// Whether `repository` must wait for the repository in which something has failed.
pub(super) fn is_needed_by(failed: &str, repository: &str) -> bool {
    let parent = |name: &str| name.rsplit_once('/').map(|(parent, _)| parent.to_owned());
    if !repository.starts_with("artifacts/") {
        return repository.strip_suffix("/gossamer.snapshot") == Some(failed);
    }
    let is_last = ["/repodata", "/gossamer.snapshot"].iter().any(|part| repository.ends_with(part));
    is_last && parent(failed) == parent(repository)
}

/// The plugin and its repository to which an OCI repository belongs, if that has settings outside the registry.
fn owner(name: &str) -> Option<(&'static str, String)> {
    if let Some(path) = name.strip_prefix("artifacts/mirror/") {
        return Some(("mirror", format!("artifacts/mirror/{}", path.split('/').next()?)));
    }
    let is_part = |(_, part): &(&str, &str)| {
        ["packages", "repodata", "files"].contains(part)
            || part.starts_with("gossamer.")
            || part.ends_with(".staged")
    };
    let path = name.strip_prefix("artifacts/yum/")?;
    Some((
        "yum",
        format!("artifacts/yum/{}", path.rsplit_once('/').filter(is_part).map_or(path, |(path, _)| path)),
    ))
}

/// Whether a plugin here writes this tag itself, so that it differs from the source's although nothing is missing.
pub(super) fn is_state(repository: &str, tag: &str) -> bool {
    let is_page =
        repository.starts_with("artifacts/pypi/") && (tag == "simple" || repository.ends_with(".upstream"));
    // Such as apt's `Release`. Its format renders it again if it does not fit the files.
    let is_index = repository.starts_with("artifacts/apt/") && repository.ends_with("/index");
    is_page
        || is_index
        || (repository.starts_with("artifacts/") && repository.ends_with("/upstream.index"))
        || (is_setting(repository, tag) && tag == "sync")
}

/// Settings that a repository has here stay.
pub(super) fn is_setting(repository: &str, tag: &str) -> bool {
    let is_part =
        ["/settings", "/gossamer.retention", "/simple.index"].iter().any(|part| repository.ends_with(part));
    repository.starts_with("artifacts/")
        && is_part
        && ["properties", "retention", "sync", "upstream"].contains(&tag)
}

fn is_made_here(kind: Kind, repository: &str, tag: &str) -> bool {
    let is_yum = matches!(kind, Kind::HostedYum | Kind::MirroredYum);
    let is_state = ["properties", "sync"].contains(&tag) || (tag == "repomdxml" && kind == Kind::HostedYum);
    is_yum && repository.ends_with("/repodata") && is_state
}

/// Removes what is `null`, and the passwords in URLs. Returns whether there was one.
fn clean(value: &mut Value) -> bool {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().map(clean).filter(|found| *found).count() > 0
        }
        Value::Array(items) => items.iter_mut().map(clean).filter(|found| *found).count() > 0,
        Value::String(text) => match text.parse::<Url>() {
            Ok(mut url)
                if url.password().is_some() || (url.scheme() != "rsync" && !url.username().is_empty()) =>
            {
                *text = url
                    .set_password(None)
                    .and(url.set_username(""))
                    .map(|()| url.to_string())
                    .unwrap_or_default();
                true
            }
            Ok(_) | Err(_) => false,
        },
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_come_without_passwords() {
        let mut settings = json!({ "gpg_key": null, "mirror_urls": ["https://a:secret@one.example/9", "https://two.example"] });
        assert!(clean(&mut settings));
        assert_eq!(settings, json!({ "mirror_urls": ["https://one.example/9", "https://two.example"] }));
        assert!(!clean(&mut settings));
    }

    #[test]
    fn metadata_waits_for_the_packages_of_its_own_repository() {
        let failure = "artifacts/yum/a/packages";
        assert!(is_needed_by(failure, "artifacts/yum/a/repodata"));
        assert!(is_needed_by("shop/then", "shop/then/gossamer.snapshot"));
        assert!(!is_needed_by("shop/web", "shop/then/gossamer.snapshot"));
        assert!(
            !is_needed_by(failure, "artifacts/yum/ab/repodata")
                && !is_needed_by(failure, "artifacts/yum/a/files")
        );
    }
}
