//! Copies the files of a version in one commit, so that no index lists a part of it.

use std::collections::BTreeMap;
use std::mem::take;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::files::{Commit, CopyFile, Package, Version};
use gossamer_oci::{Digest, RepositoryName, Tag};

use super::{COPIES_AT_ONCE, COPIES_PER_COMMIT, Original, copy_of, file_of, may_succeed_singly};
use crate::client::{ClientError, Precondition, RegistryClient, TagEntry};

/// Tags are hashes, so a version's files may be on any page. They wait for the last, without their manifests.
pub(crate) struct Copier<'a> {
    registry: &'a RegistryClient,
    from: &'a RepositoryName,
    to: &'a RepositoryName,
    versions: BTreeMap<(Package, Version), Vec<Waiting>>,
    /// What is no file follows the files.
    others: Vec<Original>,
}

struct Waiting {
    copy: CopyFile,
    tag: Tag,
    digest: Digest,
    precondition: Precondition,
}

impl<'a> Copier<'a> {
    pub(crate) fn new(
        registry: &'a RegistryClient,
        from: &'a RepositoryName,
        to: &'a RepositoryName,
    ) -> Self {
        Self { registry, from, to, versions: BTreeMap::new(), others: Vec::new() }
    }

    /// Files without a version are copied at once.
    pub(crate) async fn add(&mut self, page: Vec<Original>) -> Result<(), ClientError> {
        let mut due = Vec::new();
        for original in page {
            let (entry, _, precondition) = &original;
            let Some((file, copy)) = file_of(entry).zip(copy_of(self.from, &original)) else {
                self.others.push(original);
                continue;
            };
            let Some(version) = file.package.zip(file.version) else {
                due.push(original);
                continue;
            };
            let waiting =
                Waiting { copy, tag: entry.tag.clone(), digest: entry.digest, precondition: *precondition };
            self.versions.entry(version).or_default().push(waiting);
        }
        if self.versions.is_empty() {
            due.append(&mut self.others);
        }
        self.registry.copy((self.from, self.to), due).await
    }

    pub(crate) async fn finish(mut self) -> Result<(), ClientError> {
        let mut files = Vec::new();
        for version in take(&mut self.versions).into_values() {
            if files.len() + version.len() > COPIES_PER_COMMIT {
                self.commit(&take(&mut files)).await?;
            }
            files.extend(version);
        }
        self.commit(&files).await?;
        self.registry.copy_singly((self.from, self.to), self.others).await
    }

    async fn commit(&self, files: &[Waiting]) -> Result<(), ClientError> {
        for files in files.chunks(Commit::CHANGES_MAX) {
            let mut commit = Commit::default();
            commit.changes.extend(files.iter().map(|file| file.copy.clone().into()));
            match self.registry.commit_files(self.to, &commit).await {
                Ok(_) => {}
                Err(error) if may_succeed_singly(&error) => {
                    let reads: Vec<_> = files.iter().map(|file| self.original(file)).collect();
                    let originals = stream::iter(reads).buffered(COPIES_AT_ONCE).try_collect().await?;
                    self.registry.copy_singly((self.from, self.to), originals).await?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn original(&self, file: &Waiting) -> Result<Original, ClientError> {
        let gone =
            || ClientError::Conflict { message: format!("{} no longer has {}", self.from, file.copy.name) };
        let (digest, manifest, content) =
            self.registry.manifest_as_pushed(self.from, &file.digest.into()).await?.ok_or_else(gone)?;
        Ok((TagEntry { tag: file.tag.clone(), digest, manifest }, content, file.precondition))
    }
}
