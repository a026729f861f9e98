//! The reads for browsing.

use gossamer_oci::{Digest, RepositoryName};

use super::{SqlCatalog, read};
use crate::Error;
use crate::catalog::browse::BrowseCatalog;
use crate::catalog::column::{parsed, time, unsigned};
use crate::catalog::file_rows::text;
use crate::catalog::sql::{self, Connection, Row, ValueRef};
use crate::model::browse::{DigestRow, FileRow, FileScan, RepositoryRow, SLICE, TagRow};

impl BrowseCatalog for SqlCatalog {
    fn repository_rows(&self, prefix: &str, after: &str) -> Result<Vec<RepositoryRow>, Error> {
        // One lower bound, as SQLite seeks by only one. No name has a character as high as `~`.
        let sql = format!(
            "SELECT r.name, r.bytes,
                (SELECT t.moved FROM tags t WHERE t.repository = r.id ORDER BY t.sequence DESC LIMIT 1) AS pushed
            FROM repositories r WHERE r.name >= ?1 AND r.name < ?2 AND r.name <> ?3 ORDER BY r.name LIMIT {SLICE}"
        );
        let end = format!("{prefix}~");
        let parameters = [prefix.max(after), &end, after].map(ValueRef::Text);
        self.readers.with(|connection| {
            rows(connection, &sql, &parameters, |row| {
                let pushed = row.get::<Option<i64>>("pushed")?.map(|_| time(row, "pushed")).transpose()?;
                Ok(RepositoryRow { name: parsed(row, "name")?, bytes: unsigned(row, "bytes")?, pushed })
            })
        })
    }

    fn parts_with_tag(&self, tag: &str, after: &str) -> Result<Vec<(RepositoryName, Digest)>, Error> {
        let sql = format!(
            "SELECT r.name, t.digest FROM repositories r JOIN tags t ON t.repository = r.id AND t.name = ?1
            WHERE r.name > ?2 AND r.name < 'artifacts/~' ORDER BY r.name LIMIT {SLICE}"
        );
        let parameters = [tag, after.max("artifacts/")].map(ValueRef::Text);
        self.readers.with(|connection| {
            rows(connection, &sql, &parameters, |row| Ok((parsed(row, "name")?, parsed(row, "digest")?)))
        })
    }

    fn tag_rows(&self, repository: &RepositoryName, after: &str) -> Result<Vec<TagRow>, Error> {
        let sql = format!(
            "SELECT name, digest, moved FROM tags
            WHERE repository = (SELECT id FROM repositories WHERE name = ?1) AND name > ?2 ORDER BY name LIMIT {SLICE}"
        );
        self.readers.with(|connection| {
            rows(connection, &sql, &[repository.as_str(), after].map(ValueRef::Text), |row| {
                Ok(TagRow {
                    tag: parsed(row, "name")?,
                    digest: parsed(row, "digest")?,
                    pushed: time(row, "moved")?,
                })
            })
        })
    }

    fn digest_rows(&self, repository: &RepositoryName, after: &str) -> Result<Vec<DigestRow>, Error> {
        let sql = format!(
            "SELECT m.digest, m.pushed, coalesce(
                (SELECT t.repository FROM tags t WHERE t.repository = m.repository AND t.digest = m.digest LIMIT 1),
                (SELECT p.repository FROM manifest_references p WHERE p.repository = m.repository AND p.target = m.digest LIMIT 1),
                (SELECT s.repository FROM referrers s JOIN manifests x ON x.repository = s.repository AND x.digest = s.subject
                    WHERE s.repository = m.repository AND s.digest = m.digest LIMIT 1)
            ) AS reached
            FROM manifests m WHERE m.repository = (SELECT id FROM repositories WHERE name = ?1) AND m.digest > ?2
            ORDER BY m.digest LIMIT {SLICE}"
        );
        self.readers.with(|connection| {
            rows(connection, &sql, &[repository.as_str(), after].map(ValueRef::Text), |row| {
                let is_reachable = row.get::<Option<i64>>("reached")?.is_some();
                Ok(DigestRow { digest: parsed(row, "digest")?, pushed: time(row, "pushed")?, is_reachable })
            })
        })
    }

    fn subjects(&self, repository: &RepositoryName, after: &str) -> Result<Vec<Digest>, Error> {
        let sql = format!(
            "SELECT DISTINCT subject FROM referrers
            WHERE repository = (SELECT id FROM repositories WHERE name = ?1) AND subject > ?2
            ORDER BY subject LIMIT {SLICE}"
        );
        self.readers.with(|connection| {
            rows(connection, &sql, &[repository.as_str(), after].map(ValueRef::Text), |row| {
                parsed(row, "subject")
            })
        })
    }

    fn file_rows(&self, repository: &RepositoryName, scan: &FileScan) -> Result<Option<Vec<FileRow>>, Error> {
        self.readers.with(|connection| match read::files::head(connection, repository)? {
            None => Ok(Some(Vec::new())),
            Some(head) => head.is_complete().then(|| files(connection, head.id, scan)).transpose(),
        })
    }
}

fn files(connection: &Connection, repository: i64, scan: &FileScan) -> sql::Result<Vec<FileRow>> {
    let FileScan { package, after: (name, tag, layer), before } = scan;
    let mut parameters = vec![
        ValueRef::Integer(repository),
        ValueRef::Blob(name),
        ValueRef::Text(tag),
        ValueRef::Integer(*layer),
        ValueRef::Blob(before),
    ];
    parameters.extend(package.as_ref().map(|package| ValueRef::Blob(package.as_bytes())));
    let of_package = if package.is_some() { "AND package = ?6" } else { "" };
    let sql = format!(
        "SELECT name, tag, layer, package, version, size, time FROM files
        WHERE repository = ?1 {of_package} AND (name, tag, layer) > (?2, ?3, ?4) AND name < ?5
        ORDER BY name, tag, layer LIMIT {SLICE}"
    );
    rows(connection, &sql, &parameters, |row| {
        Ok(FileRow {
            name: text(row, "name")?.unwrap_or_default(),
            tag: row.get("tag")?,
            layer: row.get("layer")?,
            package: text(row, "package")?,
            version: text(row, "version")?,
            bytes: unsigned(row, "size")?,
            pushed: time(row, "time")?,
        })
    })
}

fn rows<T>(
    connection: &Connection,
    sql: &str,
    parameters: &[ValueRef<'_>],
    read: fn(&Row<'_>) -> sql::Result<T>,
) -> sql::Result<Vec<T>> {
    connection.prepare_cached(sql)?.query_map(parameters, read)?.collect()
}
