//! What was published in a repository, whether the host has taken the uploads or an embedding plugin.

use std::sync::Arc;

use gossamer_sdk::files::calls::released::Selection;
use gossamer_sdk::files::calls::{Naming, Query};
use gossamer_sdk::{Attempt, Digest, RepositoryName};

use super::row::Row;
use super::store::{Repository, Rows, part, query};
use super::{Hosting, Shared};
use crate::{Download, File, Result};

impl Shared {
    /// What was published of a package, or if that is empty of all.
    pub(super) async fn own_rows(&self, repository: &Repository, package: &str) -> Result<Arc<Rows>> {
        let Some(storage) = self.storage() else { return self.rows_ever(repository, package).await };
        let files = storage.own_files(repository.as_str(), package).await?;
        let deleted = storage.deleted_versions(repository.as_str(), package).await?;
        let digest = Digest::sha256(&serde_json::to_vec(&(&files, &deleted))?);
        let row = |file, is_deleted| Row {
            file,
            is_deleted,
            digest,
            manifest: digest,
            tag: None,
            time: self.started,
        };
        let mut all: Vec<_> = files.into_iter().map(|file| row(file, false)).collect();
        all.extend(deleted.into_iter().map(|version| row(File::new("", package, version), true)));
        Ok(Arc::new(Rows { all, revision: digest, fingerprint: digest }))
    }

    /// Whether a package is or was published, and is not forgotten.
    pub(super) async fn is_local(&self, repository: &Repository, package: &str) -> Result<bool> {
        let revision = self.peek(&self.own_part(repository, package)?, self.own_query(package)?).await?;
        Ok(revision != Rows::none().revision)
    }

    /// Why the format does not let these files, which have not passed it, join those of their package.
    pub(super) async fn refusal_by_format(
        &self,
        repository: &Repository,
        package: &str,
        files: &[File],
    ) -> Result<Option<String>> {
        if let Some(storage) = self.storage() {
            return storage.refusal(repository.as_str(), files).await;
        }
        let Some(check) = self.format.check_names() else { return Ok(None) };
        if self.are_taken(repository, files).await? {
            return Ok(None);
        }
        Attempt::reads_same_part();
        let rows = self.rows_ever(repository, package).await?;
        let present: Vec<_> =
            rows.all.iter().map(|row| row.file.clone()).filter(|file| !file.version.is_empty()).collect();
        let mut new = files.to_vec();
        new.retain(|file| !file.name.is_empty() && present.iter().all(|other| other.name != file.name));
        Ok(check(&new, &present).err().map(|conflict| conflict.to_string()))
    }

    /// Whether deleted files have had these names, and so have kept out what would not agree with them.
    async fn are_taken(&self, repository: &Repository, files: &[File]) -> Result<bool> {
        for file in files {
            let selection = Selection::Key(Naming::Sha256.tag(&file.name));
            if self.as_plugin.released(repository.content(), selection).await?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn has_plain_files(&self) -> bool {
        matches!(self.hosting, Hosting::Files)
    }

    pub(super) async fn has_version(&self, repository: &Repository, download: &Download) -> Result<bool> {
        let rows = self.own_rows(repository, &download.package).await?;
        Ok(rows.files().any(|file| file.version == download.version))
    }

    pub(super) fn is_same_version(&self, one: &str, other: &str) -> bool {
        one == other || self.format.is_same_version(one, other)
    }

    pub(super) async fn own_names(&self, repository: &Repository) -> Result<Vec<String>> {
        match self.storage() {
            Some(storage) => storage.own_names(repository.as_str()).await,
            None => Ok(self.catalog(repository).await?.packages.keys().cloned().collect()),
        }
    }

    /// With the part that has it.
    pub(super) async fn own_file(
        &self,
        repository: &Repository,
        download: &Download,
    ) -> Result<Option<(RepositoryName, Row)>> {
        let part = self.own_part(repository, &download.package)?;
        let row = match self.storage() {
            Some(storage) => storage.own_file(&part, download).await?,
            None => self.row(&part, &download.name).await?,
        };
        Ok(row.map(|row| (part, row)))
    }

    /// The part with the files of a package. If that is empty, one that stands for the whole repository.
    pub(super) fn own_part(&self, repository: &Repository, package: &str) -> Result<RepositoryName> {
        match self.storage() {
            Some(_) if package.is_empty() => Ok(super::settings::place(repository)?.part),
            Some(_) => part(repository, package),
            None => Ok(repository.content().clone()),
        }
    }

    /// Lists the package's files in that part.
    pub(super) fn own_query(&self, package: &str) -> Result<Query> {
        query(if self.storage().is_some() { "" } else { package }, "")
    }
}
