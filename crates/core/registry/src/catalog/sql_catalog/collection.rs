//! Reads what collection and scrub have recorded.

use std::collections::HashMap;

use gossamer_keep::calls::{AgesPage, Status};
use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::{SqlCatalog, read};
use crate::Error;
use crate::catalog::column::{limit, parsed, time, unsigned};
use crate::catalog::sql::{self, Parameters, Row, params};
use crate::catalog::{Amounts, CollectionCatalog, Expiry, OrphanRow, StoredBlob, rows};
use crate::lost::Use;
use crate::retention::{Inventory, Rules};

// === impl SqlCatalog ===

impl CollectionCatalog for SqlCatalog {
    fn inventory(&self, repository: &RepositoryName, ruled: bool) -> Result<Option<Inventory>, Error> {
        self.readers.with(|connection| read::inventory(connection, repository, ruled))
    }

    fn expiry(
        &self,
        repository: &RepositoryName,
        rules: &Rules,
        now: OffsetDateTime,
    ) -> Result<Option<Expiry>, Error> {
        self.readers.with(|connection| read::expiry(connection, repository, rules, now, usize::MAX))
    }

    fn amounts(&self) -> Result<Amounts, Error> {
        let sql = "SELECT count(*) AS blobs, CAST(coalesce(sum(size), 0) AS BIGINT) AS bytes,
                (SELECT CAST(coalesce(sum(tags), 0) AS BIGINT) FROM repositories) AS tags,
                (SELECT CAST(coalesce(sum(manifests), 0) AS BIGINT) FROM repositories) AS manifests
            FROM blobs";
        let row = |row: &Row<'_>| Ok(Amounts { bytes: unsigned(row, "bytes")?, ..counts(row)? });
        Ok(self.select(sql, params![], row)?.pop().unwrap_or_default())
    }

    fn confirmed(&self) -> Result<Amounts, Error> {
        let sql = "SELECT tags, manifests, blobs FROM confirmations";
        Ok(self.select(sql, params![], counts)?.pop().unwrap_or_default())
    }

    fn orphans(&self) -> Result<HashMap<String, OrphanRow>, Error> {
        let rows = self.select("SELECT location, modified, found FROM orphans", params![], |row| {
            Ok((
                row.get("location")?,
                OrphanRow { modified: row.get("modified")?, found: time(row, "found")? },
            ))
        });
        Ok(rows?.into_iter().collect())
    }

    fn last_collected(&self) -> Result<Vec<(RepositoryName, OffsetDateTime)>, Error> {
        let sql = "SELECT repository, max(at) AS at FROM (
                SELECT repository, at FROM deleted_manifests WHERE deleted_by = 'rule'
                UNION ALL SELECT repository, at FROM deleted_tags WHERE deleted_by = 'rule') d
            WHERE EXISTS (SELECT 1 FROM repositories r WHERE r.name = d.repository) GROUP BY repository ORDER BY repository";
        self.select(sql, params![], |row| Ok((parsed(row, "repository")?, time(row, "at")?)))
    }

    fn is_spared(&self, repository: &RepositoryName, manifest: &Digest) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM repositories r JOIN downloads d ON d.repository = r.id
            WHERE r.name = ?1 AND d.manifest = ?2 AND d.content IN ('spared', 'restored')";
        Ok(!self.select(sql, params![repository.as_str(), manifest.to_string()], |_| Ok(()))?.is_empty())
    }

    fn is_restorable(&self, repository: &RepositoryName, manifest: &Digest) -> Result<bool, Error> {
        let sql =
            "SELECT 1 FROM deleted_manifests WHERE repository = ?1 AND digest = ?2 AND deleted_by <> 'upkeep'
            AND NOT EXISTS (SELECT 1 FROM repositories r JOIN manifests m ON m.repository = r.id
                WHERE r.name = ?1 AND m.digest = ?2)";
        Ok(!self.select(sql, params![repository.as_str(), manifest.to_string()], |_| Ok(()))?.is_empty())
    }

    fn ages(&self, part: &RepositoryName, after: &str, now: OffsetDateTime) -> Result<AgesPage, Error> {
        self.readers.with(|connection| read::clean_up::ages(connection, part, after, now))
    }

    fn clean_up_status(&self, part: &RepositoryName) -> Result<Status, Error> {
        self.readers.with(|connection| read::clean_up::status(connection, part))
    }

    fn damaged(&self, digest: &Digest) -> Result<Option<StoredBlob>, Error> {
        let sql = "SELECT size, location FROM blobs WHERE digest = ?1 AND damaged IS NOT NULL";
        Ok(self.select(sql, [digest.to_string()], read::stored_blob)?.pop())
    }

    fn damaged_blobs(&self, after: &str, entries: usize) -> Result<Vec<Digest>, Error> {
        let sql =
            "SELECT digest FROM blobs WHERE damaged IS NOT NULL AND digest > ?1 ORDER BY digest LIMIT ?2";
        self.select(sql, params![after, limit(entries)], |row| parsed(row, "digest"))
    }

    fn undamaged_blobs(&self, after: &str, entries: usize) -> Result<Vec<(Digest, StoredBlob)>, Error> {
        self.readers.with(|connection| rows::undamaged_blobs(connection, after, entries))
    }

    fn count_lost_blobs(&self) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM (SELECT 1 FROM blobs b WHERE b.damaged IS NOT NULL AND EXISTS (
            SELECT 1 FROM blob_links l JOIN repositories r ON r.id = l.repository
            JOIN manifest_references m ON m.repository = l.repository AND m.target = l.digest
            WHERE l.digest = b.digest AND r.name <> '')
            LIMIT 1000) AS lost";
        self.readers.with(|connection| connection.integer(sql)).map(i64::unsigned_abs)
    }

    fn largest_lost(&self, repository: &RepositoryName) -> Result<u64, Error> {
        let sql = "SELECT coalesce(max(b.size), 0) AS size FROM repositories r CROSS JOIN blobs b CROSS JOIN blob_links l
            WHERE r.name = ?1 AND b.damaged IS NOT NULL AND l.repository = r.id AND l.digest = b.digest";
        Ok(self.select(sql, [repository.as_str()], |row| unsigned(row, "size"))?.pop().unwrap_or(0))
    }

    fn lost_files(
        &self,
        repository: &RepositoryName,
        after: &str,
        entries: usize,
    ) -> Result<Vec<(Digest, Option<String>)>, Error> {
        // CROSS JOIN makes SQLite begin with the few damaged blobs.
        let sql = "SELECT b.digest, (SELECT f.name FROM manifest_references m CROSS JOIN tags t CROSS JOIN files f
                WHERE m.repository = r.id AND m.target = b.digest AND t.repository = r.id AND t.digest = m.manifest
                AND f.repository = r.id AND f.tag = t.name AND f.digest = b.digest LIMIT 1) AS file
            FROM repositories r CROSS JOIN blobs b CROSS JOIN blob_links l
            WHERE r.name = ?1 AND b.damaged IS NOT NULL AND b.digest > ?2 AND l.repository = r.id AND l.digest = b.digest
            ORDER BY b.digest LIMIT ?3";
        self.select(sql, params![repository.as_str(), after, limit(entries)], |row| {
            Ok((parsed(row, "digest")?, file_name(row)?))
        })
    }

    fn uses(&self, digest: &Digest, entries: usize) -> Result<Vec<Use>, Error> {
        let sql = "SELECT r.name AS repository, coalesce(t.name, u.name) AS tag, f.name AS file, m.manifest
            FROM blob_links l JOIN repositories r ON r.id = l.repository
            LEFT JOIN manifest_references m ON m.repository = l.repository AND m.target = l.digest
            LEFT JOIN tags t ON t.repository = m.repository AND t.digest = m.manifest
            LEFT JOIN files f ON f.repository = t.repository AND f.tag = t.name AND f.digest = l.digest
            LEFT JOIN manifest_references i ON i.repository = m.repository AND i.target = m.manifest
            LEFT JOIN tags u ON u.repository = i.repository AND u.digest = i.manifest
            WHERE l.digest = ?1 AND r.name <> '' ORDER BY m.manifest IS NULL LIMIT ?2";
        self.select(sql, params![digest.to_string(), limit(entries)], |row| {
            let is_needed = row.get::<Option<String>>("manifest")?.is_some();
            Ok(Use {
                is_needed,
                repository: parsed(row, "repository")?,
                tag: row.get("tag")?,
                file: file_name(row)?,
            })
        })
    }

    fn blob_bytes(&self) -> Result<u64, Error> {
        self.readers.with(crate::catalog::rows::blob_bytes)
    }

    fn lease_end(&self, name: &str) -> Result<Option<OffsetDateTime>, Error> {
        Ok(self.select("SELECT until FROM leases WHERE name = ?1", [name], |row| time(row, "until"))?.pop())
    }

    fn corruption(&self) -> Option<String> {
        self.readers.corruption.first()
    }
}

impl SqlCatalog {
    pub(super) fn select<T>(
        &self,
        sql: &str,
        parameters: impl Parameters,
        row: impl FnMut(&Row<'_>) -> sql::Result<T>,
    ) -> Result<Vec<T>, Error> {
        self.readers.with(|connection| -> sql::Result<_> {
            connection.prepare_cached(sql)?.query_map(parameters, row)?.collect()
        })
    }
}

fn counts(row: &Row<'_>) -> sql::Result<Amounts> {
    let (tags, manifests) = (unsigned(row, "tags")?, unsigned(row, "manifests")?);
    Ok(Amounts { tags, manifests, blobs: unsigned(row, "blobs")?, bytes: 0 })
}

fn file_name(row: &Row<'_>) -> sql::Result<Option<String>> {
    Ok(row.get::<Option<Vec<u8>>>("file")?.map(|name| String::from_utf8_lossy(&name).into_owned()))
}
