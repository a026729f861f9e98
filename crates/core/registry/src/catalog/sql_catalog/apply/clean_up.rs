//! Deletions that may be part of a plugin's clean-up. Those are recorded for an undo, and take attachments along.

use gossamer_oci::attachments::{name_of, named_after};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use super::{Effects, files, manifests, repository_id, undo};
use crate::catalog::column::parsed;
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, params};
use crate::catalog::{Applied, NewFiles, Stamp};
use crate::{Item, Removal};

/// A clean-up in one part.
struct CleanUp<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    id: i64,
    stamp: &'a Stamp,
    started: OffsetDateTime,
}

pub(super) fn delete_manifest(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    digest: &Digest,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    let Some(clean_up) = CleanUp::of(connection, repository, stamp)? else {
        return manifests::delete(connection, effects, repository, digest, stamp);
    };
    for tag in clean_up.tags_of(digest)? {
        clean_up.record(Item::Tag(tag))?;
    }
    let mut applied = manifests::delete(connection, effects, repository, digest, stamp)?;
    clean_up.delete_attachments(effects, *digest, &mut applied)?;
    Ok(applied)
}

pub(super) fn commit(
    connection: &Connection,
    effects: &mut Effects,
    new: &NewFiles,
) -> Result<Applied, Fault> {
    let Some(clean_up) = CleanUp::of(connection, &new.repository, &new.stamp)? else {
        return files::commit(connection, effects, new);
    };
    let mut deleted = None;
    for write in &new.writes {
        if write.put.is_none() {
            clean_up.record(Item::Tag(write.tag.clone()))?;
            deleted = Some(&write.tag);
        } else if let Some(deleted) = deleted.take() {
            undo::record_stand_in(connection, clean_up.id, deleted, &write.tag, clean_up.started)?;
        }
    }
    let mut applied = files::commit(connection, effects, new)?;
    let deletes = applied.moves.iter().filter(|moved| moved.after.is_none());
    for subject in deletes.filter_map(|moved| moved.before).collect::<Vec<_>>() {
        if clean_up.tags_of(&subject)?.is_empty() {
            clean_up.delete_attachments(effects, subject, &mut applied)?;
        }
    }
    Ok(applied)
}

impl<'a> CleanUp<'a> {
    fn of(
        connection: &'a Connection,
        repository: &'a RepositoryName,
        stamp: &'a Stamp,
    ) -> sql::Result<Option<Self>> {
        let Some(started) = stamp.clean_up else { return Ok(None) };
        Ok(repository_id(connection, repository)?.map(|id| Self {
            connection,
            repository,
            id,
            stamp,
            started,
        }))
    }

    fn record(&self, item: Item) -> sql::Result<()> {
        let removal = Removal { repository: self.repository.clone(), item, reason: "a clean-up deletes it" };
        undo::record(self.connection, &removal, self.started)
    }

    fn tags_of(&self, digest: &Digest) -> sql::Result<Vec<Tag>> {
        self.connection
            .prepare_cached("SELECT name FROM tags WHERE repository = ?1 AND digest = ?2")?
            .query_map(params![self.id, digest.to_string()], |row| parsed(row, "name"))?
            .collect()
    }

    /// At any depth. One that has another tag, or that an index lists, stays.
    fn delete_attachments(
        &self,
        effects: &mut Effects,
        subject: Digest,
        applied: &mut Applied,
    ) -> Result<(), Fault> {
        let Self { connection, repository, stamp, .. } = *self;
        let mut subjects = vec![subject];
        while let Some(subject) = subjects.pop() {
            // Tags come first, because one of them may name an index of the referrers.
            let mut attached = Vec::new();
            for (tag, digest) in self.tags_named_after(&subject)? {
                self.record(Item::Tag(tag.clone()))?;
                applied.sequence =
                    manifests::delete_tag(connection, effects, repository, &tag, stamp)?.sequence;
                attached.push(digest);
            }
            attached.extend(self.referrers(&subject)?);
            for digest in attached {
                if self.is_unneeded(&digest)? {
                    self.record(Item::Manifest(digest))?;
                    applied.sequence =
                        manifests::delete(connection, effects, repository, &digest, stamp)?.sequence;
                    subjects.push(digest);
                }
            }
        }
        Ok(())
    }

    fn tags_named_after(&self, subject: &Digest) -> sql::Result<Vec<(Tag, Digest)>> {
        let name = name_of(subject);
        let sql = "SELECT name, digest FROM tags WHERE repository = ?1 AND name >= ?2 AND name < ?3";
        let mut tags: Vec<(Tag, Digest)> = self
            .connection
            .prepare_cached(sql)?
            .query_map(params![self.id, name, format!("{name}~")], |row| {
                Ok((parsed(row, "name")?, parsed(row, "digest")?))
            })?
            .collect::<sql::Result<_>>()?;
        tags.retain(|(tag, _)| named_after(tag) == Some(name.as_str()));
        Ok(tags)
    }

    fn referrers(&self, subject: &Digest) -> sql::Result<Vec<Digest>> {
        self.connection
            .prepare_cached("SELECT digest FROM referrers WHERE repository = ?1 AND subject = ?2")?
            .query_map(params![self.id, subject.to_string()], |row| parsed(row, "digest"))?
            .collect()
    }

    fn is_unneeded(&self, digest: &Digest) -> sql::Result<bool> {
        let sql = "SELECT 1 FROM manifests WHERE repository = ?1 AND digest = ?2
            AND NOT EXISTS (SELECT 1 FROM tags t WHERE t.repository = ?1 AND t.digest = ?2)
            AND NOT EXISTS (SELECT 1 FROM manifest_references r WHERE r.repository = ?1 AND r.target = ?2)";
        self.connection.prepare_cached(sql)?.exists(params![self.id, digest.to_string()])
    }
}
