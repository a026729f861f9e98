//! Finds the repositories of a format that have an upstream.

use std::collections::BTreeSet;

use gossamer_events::owner_key;
use gossamer_guards::ecosystems;
use gossamer_oci::files::FACTS;
use gossamer_oci::{Descriptor, RepositoryName};
use serde_json::Value;

use super::{Guards, unread};
use crate::admission::artifact::find;
use crate::problem::Problem;

impl Guards {
    /// The full names of those to which advisories apply only if a guard names their ecosystem.
    pub async fn caches_without_fixed_ecosystem(&self) -> Result<BTreeSet<String>, Problem> {
        let formats: Vec<_> = self.directory.snapshot().plugins().keys().map(ToString::to_string).collect();
        let mut caches = BTreeSet::new();
        for format in formats.iter().filter(|format| ecosystems::must_be_named(format)) {
            caches.extend(self.caches_of(format).await?.iter().map(ToString::to_string));
        }
        Ok(caches)
    }

    /// With the mirrors and what they were promoted to, and without snapshots, which stay under the guards of their sources.
    pub(super) async fn caches_of(&self, format: &str) -> Result<Vec<RepositoryName>, Problem> {
        let mut names = BTreeSet::new();
        let mut snapshots = BTreeSet::new();
        let mut after = String::new();
        loop {
            let rows =
                self.registry.repository_rows(format!("artifacts/{format}/"), after).await.map_err(unread)?;
            let Some(last) = rows.last() else { break };
            after = last.name.to_string();
            for row in &rows {
                let is_mark = row.name.as_str().ends_with("/gossamer.snapshot");
                let set = if is_mark { &mut snapshots } else { &mut names };
                set.insert(owner_key(&row.name).to_owned());
            }
        }
        let mut caches = Vec::new();
        for name in names.difference(&snapshots) {
            let Ok(repository) = name.parse::<RepositoryName>() else { continue };
            if self.has_upstream(&repository).await? || self.has_mirrored_rpms(&repository).await? {
                caches.push(repository);
            }
        }
        Ok(caches)
    }

    async fn has_mirrored_rpms(&self, repository: &RepositoryName) -> Result<bool, Problem> {
        let Ok(packages) = format!("{repository}/packages").parse::<RepositoryName>() else {
            return Ok(false);
        };
        Ok(repository.as_str().starts_with("artifacts/yum/")
            && self.registry.has_mirrored(&packages).await.map_err(unread)?)
    }

    pub(super) async fn has_upstream(&self, repository: &RepositoryName) -> Result<bool, Problem> {
        let Ok(files) = format!("{repository}/files").parse::<RepositoryName>() else { return Ok(false) };
        if self.registry.is_mirror(&files).await.map_err(unread)? {
            return Ok(true);
        }
        let records = self.registry.records();
        if let Some(section) = records.sections(repository.as_str()).and_then(|it| it.content.as_ref()) {
            return Ok(section.setting.packages().is_ok_and(|settings| settings.upstream.is_some()));
        }
        let Some(part) = self.directory.snapshot().part(&files) else { return Ok(false) };
        let Some((stored, place)) = part.settings() else { return Ok(false) };
        let settings = find(&self.registry, &stored, place.tag.clone().into()).await?;
        Ok(settings.is_some_and(|settings| settings.manifest.layers().iter().any(names_upstream)))
    }
}

/// For a plugin that keeps its own settings.
fn names_upstream(layer: &Descriptor) -> bool {
    let facts = layer.annotations.get(FACTS).and_then(|text| serde_json::from_str::<Value>(text).ok());
    let url = facts.as_ref().and_then(|facts| facts.pointer("/facts/upstream"));
    url.is_some_and(Value::is_string)
}
