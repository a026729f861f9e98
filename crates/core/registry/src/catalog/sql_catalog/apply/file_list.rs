//! Keeps the table of files equal to the tags: in the transaction of a push, and in slices for what that has missed.

use std::ops::Range;

use gossamer_events::Sequence;
use gossamer_oci::files::Source;
use gossamer_oci::{RepositoryName, Tag};

use crate::catalog::Applied;
use crate::catalog::column::signed;
use crate::catalog::file_rows::{self, COLUMNS, Derived};
use crate::catalog::sql::{self, Batch, Connection, ToValue, Value, params};
use crate::catalog::sql_catalog::read;

/// The rows that a push writes itself. Many tags of a manifest with many layers are left to the slices.
const PUSH_ROWS_MAX: usize = 1_000;

/// The values are in the order of [`COLUMNS`].
const INSERT: &str =
    "INSERT INTO files VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15)";

/// Writes the rows of the tags that one change sets.
pub(super) struct Listed {
    repository: i64,
    /// The sequences of the tags that have got their rows.
    written: Option<Range<Sequence>>,
    /// Whether all further tags are left to the slices.
    is_stopped: bool,
}

impl Listed {
    pub(super) fn new(repository: i64) -> Self {
        Self { repository, written: None, is_stopped: false }
    }

    /// The next push has at most this many rows.
    pub(super) fn begin_push(&mut self, rows: usize) {
        self.is_stopped |= rows > PUSH_ROWS_MAX;
    }

    /// Removes the rows of a tag that moves.
    pub(super) fn remove(&self, writes: &mut Batch<'_>, tag: &Tag) {
        if !self.is_stopped {
            let sql = "DELETE FROM files WHERE repository = ?1 AND tag = ?2";
            writes.execute(sql, params![self.repository, tag.as_str()]);
        }
    }

    pub(super) fn add(&mut self, writes: &mut Batch<'_>, source: Source<'_>, sequence: Sequence) {
        if self.is_stopped {
            return;
        }
        for file in source.files() {
            let values = file_rows::values(self.repository, sequence.get(), &file);
            let values: Vec<_> = values.iter().map(Value::to_value).collect();
            writes.execute(INSERT, &values[..]);
        }
        self.written.get_or_insert(sequence..sequence).end = sequence.next();
    }

    /// Records how far the repository is listed, if all earlier tags are.
    pub(super) fn finish(self, writes: &mut Batch<'_>) {
        let Some(Range { start, end }) = self.written else { return };
        // With EXISTS in place of max, PostgreSQL may choose to read every tag.
        let sql = "INSERT INTO file_lists (repository, unlisted) SELECT ?1, ?3
            WHERE coalesce((SELECT max(sequence) FROM tags WHERE repository = ?1 AND sequence < ?2), -1)
                < coalesce((SELECT unlisted FROM file_lists WHERE repository = ?1), 0)
            ON CONFLICT (repository) DO UPDATE SET unlisted = excluded.unlisted";
        writes.execute(sql, [self.repository, signed(start.get()), signed(end.get())]);
    }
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
