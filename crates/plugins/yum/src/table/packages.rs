//! The packages of each repository.

use rusqlite::types::Type;
use rusqlite::{Connection, OptionalExtension as _, Row, named_params, params, params_from_iter};

use gossamer_sdk::{Digest, Tag};

use super::{chunks, manifest_at, mistyped, parsed, repositories, time};
use crate::elements::Packed;
use crate::event::{Gone, Pushed};
use crate::package::Package;
use crate::repository::{FileName, Part, Repository};

const COLUMNS: &str = "tag, manifest, id, file, size, uploaded, about";

/// A package in the table, to be removed.
struct Filed {
    package: i64,
    chunk: i64,
    bytes: i64,
}

/// Adds a package, replacing the one at its tag. Adding one that is already there changes nothing.
pub(crate) fn put(
    connection: &Connection,
    repository: &Repository,
    package: &Package,
    elements: &Packed,
) -> rusqlite::Result<()> {
    let Package { pushed, about } = package;
    let Pushed { tag, manifest, id, size, file, time } = pushed;
    if manifest_at(connection, (repository, Part::Packages), tag)? == Some(*manifest) {
        return Ok(());
    }
    let old = select(connection, "tag = ?2", [repository.as_str(), tag.as_str()])?;
    old.iter().try_for_each(|old| take_out(connection, old))?;
    let chunk = chunks::with_room(connection, repository)?;
    let put = "INSERT INTO packages (repository, tag, manifest, id, file, size, uploaded, about, chunk)
        VALUES (:repository, :tag, :manifest, :id, :file, :size, :uploaded, :about, :chunk)";
    let about = serde_json::to_string(about)
        .map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))?;
    let row = named_params! {
        ":repository": repository.as_str(), ":tag": tag.as_str(), ":manifest": manifest.to_string(),
        ":id": id.to_string(), ":file": file.as_str(), ":size": size.cast_signed(),
        ":uploaded": time.unix_timestamp(), ":about": about, ":chunk": chunk,
    };
    connection.prepare_cached(put)?.execute(row)?;
    let Packed { bytes, primary, filelists, other } = elements;
    let put =
        "INSERT INTO elements (package, bytes, primaries, filelists, others) VALUES (?1, ?2, ?3, ?4, ?5)";
    let row = params![connection.last_insert_rowid(), bytes, primary, filelists, other];
    connection.prepare_cached(put)?.execute(row)?;
    chunks::grew(connection, chunk, *bytes)?;
    repositories::filled(connection, repository)
}

pub(super) fn remove(
    connection: &Connection,
    repository: &Repository,
    gone: &Gone,
) -> rusqlite::Result<bool> {
    let name = repository.as_str();
    let gone = match gone {
        Gone::Tag(tag, manifest) => {
            let (tag, manifest) = (tag.as_str(), manifest.to_string());
            select(connection, "tag = ?2 AND manifest = ?3", [name, tag, &manifest])?
        }
        Gone::Manifest(manifest) => select(connection, "manifest = ?2", [name, &manifest.to_string()])?,
        Gone::Everything => select(connection, "true", [name])?,
    };
    gone.iter().try_for_each(|gone| take_out(connection, gone))?;
    Ok(!gone.is_empty())
}

fn select<const N: usize>(
    connection: &Connection,
    condition: &str,
    values: [&str; N],
) -> rusqlite::Result<Vec<Filed>> {
    let select = format!(
        "SELECT package, chunk, bytes FROM packages JOIN elements USING (package)
        WHERE repository = ?1 AND {condition}"
    );
    let read = |row: &Row<'_>| Ok(Filed { package: row.get(0)?, chunk: row.get(1)?, bytes: row.get(2)? });
    connection.prepare_cached(&select)?.query_map(params_from_iter(values), read)?.collect()
}

fn take_out(connection: &Connection, filed: &Filed) -> rusqlite::Result<()> {
    let Filed { package, chunk, bytes } = filed;
    connection.prepare_cached("DELETE FROM packages WHERE package = ?1")?.execute([package])?;
    chunks::shrank(connection, *chunk, *bytes)
}

/// The epoch of a package, which only its metadata has.
pub(crate) fn epoch(connection: &Connection, repository: &Repository, tag: &Tag) -> rusqlite::Result<String> {
    let select =
        "SELECT primaries FROM packages JOIN elements USING (package) WHERE repository = ?1 AND tag = ?2";
    let packed: Vec<u8> = connection
        .prepare_cached(select)?
        .query_row([repository.as_str(), tag.as_str()], |row| row.get(0))?;
    let element = zstd::decode_all(&*packed).map_err(|error| mistyped(0, Type::Blob, error))?;
    let element = String::from_utf8_lossy(&element);
    Ok(element
        .split("<version epoch=\"")
        .nth(1)
        .and_then(|rest| rest.split('"').next())
        .unwrap_or("0")
        .to_owned())
}

pub(crate) fn by_tag(
    connection: &Connection,
    repository: &Repository,
    tag: &str,
) -> rusqlite::Result<Option<Package>> {
    let select = format!("SELECT {COLUMNS} FROM packages WHERE repository = ?1 AND tag = ?2");
    connection.prepare_cached(&select)?.query_row([repository.as_str(), tag], read).optional()
}

/// The package whose file has this digest.
pub(crate) fn by_id(
    connection: &Connection,
    repository: &Repository,
    id: &Digest,
) -> rusqlite::Result<Option<Package>> {
    let select = format!("SELECT {COLUMNS} FROM packages WHERE repository = ?1 AND id = ?2 LIMIT 1");
    connection.prepare_cached(&select)?.query_row([repository.as_str(), &id.to_string()], read).optional()
}

/// The package with this manifest in any repository.
pub(crate) fn anywhere(
    connection: &Connection,
    manifest: &Digest,
) -> rusqlite::Result<Option<(Package, Packed)>> {
    let select = format!(
        "SELECT {COLUMNS}, bytes, primaries, filelists, others FROM packages JOIN elements USING (package)
        WHERE manifest = ?1 LIMIT 1"
    );
    let with_elements = |row: &Row<'_>| {
        let elements =
            Packed { bytes: row.get(7)?, primary: row.get(8)?, filelists: row.get(9)?, other: row.get(10)? };
        Ok((read(row)?, elements))
    };
    connection.prepare_cached(&select)?.query_row([manifest.to_string()], with_elements).optional()
}

/// At most `limit` packages after the file name `after`, ordered by file name.
pub(crate) fn list(
    connection: &Connection,
    repository: &Repository,
    after: &str,
    limit: u32,
) -> rusqlite::Result<Vec<Package>> {
    let select =
        format!("SELECT {COLUMNS} FROM packages WHERE repository = ?1 AND file > ?2 ORDER BY file LIMIT ?3");
    connection.prepare_cached(&select)?.query_map(params![repository.as_str(), after, limit], read)?.collect()
}

fn read(row: &Row<'_>) -> rusqlite::Result<Package> {
    let about: String = row.get(6)?;
    Ok(Package {
        pushed: Pushed {
            tag: parsed(row, 0)?,
            manifest: parsed(row, 1)?,
            id: parsed(row, 2)?,
            file: parsed::<FileName>(row, 3)?,
            size: row.get::<_, i64>(4)?.cast_unsigned(),
            time: time(row, 5)?,
        },
        about: serde_json::from_str(&about).map_err(|error| mistyped(6, Type::Text, error))?,
    })
}
