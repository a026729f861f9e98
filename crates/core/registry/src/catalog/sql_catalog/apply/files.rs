//! A commit of files: its preconditions, then each write as a push or a delete of a tag.

use std::collections::HashSet;

use gossamer_events::Sequence;
use gossamer_oci::files::{Expected, Unmet};
use gossamer_oci::{Digest, Tag};

use super::deletion::Deletion;
use super::edit::Edit;
use super::known::{Known, Questions};
use super::replaced::{Moved, Replacement};
use super::{Effects, blobs, make_repository, owners, repository_id};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Batch, Connection, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, NewFiles, StoredBlob, released};
use crate::model::{FileError, Move, Precondition, Write};
use crate::retention::cascade::Occasion;
use crate::{Error, StoredManifest};

/// How long a commit may keep other writers waiting, in microseconds. Only an overloaded database is this slow.
const COMMIT_MICROS_MAX: i64 = 20_000_000;

/// Writes that are sent together. The clock is read in between, which costs a round trip to PostgreSQL.
const WRITES_PER_BATCH: usize = 256;

/// Is refused with `BlobUnknown` for the empty blob if the store lacks it and no other check fails.
pub(super) fn commit(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewFiles,
) -> Result<Applied, Fault> {
    owners::check(connection, &new.repository, &new.stamp)?;
    let began = (new.writes.len() > WRITES_PER_BATCH).then(|| connection.clock()).transpose()?;
    let known = look_up(connection, new)?;
    let moves = moves(connection, new, &known)?;
    let writes = || new.writes.iter().zip(&moves);
    if !new.is_repeated || moves.iter().any(Move::is_change) {
        if let Some(position) = writes().position(|(write, planned)| !holds(write, planned)) {
            return Err(refusal(FileError::Unmet(Unmet::Change(position))));
        }
        if !check_revisions(connection, new)? {
            return Ok(Applied { is_postponed: true, ..Applied::default() });
        }
    }
    // The config of a file's manifest is empty, and no caller has to store it.
    let empty = Digest::sha256(b"");
    let puts = new.writes.iter().filter_map(|write| write.put.as_ref());
    let needs_empty = !known.blobs.contains_key(&(&new.repository, empty))
        && puts.flat_map(|put| put.manifest.manifest.blobs()).any(|blob| blob.digest == empty);
    let id = known.id;
    let stand_ins = stand_ins(new, &moves, &known);
    let changes = writes().filter(|(_, planned)| planned.is_change());
    let changes: Vec<_> =
        changes.filter_map(|(write, _)| Some((&write.tag, &*write.put.as_ref()?.manifest))).collect();
    // This has to see the files before the writes. Its refusal waits, since those of the writes say more.
    let admitted = released::admit(connection, &new.repository, &changes, &new.identities, new.stamp.at)?;
    let mut edit = Edit::new(&new.repository, &new.stamp, effects, known);
    if needs_empty {
        let Some(stored) = blobs::in_store(connection, &empty)? else {
            // Storing it creates the repository, so all writes are tried first, and none is sent.
            edit.link(empty, StoredBlob { size: 0, location: None });
            writes().try_for_each(|(write, planned)| carry_out(&mut edit, new, write, planned))?;
            return Err(Error::BlobUnknown(empty).into());
        };
        edit.link(empty, stored);
    }
    let mut replacement = Replacement::new(connection, (&new.repository, id), &new.stamp);
    let moved = writes().filter(|(_, planned)| planned.is_change()).filter_map(|(write, planned)| {
        let put = write.put.as_ref().filter(|put| !put.is_upkeep)?;
        Some(Moved { tag: &write.tag, before: planned.before?, after: &put.manifest })
    });
    replacement.record(&moved.collect::<Vec<_>>())?;
    for (number, (write, planned)) in (1..).zip(writes()) {
        carry_out(&mut edit, new, write, planned)?;
        if let Some(began) = began.filter(|_| number % WRITES_PER_BATCH == 0) {
            edit.flush(connection)?;
            if connection.clock()? - began > COMMIT_MICROS_MAX {
                return Err(refusal(FileError::TooSlow));
            }
        }
    }
    let arrived = admitted?.finish(connection)?;
    stand_ins.into_iter().for_each(|(deleted, stand_in)| edit.record_stand_in(deleted, stand_in));
    edit.identify(&new.identities);
    let sequence = edit.finish(connection)?.sequence;
    effects.arrived.extend(arrived);
    let sequence = remove_untagged(connection, effects, (new, id), &moves, &replacement)?.or(sequence);
    Ok(Applied { sequence, moves, ..Applied::default() })
}

/// An empty file that is put right after a delete keeps the deleted name taken: in a clean-up, or if it is named after it.
fn stand_ins<'a>(new: &'a NewFiles, moves: &[Move], known: &Known<'_>) -> Vec<((&'a Tag, Digest), &'a Tag)> {
    let mut found = Vec::new();
    for ((deleted, planned), next) in new.writes.iter().zip(moves).zip(new.writes.iter().skip(1)) {
        let (None, Some(digest), Some(put)) = (&deleted.put, planned.before, &next.put) else { continue };
        let title = contents(&put.manifest).find_map(|(title, _)| title);
        let is_named =
            title.zip(known.files.get(&deleted.tag)).is_some_and(|(title, name)| title.starts_with(name));
        let is_empty = put.manifest.manifest.blobs().all(|blob| blob.size == 0);
        if is_empty && (is_named || new.stamp.clean_up.is_some()) {
            found.push(((&deleted.tag, digest), &next.tag));
        }
    }
    found
}

/// Removes the manifests of the files that were replaced or deleted. Returns the last event.
fn remove_untagged(
    connection: &Connection,
    effects: &mut Effects,
    (new, id): (&NewFiles, i64),
    moves: &[Move],
    replacement: &Replacement<'_>,
) -> sql::Result<Option<Sequence>> {
    let before = |is_deleted: bool| -> Vec<Digest> {
        let changes = moves.iter().filter(|moved| new.collects_replaced && moved.is_change());
        changes.filter(|moved| moved.after.is_none() == is_deleted).filter_map(|moved| moved.before).collect()
    };
    let first = replacement.remove(effects, &before(false))?;
    let deletion = Deletion::new(connection, (&new.repository, id), &new.stamp);
    let last = deletion.remove(effects, &before(true), Occasion::Untagged)?;
    Ok(last.sequence.or(first))
}

/// Also creates the repository if there is a put. A refusal rolls that back.
fn look_up<'a>(connection: &Connection, new: &'a NewFiles) -> sql::Result<Known<'a>> {
    let id = if new.writes.iter().any(|write| write.put.is_some()) {
        Some(make_repository(connection, &new.repository, new.stamp.at)?)
    } else {
        repository_id(connection, &new.repository)?
    };
    // Deletes that find no tag write nothing.
    let Some(id) = id else { return Ok(Known::default()) };
    let mut questions = Questions::new(&new.repository, id);
    for Write { tag, put, expected: _ } in &new.writes {
        if let Some(put) = put {
            questions.tag(tag);
            questions.push(&put.manifest, put.from.as_ref());
        } else {
            questions.tag_with_manifest(tag);
        }
    }
    questions.ask(connection)
}

/// What each write will make of its tag.
fn moves(connection: &Connection, new: &NewFiles, known: &Known<'_>) -> sql::Result<Vec<Move>> {
    let sql = "SELECT digest, media_type, (SELECT bytes FROM contents WHERE digest = ?2) AS bytes
        FROM manifests WHERE repository = ?1 AND digest = ?2";
    let mut comparisons = Batch::<HashSet<&Tag>>::default();
    for Write { tag, expected, put } in &new.writes {
        if let (Some(Expected::AbsentOrSame), Some(put), Some(before)) = (expected, put, known.tags.get(tag))
            && *before != put.manifest.digest
        {
            comparisons.query(sql, params![known.id, before.to_string()], move |same, row| {
                let present =
                    StoredManifest::from_row(read::manifest_row(row)?).map_err(sql::Error::invalid)?;
                same.extend(contents(&present).eq(contents(&put.manifest)).then_some(tag));
                Ok(())
            });
        }
    }
    let same = comparisons.run(connection)?;
    let planned = |write: &Write| {
        let before = known.tags.get(&write.tag).copied();
        Move { before, after: if same.contains(&write.tag) { before } else { write.manifest() } }
    };
    Ok(new.writes.iter().map(planned).collect())
}

/// The title and the digest of each layer.
fn contents(stored: &StoredManifest) -> impl Iterator<Item = (Option<&String>, Digest)> {
    stored
        .manifest
        .layers()
        .iter()
        .map(|layer| (layer.annotations.get("org.opencontainers.image.title"), layer.digest))
}

fn holds(write: &Write, planned: &Move) -> bool {
    write.expected.is_none_or(|expected| {
        expected.holds(planned.before) || (expected == Expected::AbsentOrSame && !planned.is_change())
    })
}

/// The writer refuses only with an [`Error`]. The caller unwraps this again.
fn refusal(error: FileError) -> Fault {
    Error::Catalog(Box::new(error)).into()
}

/// Refuses an outdated revision. Returns false if that cannot be decided, because the list is incomplete.
fn check_revisions(connection: &Connection, new: &NewFiles) -> Result<bool, Fault> {
    if new.revisions.is_empty() {
        return Ok(true);
    }
    let head = read::files::head(connection, &new.repository)?;
    for Precondition { package, revision } in &new.revisions {
        match read::files::revision(connection, &new.repository, head.as_ref(), package.as_ref())? {
            None => return Ok(false),
            Some(present) if present == *revision => {}
            Some(_) => return Err(refusal(FileError::Unmet(Unmet::Revision(package.clone())))),
        }
    }
    Ok(true)
}

fn carry_out<'a>(edit: &mut Edit<'a>, new: &NewFiles, write: &'a Write, planned: &Move) -> Result<(), Fault> {
    match (&write.put, planned.before) {
        _ if planned.after != write.manifest() => {} // it has the same content
        (Some(put), _) => {
            if let Some(from) = &put.from {
                put.manifest.manifest.blobs().try_for_each(|blob| edit.mount(from, blob.digest))?;
            }
            let tags = std::slice::from_ref(&write.tag);
            edit.check(&put.manifest, if put.may_replace { &[] } else { tags }, false)?;
            edit.put(&put.manifest, tags)?;
        }
        (None, Some(_)) => edit.delete_tag(&write.tag)?,
        (None, None) => {}
    }
    if let Some(replaced) = planned.before.filter(|_| new.collects_replaced && planned.is_change()) {
        edit.mark_replaced(replaced);
    }
    Ok(())
}
