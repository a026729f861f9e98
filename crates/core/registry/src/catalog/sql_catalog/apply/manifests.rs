//! The push of one manifest with its tags.

use gossamer_oci::{Digest, Reference, Tag};

use super::edit::Edit;
use super::known::{Known, Questions};
use super::replaced::{Moved, Replacement};
use super::{Effects, make_repository, owners};
use crate::catalog::column::parsed;
use crate::catalog::fault::Fault;
use crate::catalog::sql::{Connection, Optional, params};
use crate::catalog::{Applied, NewManifest, released, resources};
use crate::{Condition, Error, Replaced};

pub(super) fn put(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewManifest,
) -> Result<Applied, Fault> {
    let NewManifest { repository, manifest, tags, condition, kept, sparse, past, identities, stamp, .. } =
        new;
    owners::check(connection, repository, stamp)?;
    let id = make_repository(connection, repository, stamp.at)?;
    if let Some((reference, condition)) = condition {
        check_condition(connection, id, reference, condition)?;
    }
    let mut questions = Questions::new(repository, id);
    questions.push(manifest, None);
    tags.iter().chain(kept.iter().filter(|tag| !tags.contains(tag))).for_each(|tag| questions.tag(tag));
    if new.replaced == Replaced::GoesIfFile {
        tags.iter().for_each(|tag| questions.tag_with_manifest(tag));
    }
    let known = questions.ask(connection)?;
    let replaced = replaced(new, &known);
    let moved = tags.iter().filter(|tag| known.tags.get(tag) != Some(&manifest.digest));
    let puts: Vec<_> = moved.map(|tag| (tag, &**manifest)).collect();
    let admitted = released::admit(connection, repository, &puts, identities, stamp.at)?;
    let mut edit = Edit::new(repository, stamp, effects, known);
    edit.check(manifest, kept, *sparse)?;
    let arrived = admitted?.finish(connection)?;
    let mut replacement = Replacement::new(connection, (repository, id), stamp);
    let moved = replaced.iter().map(|&(tag, before)| Moved { tag, before, after: manifest });
    replacement.record(&moved.collect::<Vec<_>>())?;
    let replaced: Vec<_> = replaced.into_iter().map(|(_, before)| before).collect();
    edit.put(manifest, tags)?;
    if let Some(dated) = past.dated {
        edit.date(manifest.digest, dated);
    }
    if past.is_restored {
        edit.mark_restored(manifest.digest);
    }
    edit.identify(identities);
    replaced.iter().for_each(|digest| edit.mark_replaced(*digest));
    let mut applied = edit.finish(connection)?;
    effects.arrived.extend(arrived);
    if !replaced.is_empty() {
        applied.sequence = replacement.remove(effects, &replaced)?.or(applied.sequence);
    }
    Ok(applied)
}

pub(super) fn put_with_resources(
    connection: &Connection,
    effects: &mut Effects,
    change: &resources::ResourceChange,
    stubs: &[NewManifest],
) -> Result<Applied, Fault> {
    let mut applied = resources::apply(connection, change)?;
    if applied.count == 0 {
        return Ok(applied);
    }
    for stub in stubs {
        let sequence = put(connection, effects, stub)?.sequence;
        applied.sequences.push(sequence);
        applied.sequence = sequence.or(applied.sequence);
    }
    Ok(applied)
}

/// The manifests that lose a tag to the push, and go unless something else needs them.
fn replaced<'a>(new: &'a NewManifest, known: &Known<'_>) -> Vec<(&'a Tag, Digest)> {
    let goes = |tag: &&Tag| match new.replaced {
        Replaced::Stays => false,
        Replaced::GoesIfFile => known.is_file(tag),
        Replaced::Goes => true,
    };
    let before = new.tags.iter().filter(goes).filter_map(|tag| Some((tag, *known.tags.get(tag)?)));
    before.filter(|(_, digest)| *digest != new.manifest.digest).collect()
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
