//! Files: by their tag, in lists, and in commits. Manifests and tags stay the truth; the table is derived from them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossamer_oci::files::check::{Check, Growth, Usage};
use gossamer_oci::files::released::{self, Released};
use gossamer_oci::files::survey::Survey;
use gossamer_oci::files::{File, List, Query};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;
use tokio::time::Instant;

use crate::catalog::{Catalog, Change, NewFiles, Stamp};
pub use crate::model::{FileError, Move, Precondition, Put, Transaction, Write, Written};
use crate::quota::{Content, Limit};
use crate::{Error, Registry, StoredManifest};

/// How long a call itself fills an incomplete list before it gives up.
pub(crate) const CATCH_UP_MAX: Duration = Duration::from_secs(2);

// === impl Registry ===

impl Registry {
    /// A file of the tag; without a name, the one that the tag names. It is derived from the manifest, so the list need
    /// not be complete.
    pub async fn file(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
        name: Option<&str>,
    ) -> Result<Option<File>, Error> {
        let repository = repository.clone();
        let tag = tag.clone();
        let name = name.map(str::to_owned);
        self.query(move |catalog| catalog.file(&repository, &tag, name.as_deref())).await
    }

    /// One page of a complete list. An unknown repository has no files.
    pub async fn files(&self, repository: &RepositoryName, query: &Query) -> Result<List, FileError> {
        let deadline = Instant::now() + CATCH_UP_MAX;
        loop {
            let name = repository.clone();
            let query = query.clone();
            match self.query(move |catalog| catalog.files(&name, &query)).await? {
                Some(list) => return Ok(list),
                None => self.catch_up_until(repository, deadline).await?,
            }
        }
    }

    /// Grows before a change of one of the repositories is acknowledged. None if other cores write to the catalog too.
    pub fn generation(&self, repositories: &[RepositoryName]) -> Option<u64> {
        self.inner.index.generations.newest(repositories).filter(|_| !self.inner.is_shared)
    }

    /// The revisions that lists would have, by repository and package.
    pub async fn revisions(&self, survey: &Survey) -> Result<Vec<Vec<Digest>>, FileError> {
        let deadline = Instant::now() + CATCH_UP_MAX;
        loop {
            let asked = survey.clone();
            let found = self.query(move |catalog| catalog.revisions(&asked)).await?;
            match survey.repositories.iter().zip(&found).find(|(_, revisions)| revisions.is_none()) {
                Some((repository, _)) => self.catch_up_until(repository, deadline).await?,
                None => return Ok(found.into_iter().flatten().collect()),
            }
        }
    }

    /// Checks that the quotas have room for these manifests and tags on top of `growth`, and adds them to it. What is `counted`
    /// there already takes no further room. Nothing is reserved.
    pub async fn check_quotas(
        &self,
        repository: &RepositoryName,
        tags: Vec<(Option<Tag>, Arc<StoredManifest>)>,
        Check { counted, besides, growth, .. }: Check,
    ) -> Result<Growth, Error> {
        let limits = self.inner.quotas.of(repository);
        if limits.is_empty() {
            return Ok(growth);
        }
        let repository = repository.clone();
        self.query(move |catalog| {
            let mut grown = growth.clone();
            for limit in limits {
                let added = added_usage(catalog, (&limit, &repository), &tags, counted.clone())?;
                let total = added.plus(besides).plus(growth.get(&limit.key()).copied().unwrap_or_default());
                let used = catalog.limited_usage(&limit)?;
                limit.quota.check(&used, &used.plus(total))?;
                grown.insert(limit.key(), total);
            }
            Ok(grown)
        })
        .await
    }

    /// Carries out the writes in one transaction, with one event for each tag that changes.
    ///
    /// # Errors
    /// [`Error::BlobUnknown`] for what cannot be mounted, and those of [`Registry::put_manifest`].
    pub async fn commit_files(&self, transaction: Transaction) -> Result<Written, FileError> {
        let Transaction { repository, writes, revisions, collects_replaced, is_repeated, author } =
            transaction;
        let manifests = || writes.iter().filter_map(|write| Some(&write.put.as_ref()?.manifest));
        let limit = self.inner.limits.manifest_bytes_max;
        if manifests().any(|manifest| manifest.content.len() > limit) {
            return Err(Error::TooLarge { what: "a manifest", limit: limit as u64 }.into());
        }
        if manifests().next().is_some() {
            // The catalog has the bytes in the manifest and in the row, and each once more in its journal.
            self.admit(4 * manifests().map(|manifest| manifest.content.len() as u64).sum::<u64>())?;
        }
        let puts = writes.iter().filter_map(|write| write.put.as_ref());
        let held =
            puts.map(|put| (Arc::clone(&put.manifest), put.from.as_ref().unwrap_or(&repository))).collect();
        let identities = self.identify_new(&repository, held).await;
        let mut has_stored_empty = false;
        let deadline = Instant::now() + CATCH_UP_MAX;
        loop {
            let new = NewFiles {
                repository: repository.clone(),
                writes: writes.clone(),
                revisions: revisions.clone(),
                collects_replaced,
                is_repeated,
                identities: identities.clone(),
                stamp: Stamp::now(author.clone()),
            };
            let applied = match self.inner.catalog.apply(Change::CommitFiles(Box::new(new))).await {
                Err(Error::Catalog(cause)) => {
                    return Err(cause
                        .downcast()
                        .map_or_else(|other| Error::Catalog(other).into(), |refusal| *refusal));
                }
                Err(Error::BlobUnknown(digest)) if !has_stored_empty && digest == Digest::sha256(b"") => {
                    let content = futures::stream::empty::<Result<Bytes, Error>>();
                    // Boxed, so that this rare case does not enlarge the future of every commit.
                    Box::pin(self.put_blob(&repository, "", &digest, content)).await?;
                    has_stored_empty = true;
                    continue;
                }
                applied => applied?,
            };
            if !applied.is_postponed {
                if applied.moves.iter().any(|moved| moved.is_change() && moved.after.is_none()) {
                    self.after_deletion(&repository, &Stamp::now(author)).await;
                }
                return Ok(Written { moves: applied.moves, sequence: applied.sequence });
            }
            self.catch_up_until(&repository, deadline).await?;
        }
    }
}

impl Registry {
    /// Whether any file has come from a mirror.
    pub async fn has_mirrored(&self, repository: &RepositoryName) -> Result<bool, Error> {
        let repository = repository.clone();
        self.query(move |catalog| catalog.has_mirrored(&repository)).await
    }

    /// One page of released names.
    pub async fn released(
        &self,
        repository: &RepositoryName,
        query: released::Query,
    ) -> Result<Vec<Released>, Error> {
        let repository = repository.clone();
        self.query(move |catalog| catalog.released(&repository, &query)).await
    }

    /// Refuses copies that would give a released name other content.
    pub async fn check_released(
        &self,
        repository: &RepositoryName,
        copies: Vec<(Option<Tag>, Arc<StoredManifest>)>,
    ) -> Result<(), Error> {
        let repository = repository.clone();
        self.query(move |catalog| {
            let puts: Vec<_> =
                copies.iter().filter_map(|(tag, stored)| Some((tag.as_ref()?, &**stored))).collect();
            catalog.check_released(&repository, &puts)
        })
        .await
    }

    /// Frees released names, except those of own files that are stored. Returns their number.
    pub async fn forget_released(&self, repository: &RepositoryName, keys: Vec<Tag>) -> Result<u64, Error> {
        let change =
            Change::ForgetReleased { repository: repository.clone(), keys, at: OffsetDateTime::now_utc() };
        Ok(self.inner.catalog.apply(change).await?.count)
    }

    /// Writes missing rows until there are none. At the deadline, leaves them to [`Registry::finish_deferred`].
    pub(crate) async fn catch_up_until(
        &self,
        repository: &RepositoryName,
        deadline: Instant,
    ) -> Result<(), FileError> {
        while Instant::now() < deadline {
            if self.list_slice(repository).await? == 0 {
                return Ok(());
            }
        }
        self.inner.deferred.notify_one();
        Err(FileError::Incomplete(repository.clone()))
    }
}

/// Whether the content would take no further room in this repository.
pub(crate) fn is_counted(
    catalog: &dyn Catalog,
    (limit, repository): (&Limit, &RepositoryName),
    content: Content,
) -> Result<bool, Error> {
    match (&limit.team, content) {
        (Some(team), _) => catalog.team_holds(&team.names(), content),
        (None, Content::Blob(digest)) => catalog.is_linked(repository, &digest),
        (None, Content::Manifest(digest)) => {
            Ok(catalog.manifest_digest(repository, &digest.into())?.is_some())
        }
    }
}

fn added_usage(
    catalog: &dyn Catalog,
    (limit, repository): (&Limit, &RepositoryName),
    tags: &[(Option<Tag>, Arc<StoredManifest>)],
    mut counted: BTreeSet<Digest>,
) -> Result<Usage, Error> {
    let mut is_new = |content: Content| {
        Ok::<_, Error>(
            counted.insert(content.digest()) && !is_counted(catalog, (limit, repository), content)?,
        )
    };
    let mut added = Usage::default();
    for (tag, stored) in tags {
        if let Some(tag) = tag {
            added.tags += u64::from(catalog.manifest_digest(repository, &tag.clone().into())?.is_none());
        }
        if is_new(Content::Manifest(stored.digest))? {
            added = added.plus(Usage { bytes: stored.content.len() as u64, manifests: 1, tags: 0 });
        }
        for blob in stored.manifest.blobs() {
            if is_new(Content::Blob(blob.digest))? {
                added.bytes = added.bytes.saturating_add(blob.size);
            }
        }
    }
    Ok(added)
}

#[cfg(test)]
pub(crate) mod tests;
