//! The files of each repository that the plugin knows, and every statement on them.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use crate::beskar::logs;
use crate::reconcile::TAGS_MAX;
use crate::{Digest, Migration, Schema, Tag};
use rusqlite::{Connection, OptionalExtension, Row, named_params, params};
use time::OffsetDateTime;

use crate::files::event::{Change, File};

const MIGRATIONS: &[Migration] = &[
    Migration::Sql(TABLES),
    Migration::Sql("ALTER TABLE files ADD COLUMN details TEXT NOT NULL DEFAULT ''"),
];

/// Statements name the index that they need: SQLite expects ten files in a repository, and would rather read them all.
const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS files (
        repository TEXT NOT NULL,
        tag        TEXT NOT NULL,
        manifest   TEXT NOT NULL,     -- digest
        id         TEXT NOT NULL,     -- digest of the content
        name       TEXT NOT NULL,
        uploaded   INTEGER NOT NULL,  -- seconds since 1970, UTC
        size       INTEGER NOT NULL,  -- bytes
        PRIMARY KEY (repository, tag)
    ) STRICT, WITHOUT ROWID;
    CREATE INDEX IF NOT EXISTS files_by_name ON files (repository, name, tag);
    CREATE INDEX IF NOT EXISTS files_by_manifest ON files (repository, manifest);
";

const FILE_COLUMNS: &str = "tag, manifest, id, name, uploaded, size, details";

/// Where a page begins: after the file with this name and tag. By default, before all files.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor {
    pub(crate) name: String,
    pub(crate) tag: String,
}

/// The text is not a tag and a name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InvalidCursor;

/// What the registry has at a tag, and what the table had before the registry was asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Correction {
    pub(crate) tag: Tag,
    pub(crate) known: Option<Digest>,
    pub(crate) file: Option<File>,
}

pub(crate) fn create(connection: &Connection, schema: &'static str) -> rusqlite::Result<()> {
    Schema::new(schema, MIGRATIONS).migrate(connection)?;
    logs::create(connection)
}

/// Applies the change of an event.
pub(crate) fn apply(connection: &Connection, repository: &str, change: &Change) -> rusqlite::Result<()> {
    match change {
        Change::Put(file) => put(connection, repository, file),
        Change::Untag(tag, manifest) => {
            let delete = "DELETE FROM files WHERE repository = ?1 AND tag = ?2 AND manifest = ?3";
            let row = params![repository, tag.as_str(), manifest.to_string()];
            connection.prepare_cached(delete)?.execute(row).map(drop)
        }
        Change::Delete(manifest) => {
            let delete =
                "DELETE FROM files INDEXED BY files_by_manifest WHERE repository = ?1 AND manifest = ?2";
            connection.prepare_cached(delete)?.execute([repository, &manifest.to_string()]).map(drop)
        }
        Change::Clear => clear(connection, repository),
        Change::Log { time, message } => logs::add(connection, repository, *time, message),
    }
}

fn put(connection: &Connection, repository: &str, file: &File) -> rusqlite::Result<()> {
    let File { tag, manifest, id, name, uploaded, size, details } = file;
    let put = "INSERT OR REPLACE INTO files (repository, tag, manifest, id, name, uploaded, size, details)
        VALUES (:repository, :tag, :manifest, :id, :name, :uploaded, :size, :details)";
    let row = named_params! {
        ":repository": repository, ":tag": tag.as_str(), ":manifest": manifest.to_string(), ":id": id.to_string(),
        ":name": name, ":uploaded": uploaded.unix_timestamp(), ":size": size.cast_signed(), ":details": details,
    };
    connection.prepare_cached(put)?.execute(row).map(drop)
}

fn clear(connection: &Connection, repository: &str) -> rusqlite::Result<()> {
    connection.execute("DELETE FROM files WHERE repository = ?1", [repository])?;
    logs::clear(connection, repository)
}

pub(crate) fn by_tag(connection: &Connection, repository: &str, tag: &str) -> rusqlite::Result<Option<File>> {
    let select = format!("SELECT {FILE_COLUMNS} FROM files WHERE repository = ?1 AND tag = ?2");
    connection.prepare_cached(&select)?.query_row([repository, tag], read_file).optional()
}

/// The file with this name; if several tags have it, the most recent upload.
pub(crate) fn by_name(
    connection: &Connection,
    repository: &str,
    name: &str,
) -> rusqlite::Result<Option<File>> {
    let select = format!(
        "SELECT {FILE_COLUMNS} FROM files INDEXED BY files_by_name WHERE repository = ?1 AND name = ?2
        ORDER BY uploaded DESC LIMIT 1"
    );
    connection.prepare_cached(&select)?.query_row([repository, name], read_file).optional()
}

/// At most `limit` files, ordered by name.
pub(crate) fn list(
    connection: &Connection,
    repository: &str,
    after: Option<&Cursor>,
    limit: u32,
) -> rusqlite::Result<Vec<File>> {
    let (name, tag) = after.map_or(("", ""), |Cursor { name, tag }| (name, tag));
    let select = format!(
        "SELECT {FILE_COLUMNS} FROM files WHERE repository = ?1 AND (name, tag) > (?2, ?3)
        ORDER BY name, tag LIMIT ?4"
    );
    let mut statement = connection.prepare_cached(&select)?;
    statement.query_map(params![repository, name, tag, limit], read_file)?.collect()
}

/// The tags after `after`, up to and including `last` if given, with the manifest that each points at.
pub(crate) fn tags(
    connection: &Connection,
    repository: &str,
    after: Option<&Tag>,
    last: Option<&Tag>,
) -> rusqlite::Result<BTreeMap<Tag, Digest>> {
    let select = "SELECT tag, manifest FROM files WHERE repository = ?1 AND tag > ?2 AND tag <= ?3 ORDER BY tag LIMIT ?4";
    let mut statement = connection.prepare_cached(select)?;
    // Sorts after every character that a tag may have.
    let (after, last) = (after.map_or("", Tag::as_str), last.map_or("~", Tag::as_str));
    let rows = params![repository, after, last, TAGS_MAX];
    statement.query_map(rows, |row| Ok((parsed(row, 0)?, parsed(row, 1)?)))?.collect()
}

/// Corrects a row, unless an event has changed it since: the event is newer.
pub(crate) fn correct(
    connection: &Connection,
    repository: &str,
    correction: &Correction,
) -> rusqlite::Result<()> {
    let Correction { tag, known, file } = correction;
    let present = by_tag(connection, repository, tag.as_str())?.map(|file| file.manifest);
    if present != *known {
        return Ok(());
    }
    match file {
        Some(file) => put(connection, repository, file),
        None => {
            let delete = "DELETE FROM files WHERE repository = ?1 AND tag = ?2";
            connection.prepare_cached(delete)?.execute([repository, tag.as_str()]).map(drop)
        }
    }
}

// === impl Cursor ===

impl Cursor {
    pub(crate) fn before(name: &str) -> Self {
        Self { name: name.to_owned(), tag: String::new() }
    }

    pub(crate) fn precedes(&self, file: &File) -> bool {
        (self.name.as_str(), self.tag.as_str()) < (file.name.as_str(), file.tag.as_str())
    }

    pub(crate) fn file(file: &File) -> Self {
        Self { name: file.name.clone(), tag: file.tag.to_string() }
    }
}

/// The token of the next page. A tag has no colon.
impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.tag, self.name)
    }
}

impl FromStr for Cursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        let (tag, name) = text.split_once(':').ok_or(InvalidCursor)?;
        Ok(Self { name: name.to_owned(), tag: tag.to_owned() })
    }
}

// === impl Correction ===

impl Correction {
    pub(crate) fn is_needed(&self) -> bool {
        self.known != self.file.as_ref().map(|file| file.manifest)
    }
}

// === rows ===

fn read_file(row: &Row<'_>) -> rusqlite::Result<File> {
    Ok(File {
        tag: parsed::<Tag>(row, 0)?,
        manifest: parsed(row, 1)?,
        id: parsed(row, 2)?,
        name: row.get(3)?,
        uploaded: time(row, 4)?,
        size: row.get::<_, i64>(5)?.cast_unsigned(),
        details: row.get(6)?,
    })
}

fn parsed<T>(row: &Row<'_>, column: usize) -> rusqlite::Result<T>
where
    T: FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    let text: String = row.get(column)?;
    let mistyped = |error| {
        rusqlite::Error::FromSqlConversionFailure(column, rusqlite::types::Type::Text, Box::new(error))
    };
    text.parse().map_err(mistyped)
}

pub(crate) fn time(row: &Row<'_>, column: usize) -> rusqlite::Result<OffsetDateTime> {
    let seconds = row.get(column)?;
    OffsetDateTime::from_unix_timestamp(seconds).map_err(|error| {
        rusqlite::Error::FromSqlConversionFailure(column, rusqlite::types::Type::Integer, Box::new(error))
    })
}

#[cfg(test)]
mod tests;
