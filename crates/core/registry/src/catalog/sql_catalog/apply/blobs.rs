//! Blobs: what the store contains, and which repositories have it.

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::usage::{Growth, grow, subtract_blob};
use super::{Effects, make_repository};
use crate::Error;
use crate::catalog::column::{microseconds, signed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::sql_catalog::read::{self, stored_blob};
use crate::catalog::{Applied, Link, Mount, StoredBlob};
use crate::index::{Key, Value};
use crate::quota::Content;

/// The statement of [`find`].
pub(super) const FIND: &str = "SELECT b.size, b.location FROM repositories r
    JOIN blob_links l ON l.repository = r.id AND l.digest = ?2
    JOIN blobs b ON b.digest = l.digest AND b.damaged IS NULL
    WHERE r.name = ?1";

/// A blob that the repository ?1 had until a deletion that is still recorded.
pub(super) const DROPPED: &str = "SELECT size, location FROM blobs WHERE digest = ?2 AND damaged IS NULL
    AND EXISTS (SELECT 1 FROM deleted_references WHERE target = ?2 AND repository = ?1 AND is_blob = 1)";

/// The statement of [`replaced`].
pub(super) const REPLACED: &str = "SELECT size, location FROM blobs WHERE digest = ?2 AND damaged IS NULL
    AND EXISTS (SELECT 1 FROM deleted_references r CROSS JOIN deleted_manifests d
        WHERE r.target = ?2 AND r.repository = ?1 AND d.repository = ?1 AND d.digest = r.manifest
            AND d.deleted_by = 'upkeep')";

/// A blob that the catalog already has, and the repository that gets it.
pub(super) struct NewLink<'a> {
    pub(super) repository: &'a RepositoryName,
    pub(super) digest: &'a Digest,
    pub(super) stored: StoredBlob,
    pub(super) at: OffsetDateTime,
}

/// Links the blob, and marks the repository as being pushed to. If another object already holds the blob, it remains in
/// use.
pub(super) fn link(connection: &Connection, effects: &mut Effects, link: &Link) -> Result<Applied, Fault> {
    let Link { repository, digest, size, upload, location, at } = link;
    if let Some(id) = upload {
        let sql = "DELETE FROM uploads WHERE id = ?1";
        if connection.prepare_cached(sql)?.execute([id.to_string()])? == 0 {
            return Err(Error::UploadUnknown.into());
        }
    }
    let text = digest.to_string();
    let touched = microseconds(*at);
    let kept = match location {
        Some(location) => {
            let sql = "SELECT 1 FROM removals WHERE object = ?1";
            if connection.prepare_cached(sql)?.exists([location.as_str()])? {
                return Err(Error::UploadUnknown.into());
            }
            let sql = "SELECT size, location FROM blobs
                WHERE digest = ?1 AND location IS NOT NULL AND damaged IS NULL";
            connection.prepare_cached(sql)?.query_row([text.as_str()], stored_blob).optional()?
        }
        None => None,
    };
    let is_known = kept.is_some();
    let stored =
        kept.unwrap_or_else(|| StoredBlob { size: *size, location: location.as_deref().map(Into::into) });
    if is_known {
        let sql = "UPDATE blobs SET touched = ?2 WHERE digest = ?1";
        connection.prepare_cached(sql)?.execute(params![text, touched])?;
    } else {
        let sql = "INSERT INTO blobs (digest, size, touched, location, scrubbed) VALUES (?1, ?2, ?3, ?4, ?3)
            ON CONFLICT (digest) DO UPDATE SET size = excluded.size, touched = excluded.touched,
            location = excluded.location, scrubbed = excluded.scrubbed, damaged = NULL";
        connection.prepare_cached(sql)?.execute(params![text, signed(*size), touched, location])?;
    }
    put_link(connection, effects, NewLink { repository, digest, stored, at: *at })?;
    Ok(Applied { is_known, ..Applied::default() })
}

/// Links a blob of the other repository, or renews an existing link.
pub(super) fn mount(connection: &Connection, effects: &mut Effects, mount: &Mount) -> Result<Applied, Fault> {
    let Mount { repository, digest, from, at } = mount;
    let found = match find(connection, from, digest)? {
        Some(stored) => Some(stored),
        None => find(connection, repository, digest)?,
    };
    let found = if found.is_some() { found } else { replaced(connection, from, digest)? };
    let stored = found.ok_or(Error::BlobUnknown(*digest))?;
    connection
        .prepare_cached("UPDATE blobs SET touched = ?2 WHERE digest = ?1")?
        .execute(params![digest.to_string(), microseconds(*at)])?;
    put_link(connection, effects, NewLink { repository, digest, stored, at: *at })?;
    Ok(Applied::default())
}

/// Adds the link, or renews it if it exists.
pub(super) fn put_link(
    connection: &Connection,
    effects: &mut Effects,
    link: NewLink<'_>,
) -> Result<(), Fault> {
    let NewLink { repository, digest, stored, at } = link;
    let id = make_repository(connection, repository, at)?;
    let parameters = params![id, digest.to_string(), microseconds(at)];
    let sql = "INSERT INTO blob_links (repository, digest, touched, linked) VALUES (?1, ?2, ?3, ?3)
        ON CONFLICT DO NOTHING";
    if connection.prepare_cached(sql)?.execute(parameters)? > 0 {
        grow(connection, id, Growth { bytes: signed(stored.size), ..Growth::default() })?;
        effects.usage.add(repository, Content::Blob(*digest), signed(stored.size));
    } else {
        let sql = "UPDATE blob_links SET touched = ?3, linked = ?3 WHERE repository = ?1 AND digest = ?2";
        connection.prepare_cached(sql)?.execute(parameters)?;
    }
    effects.insert(Key::blob(repository, digest), Some(Value::Blob(stored)));
    Ok(())
}

/// Records that a push needs the blob; does nothing if the repository does not have it.
pub(super) fn touch(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let sql = "UPDATE blob_links SET touched = ?3, linked = ?3 WHERE digest = ?2
        AND repository = (SELECT id FROM repositories WHERE name = ?1)";
    let parameters = params![repository.as_str(), digest.to_string(), microseconds(at)];
    let of_replaced = "UPDATE deleted_manifests SET at = ?3 WHERE repository = ?1 AND deleted_by = 'upkeep'
        AND digest IN (SELECT manifest FROM deleted_references WHERE target = ?2 AND repository = ?1)";
    for sql in [sql, of_replaced] {
        if connection.prepare_cached(sql)?.execute(parameters)? > 0 {
            return Ok(Applied::default());
        }
    }
    Err(Error::BlobUnknown(*digest).into())
}

/// A client deletes the blob, which may have gone with its manifest already. No undo brings it back.
pub(super) fn delete(
    connection: &Connection,
    effects: &mut Effects,
    (repository, digest): (&RepositoryName, &Digest),
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let sql = "DELETE FROM deleted_references WHERE target = ?2 AND repository = ?1 AND is_blob = 1";
    let was_dropped =
        connection.prepare_cached(sql)?.execute([repository.as_str(), &digest.to_string()])? > 0;
    match unlink(connection, effects, (repository, digest), at) {
        Err(Fault::Refused(Error::BlobUnknown(_))) if was_dropped => Ok(Applied::default()),
        unlinked => unlinked,
    }
}

pub(super) fn unlink(
    connection: &Connection,
    effects: &mut Effects,
    (repository, digest): (&RepositoryName, &Digest),
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let text = digest.to_string();
    let sql = "DELETE FROM blob_links WHERE digest = ?2
        AND repository = (SELECT id FROM repositories WHERE name = ?1)";
    if connection.prepare_cached(sql)?.execute([repository.as_str(), &text])? == 0 {
        return Err(Error::BlobUnknown(*digest).into());
    }
    let size = subtract_blob(connection, repository, &text)?;
    effects.usage.add(repository, Content::Blob(*digest), -size);
    // Reads in progress can finish.
    connection
        .prepare_cached("UPDATE blobs SET touched = ?2 WHERE digest = ?1")?
        .execute(params![text, microseconds(at)])?;
    effects.insert(Key::blob(repository, digest), None);
    Ok(Applied::default())
}

/// A blob that `repository` has. A damaged one counts as missing until it is pushed again.
pub(in crate::catalog::sql_catalog) fn find(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
) -> sql::Result<Option<StoredBlob>> {
    connection
        .prepare_cached(FIND)?
        .query_row([repository.as_str(), &digest.to_string()], stored_blob)
        .optional()
}

/// A blob that upkeep has taken from `repository`. Clients that were sent to it just before can still read it.
pub(in crate::catalog::sql_catalog) fn replaced(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
) -> sql::Result<Option<StoredBlob>> {
    connection.query_row(REPLACED, [repository.as_str(), &digest.to_string()], stored_blob).optional()
}

/// A blob of any repository or of none, unless it is damaged.
pub(super) fn in_store(connection: &Connection, digest: &Digest) -> sql::Result<Option<StoredBlob>> {
    let sql = "SELECT size, location FROM blobs WHERE digest = ?1 AND damaged IS NULL";
    connection.query_row(sql, [digest.to_string()], stored_blob).optional()
}

/// Marks the blob as damaged in every repository if it is still stored at `location`, which stays on record.
pub(super) fn quarantine(
    connection: &Connection,
    effects: &mut Effects,
    (digest, location): (&Digest, Option<&str>),
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    let sql = "UPDATE blobs SET damaged = ?2
        WHERE digest = ?1 AND location IS NOT DISTINCT FROM ?3";
    let parameters = params![digest.to_string(), microseconds(at), location];
    if connection.prepare_cached(sql)?.execute(parameters)? == 0 {
        return Ok(Applied::default());
    }
    for repository in read::holders(connection, digest, usize::MAX)? {
        effects.insert(Key::blob(&repository, digest), None);
    }
    Ok(Applied { count: 1, ..Applied::default() })
}

pub(super) fn scrubbed(
    connection: &Connection,
    digest: &Digest,
    at: OffsetDateTime,
) -> Result<Applied, Fault> {
    connection
        .prepare_cached("UPDATE blobs SET scrubbed = ?2 WHERE digest = ?1")?
        .execute(params![digest.to_string(), microseconds(at)])?;
    Ok(Applied::default())
}
