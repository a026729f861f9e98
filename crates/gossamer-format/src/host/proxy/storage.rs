//! Reads and writes what the registry has of an upstream. Elsewhere, names are without the upstream's prefix.

use std::sync::Arc;

use bytes::Bytes;
use gossamer_sdk::RepositoryName;
use gossamer_sdk::files::calls::{Commit, Expected};

use super::{FETCHED, Remote, age};
use crate::host::Shared;
use crate::host::embedded::Cached;
use crate::host::row::{self, Row};
use crate::host::store::{OWNERS, Repository, part, query};
use crate::{Error, Facts, File, Kind, Result, rules};

/// Larger facts are those of an index, which has them itself.
const FACTS_BYTES_MAX: usize = 1024;

// === fetched files ===

impl Remote {
    pub(super) fn cached<'a>(&'a self, package: &'a str) -> Cached<'a> {
        Cached { repository: self.repository.as_str(), upstream: &self.cache_url, package }
    }

    pub(in crate::host) fn fetched_part(&self, package: &str) -> Result<RepositoryName> {
        match self.host.storage() {
            Some(storage) => storage.fetched_part(self.cached(package)),
            None => part(&self.repository, FETCHED),
        }
    }

    pub(in crate::host) async fn fetched_file(&self, package: &str, name: &str) -> Result<Option<Row>> {
        if let Some(storage) = self.host.storage() {
            return storage.fetched_file(self.cached(package), name).await;
        }
        let row = self.host.row(&self.fetched_part(package)?, &self.prefixed(name)).await?;
        Ok(row.map(|row| self.without_prefix(row)))
    }

    /// Of a package, or if that is empty of all.
    pub(in crate::host) async fn fetched_files(&self, package: &str) -> Result<Vec<File>> {
        if let Some(storage) = self.host.storage() {
            return storage.fetched_files(self.cached(package)).await;
        }
        let mut files = Vec::new();
        let dated = |Row { file, time, .. }| File { published: file.published.or(Some(time)), ..file };
        self.each_fetched(package, "", |row| files.push(dated(row))).await?;
        Ok(files)
    }

    pub(super) async fn each_fetched(
        &self,
        package: &str,
        beginning: &str,
        mut visit: impl FnMut(Row) + Send,
    ) -> Result<()> {
        let query = query(package, &self.prefixed(beginning))?;
        let mut visit = |row| visit(self.without_prefix(row));
        self.host.each_row(&self.fetched_part(package)?, query, &mut visit).await.map(drop)
    }

    /// Lists files whose content is stored, all at once. With each comes what it may replace, unless anything.
    pub(super) async fn put_fetched(&self, files: Vec<(File, Option<Expected>)>) -> Result<()> {
        if let Some(storage) = self.host.storage() {
            for (file, _) in &files {
                storage.put_fetched(self.cached(&file.package), file).await?;
            }
            return Ok(());
        }
        for files in files.rchunks(Commit::CHANGES_MAX).rev() {
            let mut commit = self.host.commit(FETCHED)?;
            for (file, expected) in files {
                let mut file = File { name: self.prefixed(&file.name), ..file.clone() };
                if file.facts.as_str().len() > FACTS_BYTES_MAX {
                    file.facts = Facts::default();
                }
                let mut put = row::put(&file)?;
                put.expected = *expected;
                commit.changes.push(put.into());
            }
            match self.host.as_plugin.if_exists().commit_files(&self.fetched_part("")?, &commit).await {
                // Another instance was first, and its bytes stay.
                Err(error) if error.unmet().is_some() && files.len() == 1 => {}
                result => drop(result?),
            }
        }
        Ok(())
    }

    pub(super) async fn delete_fetched(&self, rows: Vec<Row>) -> Result<()> {
        self.delete(&self.fetched_part("")?, rows).await
    }
}

// === records: indexes, listings, sightings, misses and withdrawn versions ===

impl Remote {
    pub(super) async fn find_record(&self, name: &str) -> Result<Option<Row>> {
        let row = self.host.row(self.repository.metadata(), &self.prefixed(name)).await?;
        Ok(row.map(|row| self.without_prefix(row)))
    }

    pub(super) async fn records(&self, package: &str, beginning: &str) -> Result<Vec<Row>> {
        let rows = self.host.rows(self.repository.metadata(), package, &self.prefixed(beginning)).await?;
        Ok(rows.all.iter().map(|row| self.without_prefix(row.clone())).collect())
    }

    pub(super) async fn put_record(&self, record: File, content: Bytes) -> Result<()> {
        let part = self.repository.metadata();
        let record = File { name: self.prefixed(&record.name), kind: Kind::Mutable, ..record };
        let put = self.host.stage(part, record, content).await?;
        self.host.as_plugin.if_exists().commit_files(part, &self.host.commit("index")?.with(put)).await?;
        Ok(())
    }

    pub(super) async fn delete_records(&self, rows: Vec<Row>) -> Result<()> {
        self.delete(self.repository.metadata(), rows).await
    }

    async fn delete(&self, part: &RepositoryName, mut rows: Vec<Row>) -> Result<()> {
        for row in &mut rows {
            row.file.name = self.prefixed(&row.file.name);
        }
        Shared::delete_rows(&self.host.as_plugin, part, &rows).await
    }

    fn prefixed(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn without_prefix(&self, mut row: Row) -> Row {
        row.file.name = row.file.name.replacen(&self.prefix, "", 1);
        row
    }
}

// === purges, with the user's rights and for every upstream that the repository has had ===

impl Shared {
    /// Deletes what was fetched of a package, and frees its names, or if that is empty of all, and frees none. Returns the number of files.
    pub(in crate::host) async fn purge(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
    ) -> Result<usize> {
        // The files last: a purge that fails in between leaves what clients need in an outage.
        self.purge_indexes(repository, package).await?;
        let part = part(repository, FETCHED)?;
        if !package.is_empty() && self.has_plain_files() {
            return self.purge_part(repository, &part, "", |file| !names_path(package, &file.package)).await;
        }
        let count = self.purge_part(repository, &part, package, |_| false).await?;
        if !package.is_empty() {
            self.forget_released(&part, package, |_| true).await?;
        }
        self.proxy.forget(repository.as_str());
        Ok(count)
    }

    pub(in crate::host) async fn purge_indexes(
        self: &Arc<Self>,
        repository: &Repository,
        package: &str,
    ) -> Result<()> {
        let settings = self.settings(repository).await?;
        if !settings.includes.is_empty() && settings.upstream.is_none() {
            return Err(Error::conflict(
                "a group has no cache of its own: purge the members that have an upstream",
            ));
        }
        // Indexes have the first sightings of their versions.
        let keeps_indexes = settings.minimum_age_seconds > 0 || self.has_age_in_group(repository).await?;
        let is_index = |file: &File| file.name.split('/').nth(1) == Some("indexes");
        let stays = |file: &File| {
            age::is_sighting(file) || file.name.starts_with(OWNERS) || (keeps_indexes && is_index(file))
        };
        self.purge_part(repository, repository.metadata(), package, stays).await.map(drop)
    }

    async fn purge_part(
        &self,
        repository: &Repository,
        part: &RepositoryName,
        package: &str,
        stays: impl Fn(&File) -> bool + Sync,
    ) -> Result<usize> {
        let mut rows = Vec::new();
        let mut visit = |row: Row| rows.extend((!stays(&row.file)).then_some(row));
        self.each_row(part, query(package, "")?, &mut visit).await?;
        let deleted = Self::delete_rows(&self.context.registry, part, &rows).await;
        self.proxy.forget(repository.as_str());
        deleted.map(|()| rows.len())
    }
}

/// Whether a user has typed the path of a plain file, a directory that has it, or a pattern for it.
fn names_path(typed: &str, path: &str) -> bool {
    let rest = path.strip_prefix(typed.trim_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) || rules::matches(typed, path)
}
