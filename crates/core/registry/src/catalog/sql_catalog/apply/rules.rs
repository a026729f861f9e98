//! Applies a change only if it leaves immutable tags whole, and if the premises of its request still hold.

use std::collections::BTreeSet;

use gossamer_events::{owner_key, snapshot_marks_of_any};
use gossamer_oci::{Digest, RepositoryName, Tag};

use super::{Effects, apply, repository_id, rivals, undo};
use crate::Error;
use crate::catalog::column::parsed;
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, Change, DeletedChange};
use crate::immutable::{Harm, ImmutableTags};
use crate::premises::Premise;

/// Among so many names below a repository, one is taken to be a part of it, and not of a nested one.
const PARTS_READ_MAX: usize = 256;

/// What a change in one repository must respect.
pub(in crate::catalog::sql_catalog) struct Rules<'a> {
    pub(in crate::catalog::sql_catalog) repository: &'a RepositoryName,
    pub(in crate::catalog::sql_catalog) immutable: ImmutableTags,
    pub(in crate::catalog::sql_catalog) premise: Premise,
}

/// What a change has taken from those who pull.
#[derive(Default)]
pub(super) struct Losses {
    pub(super) tags: Vec<(Tag, Harm)>,
    /// Manifests and blobs that are gone, and manifests that have another media type.
    pub(super) contents: Vec<Digest>,
}

impl Rules<'_> {
    pub(in crate::catalog::sql_catalog) fn apply(
        &self,
        connection: &Connection,
        change: &Change,
        effects: &mut Effects,
    ) -> Result<Applied, Fault> {
        self.check_state(connection, change)?;
        let applied = self.apply_unless_harmful(connection, change, effects)?;
        rivals::confirm(connection, self.repository, &effects.arrived, self.premise.no_rival.as_deref())?;
        Ok(applied)
    }

    fn apply_unless_harmful(
        &self,
        connection: &Connection,
        change: &Change,
        effects: &mut Effects,
    ) -> Result<Applied, Fault> {
        let deletable = self.premise.deletable.as_deref().filter(|_| change.deletes().is_some());
        if self.immutable.is_empty() && deletable.is_none() {
            return apply(connection, change, effects);
        }
        // Afterwards its tags are no longer found by its name.
        if matches!(change, Change::DeleteRepository { .. }) {
            let tags = read::tags(connection, self.repository, "", usize::MAX)?.unwrap_or_default();
            effects.losses.tags.extend(tags.into_iter().map(|tag| (tag, Harm::Deleted)));
        }
        let applied = apply(connection, change, effects)?;
        let mut unchecked = BTreeSet::new();
        for (tag, harm) in self.harmed_tags(connection, std::mem::take(&mut effects.losses))? {
            self.immutable.require_mutable(self.repository, &tag, harm)?;
            if deletable.is_some_and(|deletable| !deletable.contains(&tag)) {
                unchecked.insert(tag);
            }
        }
        if unchecked.is_empty() {
            Ok(applied)
        } else {
            Err(Error::Unchecked(Vec::from_iter(unchecked)).into())
        }
    }

    fn check_state(&self, connection: &Connection, change: &Change) -> Result<(), Fault> {
        if self.premise.exists && change.grows().is_some() && !self.exists(connection)? {
            return Err(Error::Deleted(owner_key(self.repository).to_owned()).into());
        }
        if self.premise.is_snapshot
            && let Some(marks) = snapshot_marks_of_any(self.repository)
            && repository_id(connection, &marks)?.is_none()
        {
            return Err(Error::Deleted(self.repository.to_string()).into());
        }
        for other in &self.premise.absent {
            if repository_id(connection, other)?.is_some()
                && repository_id(connection, self.repository)?.is_none()
            {
                return Err(Error::Rival(self.repository.to_string()).into());
            }
        }
        if let (Some(seen), Change::Deleted(DeletedChange::Undo(undo))) = (&self.premise.last_deleted, change)
        {
            undo::require_no_later_deletion(connection, undo, seen)?;
        }
        if self.premise.is_unused
            && let Some((snapshot, _)) = self.repository.as_str().rsplit_once('/')
            && self.is_used(connection, snapshot)?
        {
            return Err(Error::Used(snapshot.to_owned()).into());
        }
        if self.premise.is_no_snapshot
            && let Some(marks) = snapshot_marks_of_any(self.repository)
            && read::tags(connection, &marks, "", 1)?.is_some_and(|marks| !marks.is_empty())
        {
            return Err(Error::Snapshot(owner_key(self.repository).to_owned()).into());
        }
        Ok(())
    }

    /// Whether a part besides its marks has a tag. Images count also without one.
    fn is_used(&self, connection: &Connection, snapshot: &str) -> sql::Result<bool> {
        let sql = "SELECT name FROM repositories
            WHERE (name = ?1 AND manifests > 0) OR (name > ?2 AND name < ?3 AND tags > 0)";
        let bounds = [snapshot.to_owned(), format!("{snapshot}/"), format!("{snapshot}0")];
        let mut is_used = false;
        connection.prepare_cached(sql)?.each(bounds.each_ref().map(String::as_str), |row| {
            let part: RepositoryName = parsed(row, "name")?;
            is_used = part != *self.repository && owner_key(&part) == snapshot;
            Ok(!is_used)
        })?;
        Ok(is_used)
    }

    /// Whether the repository has any part, be it this one or another.
    fn exists(&self, connection: &Connection) -> sql::Result<bool> {
        if repository_id(connection, self.repository)?.is_some() {
            return Ok(true);
        }
        let whole = owner_key(self.repository);
        // '0' comes after '/'.
        let bounds = [format!("{whole}/"), format!("{whole}0")];
        let sql =
            format!("SELECT name FROM repositories WHERE name > ?1 AND name < ?2 LIMIT {PARTS_READ_MAX}");
        let below: Vec<RepositoryName> = connection
            .prepare_cached(&sql)?
            .query_map(bounds.each_ref().map(String::as_str), |row| parsed(row, "name"))?
            .collect::<sql::Result<_>>()?;
        Ok(below.len() == PARTS_READ_MAX || below.iter().any(|part| owner_key(part) == whole))
    }

    /// With the tags of all manifests above the lost contents, at any depth.
    fn harmed_tags(&self, connection: &Connection, losses: Losses) -> sql::Result<Vec<(Tag, Harm)>> {
        let Losses { mut tags, contents: mut open } = losses;
        let mut seen = BTreeSet::from_iter(open.iter().copied());
        while let Some(digest) = open.pop() {
            let incomplete = read::tags_of(connection, self.repository, &digest)?;
            tags.extend(incomplete.into_iter().map(|tag| (tag, Harm::Incomplete)));
            let parents = read::parents(connection, self.repository, &digest, usize::MAX)?;
            open.extend(parents.into_iter().filter(|parent| seen.insert(*parent)));
        }
        Ok(tags)
    }
}
