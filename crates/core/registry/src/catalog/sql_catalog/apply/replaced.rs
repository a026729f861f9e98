//! Removes the manifests whose tags a write has moved, and records the files that a user has overwritten.

use std::collections::{HashMap, HashSet};

use gossamer_events::Sequence;
use gossamer_oci::{Digest, RepositoryName, Tag};

use super::Effects;
use super::deletion::Deletion;
use super::record::Recorder;
use crate::StoredManifest;
use crate::catalog::Stamp;
use crate::catalog::column::parsed;
use crate::catalog::deleted::Deleter;
use crate::catalog::sql::{self, Batch, Connection, params};
use crate::model::deleted::DeletedBy;
use crate::retention::cascade::Occasion;

/// A tag that a write gives another manifest.
pub(super) struct Moved<'a> {
    pub(super) tag: &'a Tag,
    pub(super) before: Digest,
    pub(super) after: &'a StoredManifest,
}

/// What one write replaces in one repository.
pub(super) struct Replacement<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    id: i64,
    stamp: &'a Stamp,
    overwritten: HashSet<Digest>,
}

impl<'a> Replacement<'a> {
    pub(super) fn new(
        connection: &'a Connection,
        (repository, id): (&'a RepositoryName, i64),
        stamp: &'a Stamp,
    ) -> Self {
        Self { connection, repository, id, stamp, overwritten: HashSet::new() }
    }

    /// Comes before the tags move. A yank, which keeps the content, and a plugin's own work need no undo.
    pub(super) fn record(&mut self, moves: &[Moved<'_>]) -> sql::Result<()> {
        if self.stamp.deleter().by != DeletedBy::User || moves.is_empty() {
            return Ok(());
        }
        let blobs = self.blobs_before(moves)?;
        let mut writes = Batch::default();
        for Moved { tag, before, after } in moves {
            let is_lost = |blob: &Digest| after.manifest.blobs().all(|kept| kept.digest != *blob);
            if blobs.get(before).is_some_and(|blobs| blobs.iter().any(is_lost)) {
                self.recorder().tag(&mut writes, tag, false);
                self.overwritten.insert(*before);
            }
        }
        writes.run(self.connection)
    }

    /// Removes those of the manifests that nothing else needs. Returns the last event.
    pub(super) fn remove(&self, effects: &mut Effects, replaced: &[Digest]) -> sql::Result<Option<Sequence>> {
        let (overwritten, others): (Vec<_>, Vec<_>) =
            replaced.iter().partition(|digest| self.overwritten.contains(digest));
        let upkeep = Stamp::of_collector(self.stamp.at);
        let mut deletion = Deletion::new(self.connection, (self.repository, self.id), &upkeep);
        let first = deletion.remove(effects, &others, Occasion::Replaced)?;
        deletion.recorder = self.recorder();
        let last = deletion.remove(effects, &overwritten, Occasion::Replaced)?;
        Ok(last.sequence.or(first.sequence))
    }

    fn blobs_before(&self, moves: &[Moved<'_>]) -> sql::Result<HashMap<Digest, Vec<Digest>>> {
        let sql = "SELECT manifest, target FROM manifest_references WHERE repository = ?1 AND manifest = ?2";
        let mut reads = Batch::<HashMap<Digest, Vec<Digest>>>::default();
        for moved in moves {
            reads.query(sql, params![self.id, moved.before.to_string()], |blobs, row| {
                blobs.entry(parsed(row, "manifest")?).or_default().push(parsed(row, "target")?);
                Ok(())
            });
        }
        reads.run(self.connection)
    }

    fn recorder(&self) -> Recorder<'a> {
        let deleter = Deleter { by: DeletedBy::Overwrite, ..self.stamp.deleter() };
        Recorder { id: self.id, name: self.repository.as_str(), deleter }
    }
}
