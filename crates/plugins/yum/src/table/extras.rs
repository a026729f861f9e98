//! Pushed metadata: groups, advisories, modules …

use rusqlite::{Connection, Row, params};

use super::{parsed, repositories, time};
use crate::event::{Extra, Gone};
use crate::repository::Repository;

pub(crate) fn put(connection: &Connection, repository: &Repository, extra: &Extra) -> rusqlite::Result<()> {
    let Extra { tag, manifest, id, size, file, time } = extra;
    let put = "INSERT OR REPLACE INTO extras (repository, tag, manifest, id, size, file, uploaded)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)";
    let (manifest, id) = (manifest.to_string(), id.to_string());
    let row = params![
        repository.as_str(),
        tag.as_str(),
        manifest,
        id,
        size.cast_signed(),
        file,
        time.unix_timestamp()
    ];
    connection.prepare_cached(put)?.execute(row)?;
    repositories::filled(connection, repository)
}

pub(super) fn remove(
    connection: &Connection,
    repository: &Repository,
    gone: &Gone,
) -> rusqlite::Result<bool> {
    let name = repository.as_str();
    let removed = match gone {
        Gone::Tag(tag, manifest) => {
            let delete = "DELETE FROM extras WHERE repository = ?1 AND tag = ?2 AND manifest = ?3";
            connection.prepare_cached(delete)?.execute([name, tag.as_str(), &manifest.to_string()])?
        }
        Gone::Manifest(manifest) => {
            let delete = "DELETE FROM extras WHERE repository = ?1 AND manifest = ?2";
            connection.prepare_cached(delete)?.execute([name, &manifest.to_string()])?
        }
        Gone::Everything => connection.execute("DELETE FROM extras WHERE repository = ?1", [name])?,
    };
    Ok(removed > 0)
}

/// All metadata of a repository, ordered by type.
pub(crate) fn list(connection: &Connection, repository: &Repository) -> rusqlite::Result<Vec<Extra>> {
    let select =
        "SELECT tag, manifest, id, size, file, uploaded FROM extras WHERE repository = ?1 ORDER BY tag";
    let read = |row: &Row<'_>| {
        Ok(Extra {
            tag: parsed(row, 0)?,
            manifest: parsed(row, 1)?,
            id: parsed(row, 2)?,
            size: row.get::<_, i64>(3)?.cast_unsigned(),
            file: row.get(4)?,
            time: time(row, 5)?,
        })
    };
    connection.prepare_cached(select)?.query_map([repository.as_str()], read)?.collect()
}
