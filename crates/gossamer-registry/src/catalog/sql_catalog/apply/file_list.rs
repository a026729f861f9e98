//! Keeps the table of files equal to the tags: in the transaction of a push, and in slices for what that has missed.

use gossamer_oci::RepositoryName;
use gossamer_oci::files::Source;
use time::OffsetDateTime;

use super::manifests::SetTag;
use crate::catalog::Applied;
use crate::catalog::file_rows::{self, COLUMNS, Derived};
use crate::catalog::sql::{self, Connection, ToValue, Value, params};
use crate::catalog::sql_catalog::column::signed;
use crate::catalog::sql_catalog::read;
use crate::manifests::StoredManifest;

/// The rows that a push writes itself. Many tags of a manifest with many layers are left to the slices.
const PUSH_ROWS_MAX: usize = 1_000;

/// The values are in the order of [`COLUMNS`].
const INSERT: &str =
    "INSERT INTO files VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15)";

/// Writes the rows of the tags that a push has set.
pub(super) fn put(
    connection: &Connection,
    repository: i64,
    manifest: &StoredManifest,
    tags: &[SetTag<'_>],
    time: OffsetDateTime,
) -> sql::Result<()> {
    let (Some(first), Some(last)) = (tags.first(), tags.last()) else { return Ok(()) };
    if tags.len() * manifest.manifest.layers().len() > PUSH_ROWS_MAX {
        return Ok(());
    }
    for SetTag { tag, sequence, is_new } in tags {
        if !is_new {
            let sql = "DELETE FROM files WHERE repository = ?1 AND tag = ?2";
            connection.prepare_cached(sql)?.execute(params![repository, tag.as_str()])?;
        }
        for file in (Source { tag, digest: manifest.digest, manifest: &manifest.manifest, time }).files() {
            let values = file_rows::values(repository, sequence.get(), &file);
            let values: Vec<_> = values.iter().map(Value::to_value).collect();
            connection.prepare_cached(INSERT)?.execute(&values[..])?;
        }
    }
    // Only if all earlier tags are listed. With EXISTS in place of max, PostgreSQL may choose to read every tag.
    let sql = "INSERT INTO file_lists (repository, unlisted) SELECT ?1, ?3
        WHERE coalesce((SELECT max(sequence) FROM tags WHERE repository = ?1 AND sequence < ?2), -1)
            < coalesce((SELECT unlisted FROM file_lists WHERE repository = ?1), 0)
        ON CONFLICT (repository) DO UPDATE SET unlisted = excluded.unlisted";
    let parameters = [repository, signed(first.sequence.get()), signed(last.sequence.next().get())];
    connection.prepare_cached(sql)?.execute(parameters).map(drop)
}

/// Writes the rows of the next few tags that may lack them, and counts these tags.
pub(super) fn catch_up(connection: &Connection, repository: &RepositoryName) -> sql::Result<Applied> {
    let Some(head) = read::files::head(connection, repository)? else { return Ok(Applied::default()) };
    let slice = file_rows::derive_slice(connection, head.id, head.unlisted)?;
    let Some(last) = slice.last() else { return Ok(Applied::default()) };
    let sql = "DELETE FROM files WHERE repository = ?1
        AND tag IN (SELECT name FROM tags WHERE repository = ?1 AND sequence >= ?2 AND sequence <= ?3)";
    connection.prepare_cached(sql)?.execute([head.id, signed(head.unlisted), signed(last.sequence)])?;
    let rows = slice.iter().flat_map(|Derived { sequence, files, tag: _ }| {
        files.iter().map(|file| file_rows::values(head.id, *sequence, file))
    });
    let rows: Vec<_> = rows.collect();
    if !rows.is_empty() {
        connection.fill("files", &COLUMNS, &rows)?;
    }
    let sql = "INSERT INTO file_lists (repository, unlisted) VALUES (?1, ?2)
        ON CONFLICT (repository) DO UPDATE SET unlisted = excluded.unlisted";
    connection.prepare_cached(sql)?.execute([head.id, signed(last.sequence + 1)])?;
    Ok(Applied { count: slice.len() as u64, ..Applied::default() })
}
