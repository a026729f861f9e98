//! What promotion, snapshots and retention need to know about projects.

use std::sync::Arc;

use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::lifecycle::{Hosted, Item, Newest, Role, parts};
use gossamer_sdk::{Context, RepositoryName, TagEntry};
use pep440_rs::Version;

use crate::file::File;
use crate::index::{Changed, Index, IndexError};
use crate::names::{Format, Place, Repository};

#[derive(Debug)]
pub(crate) struct Projects {
    pub(crate) context: Context,
    pub(crate) index: Arc<Index>,
}

impl Hosted for Projects {
    type Layout = Format;
    type Version = Version;

    const REPLACES: bool = false;

    /// The parts with a dot are the list of projects, and what was kept from an upstream.
    fn role(part: &str, entry: &TagEntry) -> Role {
        if !part.contains('.') && File::read(&entry.manifest).is_ok() { Role::Content } else { Role::Private }
    }

    async fn settle(&self, _: &Repository, parts: &[RepositoryName]) -> Result<(), ApiError> {
        for place in parts.iter().filter_map(Place::of).collect::<Vec<_>>() {
            let refreshed = self.index.refresh(&place, &Changed::Everything).await;
            if let Err(IndexError::Client(error)) = refreshed {
                return Err(error.into());
            }
            refreshed.map_err(ApiError::internal)?;
        }
        Ok(())
    }

    async fn versions(&self, repository: &Repository, newest: &mut Newest<Version>) -> Result<(), ApiError> {
        for part in
            parts(&self.context, repository).await?.into_iter().filter(|part| Place::of(part).is_some())
        {
            let mut after = None;
            loop {
                let page = self.context.registry.contents(&part, after.as_ref()).await?;
                let Some(last) = page.last() else { break };
                after = Some(last.tag.clone());
                for (file, manifest) in
                    page.iter().filter_map(|entry| Some((File::read(&entry.manifest).ok()?, entry.digest)))
                {
                    // Installers avoid these, so they must not push out the last version that is installed by default.
                    let group =
                        format!("{part} {} {}", file.name.version.any_prerelease(), file.yanked.is_some());
                    newest.add(
                        group,
                        file.name.version.clone(),
                        Item { name: file.name.to_string(), part: part.clone(), manifest },
                    );
                }
            }
        }
        Ok(())
    }
}
