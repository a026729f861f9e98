//! Removes the manifests whose tags a write has moved, and records the files that a user has overwritten.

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

/// What one write replaces in one repository.
pub(super) struct Replacement<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    id: i64,
    stamp: &'a Stamp,
    overwritten: Vec<Digest>,
}

impl<'a> Replacement<'a> {
    pub(super) fn new(
        connection: &'a Connection,
        (repository, id): (&'a RepositoryName, i64),
        stamp: &'a Stamp,
    ) -> Self {
        Self { connection, repository, id, stamp, overwritten: Vec::new() }
    }

    /// Comes before the tag moves. A yank, which keeps the content, and a plugin's own work need no undo.
    pub(super) fn record(&mut self, tag: &Tag, before: Digest, after: &StoredManifest) -> sql::Result<()> {
        if self.stamp.deleter().by != DeletedBy::User || !self.loses_content(before, after)? {
            return Ok(());
        }
        let mut writes = Batch::default();
        self.recorder().tag(&mut writes, tag, false);
        self.overwritten.push(before);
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

    fn loses_content(&self, before: Digest, after: &StoredManifest) -> sql::Result<bool> {
        let sql = "SELECT target FROM manifest_references WHERE repository = ?1 AND manifest = ?2";
        let blobs: Vec<Digest> = self
            .connection
            .prepare_cached(sql)?
            .query_map(params![self.id, before.to_string()], |row| parsed(row, "target"))?
            .collect::<sql::Result<_>>()?;
        Ok(blobs.iter().any(|blob| after.manifest.blobs().all(|kept| kept.digest != *blob)))
    }

    fn recorder(&self) -> Recorder<'a> {
        let deleter = Deleter { by: DeletedBy::Overwrite, ..self.stamp.deleter() };
        Recorder { id: self.id, name: self.repository.as_str(), deleter }
    }
}
