//! Hashes all that a snapshot or a registry has, and changes nothing.

use std::collections::BTreeSet;

use gossamer_oci::{Digest, Hasher};
use serde::Serialize;

use super::catalog_copy::check_exists;
use super::{BackupError, CatalogCopy, Snapshot, failing};
use crate::catalog::sql::{self, Connection, params};
use crate::catalog::{file_rows, rows};
use crate::relocation::content::ByteProgress;
use crate::store::Store;
use crate::{Config, Error, ProgressCallback};

/// Repositories named for each damaged item: enough to know where to push it again.
const HOLDERS_MAX: i64 = 10;

/// What was verified.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct VerifyReport {
    /// The number of the snapshot; `None` for a registry.
    pub snapshot: Option<u64>,
    pub manifests: u64,
    pub blobs: u64,
    pub bytes: u64,
    pub damaged: Vec<DamagedContent>,
    /// The rows in the table of files.
    pub files: u64,
    /// The repositories in which these rows are not what the manifests say.
    pub wrong_file_lists: Vec<String>,
}

/// A blob or a manifest that is missing or has another digest.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct DamagedContent {
    pub digest: Digest,
    /// Some of the repositories that have it.
    pub repositories: Vec<String>,
}

impl Snapshot {
    pub fn verify(&self, on_progress: &ProgressCallback) -> Result<VerifyReport, BackupError> {
        let catalog = &*self.catalog.database;
        let damaged = damaged_blobs(catalog, &self.directory.target.store, on_progress)?;
        Ok(VerifyReport { snapshot: Some(self.info.number), ..report(catalog, damaged)? })
    }
}

impl Config {
    /// Verifies this registry, whose cores may run. Blocks, on a thread of a tokio runtime.
    pub fn verify(&self, on_progress: &ProgressCallback) -> Result<VerifyReport, BackupError> {
        check_exists(self)?;
        let store = Store::open_to_read(self)?;
        let copy = || CatalogCopy::of(self, &store, &std::env::temp_dir(), on_progress);
        let catalog = copy()?;
        let mut damaged = damaged_blobs(&*catalog.database, &store, on_progress)?;
        if !damaged.is_empty() {
            // What was collected meanwhile is no damage.
            damaged = failing(&*copy()?.database, async |digest, stored| {
                Ok(!damaged.contains(&digest) || store.is_whole(digest, &stored).await?)
            })?;
        }
        Ok(report(&*catalog.database, damaged)?)
    }
}

fn damaged_blobs(
    catalog: &Connection,
    store: &Store,
    on_progress: &ProgressCallback,
) -> Result<BTreeSet<Digest>, Error> {
    let hashed = ByteProgress::new("verify", rows::linked_blobs(catalog)?.1, on_progress);
    failing(catalog, async |digest, stored| {
        store.is_whole(digest, &stored).await.inspect(|_| hashed.add(stored.size))
    })
}

/// Adds the damaged manifests, and compares the table of files with the others.
fn report(catalog: &Connection, mut damaged: BTreeSet<Digest>) -> sql::Result<VerifyReport> {
    let mut manifests = 0;
    let sql = "SELECT digest, bytes FROM contents WHERE digest IN (SELECT digest FROM manifests)";
    catalog.prepare_cached(sql)?.each(params![], |row| {
        let digest: Digest = row.get_ref("digest")?.as_str()?.parse().map_err(sql::Error::invalid)?;
        let mut hasher = Hasher::new(digest.algorithm());
        hasher.update(&row.get::<Vec<u8>>("bytes")?);
        damaged.extend((hasher.finish() != digest).then_some(digest));
        manifests += 1;
        Ok(true)
    })?;
    let holders = catalog.prepare_cached(
        "SELECT name FROM repositories WHERE name <> '' AND id IN (SELECT repository FROM blob_links WHERE digest = ?1
            UNION SELECT repository FROM manifests WHERE digest = ?1) ORDER BY name LIMIT ?2",
    )?;
    let damaged = damaged.into_iter().map(|digest| {
        let names = holders.query_map(params![digest.to_string(), HOLDERS_MAX], |row| row.get("name"))?;
        Ok(DamagedContent { digest, repositories: names.collect::<sql::Result<_>>()? })
    });
    let (blobs, bytes) = rows::linked_blobs(catalog)?;
    Ok(VerifyReport {
        snapshot: None,
        manifests,
        blobs,
        bytes,
        damaged: damaged.collect::<sql::Result<_>>()?,
        files: catalog.integer("SELECT count(*) FROM files")?.unsigned_abs(),
        wrong_file_lists: file_rows::mismatches(catalog)?,
    })
}
