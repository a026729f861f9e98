//! Pushes and deletes of one manifest or tag.

use gossamer_events::Action;
use gossamer_oci::{Digest, MediaType, Reference, RepositoryName, Tag};

use super::edit::Edit;
use super::known::{Questions, file_name};
use super::log::{NewEvent, append};
use super::usage::{Growth, grow};
use super::{Effects, make_repository, owners, repository_id};
use crate::catalog::column::{maybe_parsed, parsed, signed, unsigned};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Optional, params};
use crate::catalog::{Applied, NewManifest, Stamp};
use crate::index::Key;
use crate::{Condition, Error};

pub(super) fn put(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewManifest,
) -> Result<Applied, Fault> {
    let NewManifest { repository, manifest, tags, condition, kept, sparse, identities, stamp } = new;
    owners::check(connection, repository, stamp)?;
    let id = make_repository(connection, repository, stamp.at)?;
    if let Some((reference, condition)) = condition {
        check_condition(connection, id, reference, condition)?;
    }
    let mut questions = Questions::new(repository, id);
    questions.push(manifest, None);
    tags.iter().chain(kept.iter().filter(|tag| !tags.contains(tag))).for_each(|tag| questions.tag(tag));
    let mut edit = Edit::new(repository, stamp, effects, questions.ask(connection)?);
    edit.check(manifest, kept, *sparse)?;
    edit.put(manifest, tags)?;
    edit.identify(identities);
    Ok(edit.finish(connection)?)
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
    let sql = "SELECT t.name,
            (SELECT f.name FROM files f WHERE f.repository = ?1 AND f.tag = t.name ORDER BY f.layer LIMIT 1) AS file
        FROM tags t WHERE t.repository = ?1 AND t.digest = ?2";
    let tags: Vec<(Tag, _)> = connection
        .prepare_cached(sql)?
        .query_map(params![id, text], |row| Ok((parsed(row, "name")?, file_name(row)?)))?
        .collect::<sql::Result<_>>()?;
    let growth = Growth { bytes: -signed(bytes), manifests: -1, tags: -signed(tags.len() as u64) };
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
    let event = NewEvent { repository, action, digest, tag: None, media_type, bytes, replaces: false, stamp };
    let sequence = append(connection, &event)?;
    if tags.is_empty() {
        effects.audit.push(event.entry(sequence, None));
    }
    for (tag, file) in tags {
        effects.insert(Key::tag(repository, &tag), None);
        effects.audit.push(NewEvent { tag: Some(&tag), ..event }.entry(sequence, file));
    }
    Ok(Applied { sequence: Some(sequence), ..Applied::default() })
}

pub(super) fn delete_tag(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    tag: &Tag,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    owners::check(connection, repository, stamp)?;
    let unknown = || Error::ManifestUnknown(Reference::Tag(tag.clone()));
    let mut questions =
        Questions::new(repository, repository_id(connection, repository)?.ok_or_else(unknown)?);
    questions.tag_with_manifest(tag);
    let mut edit = Edit::new(repository, stamp, effects, questions.ask(connection)?);
    edit.delete_tag(tag)?;
    Ok(edit.finish(connection)?)
}
