//! The plugin's tables, and every statement on them.
//!
//! `packages` lists the packages, `elements` holds the metadata of each. Packages are grouped in `chunks`, so that a
//! change affects only one of them; `members` holds each chunk in its compressed form, ready to be assembled.

pub(crate) mod chunks;
pub(crate) mod extras;
pub(crate) mod packages;
pub(crate) mod repositories;

use std::collections::BTreeMap;
use std::str::FromStr;

use gossamer_sdk::beskar::logs;
use gossamer_sdk::reconcile::TAGS_MAX;
use gossamer_sdk::{Digest, Migration, Schema, Tag};
use rusqlite::types::Type;
use rusqlite::{Connection, OptionalExtension as _, Row, params};
use sha2::{Digest as _, Sha256};
use time::OffsetDateTime;

use crate::event::Gone;
use crate::repository::{Part, Repository};

const SCHEMA: Schema = Schema::new("yum", &[Migration::Code(first_version), Migration::Sql(BY_MANIFEST)]);

/// 0.4.0 has created it without a step.
const BY_MANIFEST: &str = "CREATE INDEX IF NOT EXISTS packages_anywhere ON packages (manifest)";

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS repositories (
        name      TEXT PRIMARY KEY,
        changes   INTEGER NOT NULL,  -- counts changes that the metadata must include
        published INTEGER NOT NULL,  -- how many of them it includes
        in_step   INTEGER NOT NULL,  -- whether what clients see was compared since this instance owns it
        elsewhere INTEGER NOT NULL,  -- whether another instance publishes it
        deleted   INTEGER NOT NULL   -- whether to have no metadata while there are no packages
    ) STRICT, WITHOUT ROWID;

    CREATE TABLE IF NOT EXISTS packages (
        package    INTEGER PRIMARY KEY,
        repository TEXT NOT NULL,
        tag        TEXT NOT NULL,
        manifest   TEXT NOT NULL,     -- digest
        id         TEXT NOT NULL,     -- digest of the file
        file       TEXT NOT NULL,
        size       INTEGER NOT NULL,  -- bytes
        uploaded   INTEGER NOT NULL,  -- seconds since 1970, UTC
        about      TEXT NOT NULL,     -- JSON, for the API
        chunk      INTEGER NOT NULL
    ) STRICT;
    CREATE UNIQUE INDEX IF NOT EXISTS packages_by_tag ON packages (repository, tag);
    CREATE INDEX IF NOT EXISTS packages_by_file ON packages (repository, file);
    CREATE INDEX IF NOT EXISTS packages_by_manifest ON packages (repository, manifest);
    CREATE INDEX IF NOT EXISTS packages_by_id ON packages (repository, id);
    CREATE INDEX IF NOT EXISTS packages_of_chunk ON packages (chunk);
    CREATE TABLE IF NOT EXISTS elements (
        package    INTEGER PRIMARY KEY REFERENCES packages ON DELETE CASCADE,
        bytes      INTEGER NOT NULL,  -- of all three, uncompressed
        primaries  BLOB NOT NULL,     -- zstd, like the others
        filelists  BLOB NOT NULL,
        others     BLOB NOT NULL
    ) STRICT;

    CREATE TABLE IF NOT EXISTS chunks (
        chunk      INTEGER PRIMARY KEY,
        repository TEXT NOT NULL,
        bytes      INTEGER NOT NULL,  -- of its elements
        version    INTEGER NOT NULL   -- counts its changes from a random start, since chunk numbers are reused
    ) STRICT;
    CREATE INDEX IF NOT EXISTS chunks_of_repository ON chunks (repository, chunk);
    CREATE TABLE IF NOT EXISTS members (
        chunk      INTEGER PRIMARY KEY REFERENCES chunks ON DELETE CASCADE,
        version    INTEGER NOT NULL,  -- of the compressed chunk
        codec      TEXT NOT NULL,     -- extension of the compressed lists
        packages   INTEGER NOT NULL,
        primaries  BLOB NOT NULL,
        filelists  BLOB NOT NULL,
        others     BLOB NOT NULL
    ) STRICT;

    CREATE TABLE IF NOT EXISTS extras (
        repository TEXT NOT NULL,
        tag        TEXT NOT NULL,
        manifest   TEXT NOT NULL,     -- digest
        id         TEXT NOT NULL,     -- digest of the file
        size       INTEGER NOT NULL,  -- bytes
        file       TEXT NOT NULL,
        uploaded   INTEGER NOT NULL,  -- seconds since 1970, UTC
        PRIMARY KEY (repository, tag)
    ) STRICT, WITHOUT ROWID;
";

fn first_version(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(TABLES)?;
    connection.execute_batch(&chunks::index())
}

pub(crate) fn create(connection: &Connection) -> rusqlite::Result<()> {
    SCHEMA.migrate(connection)?;
    logs::create(connection)
}

/// The first tags after `after`, up to and including `last` if given, with the manifest that each was last seen with.
pub(crate) fn tags(
    connection: &Connection,
    (repository, part): (&Repository, Part),
    after: Option<&Tag>,
    last: Option<&Tag>,
) -> rusqlite::Result<BTreeMap<Tag, Digest>> {
    let select = format!(
        "SELECT tag, manifest FROM {} WHERE repository = ?1 AND tag > ?2 AND tag <= ?3 ORDER BY tag LIMIT ?4",
        tagged(part)
    );
    // Sorts after every character that a tag may have.
    let (after, last) = (after.map_or("", Tag::as_str), last.map_or("~", Tag::as_str));
    let rows = params![repository.as_str(), after, last, TAGS_MAX];
    let read = |row: &Row<'_>| Ok((parsed(row, 0)?, parsed(row, 1)?));
    connection.prepare_cached(&select)?.query_map(rows, read)?.collect()
}

/// The manifest that a tag was last seen with.
pub(crate) fn manifest_at(
    connection: &Connection,
    (repository, part): (&Repository, Part),
    tag: &Tag,
) -> rusqlite::Result<Option<Digest>> {
    let select = format!("SELECT manifest FROM {} WHERE repository = ?1 AND tag = ?2", tagged(part));
    let row = [repository.as_str(), tag.as_str()];
    connection.prepare_cached(&select)?.query_row(row, |row| parsed(row, 0)).optional()
}

/// Deletes what is known at a tag, because the tag now points at something that is not accepted.
pub(crate) fn remove_replaced(
    connection: &Connection,
    (repository, part): (&Repository, Part),
    tag: &Tag,
) -> rusqlite::Result<()> {
    match manifest_at(connection, (repository, part), tag)? {
        Some(manifest) => remove(connection, repository, part, &Gone::Tag(tag.clone(), manifest)).map(drop),
        None => Ok(()),
    }
}

fn tagged(part: Part) -> &'static str {
    match part {
        Part::Packages => "packages",
        Part::Repodata => "extras",
    }
}

/// A hash of everything that the metadata is generated from; none if there is nothing.
pub(crate) fn contents(connection: &Connection, repository: &Repository) -> rusqlite::Result<Option<String>> {
    let (mut hasher, mut is_empty) = (Sha256::new(), true);
    for part in [Part::Packages, Part::Repodata] {
        let select = format!("SELECT tag, manifest FROM {} WHERE repository = ?1 ORDER BY tag", tagged(part));
        let mut statement = connection.prepare_cached(&select)?;
        let mut rows = statement.query([repository.as_str()])?;
        while let Some(row) = rows.next()? {
            let (tag, manifest): (String, String) = (row.get(0)?, row.get(1)?);
            hasher.update(format!("{tag}@{manifest}\n"));
            is_empty = false;
        }
        hasher.update("\n");
    }
    Ok((!is_empty).then(|| hex::encode(hasher.finalize())))
}

/// Deletes what no longer exists. Returns whether there was anything to delete.
pub(crate) fn remove(
    connection: &Connection,
    repository: &Repository,
    part: Part,
    gone: &Gone,
) -> rusqlite::Result<bool> {
    let removed = match part {
        Part::Packages => packages::remove(connection, repository, gone)?,
        Part::Repodata => extras::remove(connection, repository, gone)?,
    };
    // Deleting a repository deletes its metadata, too.
    if (part, gone) == (Part::Repodata, &Gone::Everything) {
        repositories::delete(connection, repository)?;
    } else if removed {
        repositories::changed(connection, repository)?;
    }
    Ok(removed)
}

// === rows ===

/// Parses a column that was written with `Display`.
fn parsed<T>(row: &Row<'_>, column: usize) -> rusqlite::Result<T>
where
    T: FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    let text: String = row.get(column)?;
    text.parse().map_err(|error| mistyped(column, Type::Text, error))
}

fn time(row: &Row<'_>, column: usize) -> rusqlite::Result<OffsetDateTime> {
    let seconds = row.get(column)?;
    OffsetDateTime::from_unix_timestamp(seconds).map_err(|error| mistyped(column, Type::Integer, error))
}

fn mistyped(
    column: usize,
    kind: Type,
    error: impl std::error::Error + Send + Sync + 'static,
) -> rusqlite::Error {
    rusqlite::Error::FromSqlConversionFailure(column, kind, Box::new(error))
}

#[cfg(test)]
mod tests;
