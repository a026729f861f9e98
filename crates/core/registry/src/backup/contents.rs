//! Reads single repositories of a snapshot, so that they can be pushed to a running registry.

use gossamer_oci::{Descriptor, Digest, RepositoryName};
use time::{Duration, OffsetDateTime};

use super::{BackupError, Snapshot, Target};
use crate::catalog::sql::{self, params};
use crate::catalog::{ManifestRow, StoredBlob};
use crate::{Blob, BlobStream, Error, StoredManifest};

/// Files that a commit has replaced only wait for collection, and are left out.
const ENTRIES: &str = "SELECT r.name AS repository, t.name AS tag, m.digest, m.artifact_type,
        coalesce(t.moved, m.pushed) AS pushed
    FROM repositories r JOIN manifests m ON m.repository = r.id
    LEFT JOIN tags t ON t.repository = m.repository AND t.digest = m.digest
    WHERE substr(r.name || '/', 1, length(?1)) = ?1 AND (t.name IS NOT NULL OR NOT EXISTS (
        SELECT 1 FROM replaced x WHERE x.repository = m.repository AND x.digest = m.digest AND x.pushed = m.pushed))
    ORDER BY coalesce(t.moved, m.pushed), t.name";

const MANIFEST: &str =
    "SELECT m.media_type, c.bytes FROM repositories r JOIN manifests m ON m.repository = r.id
    JOIN contents c ON c.digest = m.digest WHERE r.name = ?1 AND m.digest = ?2";

/// A tag, or a manifest that has none.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SnapshotEntry {
    pub repository: String,
    pub tag: Option<String>,
    pub digest: Digest,
    pub artifact_type: Option<String>,
    pub pushed: OffsetDateTime,
}

impl Snapshot {
    /// What a repository and those below it have, in the order in which it was pushed.
    pub fn entries(&self, repository: &RepositoryName) -> Result<Vec<SnapshotEntry>, BackupError> {
        let entries =
            self.catalog.database.prepare_cached(ENTRIES)?.query_map([format!("{repository}/")], |row| {
                Ok(SnapshotEntry {
                    repository: row.get("repository")?,
                    tag: row.get("tag")?,
                    digest: row.get_ref("digest")?.as_str()?.parse().map_err(sql::Error::invalid)?,
                    artifact_type: row.get("artifact_type")?,
                    pushed: OffsetDateTime::UNIX_EPOCH
                        .saturating_add(Duration::microseconds(row.get("pushed")?)),
                })
            })?;
        Ok(entries.collect::<sql::Result<_>>()?)
    }

    /// The names and records of all resources of one `kind`.
    pub fn records(&self, kind: &str) -> Result<Vec<(String, String)>, BackupError> {
        let sql = "SELECT name, record FROM resources WHERE kind = ?1 ORDER BY name";
        let select = self.catalog.database.prepare_cached(sql)?;
        let records = select.query_map(params![kind], |row| Ok((row.get("name")?, row.get("record")?)))?;
        Ok(records.collect::<sql::Result<_>>()?)
    }

    /// `None` if the repository lacked it, as it may lack a child of an index.
    pub fn manifest(&self, repository: &str, digest: Digest) -> Result<Option<StoredManifest>, BackupError> {
        let select = self.catalog.database.prepare_cached(MANIFEST)?;
        let row = select
            .query_map(params![repository, digest.to_string()], |row| {
                let media_type = row.get_ref("media_type")?.as_str()?.parse().map_err(sql::Error::invalid)?;
                Ok(ManifestRow { digest, media_type, content: row.get::<Vec<u8>>("bytes")?.into() })
            })?
            .next();
        let Some(row) = row.transpose()? else { return Ok(None) };
        if Digest::of(digest.algorithm(), &row.content) != digest {
            return Err(Error::Damaged(digest).into());
        }
        Ok(Some(StoredManifest::from_row(row)?))
    }

    /// Whether the repository had a blob. A manifest may name foreign layers, and in a sparse registry any.
    pub fn has_blob(&self, repository: &str, digest: &Digest) -> Result<bool, BackupError> {
        let sql = "SELECT 1 FROM repositories r JOIN blob_links l ON l.repository = r.id WHERE r.name = ?1 AND l.digest = ?2";
        Ok(self.catalog.database.prepare_cached(sql)?.exists(params![repository, digest.to_string()])?)
    }

    /// The content of a blob, which the receiver has to hash.
    pub async fn read_blob(
        &self,
        Descriptor { digest, size, .. }: &Descriptor,
    ) -> Result<BlobStream, BackupError> {
        Ok(self.directory.target.read_blob(digest, *size).await?.ok_or(Error::Damaged(*digest))?)
    }
}

impl Target {
    /// The content of a blob of any snapshot, which the receiver has to hash. `None` if it is missing or cut short.
    pub async fn read_blob(&self, digest: &Digest, size: u64) -> Result<Option<BlobStream>, Error> {
        let store = &self.store;
        let stored = store.locate(digest, &StoredBlob { size, location: None });
        match Blob::of((&store.files, store.objects.as_ref()), digest, stored)?.read(0..size).await {
            Err(Error::Damaged(_)) => Ok(None),
            read => read.map(Some),
        }
    }
}
