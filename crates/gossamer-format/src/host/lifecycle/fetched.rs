//! The clean-up of what was fetched from an upstream. The files can be fetched again, with the same content.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_sdk::lifecycle::{Entry, Item, Newest, Origin, names_pre_release};
use tracing::info;

use super::retention::order_for;
use crate::host::proxy::FETCHED;
use crate::host::row::Row;
use crate::host::store::{Repository, part, query};
use crate::host::{Shared, functions};
use crate::{File, Format, Result};

/// A version that its format puts before this is a pre-release, whatever its words.
fn without_suffix(version: &str) -> &str {
    version.split(['-', '~']).next().unwrap_or(version)
}

impl Shared {
    /// The fetched versions that the upstream has withdrawn, as patterns. Only a purge deletes those.
    pub(in crate::host) async fn irreplaceable(
        self: &Arc<Self>,
        repository: &Repository,
    ) -> Result<Vec<String>> {
        let settings = Arc::new(self.settings(repository).await?);
        let mut patterns = settings.relisted.clone();
        if let Some(remote) = self.remote(repository, settings).await? {
            patterns.extend(remote.all_withdrawn().await?);
        }
        Ok(patterns)
    }

    /// Without an upstream, no client gets the fetched files any longer, so all may go.
    pub(in crate::host) async fn without_last_copies(
        self: &Arc<Self>,
        repository: &Repository,
        mut surplus: Vec<Item>,
    ) -> Result<Vec<Item>> {
        if surplus.iter().all(|item| item.fetched_name().is_none()) {
            return Ok(surplus);
        }
        let settings = Arc::new(self.settings(repository).await?);
        if let Some(remote) = self.remote(repository, settings).await? {
            let last_copies = Box::pin(remote.last_copies(&surplus)).await?;
            surplus.retain(|item| !last_copies.contains(&item.manifest));
        }
        Ok(surplus)
    }

    /// Indexes have no version, and stay for an outage.
    pub(super) async fn count_fetched(
        self: &Arc<Self>,
        repository: &Repository,
        newest: &mut Newest<usize>,
    ) -> Result<()> {
        if !newest.rule().covers(Origin::Fetched) {
            return Ok(());
        }
        let part = part(repository, FETCHED)?;
        let rule = newest.rule().clone();
        let mut found = Vec::new();
        let irreplaceable = self.irreplaceable(repository).await?;
        let mut visit = |Row { file, manifest, .. }| {
            let is_irreplaceable = irreplaceable.iter().any(|pattern| self.is_named(pattern, &file));
            let File { name, package, version, .. } = file;
            let Some((upstream, name)) = name.split_once('/').filter(|_| !version.is_empty()) else { return };
            let entry = Entry {
                group: upstream.to_owned(),
                is_protected: is_irreplaceable || rule.protects(&package, &[&version, name]),
                package,
                version,
                ..Entry::default()
            };
            found.push((entry, Item::fetched(name, part.clone(), manifest)));
        };
        self.each_row(&part, query("", "")?, &mut visit).await?;
        if found.is_empty() {
            return Ok(());
        }
        let versions: BTreeSet<_> = found
            .iter()
            .flat_map(|(entry, _)| [entry.version.as_str(), without_suffix(&entry.version)])
            .map(str::to_owned)
            .collect();
        let rank = move |format: &dyn Format| {
            let order = order_for(format, &rule, versions.iter())?;
            for (entry, _) in &mut found {
                entry.is_protected |= rule.protects_by_range(&entry.package, &entry.version, &*order);
            }
            Ok((functions::ranks(format, versions.iter().map(String::as_str).collect())?, found))
        };
        let (ranks, found) = self.call_in(repository, rank).await?;
        for (mut entry, item) in found {
            if let Some(rank) = ranks.get(&entry.version) {
                entry.is_pre_release = names_pre_release(&entry.version)
                    || ranks.get(without_suffix(&entry.version)) > Some(rank);
                newest.add_entry(entry, *rank, item);
            }
        }
        Ok(())
    }

    pub(super) async fn delete_fetched(&self, repository: &Repository, items: &[Item]) -> Result<()> {
        let part = part(repository, FETCHED)?;
        let manifests: BTreeSet<_> =
            items.iter().filter(|item| item.part == part).map(|item| item.manifest).collect();
        if manifests.is_empty() {
            return Ok(());
        }
        let mut rows = Vec::new();
        let mut visit = |row: Row| rows.extend(manifests.contains(&row.manifest).then_some(row));
        self.each_row(&part, query("", "")?, &mut visit).await?;
        let deleted = Self::delete_rows(&self.context.registry, &part, &rows).await;
        if self.description.lists_dropped_versions {
            // Its index may list these files only because they were stored.
            self.proxy.forget(repository.as_str());
        }
        deleted?;
        info!(%repository, files = rows.len(), "Deleted fetched files");
        Ok(())
    }
}
