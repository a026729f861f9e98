//! Deletes tags and manifests with all that goes with them. Every way of deleting passes here.

use std::collections::BTreeSet;

use gossamer_events::{Action, Origin, Sequence};
use gossamer_oci::{Digest, Reference, RepositoryName, Tag};

use super::edit::Edit;
use super::known::Questions;
use super::log::{Appender, NewEvent, append};
use super::record::{Recorder, subject_of};
use super::usage::Growth;
use super::{Effects, owners, repository_id};
use crate::catalog::column::{microseconds, parsed, signed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Batch, Connection, Optional, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, Stamp};
use crate::immutable::Harm;
use crate::index::Key;
use crate::model::deleted::DeletedBy;
use crate::quota::Content;
use crate::retention::cascade::{Cascade, Described, Occasion};
use crate::{Error, StoredManifest};

/// Deletions in one repository by one author.
pub(super) struct Deletion<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    stamp: &'a Stamp,
    pub(super) recorder: Recorder<'a>,
}

/// The rows of a deletion, which are sent together.
struct Rows<'a> {
    writes: Batch<'static>,
    log: Appender,
    growth: Growth,
    effects: &'a mut Effects,
}

pub(super) fn manifest(
    connection: &Connection,
    effects: &mut Effects,
    (repository, digest): (&RepositoryName, &Digest),
    with_platforms: bool,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    let unknown = || Error::ManifestUnknown(Reference::Digest(*digest));
    owners::check(connection, repository, stamp)?;
    let mut deletion = Deletion::of(connection, repository, stamp)?.ok_or_else(unknown)?;
    // A cache evicts attachments by their own use.
    let occasion = if stamp.is_of_cache() { Occasion::Planned } else { Occasion::Deleted };
    let cascade = deletion.plan(&[*digest], occasion)?;
    let Some(manifest) = cascade.described.get(digest) else {
        return Ok(deletion.confirm(digest)?.ok_or_else(unknown)?);
    };
    // A plugin deletes the index or the page that it has just replaced, also while it works for a user.
    let is_by_plugin = stamp.pusher.as_ref().is_some_and(|pusher| pusher.plugin.is_some());
    if is_by_plugin && stamp.clean_up.is_none() && manifest.tags.is_empty() && !manifest.has_subject {
        deletion.recorder.deleter.by = DeletedBy::Upkeep;
    }
    let mut applied = deletion.carry_out(effects, &cascade, occasion)?;
    if with_platforms {
        applied.sequence = deletion.remove_unneeded(effects, &manifest.references)?.or(applied.sequence);
    }
    Ok(applied)
}

/// An image stays without the tag. A file is its tag, so for a user it goes as if its format had deleted it.
pub(super) fn tag(
    connection: &Connection,
    effects: &mut Effects,
    repository: &RepositoryName,
    tag: &Tag,
    stamp: &Stamp,
) -> Result<Applied, Fault> {
    owners::check(connection, repository, stamp)?;
    let unknown = || Error::ManifestUnknown(Reference::Tag(tag.clone()));
    let deletion = Deletion::of(connection, repository, stamp)?.ok_or_else(unknown)?;
    let (applied, file) = deletion.untag(effects, tag)?;
    // A plugin that deletes a tag decides about the manifest itself.
    let is_by_plugin = matches!(stamp.author.origin, Origin::Plugin { .. });
    let Some(file) = file.filter(|_| repository.plugin().is_some() && !is_by_plugin) else {
        return Ok(applied);
    };
    let removed = deletion.remove(effects, &[file], Occasion::Untagged)?;
    Ok(Applied { sequence: removed.sequence.or(applied.sequence), ..applied })
}

impl<'a> Deletion<'a> {
    /// None if there is no such repository.
    pub(super) fn of(
        connection: &'a Connection,
        repository: &'a RepositoryName,
        stamp: &'a Stamp,
    ) -> sql::Result<Option<Self>> {
        Ok(repository_id(connection, repository)?.map(|id| Self::new(connection, (repository, id), stamp)))
    }

    pub(super) fn new(
        connection: &'a Connection,
        (repository, id): (&'a RepositoryName, i64),
        stamp: &'a Stamp,
    ) -> Self {
        let recorder = Recorder { id, name: repository.as_str(), deleter: stamp.deleter() };
        Self { connection, repository, stamp, recorder }
    }

    /// Keeps the manifest, and returns it if it was a file.
    pub(super) fn untag(&self, effects: &mut Effects, tag: &Tag) -> Result<(Applied, Option<Digest>), Fault> {
        let mut questions = Questions::new(self.repository, self.recorder.id);
        questions.tag_with_manifest(tag);
        let known = questions.ask(self.connection)?;
        if !known.tags.contains_key(tag) && self.confirm_tag(tag)? {
            return Ok((Applied::default(), None));
        }
        let file = known.tags.get(tag).copied().filter(|_| known.is_file(tag));
        let mut edit = Edit::new(self.repository, self.stamp, effects, known);
        edit.delete_tag(tag)?;
        Ok((edit.finish(self.connection)?, file))
    }

    pub(super) fn plan(&self, roots: &[Digest], occasion: Occasion) -> sql::Result<Cascade> {
        read::cascade(self.connection, (self.repository, self.recorder.id), roots, occasion)
    }

    pub(super) fn remove(
        &self,
        effects: &mut Effects,
        roots: &[Digest],
        occasion: Occasion,
    ) -> sql::Result<Applied> {
        self.carry_out(effects, &self.plan(roots, occasion)?, occasion)
    }

    /// Removes those of these manifests that have no tag and are in no index, and so on downwards. Returns the last event.
    fn remove_unneeded(
        &self,
        effects: &mut Effects,
        listed: &BTreeSet<Digest>,
    ) -> sql::Result<Option<Sequence>> {
        let mut open = Vec::from_iter(listed.iter().copied());
        let mut last = None;
        while !open.is_empty() {
            let described = self.plan(&open, Occasion::Deleted)?.described;
            open.retain(|digest| {
                described.get(digest).is_some_and(|it| it.tags.is_empty() && it.parents.is_empty())
            });
            last = self.remove(effects, &open, Occasion::Deleted)?.sequence.or(last);
            open = open
                .iter()
                .filter_map(|digest| described.get(digest))
                .flat_map(|it| it.references.clone())
                .collect();
        }
        Ok(last)
    }

    pub(super) fn carry_out(
        &self,
        effects: &mut Effects,
        cascade: &Cascade,
        occasion: Occasion,
    ) -> sql::Result<Applied> {
        if cascade.manifests.is_empty() {
            return Ok(Applied::default());
        }
        let log = Appender::after(read::newest(self.connection)?);
        let mut rows = Rows { writes: Batch::default(), log, growth: Growth::default(), effects };
        for (tag, digest) in &cascade.tags {
            self.delete_attached_tag(&mut rows, tag, digest, cascade);
        }
        let is_named = matches!(occasion, Occasion::Deleted | Occasion::Planned);
        // The event of a subject comes last, since its plugin may not be told of the attachments.
        for (digest, with) in cascade.manifests.iter().rev() {
            let Some(manifest) = cascade.described.get(digest) else { continue };
            let tags: Vec<_> =
                manifest.tags.iter().filter(|(tag, _)| !cascade.tags.contains_key(tag)).collect();
            tags.iter().for_each(|(tag, _)| self.recorder.tag(&mut rows.writes, tag, false));
            self.recorder.manifest(&mut rows.writes, digest, with.is_some() || !is_named, *with);
            self.delete_manifest(&mut rows, (digest, manifest), &tags, is_named && with.is_none());
        }
        for (blob, size, manifest) in &cascade.blobs {
            self.recorder.blob(&mut rows.writes, blob, manifest);
            self.unlink(&mut rows, blob, *size);
        }
        let Rows { mut writes, log, growth, .. } = rows;
        growth.record(&mut writes, self.recorder.id);
        let sequence = log.finish(&mut writes);
        writes.run(self.connection)?;
        Ok(Applied { sequence, ..Applied::default() })
    }

    fn delete_attached_tag(&self, rows: &mut Rows<'_>, tag: &Tag, digest: &Digest, cascade: &Cascade) {
        let Some(manifest) = cascade.described.get(digest) else { return };
        self.recorder.tag(&mut rows.writes, tag, true);
        let sql = "DELETE FROM tags WHERE repository = ?1 AND name = ?2";
        rows.writes.execute(sql, params![self.recorder.id, tag.as_str()]);
        rows.growth.tags -= 1;
        rows.effects.losses.tags.push((tag.clone(), Harm::DeletedWithSubject));
        rows.effects.insert(Key::tag(self.repository, tag), None);
        let event = NewEvent { action: Action::TagDelete, tag: Some(tag), ..self.event(digest, manifest) };
        rows.effects.audit.push(event.entry(rows.log.upcoming(), None));
        rows.log.append(&mut rows.writes, &event);
    }

    fn delete_manifest(
        &self,
        rows: &mut Rows<'_>,
        (digest, manifest): (&Digest, &Described),
        tags: &[&(Tag, Option<String>)],
        is_named: bool,
    ) {
        // Foreign keys also delete its tags, references and referrers.
        let sql = "DELETE FROM manifests WHERE repository = ?1 AND digest = ?2";
        rows.writes.execute(sql, params![self.recorder.id, digest.to_string()]);
        rows.growth.bytes -= signed(manifest.size);
        rows.effects.usage.add(self.repository, Content::Manifest(*digest), -signed(manifest.size));
        rows.growth.manifests -= 1;
        rows.growth.tags -= signed(tags.len() as u64);
        rows.effects.insert(Key::manifest(self.repository, digest), None);
        rows.effects.losses.contents.push(*digest);
        rows.effects.losses.tags.extend(tags.iter().map(|(tag, _)| (tag.clone(), Harm::Deleted)));
        let event = self.event(digest, manifest);
        // A file has gone with its tag. Receivers of events know its manifest for a remainder by the collector's name.
        if !is_named && !manifest.has_subject && manifest.tags.is_empty() {
            let stamp = &Stamp::of_collector(self.stamp.at);
            return rows.log.append(&mut rows.writes, &NewEvent { stamp, ..event });
        }
        let sequence = rows.log.upcoming();
        rows.effects.audit.extend(tags.is_empty().then(|| event.entry(sequence, None)));
        for (tag, file) in tags {
            rows.effects.insert(Key::tag(self.repository, tag), None);
            rows.effects.audit.push(NewEvent { tag: Some(tag), ..event }.entry(sequence, file.clone()));
        }
        rows.log.append(&mut rows.writes, &event);
    }

    fn unlink(&self, rows: &mut Rows<'_>, blob: &Digest, size: u64) {
        let text = blob.to_string();
        let sql = "DELETE FROM blob_links WHERE repository = ?1 AND digest = ?2";
        rows.writes.execute(sql, params![self.recorder.id, text]);
        // Reads and backups in progress can finish.
        let sql = "UPDATE blobs SET touched = ?2 WHERE digest = ?1";
        rows.writes.execute(sql, params![text, microseconds(self.stamp.at)]);
        rows.growth.bytes -= signed(size);
        rows.effects.usage.add(self.repository, Content::Blob(*blob), -signed(size));
        rows.effects.insert(Key::blob(self.repository, blob), None);
    }

    fn event<'e>(&'e self, digest: &'e Digest, manifest: &'e Described) -> NewEvent<'e> {
        NewEvent {
            repository: self.repository,
            action: Action::ManifestDelete,
            digest,
            tag: None,
            media_type: manifest.routed_by.as_ref(),
            bytes: manifest.size,
            replaces: false,
            stamp: self.stamp,
        }
    }

    /// Clients go on to delete what has gone with a subject or with a tag. That succeeds once, as it did in every
    /// release. None if nothing of the kind is recorded.
    fn confirm(&self, digest: &Digest) -> sql::Result<Option<Applied>> {
        let sql = "UPDATE deleted_manifests SET is_implied = 0 WHERE repository = ?1 AND digest = ?2 AND is_implied = 1
            RETURNING subject, media_type, (SELECT bytes FROM contents WHERE digest = ?2) AS bytes";
        let found = self.connection.query_row(sql, [self.recorder.name, &digest.to_string()], |row| {
            let is_attachment = row.get::<Option<String>>("subject")?.is_some();
            let content = row.get::<Option<Vec<u8>>>("bytes")?.filter(|_| !is_attachment);
            let media_type = parsed(row, "media_type")?;
            Ok(content.map(|it| crate::catalog::ManifestRow {
                digest: *digest,
                media_type,
                content: it.into(),
            }))
        });
        let Some(row) = found.optional()? else { return Ok(None) };
        let Some(stored) = row.and_then(|row| StoredManifest::from_row(row).ok()) else {
            return Ok(Some(Applied::default()));
        };
        // The first event was the collector's, which most receivers leave out.
        let routed_by = stored.routed_by().cloned();
        let manifest = Described { routed_by, size: stored.content.len() as u64, ..Described::default() };
        let sequence = append(self.connection, &self.event(digest, &manifest))?;
        Ok(Some(Applied { sequence: Some(sequence), ..Applied::default() }))
    }

    fn confirm_tag(&self, tag: &Tag) -> sql::Result<bool> {
        let Some(subject) = subject_of(tag) else { return Ok(false) };
        let sql = "UPDATE deleted_tags SET is_implied = 0
            WHERE subject = ?3 AND repository = ?1 AND name = ?2 AND is_implied = 1";
        Ok(self.connection.prepare_cached(sql)?.execute([
            self.recorder.name,
            tag.as_str(),
            &subject.to_string(),
        ])? > 0)
    }
}
