//! What the cores remember of files that are gone: their names, their packages and their digests.

use std::collections::HashSet;
use std::sync::Arc;

use gossamer_sdk::files::calls::released::{Released, Selection};
use gossamer_sdk::{Digest, RepositoryName};

use super::Shared;
use super::row::{self, Row};
use super::store::{Repository, Rows, query};
use crate::{File, Result};

/// A list with the records that it lacks, or `None` if it lacks none.
struct Completed {
    revision: Digest,
    rows: Option<Arc<Rows>>,
}

impl Shared {
    /// The records of a package, or if that is empty of all. Those of own files that are stored are left out.
    pub(super) async fn released(&self, part: &RepositoryName, package: &str) -> Result<Vec<Released>> {
        let selection = query(package, "")?.package.map_or(Selection::All, Selection::Package);
        Ok(self.reader(part).released(part, selection).await?)
    }

    /// Frees the records that are meant, with the user's rights. Returns their number.
    pub(super) async fn forget_released(
        &self,
        part: &RepositoryName,
        package: &str,
        is_meant: impl Fn(&Released) -> bool + Send,
    ) -> Result<usize> {
        let mut records = self.released(part, package).await?;
        records.retain(is_meant);
        Ok(self.context.registry.forget(part, &records).await?)
    }

    /// The rows of a package, or if that is empty of all, with a deleted row for what has gone without a tombstone.
    /// A package that is left without any file has a row without a version.
    pub(super) async fn rows_ever(&self, repository: &Repository, package: &str) -> Result<Arc<Rows>> {
        let rows = self.rows(repository.content(), package, "").await?;
        if rows.revision == Rows::none().revision {
            return Ok(rows);
        }
        let key = format!("{repository} {package}");
        if let Some(known) = self.cache.get::<Completed>(&key)
            && known.revision == rows.revision
        {
            return Ok(known.rows.clone().unwrap_or(rows));
        }
        let records = self.released(repository.content(), package).await?;
        let completed = self.completed(&rows, records).map(Arc::new);
        let bytes = completed.iter().flat_map(|rows| &rows.all).map(|row| row::weight(&row.file)).sum();
        self.cache.put(&key, bytes, Completed { revision: rows.revision, rows: completed.clone() });
        Ok(completed.unwrap_or(rows))
    }

    fn completed(&self, rows: &Rows, mut records: Vec<Released>) -> Option<Rows> {
        let names: HashSet<_> = rows.all.iter().map(|row| row.file.name.as_str()).collect();
        let packages: HashSet<_> = rows.all.iter().map(|row| row.file.package.as_str()).collect();
        records.retain(|record| match (&record.digest, &record.package) {
            (None, Some(package)) => !packages.contains(package.as_str()),
            _ => !names.contains(record.name.as_str()),
        });
        if records.is_empty() {
            return None;
        }
        let mut state = rows.fingerprint.to_string();
        let mut all = rows.all.clone();
        for record in &records {
            state.push_str(record.key.as_str());
            let digest = record.digest.unwrap_or(rows.revision);
            let time = self.started;
            all.push(Row {
                file: as_file(record),
                is_deleted: true,
                digest,
                manifest: digest,
                tag: None,
                time,
            });
        }
        Some(Rows { all, revision: rows.revision, fingerprint: Digest::sha256(state.as_bytes()) })
    }
}

/// All that a record says of its file.
pub(super) fn as_file(Released { name, package, version, digest, .. }: &Released) -> File {
    let package = package.as_ref().map_or("", |package| package.as_str());
    let version = version.as_ref().map_or("", |version| version.as_str());
    let mut file = File::new(name.as_str(), package, version);
    file.checksums.extend(digest.map(|digest| (digest.algorithm().to_string(), digest.hex())));
    file
}
