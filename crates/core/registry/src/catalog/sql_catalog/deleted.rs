//! Reads the records of deletions.

use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::{SqlCatalog, apply, read};
use crate::Error;
use crate::catalog::column::{limit, maybe_parsed, microseconds, parsed, time, unsigned};
use crate::catalog::deleted::{DeletedCatalog, Horizon, Oldest};
use crate::catalog::file_rows::text;
use crate::catalog::sql::{self, Connection, Row, params};
use crate::catalog::{ManifestRow, StoredBlob};
use crate::model::deleted::{Deleted, DeletedBy, ManifestRecord, Records, TagRecord};
use crate::retention::cascade::Occasion;

const REPOSITORY: &str = "(SELECT id FROM repositories WHERE name = ?1)";

impl DeletedCatalog for SqlCatalog {
    fn with_deletions(&self, name: &RepositoryName) -> Result<Vec<RepositoryName>, Error> {
        // '0' comes after '/'.
        let within = "repository >= ?1 AND repository < ?3 AND (repository = ?1 OR repository > ?2)
            AND deleted_by <> 'upkeep'";
        let sql = format!(
            "SELECT repository FROM deleted_manifests WHERE {within}
            UNION SELECT repository FROM deleted_tags WHERE {within}"
        );
        self.select(&sql, params![name.as_str(), format!("{name}/"), format!("{name}0")], repository)
    }

    fn deletions(&self, repository: &RepositoryName, entries: usize) -> Result<Records, Error> {
        self.readers.with(|connection| connection.reading(|| records(connection, repository, entries)))
    }

    fn deleted_manifest(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<ManifestRow>, Error> {
        let sql = "SELECT d.digest, d.media_type, c.bytes FROM deleted_manifests d
            JOIN contents c ON c.digest = d.digest WHERE d.repository = ?1 AND d.digest = ?2";
        Ok(self.select(sql, [repository.as_str(), &digest.to_string()], read::manifest_row)?.pop())
    }

    fn attached_tags(&self, repository: &RepositoryName, manifest: &Digest) -> Result<Vec<Tag>, Error> {
        let tags = |connection: &Connection| {
            let Some(id) = read::repository_id(connection, repository)? else { return Ok(Vec::new()) };
            let cascade = read::cascade(connection, (repository, id), &[*manifest], Occasion::Deleted)?;
            Ok(cascade.tags.into_keys().collect())
        };
        self.readers.with(|connection| connection.reading(|| tags(connection)))
    }

    fn replaced_blob(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<StoredBlob>, Error> {
        self.readers.with(|connection| apply::replaced_blob(connection, repository, digest))
    }

    fn deleted_bytes(&self, replaced: OffsetDateTime) -> Result<Vec<(RepositoryName, u64)>, Error> {
        let sql = "SELECT h.repository, CAST(sum(b.size) AS BIGINT) AS bytes
            FROM (SELECT DISTINCT d.repository, f.target FROM deleted_manifests d
                JOIN deleted_references f ON f.repository = d.repository AND f.manifest = d.digest
                WHERE f.is_blob = 1 AND (d.deleted_by IN ('user', 'rule') OR d.at < ?1)) h
            JOIN blobs b ON b.digest = h.target
            WHERE NOT EXISTS (SELECT 1 FROM repositories r JOIN blob_links l ON l.repository = r.id
                WHERE r.name = h.repository AND l.digest = h.target)
            GROUP BY h.repository";
        self.select(sql, [microseconds(replaced)], |row| Ok((repository(row)?, unsigned(row, "bytes")?)))
    }

    fn oldest_deletions(
        &self,
        name: Option<&RepositoryName>,
        replaced: OffsetDateTime,
    ) -> Result<Vec<Oldest>, Error> {
        let within = if name.is_some() { "d.repository = ?1" } else { "d.repository > ?1" };
        let sql = format!(
            "SELECT d.repository, d.digest, d.at, d.pushed, d.deleted_by FROM deleted_manifests d
             WHERE {within} AND (d.deleted_by IN ('user', 'rule') OR d.at < ?2)
                AND NOT EXISTS (SELECT 1 FROM deleted_manifests s
                    WHERE s.repository = d.repository AND s.digest = d.subject AND s.at = d.at)
                AND NOT EXISTS (SELECT 1 FROM deleted_references p
                    WHERE p.target = d.digest AND p.repository = d.repository AND p.is_blob = 0)
            ORDER BY d.deleted_by <> 'upkeep', d.deleted_by <> 'overwrite', d.at, d.pushed LIMIT 256"
        );
        self.select(&sql, params![name.map_or("", RepositoryName::as_str), microseconds(replaced)], |row| {
            Ok(Oldest {
                is_undoable: deleted_by(row)? != DeletedBy::Upkeep,
                is_deleted: matches!(deleted_by(row)?, DeletedBy::User | DeletedBy::Rule),
                at: row.get("at")?,
                pushed: row.get("pushed")?,
                repository: repository(row)?,
                manifest: parsed(row, "digest")?,
            })
        })
    }

    fn count_replaced_blobs(&self, horizon: Horizon) -> Result<u64, Error> {
        let sql = format!(
            "SELECT count(*) AS count FROM blobs WHERE digest IN (
                SELECT r.target FROM deleted_manifests m CROSS JOIN deleted_references r
                WHERE m.deleted_by IN (?1, 'overwrite') AND r.repository = m.repository AND r.manifest = m.digest) AND {}",
            read::UNHELD
        );
        let [touched, upkeep, deleted] = horizon.microseconds();
        let parameters = params![DeletedBy::Upkeep.as_str(), touched, upkeep, deleted];
        Ok(self.select(&sql, parameters, |row| unsigned(row, "count"))?.pop().unwrap_or(0))
    }

    fn unreferenced_blobs(&self, repository: &RepositoryName) -> Result<Vec<Digest>, Error> {
        let sql = format!(
            "SELECT digest FROM blob_links l WHERE repository = {REPOSITORY} AND NOT EXISTS (
                SELECT 1 FROM manifest_references r WHERE r.repository = l.repository AND r.target = l.digest)
            LIMIT 1024"
        );
        self.select(&sql, [repository.as_str()], |row| parsed(row, "digest"))
    }

    fn keepers(&self, digest: &Digest) -> Result<Vec<RepositoryName>, Error> {
        let sql = "SELECT r.name AS repository FROM blob_links l JOIN repositories r ON r.id = l.repository
                WHERE l.digest = ?1 AND r.name <> ''
            UNION SELECT r.name FROM manifests m JOIN repositories r ON r.id = m.repository
                WHERE m.digest = ?1 AND r.name <> ''
            UNION SELECT repository FROM deleted_references WHERE target = ?1 AND is_blob = 1
            UNION SELECT repository FROM deleted_manifests WHERE digest = ?1 AND deleted_by <> 'upkeep'
            LIMIT 1000";
        self.select(sql, [digest.to_string()], repository)
    }
}

fn repository(row: &Row<'_>) -> sql::Result<RepositoryName> {
    parsed(row, "repository")
}

pub(super) fn deleted_by(row: &Row<'_>) -> sql::Result<DeletedBy> {
    let text = row.get_ref("deleted_by")?.as_str()?;
    let found = DeletedBy::ALL.into_iter().find(|by| by.as_str() == text);
    found.ok_or_else(|| sql::Error::invalid("a deletion has an unknown cause"))
}

fn records(connection: &Connection, repository: &RepositoryName, entries: usize) -> sql::Result<Records> {
    let mut records = Records::default();
    let parameters = params![repository.as_str(), limit(entries)];
    let manifest = format!("FROM manifests m WHERE m.repository = {REPOSITORY} AND m.digest = d.digest");
    let sql = format!(
        "SELECT digest, at, deleted_by, principal, subject FROM deleted_manifests d
        WHERE repository = ?1 AND deleted_by <> 'upkeep' AND NOT EXISTS (SELECT 1 {manifest})
        ORDER BY at DESC, digest LIMIT ?2"
    );
    connection.prepare_cached(&sql)?.each(parameters, |row| {
        let subject = maybe_parsed(row, "subject")?;
        let record = ManifestRecord { deleted: deleted(row)?, subject, children: Vec::new(), is_lost: false };
        records.manifests.insert(record.deleted.digest, record);
        Ok(true)
    })?;
    add_references(connection, repository, &mut records)?;
    let tag = format!("FROM tags t WHERE t.repository = {REPOSITORY} AND t.name = d.name");
    let sql = format!(
        "SELECT digest, name, at, deleted_by, principal, subject, file, package, version,
            (SELECT count(*) {tag}) AS taken, (SELECT count(*) {manifest}) AS live
        FROM deleted_tags d WHERE repository = ?1 AND NOT EXISTS (SELECT 1 {tag} AND t.digest = d.digest)
        ORDER BY at DESC, digest LIMIT ?2"
    );
    records.tags =
        connection.prepare_cached(&sql)?.query_map(parameters, tag_record)?.collect::<sql::Result<_>>()?;
    Ok(records)
}

fn add_references(
    connection: &Connection,
    repository: &RepositoryName,
    records: &mut Records,
) -> sql::Result<()> {
    let sql = "SELECT r.manifest, r.target, r.is_blob,
            (SELECT b.size FROM blobs b WHERE b.digest = r.target AND b.damaged IS NULL) AS size
        FROM deleted_references r WHERE r.repository = ?1";
    connection.prepare_cached(sql)?.each([repository.as_str()], |row| {
        let Some(record) = records.manifests.get_mut(&parsed(row, "manifest")?) else { return Ok(true) };
        match (unsigned(row, "is_blob")?, row.get::<Option<i64>>("size")?) {
            (0, _) => record.children.push(parsed(row, "target")?),
            (_, Some(size)) => record.deleted.bytes += size.unsigned_abs(),
            (_, None) => record.is_lost = true,
        }
        Ok(true)
    })
}

fn deleted(row: &Row<'_>) -> sql::Result<Deleted> {
    Ok(Deleted {
        digest: parsed(row, "digest")?,
        tag: None,
        at: time(row, "at")?,
        last_at: time(row, "at")?,
        by: deleted_by(row)?,
        principal: row.get("principal")?,
        file: None,
        release: None,
        bytes: 0,
        is_taken: false,
        is_lost: false,
        is_platform: false,
    })
}

fn tag_record(row: &Row<'_>) -> sql::Result<TagRecord> {
    let deleted = Deleted {
        tag: Some(parsed(row, "name")?),
        file: text(row, "file")?,
        release: text(row, "package")?.zip(text(row, "version")?),
        is_taken: unsigned(row, "taken")? > 0,
        ..deleted(row)?
    };
    Ok(TagRecord {
        deleted,
        subject: maybe_parsed(row, "subject")?,
        is_manifest_live: unsigned(row, "live")? > 0,
    })
}
