//! A commit of files: its preconditions, then each write as a push or a delete of a tag.

use gossamer_oci::Digest;
use gossamer_oci::files::{Expected, Unmet};

use super::{Effects, blobs, manifests, owners, repository_id};
use crate::catalog::sql::{Connection, params};
use crate::catalog::sql_catalog::column::microseconds;
use crate::catalog::sql_catalog::fault::Fault;
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, Mount, NewFiles, NewManifest};
use crate::files::{FileError, Move, Precondition, Put, Write};
use crate::{Error, StoredManifest};

/// How long a commit may keep other writers waiting, in microseconds. Only a distant database is this slow.
const COMMIT_MICROS_MAX: i64 = 20_000_000;

/// The clock of PostgreSQL costs a round trip, so it is read once in this many writes.
const WRITES_PER_CLOCK: usize = 32;

pub(super) fn commit(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewFiles,
) -> Result<Applied, Fault> {
    owners::check(connection, &new.repository, &new.stamp)?;
    let id = repository_id(connection, &new.repository)?;
    let moves = new.writes.iter().map(|write| move_of(connection, new, id, write));
    let moves: Vec<Move> = moves.collect::<Result<_, _>>()?;
    let writes = || new.writes.iter().zip(&moves);
    if !new.is_repeated || moves.iter().any(Move::is_change) {
        if let Some(position) = writes().position(|(write, planned)| !holds(write, planned)) {
            return Err(refusal(FileError::Unmet(Unmet::Change(position))));
        }
        if !check_revisions(connection, new)? {
            return Ok(Applied { is_postponed: true, ..Applied::default() });
        }
    }
    let mut sequence = None;
    let began = (new.writes.len() > WRITES_PER_CLOCK).then(|| connection.clock()).transpose()?;
    for (number, (write, planned)) in writes().enumerate() {
        if let Some(began) = began.filter(|_| number % WRITES_PER_CLOCK == 0)
            && connection.clock()? - began > COMMIT_MICROS_MAX
        {
            return Err(refusal(FileError::TooSlow));
        }
        let applied = match (&write.put, planned.before) {
            _ if planned.after != write.manifest() => continue, // it has the same content
            (Some(put), _) => store(connection, effects, new, write, put)?,
            (None, Some(_)) => {
                manifests::delete_tag(connection, effects, &new.repository, &write.tag, &new.stamp)?
            }
            (None, None) => continue,
        };
        sequence = applied.sequence.or(sequence);
        let replaced = planned.before.filter(|_| new.collects_replaced && planned.is_change());
        if let (Some(id), Some(replaced)) = (id, replaced) {
            let sql = "INSERT INTO replaced (repository, digest, pushed, at)
                SELECT repository, digest, pushed, ?3 FROM manifests WHERE repository = ?1 AND digest = ?2
                ON CONFLICT (repository, digest) DO UPDATE SET pushed = excluded.pushed, at = excluded.at";
            connection.prepare_cached(sql)?.execute(params![
                id,
                replaced.to_string(),
                microseconds(new.stamp.at)
            ])?;
        }
    }
    Ok(Applied { sequence, moves, ..Applied::default() })
}

/// What the write will make of its tag. `id` is that of the repository, if it exists.
fn move_of(connection: &Connection, new: &NewFiles, id: Option<i64>, write: &Write) -> Result<Move, Fault> {
    let before = id.map_or(Ok(None), |id| manifests::named_by(connection, id, &write.tag))?;
    if let (Some(Expected::AbsentOrSame), Some(put), Some(digest)) = (write.expected, &write.put, before)
        && let Some(present) = read::manifest(connection, &new.repository, &digest.into())?
        && contents(&StoredManifest::from_row(present)?).eq(contents(&put.manifest))
    {
        return Ok(Move { before, after: before });
    }
    Ok(Move { before, after: write.manifest() })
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

/// The writer refuses only with an [`Error`], to which no variant can be added. The caller unwraps this again.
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
        match read::files::revision(connection, head.as_ref(), package.as_ref())? {
            None => return Ok(false),
            Some(present) if present == *revision => {}
            Some(_) => return Err(refusal(FileError::Unmet(Unmet::Revision(package.clone())))),
        }
    }
    Ok(true)
}

fn store(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewFiles,
    write: &Write,
    put: &Put,
) -> Result<Applied, Fault> {
    let NewFiles { repository, stamp, .. } = new;
    if let Some(from) = &put.from {
        for blob in put.manifest.manifest.blobs() {
            let mount = Mount {
                repository: repository.clone(),
                digest: blob.digest,
                from: from.clone(),
                at: stamp.at,
            };
            blobs::mount(connection, effects, &mount)?;
        }
    }
    let tags = vec![write.tag.clone()];
    let manifest = NewManifest {
        repository: repository.clone(),
        manifest: put.manifest.clone(),
        kept: if put.may_replace { Vec::new() } else { tags.clone() },
        tags,
        condition: None,
        sparse: false,
        stamp: stamp.clone(),
    };
    manifests::put(connection, effects, &manifest)
}
