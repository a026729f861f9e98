//! Gives up the records of deletions, and with them the blobs that they keep.

use std::collections::BTreeSet;

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::{Effects, blobs, undo};
use crate::catalog::column::{microseconds, parsed};
use crate::catalog::fault::Fault;
use crate::catalog::file_rows::text;
use crate::catalog::sql::{self, Batch, Connection, Optional, Row, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, DeletedChange};
use crate::model::deleted::DeletedBy;

/// The files of a version that were deleted together. `at` comes first, so that a set of these is in order of time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DeletedVersion {
    at: i64,
    package: Option<String>,
    version: Option<String>,
}

pub(super) fn apply(
    connection: &Connection,
    effects: &mut Effects,
    change: &DeletedChange,
) -> Result<Applied, Fault> {
    match change {
        DeletedChange::Undo(change) => undo::restore(connection, effects, change),
        DeletedChange::Forget { repository, manifests, bytes, is_for_room } => {
            let mut applied = Applied::default();
            let mut versions = BTreeSet::new();
            for manifest in manifests {
                if applied.count >= *bytes {
                    break;
                } else if !*is_for_room {
                    forget(connection, repository, (*manifest, i64::MAX), &mut applied)?;
                } else if let Some(at) = deleted_at(connection, repository, manifest)? {
                    versions.extend(version_of(connection, repository, (manifest, at))?);
                    forget(connection, repository, (*manifest, at), &mut applied)?;
                }
            }
            // Otherwise an undo would bring back a POM without its jar, and report the version as restored.
            for file in files_of(connection, repository, &versions)? {
                forget(connection, repository, file, &mut applied)?;
            }
            Ok(applied)
        }
        DeletedChange::Expire { by, before } => Ok(expire(connection, *by, *before)?),
        DeletedChange::SetAside { repository, blobs, at } => {
            set_aside(connection, effects, repository, blobs, *at)
        }
        DeletedChange::MarkAllRestored { at } => {
            crate::catalog::activity::mark_all_restored(connection, *at)?;
            Ok(Applied::default())
        }
        DeletedChange::ForgetRestored { repository } => {
            crate::catalog::activity::forget_restored(connection, repository)?;
            Ok(Applied::default())
        }
    }
}

fn deleted_at(
    connection: &Connection,
    repository: &RepositoryName,
    manifest: &Digest,
) -> sql::Result<Option<i64>> {
    let sql = "SELECT at FROM deleted_manifests WHERE repository = ?1 AND digest = ?2";
    connection.query_row(sql, [repository.as_str(), &manifest.to_string()], |row| row.get("at")).optional()
}

fn version_of(
    connection: &Connection,
    repository: &RepositoryName,
    (manifest, at): (&Digest, i64),
) -> sql::Result<Option<DeletedVersion>> {
    let sql = "SELECT at, package, version FROM deleted_tags
        WHERE repository = ?1 AND digest = ?2 AND at = ?3 AND version IS NOT NULL LIMIT 1";
    connection
        .query_row(sql, params![repository.as_str(), manifest.to_string(), at], deleted_version)
        .optional()
}

/// Each with the time of its deletion. No index finds a version, so one query reads them for all.
fn files_of(
    connection: &Connection,
    repository: &RepositoryName,
    versions: &BTreeSet<DeletedVersion>,
) -> sql::Result<Vec<(Digest, i64)>> {
    let mut files = Vec::new();
    let Some((first, last)) = versions.first().zip(versions.last()) else { return Ok(files) };
    let sql = "SELECT digest, at, package, version FROM deleted_tags
        WHERE repository = ?1 AND at >= ?2 AND at <= ?3 AND version IS NOT NULL";
    connection.prepare_cached(sql)?.each(params![repository.as_str(), first.at, last.at], |row| {
        let version = deleted_version(row)?;
        if versions.contains(&version) {
            files.push((parsed(row, "digest")?, version.at));
        }
        Ok(true)
    })?;
    Ok(files)
}

fn deleted_version(row: &Row<'_>) -> sql::Result<DeletedVersion> {
    Ok(DeletedVersion { at: row.get("at")?, package: text(row, "package")?, version: text(row, "version")? })
}

/// With the attachments that went with it, and the platforms that no other deleted index lists. Records of a time after
/// `until` stay.
fn forget(
    connection: &Connection,
    repository: &RepositoryName,
    (root, until): (Digest, i64),
    applied: &mut Applied,
) -> sql::Result<()> {
    let select = |sql, digest: &Digest| -> sql::Result<Vec<Digest>> {
        let parameters = [repository.as_str(), &digest.to_string()];
        connection.prepare_cached(sql)?.query_map(parameters, |row| parsed(row, "digest"))?.collect()
    };
    let listed =
        "SELECT manifest AS digest FROM deleted_references WHERE target = ?2 AND repository = ?1 LIMIT 1";
    let mut blobs = BTreeSet::new();
    let mut open = vec![root];
    while let Some(digest) = open.pop() {
        if deleted_at(connection, repository, &digest)?.is_some_and(|at| at > until) {
            continue;
        }
        let sql = "SELECT digest FROM deleted_manifests WHERE subject = ?2 AND repository = ?1
            AND at = (SELECT at FROM deleted_manifests WHERE repository = ?1 AND digest = ?2)";
        open.extend(select(sql, &digest)?);
        let sql = "SELECT target AS digest FROM deleted_references WHERE repository = ?1 AND manifest = ?2 AND is_blob = 1";
        blobs.extend(select(sql, &digest)?);
        let sql = "SELECT target AS digest FROM deleted_references WHERE repository = ?1 AND manifest = ?2 AND is_blob = 0";
        let children = select(sql, &digest)?;
        for table in ["deleted_tags", "deleted_manifests"] {
            let sql = format!("DELETE FROM {table} WHERE repository = ?1 AND digest = ?2 AND at <= ?3");
            connection.prepare_cached(&sql)?.execute(params![
                repository.as_str(),
                digest.to_string(),
                until
            ])?;
        }
        // Without a limit, somebody has asked for it, and not a lack of room.
        if until == i64::MAX {
            erase(connection, &digest)?;
        }
        for child in children {
            open.extend(select(listed, &child)?.is_empty().then_some(child));
        }
    }
    for blob in blobs {
        let Some(stored) = read::stored(connection, &blob)? else { continue };
        if select(listed, &blob)?.is_empty() && !read::is_linked(connection, repository, &blob)? {
            applied.count += stored.size;
        }
        applied.forgotten.push((blob, stored));
    }
    Ok(())
}

fn expire(connection: &Connection, by: DeletedBy, before: OffsetDateTime) -> sql::Result<Applied> {
    let mut count = 0;
    for (table, key) in
        [("deleted_tags", "repository, digest, name"), ("deleted_manifests", "repository, digest")]
    {
        let sql = format!(
            "DELETE FROM {table} WHERE ({key}) IN (SELECT {key} FROM {table} WHERE deleted_by = ?1 AND at < ?2 LIMIT 256)"
        );
        count += connection.prepare_cached(&sql)?.execute(params![by.as_str(), microseconds(before)])?;
    }
    Ok(Applied { count: count as u64, ..Applied::default() })
}

fn set_aside(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    digests: &[Digest],
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let inventory = read::inventory_of_blobs(connection, repository, digests)?;
    for (digest, ..) in inventory.into_iter().flat_map(|inventory| inventory.blobs) {
        let mut writes = Batch::default();
        super::record::set_aside(&mut writes, repository.as_str(), &digest, at);
        writes.run(connection)?;
        blobs::unlink(connection, effects, (repository, &digest), at)?;
    }
    Ok(Applied::default())
}

/// Takes the text of a manifest out of its events, unless a repository still has it or can bring it back.
fn erase(connection: &Connection, digest: &Digest) -> sql::Result<()> {
    let name = digest.to_string();
    let sql = "SELECT bytes FROM contents WHERE digest = ?1 AND NOT EXISTS (SELECT 1 FROM manifests WHERE digest = ?1)
        AND NOT EXISTS (SELECT 1 FROM deleted_manifests WHERE digest = ?1)";
    let whole = connection.query_row(sql, [name.as_str()], |row| row.get::<Vec<u8>>("bytes")).optional()?;
    let Some(whole) = whole else { return Ok(()) };
    let rest = crate::catalog::erased::erase(digest, &whole);
    let sql = "UPDATE contents SET bytes = ?2 WHERE digest = ?1";
    connection.prepare_cached(sql)?.execute(params![name, &rest[..]]).map(drop)
}
