//! The files of a repository that say what it has: `config`, the refs and the summary.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::to_bytes;
use bytes::Bytes;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::{FileFormat as _, Files};
use gossamer_sdk::layout::{Layout as _, TITLE};
use gossamer_sdk::lifecycle::{Hosted, Newest, Role, is_snapshot};
use gossamer_sdk::{
    Descriptor, Digest, Manifest, Precondition, Reference, RegistryClient, RepositoryName, TagEntry,
};

use crate::object::{self, Id, METADATA_BYTES_MAX};
use crate::outdated::OutdatedSummaries;
use crate::plugin::{Format, NAMED, Repository};
use crate::settings::{Properties, SETTINGS};

pub(crate) const HEADS: &str = "refs/heads/";

const CONFIG: &str = "[core]\nrepo_version=1\nmode=archive-z2\n";

/// The repositories of the plugin. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(crate) files: Files<Format>,
    pub(crate) outdated: OutdatedSummaries,
}

impl Store {
    pub(crate) fn registry(&self) -> &RegistryClient {
        &self.files.context().registry
    }

    pub(crate) async fn manifest(
        &self,
        repository: &Repository,
        path: &str,
    ) -> Result<Option<(Digest, Manifest)>, ApiError> {
        let Some(tag) = Format::tag(path) else { return Ok(None) };
        Ok(self.registry().manifest(repository.content(), &Reference::Tag(tag)).await?)
    }

    async fn layer(&self, repository: &Repository, path: &str) -> Result<Option<Descriptor>, ApiError> {
        Ok(self
            .manifest(repository, path)
            .await?
            .and_then(|(_, manifest)| manifest.layers().first().cloned()))
    }

    /// A file that is not a file's content.
    pub(crate) async fn read(&self, repository: &Repository, path: &str) -> Result<Option<Bytes>, ApiError> {
        let Some(layer) = self.layer(repository, path).await? else { return Ok(None) };
        let Some(content) = self.registry().blob(repository.content(), &layer.digest).await? else {
            return Ok(None);
        };
        to_bytes(content, METADATA_BYTES_MAX).await.map(Some).map_err(ApiError::internal)
    }

    /// Writes a file that changes, and deletes the manifest that it had before.
    pub(crate) async fn replace(
        &self,
        repository: &Repository,
        path: &str,
        content: Vec<u8>,
    ) -> Result<(), ApiError> {
        let (size, old) = (content.len() as u64, self.manifest(repository, path).await?.map(|(old, _)| old));
        let (tag, image) = Format::image(
            path,
            (self.registry().put_blob(repository.content(), content.into()).await?, size),
        )?;
        let new = self
            .registry()
            .put_image(repository.content(), &tag, &image, Precondition::Anything)
            .await?
            .manifest;
        // Two refs may share a manifest, if they were pushed with only their last component as the title.
        if let Some(old) = old.filter(|old| *old != new && NAMED.contains(&path)) {
            drop(self.registry().delete_manifest(repository.content(), &old).await); // it only takes space
        }
        Ok(())
    }

    /// The properties, and what their tag must point at for them to be replaced. Pushing creates a repository, too.
    pub(crate) async fn properties(
        &self,
        repository: &Repository,
    ) -> Result<(Properties, Precondition), ApiError> {
        if let Some((manifest, properties)) = SETTINGS.read(self.registry(), repository.metadata()).await? {
            return Ok((properties, Precondition::Only(manifest)));
        }
        let config = self
            .read(repository, "config")
            .await?
            .ok_or_else(|| ApiError::NotFound(repository.to_string()))?;
        Ok((Properties::of_config(&String::from_utf8_lossy(&config)), Precondition::Nothing))
    }

    /// Each ref with its commit.
    pub(crate) async fn refs(&self, repository: &Repository) -> Result<BTreeMap<String, Id>, ApiError> {
        // What `beskarctl` pushes has only its last component as a title, so only the summary knows such a ref's name.
        let summary = self.read(repository, "summary").await?.and_then(|summary| object::summary(&summary));
        let mut names: BTreeSet<String> = summary.into_iter().flat_map(BTreeMap::into_keys).collect();
        self.files
            .each(repository, HEADS, |file| names.extend(file.name.strip_prefix(HEADS).map(str::to_owned)))
            .await?;
        let mut refs = BTreeMap::new();
        for name in names {
            let content = self.read(repository, &format!("{HEADS}{name}")).await?;
            refs.extend(
                content
                    .and_then(|content| Id::parse(&String::from_utf8_lossy(&content)))
                    .map(|id| (name, id)),
            );
        }
        Ok(refs)
    }

    /// Makes the summary list the present refs, and adds a `config` if there is none.
    pub(crate) async fn summarise(&self, repository: &Repository) -> Result<(), ApiError> {
        self.files.recheck(repository).await?;
        if self.layer(repository, "config").await?.is_none() {
            self.replace(repository, "config", CONFIG.into()).await?;
        }
        let refs = self.refs(repository).await?;
        self.outdated.forget(repository);
        // One that is right stays: it may be signed, and know of static deltas.
        if self.read(repository, "summary").await?.and_then(|summary| object::summary(&summary)).as_ref()
            == Some(&refs)
        {
            return Ok(());
        }
        // Clients that verify the summary would refuse the whole repository.
        if self.manifest(repository, "summary.sig").await?.is_some() {
            return Err(self.outdated.refuse(repository));
        }
        let mut sized = BTreeMap::new();
        for (name, id) in refs {
            sized.extend(
                self.layer(repository, &id.path("commit")).await?.map(|commit| (name, (id, commit.size))),
            );
        }
        self.replace(repository, "summary", object::write_summary(&sized)).await
    }
}

impl Hosted for Store {
    type Layout = Format;
    type Version = ();

    fn role(part: &str, entry: &TagEntry) -> Role {
        let title = entry
            .manifest
            .layers()
            .first()
            .and_then(|layer| layer.annotations.get(TITLE))
            .map_or("", String::as_str);
        let is_object =
            [".commit", ".dirtree", ".dirmeta", ".filez"].iter().any(|kind| title.ends_with(kind));
        match part {
            Format::CONTENT if NAMED.contains(&entry.tag.as_str()) => Role::Index,
            Format::CONTENT if is_object => Role::Content,
            Format::CONTENT => Role::Pointer,
            _ => Role::Private,
        }
    }

    async fn settle(&self, repository: &Repository, _: &[RepositoryName]) -> Result<(), ApiError> {
        self.files.recheck(repository).await?;
        if is_snapshot(self.files.context(), repository).await? || !self.files.has_files(repository).await? {
            return Ok(());
        }
        self.summarise(repository).await
    }

    async fn versions(&self, _: &Repository, _: &mut Newest<()>) -> Result<(), ApiError> {
        Err(ApiError::FailedPrecondition(
            "the commits of an OSTree repository share their objects, and are not deleted one by one"
                .to_owned(),
        ))
    }
}
