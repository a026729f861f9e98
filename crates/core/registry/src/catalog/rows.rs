//! Copies all contents of a catalog to another one, table by table, and compares them row by row.

use std::collections::HashSet;

use gossamer_oci::{Algorithm, Digest, Hasher};

use super::sql::{Connection, Error, FromValue, Result, Value, ValueRef, params};
use super::{StoredBlob, file_rows};

/// Rows copied at once, and their approximate size in bytes.
const ROWS_MAX: usize = 4_096;
const BYTES_MAX: usize = 8 << 20;

/// A table, the columns that both databases have, and the sort key of its rows.
#[derive(Debug)]
struct Table {
    name: &'static str,
    columns: &'static [&'static str],
    key: &'static str,
}

/// Each table follows those that it refers to. Omitted on purpose: `blobs`, which records where this store has its
/// content; `uploads` with their parts, which have to start again; `removals` and `leases`, which belong to the store
/// and its cores, as do `orphans` and `confirmations`; the tables of what was deleted, whose blobs are
/// not copied; `arrivals`, which only requests in progress need; and `totals` and `duplicates`, which are counted again.
const TABLES: [Table; 31] = [
    Table {
        name: "repositories",
        columns: &["id", "name", "active", "bytes", "manifests", "tags"],
        key: "id",
    },
    Table {
        name: "blob_links",
        columns: &["repository", "digest", "touched", "linked"],
        key: "repository, digest",
    },
    Table { name: "contents", columns: &["digest", "bytes"], key: "digest" },
    Table {
        name: "manifests",
        columns: &["repository", "digest", "media_type", "artifact_type", "pushed", "sequence"],
        key: "repository, digest",
    },
    Table {
        name: "manifest_references",
        columns: &["repository", "manifest", "target"],
        key: "repository, manifest, target",
    },
    Table {
        name: "tags",
        columns: &["repository", "name", "digest", "moved", "sequence"],
        key: "repository, name",
    },
    Table { name: "files", columns: &file_rows::COLUMNS, key: "repository, tag, layer" },
    Table { name: "file_lists", columns: &["repository", "unlisted"], key: "repository" },
    Table {
        name: "identities",
        columns: &["repository", "manifest", "origin", "package", "version", "source", "source_version"],
        key: "repository, manifest",
    },
    Table {
        name: "released",
        columns: &["repository", "key", "name", "package", "version", "digest", "changed"],
        key: "repository, key",
    },
    Table { name: "untagged", columns: &["repository", "digest", "at"], key: "repository, digest" },
    Table { name: "replaced", columns: &["repository", "digest", "pushed", "at"], key: "repository, digest" },
    Table {
        name: "pushes",
        columns: &["repository", "manifest", "principal", "plugin", "at"],
        key: "repository, manifest",
    },
    Table {
        name: "downloads",
        columns: &["repository", "manifest", "content", "total", "latest"],
        key: "repository, manifest, content",
    },
    Table {
        name: "referrers",
        columns: &["repository", "subject", "digest", "artifact_type", "descriptor"],
        key: "repository, subject, digest",
    },
    Table {
        name: "events",
        columns: &[
            "sequence",
            "repository",
            "action",
            "digest",
            "tag",
            "media_type",
            "plugin",
            "principal",
            "time",
            "traceparent",
            "checksum",
            "bytes",
        ],
        key: "sequence",
    },
    Table { name: "event_details", columns: &["sequence", "principal", "replaces"], key: "sequence" },
    Table { name: "low_water_marks", columns: &["plugin", "sequence", "selection"], key: "plugin" },
    Table { name: "lane_cursors", columns: &["plugin", "repository", "sequence"], key: "plugin, repository" },
    Table {
        name: "letters",
        columns: &["subscriber", "sequence", "repository", "state", "cause", "attempts", "reason", "since"],
        key: "subscriber, sequence",
    },
    Table {
        name: "backfills",
        columns: &["subscriber", "through", "repository", "sequence"],
        key: "subscriber",
    },
    Table { name: "owners", columns: &["subscriber", "key", "owner", "fence"], key: "subscriber, key" },
    Table { name: "timelines", columns: &["first", "id"], key: "first" },
    Table {
        name: "receipts",
        columns: &[
            "subscriber",
            "instance",
            "receipt",
            "at",
            "first",
            "last",
            "reported",
            "lanes",
            "rest",
            "covered",
            "succeeded",
            "stranded",
        ],
        key: "subscriber, instance",
    },
    Table { name: "gaps", columns: &["id", "subscriber", "first", "last", "events", "at"], key: "id" },
    Table { name: "damage", columns: &["sequence", "reason", "found"], key: "sequence" },
    Table { name: "credentials", columns: &["key", "owner", "record", "expires"], key: "key" },
    Table { name: "resources", columns: &["kind", "name", "revision", "record"], key: "kind, name" },
    Table { name: "history", columns: &["id", "team", "repository", "item", "record"], key: "id" },
    Table { name: "history_cursor", columns: &["sequence"], key: "sequence" },
    Table { name: "verdicts", columns: &["key", "record"], key: "key" },
];

/// The single row of the log, without the columns specific to this catalog.
const LOG: &str = "SELECT head, id, events, bytes FROM log";

/// Blobs that a repository has; others are not copied.
const BLOBS: &str = "SELECT digest, size FROM blobs
    WHERE EXISTS (SELECT 1 FROM blob_links l WHERE l.digest = blobs.digest) ORDER BY digest";

/// Blobs read at once.
const PAGE: i64 = 256;

/// Rows being copied.
#[derive(Default)]
struct Batch {
    rows: Vec<Vec<Value>>,
    bytes: usize,
}

/// The number of rows to copy.
pub(crate) fn count(connection: &Connection) -> Result<u64> {
    let mut rows = 0;
    for table in &TABLES {
        rows += connection.integer(&format!("SELECT count(*) FROM {}", table.name))?.unsigned_abs();
    }
    Ok(rows)
}

/// Whether the catalog was never used.
pub(crate) fn is_blank(connection: &Connection) -> Result<bool> {
    let sql = "SELECT head + (SELECT count(*) FROM repositories) + (SELECT count(*) FROM blobs) FROM log";
    Ok(connection.integer(sql)? == 0)
}

/// Deletes everything except `blobs`.
pub(crate) fn clear(connection: &Connection) -> Result<()> {
    for table in ["arrivals", "totals", "duplicates", "deleted_tags", "deleted_manifests"] {
        connection.execute(&format!("DELETE FROM {table}"))?;
    }
    for table in TABLES.iter().rev() {
        connection.prepare_cached(&format!("DELETE FROM {}", table.name))?.execute(params![])?;
    }
    Ok(())
}

/// Copies all rows of `from` to `to`, which has none. Reports the number of rows after each batch.
pub(crate) fn copy(from: &Connection, to: &Connection, mut copied: impl FnMut(usize)) -> Result<()> {
    for table in &TABLES {
        copy_table((from, to), table.name, table.columns, &mut copied)?;
    }
    let (head, id, events, bytes) = from.query_row(LOG, params![], |row| {
        let number = |column| i64::from_value(row.at(column)?);
        Ok((number(0)?, String::from_value(row.at(1)?)?, number(2)?, number(3)?))
    })?;
    let sql = "UPDATE log SET head = ?1, id = ?2, events = ?3, bytes = ?4";
    to.prepare_cached(sql)?.execute(params![head, id, events, bytes]).map(drop)
}

/// Copies these columns of all rows of a table. Reports the number of rows after each batch.
pub(super) fn copy_table(
    (from, to): (&Connection, &Connection),
    table: &str,
    columns: &[&str],
    mut copied: impl FnMut(usize),
) -> Result<()> {
    let mut batch = Batch::default();
    from.prepare_cached(&format!("SELECT {} FROM {table}", columns.join(", ")))?.each(params![], |row| {
        batch.push((0..columns.len()).map(|column| row.at(column).map(Value::from)).collect::<Result<_>>()?);
        if batch.is_full() {
            copied(batch.fill(to, table, columns)?);
        }
        Ok(true)
    })?;
    copied(batch.fill(to, table, columns)?);
    Ok(())
}

/// The first table whose rows differ; reports the number of compared rows to `compared`.
pub(crate) fn difference(
    one: &Connection,
    other: &Connection,
    mut compared: impl FnMut(u64),
) -> Result<Option<&'static str>> {
    let tables = TABLES.iter().map(|table| (table.name, table.select()));
    for (name, sql) in tables.chain([("log", LOG.to_owned()), ("blobs", BLOBS.to_owned())]) {
        let (rows, digest) = fingerprint(one, &sql)?;
        if (rows, digest) != fingerprint(other, &sql)? {
            return Ok(Some(name));
        }
        compared(rows);
    }
    Ok(None)
}

/// The next blobs after this one that a repository has, by digest; empty at the end.
pub(crate) fn blobs(connection: &Connection, after: &str) -> Result<Vec<(Digest, StoredBlob)>> {
    let sql = "SELECT digest, size, location FROM blobs WHERE digest > ?1
            AND EXISTS (SELECT 1 FROM blob_links l WHERE l.digest = blobs.digest)
        ORDER BY digest LIMIT ?2";
    stored_blobs(connection, sql, after, PAGE)
}

/// The next blobs after this one that the store should have, by digest.
pub(crate) fn undamaged_blobs(
    connection: &Connection,
    after: &str,
    limit: usize,
) -> Result<Vec<(Digest, StoredBlob)>> {
    let sql = "SELECT digest, size, location FROM blobs WHERE digest > ?1 AND damaged IS NULL ORDER BY digest LIMIT ?2";
    stored_blobs(connection, sql, after, i64::try_from(limit).unwrap_or(PAGE))
}

/// The number and the total size of the blobs that a repository has.
pub(crate) fn linked_blobs(connection: &Connection) -> Result<(u64, u64)> {
    let of =
        |what| connection.integer(&format!("SELECT {what} FROM ({BLOBS}) linked")).map(i64::unsigned_abs);
    Ok((of("count(*)")?, of("CAST(coalesce(sum(size), 0) AS BIGINT)")?))
}

fn stored_blobs(
    connection: &Connection,
    sql: &str,
    after: &str,
    limit: i64,
) -> Result<Vec<(Digest, StoredBlob)>> {
    let found = connection.prepare_cached(sql)?.query_map(params![after, limit], |row| {
        let location = row.get_ref("location")?.as_str_or_null()?.map(Into::into);
        let size = row.get::<i64>("size")?.unsigned_abs();
        Ok((digest(row.get_ref("digest")?)?, StoredBlob { size, location }))
    })?;
    found.collect()
}

/// The undamaged blobs after `after`, up to and including `last`.
pub(crate) fn whole_blobs(connection: &Connection, after: &str, last: &str) -> Result<HashSet<Digest>> {
    let sql = "SELECT digest FROM blobs WHERE digest > ?1 AND digest <= ?2 AND damaged IS NULL";
    connection.prepare_cached(sql)?.query_map([after, last], |row| digest(row.at(0)?))?.collect()
}

/// Total size of all undamaged blobs.
pub(crate) fn blob_bytes(connection: &Connection) -> Result<u64> {
    let sql = "SELECT CAST(coalesce(sum(size), 0) AS BIGINT) FROM blobs WHERE damaged IS NULL";
    connection.integer(sql).map(i64::unsigned_abs)
}

/// Records where blobs of these sizes are stored now; one without a place is damaged.
pub(crate) fn put_blobs(connection: &Connection, blobs: &[(Digest, u64, Option<StoredBlob>)]) -> Result<()> {
    let (now, mut rows) = (connection.clock()?, Vec::with_capacity(blobs.len()));
    // A damaged blob may have been pushed again.
    let forget = connection.prepare_cached("DELETE FROM blobs WHERE digest = ?1")?;
    for (digest, size, stored) in blobs {
        let digest = digest.to_string();
        forget.execute([digest.as_str()])?;
        let location = stored.as_ref().and_then(|stored| stored.location.as_deref());
        let damaged = stored.is_none().then_some(now);
        let values = params![digest, i64::try_from(*size).unwrap_or(i64::MAX), now, location, now, damaged];
        rows.push(values.map(|value| Value::from(value.to_value())).into());
    }
    connection.fill("blobs", &["digest", "size", "touched", "location", "scrubbed", "damaged"], &rows)
}

fn digest(value: ValueRef<'_>) -> Result<Digest> {
    value.as_str()?.parse().map_err(Error::invalid)
}

/// The number of rows, and a digest over all of them.
fn fingerprint(connection: &Connection, sql: &str) -> Result<(u64, Digest)> {
    let (mut rows, mut hasher) = (0, Hasher::new(Algorithm::Sha256));
    let mut put = |kind: u8, bytes: &[u8]| {
        hasher.update(&[kind]);
        hasher.update(&(bytes.len() as u64).to_le_bytes());
        hasher.update(bytes);
    };
    connection.prepare_cached(sql)?.each(params![], |row| {
        rows += 1;
        for column in 0..row.width() {
            match row.at(column)? {
                ValueRef::Null => put(0, &[]),
                ValueRef::Integer(value) => put(1, &value.to_le_bytes()),
                // As PostgreSQL stores it.
                ValueRef::Text(text) if text.contains('\0') => {
                    put(2, text.replace('\0', "\u{fffd}").as_bytes())
                }
                ValueRef::Text(text) => put(2, text.as_bytes()),
                ValueRef::Blob(bytes) => put(3, bytes),
            }
        }
        Ok(true)
    })?;
    Ok((rows, hasher.finish()))
}

// === impl Table ===

impl Table {
    fn select(&self) -> String {
        format!("SELECT {} FROM {} ORDER BY {}", self.columns.join(", "), self.name, self.key)
    }
}

// === impl Batch ===

impl Batch {
    fn push(&mut self, row: Vec<Value>) {
        self.bytes += row.iter().map(Value::bytes).sum::<usize>();
        self.rows.push(row);
    }

    fn is_full(&self) -> bool {
        self.rows.len() >= ROWS_MAX || self.bytes >= BYTES_MAX
    }

    /// Writes the rows and clears the batch; returns their number.
    fn fill(&mut self, to: &Connection, table: &str, columns: &[&str]) -> Result<usize> {
        let Self { rows, bytes: _ } = std::mem::take(self);
        if !rows.is_empty() {
            to.fill(table, columns, &rows)?;
        }
        Ok(rows.len())
    }
}

#[cfg(test)]
mod tests;
