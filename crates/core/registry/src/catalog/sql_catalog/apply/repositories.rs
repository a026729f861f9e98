//! Deletes repositories. A large one only loses its name in that transaction, and its rows are removed in slices.

use gossamer_events::Action;
use gossamer_oci::{Digest, MediaType, RepositoryName};

use super::log::{NewEvent, append};
use super::record::Recorder;
use super::{Effects, owners, repository_id};
use crate::Error;
use crate::catalog::column::{microseconds, parsed, time};
use crate::catalog::deleted::Deleter;
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Batch, Connection, Optional, params};
use crate::catalog::sql_catalog::deleted::deleted_by;
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, DELETED, Stamp};
use crate::index::Key;

/// Rows of one table in one slice: other writes wait for it, on the order of ten milliseconds. It is a part of the
/// statements' text, because PostgreSQL takes an unknown limit for a tenth of the table.
const SLICE: usize = 256;

/// The large tables, each with the column after the repository in its key. Foreign keys delete the rest. Each comes
/// before the one that it refers to, where a single row could take any number of its rows along. The blobs
/// come last, since the records of the manifests say which of them the repository had.
const TABLES: [(&str, &str); 4] =
    [("files", "tag"), ("tags", "name"), ("manifests", "digest"), ("blob_links", "digest")];

/// Is postponed if the repository is large and the rows of another one are still being removed: only one can have the
/// name [`DELETED`]. Counts the repository if its rows remain.
pub(super) fn delete(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    owners::check(connection, repository, stamp)?;
    let id = repository_id(connection, repository)?.ok_or_else(|| Error::NameUnknown(repository.clone()))?;
    let is_large = is_large(connection, id)?;
    if is_large && read::deleted(connection)?.is_some() {
        return Ok(Applied { is_postponed: true, ..Applied::default() });
    }
    let media_types = claimed_types(connection, id, repository)?;
    effects.insert(Key::all(repository), None);
    let at = microseconds(stamp.at);
    let deleter = stamp.deleter();
    if is_large {
        effects.usage.unlisted = Some(repository.clone());
        let sql = "INSERT INTO deleted_repository (id, name, deleted_by, principal) VALUES (?1, ?2, ?3, ?4)";
        connection.prepare_cached(sql)?.execute(params![
            id,
            repository.as_str(),
            deleter.by.as_str(),
            deleter.principal
        ])?;
        let sql = "UPDATE repositories SET name = ?2, active = ?3, bytes = 0, manifests = 0, tags = 0 WHERE id = ?1";
        connection.prepare_cached(sql)?.execute(params![id, DELETED, at])?;
    } else {
        effects.usage.remove_all(connection, repository)?;
        let recorder = Recorder { id, name: repository.as_str(), deleter };
        while !remove_rows(connection, (id, at), Some(&recorder))? {}
    }
    let action = Action::RepositoryDelete;
    let digest = &Digest::sha256(&[]);
    let mut applied = Applied { count: is_large.into(), ..Applied::default() };
    for media_type in media_types.iter().map(Option::as_ref) {
        let event =
            NewEvent { repository, action, digest, tag: None, media_type, bytes: 0, replaces: false, stamp };
        let sequence = append(connection, &event)?;
        if applied.sequence.replace(sequence).is_none() {
            effects.audit.push(event.entry(sequence, None));
        }
    }
    Ok(applied)
}

/// Removes one slice of the deleted repository. Counts the repository if rows of it remain.
pub(super) fn remove_slice(connection: &Connection) -> sql::Result<Applied> {
    let Some((id, at)) = read::deleted(connection)? else { return Ok(Applied::default()) };
    let sql = "SELECT d.name, d.deleted_by, d.principal, r.active
        FROM deleted_repository d JOIN repositories r ON r.id = d.id WHERE d.id = ?1";
    let found = connection.query_row(sql, [id], |row| {
        let deleter =
            Deleter { by: deleted_by(row)?, principal: row.get("principal")?, at: time(row, "active")? };
        Ok((row.get::<String>("name")?, deleter))
    });
    // There is no row if an older core has deleted it.
    let found = found.optional()?;
    let recorder = found.as_ref().map(|(name, deleter)| Recorder { id, name, deleter: deleter.clone() });
    let is_gone = remove_rows(connection, (id, at), recorder.as_ref())?;
    Ok(Applied { count: (!is_gone).into(), ..Applied::default() })
}

fn is_large(connection: &Connection, id: i64) -> sql::Result<bool> {
    for (table, key) in TABLES {
        let sql =
            format!("SELECT 1 FROM {table} WHERE repository = ?1 ORDER BY {key} LIMIT 1 OFFSET {SLICE}");
        if connection.prepare_cached(&sql)?.exists([id])? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes some rows of a repository that was deleted `at`, and returns whether it is gone.
fn remove_rows(
    connection: &Connection,
    (id, at): (i64, i64),
    recorder: Option<&Recorder<'_>>,
) -> sql::Result<bool> {
    for (table, key) in TABLES {
        let slice = format!("SELECT {key} FROM {table} WHERE repository = ?1 ORDER BY {key} LIMIT {SLICE}");
        if table == "blob_links" {
            // Reads in progress can finish.
            let sql = format!("UPDATE blobs SET touched = ?2 WHERE touched < ?2 AND digest IN ({slice})");
            connection.prepare_cached(&sql)?.execute([id, at])?;
        } else if let Some(recorder) = recorder.filter(|recorder| recorder.is_undoable()) {
            record(connection, recorder, &slice, key)?;
        }
        let sql = format!("DELETE FROM {table} WHERE repository = ?1 AND {key} IN ({slice})");
        if connection.prepare_cached(&sql)?.execute([id])? >= SLICE {
            return Ok(false);
        }
    }
    connection.prepare_cached("DELETE FROM repositories WHERE id = ?1")?.execute([id])?;
    Ok(true)
}

/// Records the manifests or the tags that `slice` selects as `key`.
fn record(connection: &Connection, recorder: &Recorder<'_>, slice: &str, key: &str) -> sql::Result<()> {
    let mut writes = Batch::default();
    connection.prepare_cached(slice)?.each([recorder.id], |row| {
        if key == "digest" {
            recorder.manifest(&mut writes, &parsed(row, key)?, false, None);
        } else {
            recorder.tag(&mut writes, &parsed(row, key)?, false);
        }
        Ok(true)
    })?;
    writes.run(connection)
}

/// The media types by which the deletion of a repository is routed. A repository below a plugin's path belongs to that
/// plugin; for any other, every plugin that claimed something in it is notified. There is one event for each type; if
/// there is none, a single event that is for no plugin.
fn claimed_types(
    connection: &Connection,
    id: i64,
    repository: &RepositoryName,
) -> Result<Vec<Option<MediaType>>, Fault> {
    if repository.plugin().is_some() {
        return Ok(vec![None]);
    }
    let sql =
        "SELECT DISTINCT artifact_type FROM manifests WHERE repository = ?1 AND artifact_type IS NOT NULL
        ORDER BY artifact_type";
    let found = connection.prepare_cached(sql)?;
    let found: Vec<_> =
        found.query_map([id], |row| parsed(row, "artifact_type").map(Some))?.collect::<Result<_, _>>()?;
    Ok(if found.is_empty() { vec![None] } else { found })
}
