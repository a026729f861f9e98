//! Where a repository is in the registry, and reading and writing its rows.

use std::num::NonZeroUsize;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_sdk::files::calls::{Commit, Name, Naming, PutFile, Query};
use gossamer_sdk::layout::{self, Layout};
use gossamer_sdk::{Digest, RegistryClient, RepositoryName};

use super::Shared;
use super::row::{self, Row};
use crate::{Error, File, Result};

/// Begins the records of a group that say which member is the source of a name.
pub(super) const OWNERS: &str = "owners/";

/// How often a list of several pages is begun again because it has changed meanwhile.
const RELISTS_MAX: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Parts;

pub(super) type Repository = layout::Repository<Parts>;

/// The rows of a list.
pub(super) struct Rows {
    pub(super) all: Vec<Row>,
    pub(super) revision: Digest,
    /// The same for the same rows, also after a restart.
    pub(super) fingerprint: Digest,
}

impl Layout for Parts {
    const PLUGIN: &'static str = "FORMAT";
    const CONTENT: &'static str = "files";
    /// The longest name, so that every part exists for a valid repository.
    const METADATA: &'static str = "upstream.index";
    const RESERVED: &'static str = "it has no slash here, and \"api\" is reserved";
}

pub(super) fn part(repository: &Repository, name: &str) -> Result<RepositoryName> {
    repository.part(name).map_err(Error::invalid)
}

/// A name for any text.
pub(super) fn hashed(text: &str) -> String {
    Digest::sha256(text.as_bytes()).hex().chars().take(32).collect()
}

/// The files of a package, or if that is empty of all, whose names have the prefix.
pub(super) fn query(package: &str, prefix: &str) -> Result<Query> {
    let mut query = Query::default();
    query.prefix = prefix.to_owned();
    let package = (!package.is_empty()).then(|| package.parse()).transpose();
    query.package = package.map_err(|error| Error::new(404, error))?;
    Ok(query)
}

impl Rows {
    pub(super) fn none() -> Self {
        let revision = Digest::sha256(b"");
        Self { all: Vec::new(), revision, fingerprint: revision }
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &File> {
        self.all.iter().filter(|row| !row.is_deleted).map(|row| &row.file)
    }
}

impl Shared {
    pub(super) fn repository(&self, name: &str) -> Result<Repository> {
        // An empty name is refused in the same words.
        let is_nested = !self.is_embedded() && name.matches('/').count() > 2;
        Repository::of_plugin(self.name, if is_nested { "" } else { name }).map_err(Error::invalid)
    }

    /// What users have published is read with their rights, and the rest with the plugin's.
    pub(super) fn reader(&self, part: &RepositoryName) -> &RegistryClient {
        if part.as_str().ends_with("/files") { &self.context.registry } else { &self.as_plugin }
    }

    pub(super) async fn row(&self, part: &RepositoryName, name: &str) -> Result<Option<Row>> {
        name.parse::<Name>().map_err(|error| Error::new(404, error))?;
        let listed = self.reader(part).file(part, Naming::Sha256, name).await?;
        Ok(listed.as_ref().map(Row::read).transpose()?.flatten().filter(|row| !row.is_deleted))
    }

    /// The revision of a list.
    pub(super) async fn peek(&self, part: &RepositoryName, mut query: Query) -> Result<Digest> {
        query.limit = Some(NonZeroUsize::MIN);
        Ok(self.reader(part).list_files(part, &query).await?.revision)
    }

    /// Returns the revision of the first page, and whether all had it.
    pub(super) async fn each_row(
        &self,
        part: &RepositoryName,
        mut query: Query,
        visit: &mut (dyn FnMut(Row) + Send),
    ) -> Result<(Digest, bool)> {
        let mut first = None;
        loop {
            let page = self.reader(part).list_files(part, &query).await?;
            for listed in &page.files {
                Row::read(listed)?.into_iter().for_each(&mut *visit);
            }
            let revision = *first.get_or_insert(page.revision);
            query.after = page.next;
            if query.after.is_none() {
                return Ok((revision, revision == page.revision));
            }
        }
    }

    /// It has all that was acknowledged before the call.
    pub(super) async fn rows(&self, part: &RepositoryName, package: &str, prefix: &str) -> Result<Arc<Rows>> {
        let query = query(package, prefix)?;
        let key = format!("{part}?{}", query.encode());
        if let Some(known) = self.cache.get::<Rows>(&key)
            && self.peek(part, query.clone()).await? == known.revision
        {
            return Ok(known);
        }
        // A large repository may never be still, and each of its packages is mostly on one page.
        let mut relists = if package.is_empty() { 0 } else { RELISTS_MAX };
        loop {
            let mut all = Vec::new();
            let (revision, is_one_state) =
                self.each_row(part, query.clone(), &mut |row| all.push(row)).await?;
            let manifests: Vec<_> = all.iter().map(|row| row.manifest.as_bytes()).collect();
            let rows = Rows { fingerprint: Digest::sha256(&manifests.concat()), revision, all };
            if is_one_state {
                return Ok(self.cache.put(
                    &key,
                    rows.all.iter().map(|row| row::weight(&row.file)).sum(),
                    rows,
                ));
            }
            if relists == 0 {
                return Ok(Arc::new(rows));
            }
            relists -= 1;
        }
    }

    pub(super) fn commit(&self, of: &str) -> Result<Commit> {
        Ok(Commit::new(self.description.artifact_type(of).parse().map_err(Error::internal)?))
    }

    /// Stores content that the host has derived. It becomes a file when the result is committed.
    pub(super) async fn stage(&self, part: &RepositoryName, file: File, content: Bytes) -> Result<PutFile> {
        let put = row::put(&row::of_content(file, &content))?;
        if !content.is_empty() {
            self.as_plugin.if_exists().push_blob(part, content.into()).await?;
        }
        Ok(put)
    }

    /// Content that the host has derived.
    pub(super) async fn load(
        &self,
        part: &RepositoryName,
        digest: &Digest,
        bytes_max: usize,
    ) -> Result<Bytes> {
        let lost = || Error::new(503, "an index has just been replaced or was not read whole; try again");
        let content = self.as_plugin.blob(part, digest).await?.ok_or_else(lost)?;
        axum::body::to_bytes(content, bytes_max).await.map_err(|_| lost())
    }

    /// In several commits, if they are many.
    pub(super) async fn delete_rows(
        registry: &RegistryClient,
        part: &RepositoryName,
        rows: &[Row],
    ) -> Result<()> {
        for rows in rows.chunks(Commit::CHANGES_MAX) {
            let commit = rows
                .iter()
                .try_fold(Commit::default(), |commit, row| row.delete().map(|one| commit.with(one)));
            registry.commit_files(part, &commit?).await?;
        }
        Ok(())
    }
}
