//! Manifests and tags: their rows, referrers and events, and their effects on the index.

use gossamer_events::{Action, Sequence};
use gossamer_oci::{Descriptor, Digest, MediaType, Reference, RepositoryName, Tag};

use super::events::{self, NewEvent, append};
use super::usage::{Growth, grow};
use super::{Effects, blobs, file_list, make_repository, owners, repository_id};
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::sql_catalog::column::{invalid, maybe_parsed, microseconds, parsed, signed, unsigned};
use crate::catalog::sql_catalog::fault::Fault;
use crate::catalog::{Applied, NewManifest, Stamp};
use crate::index::{Key, Value};
use crate::manifests::StoredManifest;
use crate::{Condition, Error};

/// A manifest that is being written to a repository, together with its tags.
struct Push<'a> {
    /// The row ID of the repository.
    repository: i64,
    manifest: &'a StoredManifest,
    /// In microseconds since 1970.
    at: i64,
    /// The sequence that the event of the next written row will get.
    sequence: Sequence,
    /// What the rows written so far add to the repository's usage.
    growth: Growth,
}

/// A tag that a push has pointed at its manifest.
pub(super) struct SetTag<'a> {
    pub(super) tag: &'a Tag,
    pub(super) sequence: Sequence,
    /// Whether it was created rather than moved.
    pub(super) is_new: bool,
}

pub(super) fn put(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewManifest,
) -> Result<Applied, Fault> {
    let NewManifest { repository, manifest, tags, condition, kept, sparse, stamp } = new;
    owners::check(connection, repository, stamp)?;
    let id = make_repository(connection, repository, stamp.at)?;
    if let Some((reference, condition)) = condition {
        check_condition(connection, id, reference, condition)?;
    }
    for tag in kept {
        if named_by(connection, id, tag)?.is_some_and(|named| named != manifest.digest) {
            return Err(Error::TagKept(tag.clone()).into());
        }
    }
    check_references(connection, repository, manifest, *sparse)?;
    let value = Value::Manifest(manifest.clone());
    let mut action = Action::TagPut;
    let sequence = events::next(connection)?;
    let at = microseconds(stamp.at);
    let mut push = Push { repository: id, manifest, at, sequence, growth: Growth::default() };
    if store(connection, &mut push)? {
        action = Action::ManifestPut;
        effects.insert(Key::manifest(repository, &manifest.digest), Some(value.clone()));
    }
    let mut moved = Vec::new();
    for tag in tags {
        if let Some(set) = move_tag(connection, &mut push, tag)? {
            push.sequence = push.sequence.next();
            effects.insert(Key::tag(repository, tag), Some(value.clone()));
            moved.push(set);
        }
    }
    file_list::put(connection, id, manifest, &moved, stamp.at)?;
    grow(connection, id, push.growth)?;
    // The first tag is part of the manifest's event; further tags have their own events.
    let events = if action == Action::ManifestPut && moved.is_empty() {
        vec![None]
    } else {
        moved.iter().map(|set| Some(set.tag)).collect()
    };
    let mut applied = Applied::default();
    for tag in events {
        let media_type = manifest.routed_by();
        let digest = &manifest.digest;
        let bytes = manifest.content.len() as u64;
        let event = NewEvent { repository, action, digest, tag, media_type, bytes, stamp };
        applied.sequence = Some(append(connection, &event)?);
        action = Action::TagPut;
    }
    Ok(applied)
}

/// The manifest that a tag points at.
pub(super) fn named_by(connection: &Connection, repository: i64, tag: &Tag) -> Result<Option<Digest>, Fault> {
    let sql = "SELECT digest FROM tags WHERE repository = ?1 AND name = ?2";
    let statement = connection.prepare_cached(sql)?;
    Ok(statement.query_row(params![repository, tag.as_str()], |row| parsed(row, "digest")).optional()?)
}

/// Checks what the reference points at before the push against its condition.
fn check_condition(
    connection: &Connection,
    repository: i64,
    reference: &Reference,
    condition: &Condition,
) -> Result<(), Fault> {
    let (sql, name) = match reference {
        Reference::Tag(tag) => {
            ("SELECT digest FROM tags WHERE repository = ?1 AND name = ?2", tag.to_string())
        }
        Reference::Digest(digest) => {
            ("SELECT digest FROM manifests WHERE repository = ?1 AND digest = ?2", digest.to_string())
        }
    };
    let found: Option<Digest> = connection
        .prepare_cached(sql)?
        .query_row(params![repository, name], |row| parsed(row, "digest"))
        .optional()?;
    if condition.holds(found.as_ref()) { Ok(()) } else { Err(Error::Conflict(reference.clone()).into()) }
}

/// Checks that the repository has what the manifest references, with the stated sizes.
fn check_references(
    connection: &Connection,
    repository: &RepositoryName,
    manifest: &StoredManifest,
    sparse: bool,
) -> Result<(), Fault> {
    for blob in manifest.manifest.blobs() {
        check_size(
            blob,
            blobs::find(connection, repository, &blob.digest)?.map(|stored| stored.size),
            sparse,
        )?;
    }
    for child in manifest.manifest.children() {
        let found = match manifest_size(connection, repository, &child.digest)? {
            Some(size) => Some(size),
            None => blobs::find(connection, repository, &child.digest)?.map(|stored| stored.size),
        };
        check_size(child, found, sparse)?;
    }
    Ok(())
}

fn check_size(descriptor: &Descriptor, found: Option<u64>, sparse: bool) -> Result<(), Error> {
    match found {
        Some(actual) if actual != descriptor.size => {
            Err(Error::ManifestBlobSize { digest: descriptor.digest, stated: descriptor.size, actual })
        }
        None if !sparse => Err(Error::ManifestBlobUnknown(descriptor.digest)),
        Some(_) | None => Ok(()),
    }
}

fn manifest_size(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
) -> sql::Result<Option<u64>> {
    let sql = "SELECT length(c.bytes) AS size FROM repositories r
        JOIN manifests m ON m.repository = r.id AND m.digest = ?2
        JOIN contents c ON c.digest = m.digest
        WHERE r.name = ?1";
    connection
        .prepare_cached(sql)?
        .query_row([repository.as_str(), &digest.to_string()], |row| unsigned(row, "size"))
        .optional()
}

/// Stores the manifest, and returns whether that changed anything. The same bytes with another media type count as a
/// change. For an unchanged manifest, only the time of the push is updated, so that garbage collection treats it as
/// recent.
fn store(connection: &Connection, push: &mut Push<'_>) -> Result<bool, Fault> {
    let Push { repository, manifest, at: pushed, .. } = *push;
    let digest = manifest.digest.to_string();
    let media_type = manifest.manifest.media_type().as_str();
    let sequence = signed(push.sequence.get());
    let sql = "UPDATE manifests SET pushed = ?4 WHERE repository = ?1 AND digest = ?2 AND media_type = ?3";
    if connection.prepare_cached(sql)?.execute(params![repository, digest, media_type, pushed])? > 0 {
        return Ok(false);
    }
    connection
        .prepare_cached("INSERT INTO contents (digest, bytes) VALUES (?1, ?2) ON CONFLICT DO NOTHING")?
        .execute(params![digest, &manifest.content[..]])?;
    let routed_by = manifest.routed_by().map(MediaType::as_str);
    let sql = "INSERT INTO manifests (repository, digest, media_type, artifact_type, pushed, sequence)
        VALUES (?1, ?2, ?3, ?4, ?5, ?6) ON CONFLICT DO NOTHING";
    let parameters = params![repository, digest, media_type, routed_by, pushed, sequence];
    if connection.prepare_cached(sql)?.execute(parameters)? > 0 {
        push.growth.manifests += 1;
        push.growth.bytes += signed(manifest.content.len() as u64);
    } else {
        let sql = "UPDATE manifests SET media_type = ?3, artifact_type = ?4, pushed = ?5
            WHERE repository = ?1 AND digest = ?2";
        connection
            .prepare_cached(sql)?
            .execute(params![repository, digest, media_type, routed_by, pushed])?;
    }
    store_references(connection, repository, manifest)?;
    store_referrer(connection, repository, manifest)?;
    Ok(true)
}

fn store_references(
    connection: &Connection,
    repository: i64,
    manifest: &StoredManifest,
) -> Result<(), Fault> {
    let sql = "INSERT INTO manifest_references (repository, manifest, target) VALUES (?1, ?2, ?3)
        ON CONFLICT DO NOTHING";
    let insert = connection.prepare_cached(sql)?;
    let digest = manifest.digest.to_string();
    let parsed = &manifest.manifest;
    for target in parsed.config().into_iter().chain(parsed.layers()).chain(parsed.children()) {
        insert.execute(params![repository, digest, target.digest.to_string()])?;
    }
    Ok(())
}

fn store_referrer(connection: &Connection, repository: i64, manifest: &StoredManifest) -> Result<(), Fault> {
    let Some(subject) = manifest.manifest.subject() else { return Ok(()) };
    let descriptor = manifest.descriptor();
    let json = serde_json::to_string(&descriptor).map_err(|error| invalid(error.into()))?;
    let sql = "INSERT INTO referrers (repository, subject, digest, artifact_type, descriptor)
        VALUES (?1, ?2, ?3, ?4, ?5)
        ON CONFLICT (repository, subject, digest) DO UPDATE
        SET artifact_type = excluded.artifact_type, descriptor = excluded.descriptor";
    connection.prepare_cached(sql)?.execute(params![
        repository,
        subject.digest.to_string(),
        manifest.digest.to_string(),
        descriptor.artifact_type.as_ref().map(MediaType::as_str),
        json,
    ])?;
    Ok(())
}

/// Points the tag at the manifest. `None` if it did so before: then only its time is updated.
fn move_tag<'t>(
    connection: &Connection,
    push: &mut Push<'_>,
    tag: &'t Tag,
) -> Result<Option<SetTag<'t>>, Fault> {
    let Push { repository, manifest, at: moved, sequence, .. } = *push;
    let digest = manifest.digest.to_string();
    let parameters = params![repository, tag.as_str(), digest, moved, signed(sequence.get())];
    let sql = "INSERT INTO tags (repository, name, digest, moved, sequence) VALUES (?1, ?2, ?3, ?4, ?5)
        ON CONFLICT DO NOTHING";
    if connection.prepare_cached(sql)?.execute(parameters)? > 0 {
        push.growth.tags += 1;
        return Ok(Some(SetTag { tag, sequence, is_new: true }));
    }
    let sql = "UPDATE tags SET digest = ?3, moved = ?4, sequence = ?5
        WHERE repository = ?1 AND name = ?2 AND digest <> ?3";
    if connection.prepare_cached(sql)?.execute(parameters)? > 0 {
        return Ok(Some(SetTag { tag, sequence, is_new: false }));
    }
    let sql = "UPDATE tags SET moved = ?3 WHERE repository = ?1 AND name = ?2";
    connection.prepare_cached(sql)?.execute(params![repository, tag.as_str(), moved])?;
    Ok(None)
}

pub(super) fn delete(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    digest: &Digest,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    let unknown = || Error::ManifestUnknown(Reference::Digest(*digest));
    owners::check(connection, repository, stamp)?;
    let id = repository_id(connection, repository)?.ok_or_else(unknown)?;
    let bytes = manifest_size(connection, repository, digest)?.unwrap_or_default();
    let text = digest.to_string();
    let tags = connection.prepare_cached("SELECT name FROM tags WHERE repository = ?1 AND digest = ?2")?;
    let mut growth = Growth { bytes: -signed(bytes), manifests: -1, tags: 0 };
    for tag in tags.query_map(params![id, text], |row| parsed::<Tag>(row, "name"))? {
        effects.insert(Key::tag(repository, &tag?), None);
        growth.tags -= 1;
    }
    // Foreign keys also delete its tags, references and referrers.
    let sql = "DELETE FROM manifests WHERE repository = ?1 AND digest = ?2 RETURNING artifact_type";
    let media_type: Option<MediaType> = connection
        .prepare_cached(sql)?
        .query_row(params![id, text], |row| maybe_parsed(row, "artifact_type"))
        .optional()?
        .ok_or_else(unknown)?;
    grow(connection, id, growth)?;
    effects.insert(Key::manifest(repository, digest), None);
    let action = Action::ManifestDelete;
    let media_type = media_type.as_ref();
    let event = NewEvent { repository, action, digest, tag: None, media_type, bytes, stamp };
    Ok(Applied { sequence: Some(append(connection, &event)?), ..Applied::default() })
}

pub(super) fn delete_tag(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    tag: &Tag,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    owners::check(connection, repository, stamp)?;
    let sql = "SELECT r.id, t.digest, m.artifact_type FROM repositories r
        JOIN tags t ON t.repository = r.id AND t.name = ?2
        JOIN manifests m ON m.repository = r.id AND m.digest = t.digest
        WHERE r.name = ?1";
    let (id, digest, media_type): (i64, Digest, Option<MediaType>) = connection
        .prepare_cached(sql)?
        .query_row([repository.as_str(), tag.as_str()], |row| {
            Ok((row.get("id")?, parsed(row, "digest")?, maybe_parsed(row, "artifact_type")?))
        })
        .optional()?
        .ok_or_else(|| Error::ManifestUnknown(Reference::Tag(tag.clone())))?;
    connection
        .prepare_cached("DELETE FROM tags WHERE repository = ?1 AND name = ?2")?
        .execute(params![id, tag.as_str()])?;
    grow(connection, id, Growth { tags: -1, ..Growth::default() })?;
    effects.insert(Key::tag(repository, tag), None);
    let bytes = manifest_size(connection, repository, &digest)?.unwrap_or_default();
    let action = Action::TagDelete;
    let digest = &digest;
    let media_type = media_type.as_ref();
    let event = NewEvent { repository, action, digest, tag: Some(tag), media_type, bytes, stamp };
    Ok(Applied { sequence: Some(append(connection, &event)?), ..Applied::default() })
}
