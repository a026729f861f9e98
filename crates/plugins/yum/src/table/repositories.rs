//! Repositories, and which of their changes the published metadata includes.

use rusqlite::{Connection, OptionalExtension as _, params};

use super::parsed;
use crate::repository::Repository;

/// How far the metadata of a repository is out of date.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) changes: i64,
    pub(crate) published: i64,
    /// Whether what clients see was compared with what is known, since this instance became the owner.
    pub(crate) is_compared: bool,
    /// The repository should have no metadata.
    pub(crate) is_deleted: bool,
}

// === impl Progress ===

impl Progress {
    pub(crate) fn is_behind(self) -> bool {
        self.published < self.changes
    }
}

/// Counts a change that added or changed content, so that the metadata is updated.
pub(crate) fn filled(connection: &Connection, repository: &Repository) -> rusqlite::Result<()> {
    count_change(connection, repository, Some(false))
}

/// Counts a change that removed content, or that was found in what clients see, so that the metadata is updated.
pub(crate) fn changed(connection: &Connection, repository: &Repository) -> rusqlite::Result<()> {
    count_change(connection, repository, None)
}

/// The repository should have no metadata once it has no packages, until something is added again.
pub(super) fn delete(connection: &Connection, repository: &Repository) -> rusqlite::Result<()> {
    count_change(connection, repository, Some(true))
}

fn count_change(
    connection: &Connection,
    repository: &Repository,
    is_deleted: Option<bool>,
) -> rusqlite::Result<()> {
    let count = "INSERT INTO repositories (name, changes, published, in_step, elsewhere, deleted)
        VALUES (?1, 1, 0, 0, 0, coalesce(?2, 0))
        ON CONFLICT (name) DO UPDATE SET changes = changes + 1, deleted = coalesce(?2, deleted)";
    connection.prepare_cached(count)?.execute(params![repository.as_str(), is_deleted]).map(drop)
}

/// Records that the metadata includes this change and all earlier ones.
pub(crate) fn published(
    connection: &Connection,
    repository: &Repository,
    change: i64,
) -> rusqlite::Result<()> {
    let update = "UPDATE repositories SET published = max(published, ?2), in_step = 1 WHERE name = ?1";
    connection.prepare_cached(update)?.execute(params![repository.as_str(), change]).map(drop)
}

pub(crate) fn progress(connection: &Connection, repository: &Repository) -> rusqlite::Result<Progress> {
    let select = "SELECT changes, published, in_step,
        deleted AND NOT EXISTS (SELECT 1 FROM packages WHERE repository = name)
        FROM repositories WHERE name = ?1";
    let read = |row: &rusqlite::Row<'_>| {
        Ok(Progress {
            changes: row.get(0)?,
            published: row.get(1)?,
            is_compared: row.get(2)?,
            is_deleted: row.get(3)?,
        })
    };
    let known = connection.prepare_cached(select)?.query_row([repository.as_str()], read).optional()?;
    Ok(known.unwrap_or_default())
}

/// Repositories that this instance has to publish because their metadata is out of date, such as after a crash.
pub(crate) fn behind(connection: &Connection) -> rusqlite::Result<Vec<Repository>> {
    let select = "SELECT name FROM repositories WHERE published < changes AND elsewhere = 0";
    connection.prepare(select)?.query_map([], |row| parsed(row, 0))?.collect()
}

pub(crate) fn all(connection: &Connection) -> rusqlite::Result<Vec<Repository>> {
    connection.prepare("SELECT name FROM repositories")?.query_map([], |row| parsed(row, 0))?.collect()
}

/// Whether another instance has taken over publishing the metadata.
pub(crate) fn is_elsewhere(connection: &Connection, repository: &Repository) -> rusqlite::Result<bool> {
    let select = "SELECT 1 FROM repositories WHERE name = ?1 AND elsewhere = 1";
    connection.prepare_cached(select)?.exists([repository.as_str()])
}

/// Records that this instance now owns the repository, and does not know yet what clients see, or that it no longer
/// owns it.
pub(crate) fn set_tenure(
    connection: &Connection,
    repository: &Repository,
    is_ours: bool,
) -> rusqlite::Result<()> {
    let put = "INSERT INTO repositories (name, changes, published, in_step, elsewhere, deleted)
        VALUES (?1, 0, 0, 0, ?2, 0)
        ON CONFLICT (name) DO UPDATE SET in_step = 0, elsewhere = excluded.elsewhere";
    connection.prepare_cached(put)?.execute(params![repository.as_str(), !is_ours]).map(drop)
}
