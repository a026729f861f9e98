//! Makes the list of what a repository of the source has, in the way that its kind of source offers.

use std::collections::HashMap;

use anyhow::ensure;
use time::OffsetDateTime;

use super::inventory::{Asset, Inventory, Visit};
use super::plan::{Format, Repository};
use super::{Importer, artifactory, nexus, npm, paths, python, trees};
use crate::cli::SourceKind;

impl Importer<'_> {
    pub(super) async fn list(&self, repository: &Repository) -> anyhow::Result<Inventory> {
        self.list_at_most(repository, u64::MAX).await
    }

    /// Only the lists of Nexus and Artifactory end early.
    pub(super) async fn list_at_most(
        &self,
        repository: &Repository,
        files_max: u64,
    ) -> anyhow::Result<Inventory> {
        let Self { source, options, .. } = self;
        let mut inventory = Inventory::new(repository, &options.exclude)?;
        let names = &options.repositories;
        let is_of_images = repository.format == Some(Format::Images);
        match self.kind {
            // The catalog and the tags of a proxy are those of its upstream.
            _ if is_of_images && !repository.is_proxy() => {
                let dates = self.dates_of_tags(repository, &mut inventory).await;
                trees::list_images(source, repository, &dates, &mut inventory).await?;
            }
            SourceKind::Nexus | SourceKind::Artifactory => {
                let mut add = |asset: Asset| {
                    let path =
                        if is_of_images { paths::image_reference(&asset.path) } else { Some(asset.path) };
                    path.map_or(Ok(()), |path| inventory.add(&Asset { path, ..asset }))?;
                    Ok(inventory.count() < files_max)
                };
                self.assets(repository, &mut add).await?;
            }
            SourceKind::Npm if !source.is_directory() => npm::list(source, names, &mut inventory).await?,
            SourceKind::Pypi if !source.is_directory() => python::list(source, names, &mut inventory).await?,
            SourceKind::Npm | SourceKind::Pypi | SourceKind::Maven => {
                trees::list(source, names, &mut inventory).await?;
            }
        }
        let is_wrong = options.into.is_some() && inventory.count() == 0 && inventory.failures.is_empty();
        ensure!(!is_wrong, "it lists no package: check the URL and the login, or name the packages after it");
        inventory.finish()?;
        Ok(inventory)
    }

    async fn assets(&self, repository: &Repository, visit: Visit<'_>) -> anyhow::Result<()> {
        if self.kind == SourceKind::Nexus {
            nexus::list(&self.source, repository, visit).await
        } else {
            artifactory::list(&self.source, repository, visit).await
        }
    }

    /// By `IMAGE:TAG`. An image without one has the date of its manifest or its build.
    async fn dates_of_tags(
        &self,
        repository: &Repository,
        inventory: &mut Inventory,
    ) -> HashMap<String, OffsetDateTime> {
        let mut dates = HashMap::new();
        let mut note = |asset: Asset| {
            let tag = paths::image_reference(&asset.path).filter(|reference| !reference.contains('@'));
            dates.extend(tag.zip(asset.published));
            Ok(true)
        };
        if let Err(error) = self.assets(repository, &mut note).await {
            inventory.notes.push(format!("the dates at which its tags were pushed: {error:#}"));
        }
        dates
    }
}
