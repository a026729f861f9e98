//! Decides pushes and deletes of tags in memory, and sends their rows, events and counters together.

use std::collections::HashSet;
use std::sync::Arc;

use gossamer_events::{Action, Sequence};
use gossamer_oci::files::Source;
use gossamer_oci::{Descriptor, Digest, MediaType, Reference, RepositoryName, Tag};
use time::OffsetDateTime;

use super::Effects;
use super::file_list::Listed;
use super::known::{Known, KnownManifest};
use super::log::{Appender, NewEvent};
use super::record::Recorder;
use super::usage::Growth;
use crate::Error;
use crate::catalog::column::{microseconds, signed};
use crate::catalog::identities::{self, Identities};
use crate::catalog::sql::{self, Batch, Connection, params};
use crate::catalog::{Applied, Stamp, StoredBlob, activity};
use crate::immutable::Harm;
use crate::index::{Key, Value};
use crate::model::StoredManifest;
use crate::quota::Content;

/// Changes of one repository. Each sees those before it.
pub(super) struct Edit<'a> {
    repository: &'a RepositoryName,
    stamp: &'a Stamp,
    effects: &'a mut Effects,
    known: Known<'a>,
    writes: Batch<'static>,
    linked: HashSet<Digest>,
    growth: Growth,
    log: Appender,
    listed: Listed,
}

impl<'a> Edit<'a> {
    /// What is not `known` counts as missing, so the caller has asked for all that its changes depend on.
    pub(super) fn new(
        repository: &'a RepositoryName,
        stamp: &'a Stamp,
        effects: &'a mut Effects,
        known: Known<'a>,
    ) -> Self {
        Self {
            repository,
            stamp,
            effects,
            writes: Batch::default(),
            linked: HashSet::new(),
            growth: Growth::default(),
            log: Appender::after(Sequence::new(known.head)),
            listed: Listed::new(known.id),
            known,
        }
    }

    /// Links a blob of the other repository, or renews an existing link.
    pub(super) fn mount(&mut self, from: &'a RepositoryName, digest: Digest) -> Result<(), Error> {
        let holders = [from, self.repository].into_iter();
        let linked = holders.clone().find_map(|holder| self.known.blobs.get(&(holder, digest)));
        let found =
            linked.or_else(|| holders.clone().find_map(|holder| self.known.dropped.get(&(holder, digest))));
        let stored = found.ok_or(Error::BlobUnknown(digest))?.clone();
        self.link(digest, stored);
        Ok(())
    }

    /// Links a blob that the catalog has, or renews its link.
    pub(super) fn link(&mut self, digest: Digest, stored: StoredBlob) {
        if !self.linked.insert(digest) {
            return;
        }
        let (text, at) = (digest.to_string(), microseconds(self.stamp.at));
        self.writes.execute("UPDATE blobs SET touched = ?2 WHERE digest = ?1", params![text, at]);
        let sql = "INSERT INTO blob_links (repository, digest, touched, linked) VALUES (?1, ?2, ?3, ?3)
            ON CONFLICT (repository, digest) DO UPDATE SET touched = excluded.touched, linked = excluded.linked";
        self.writes.execute(sql, params![self.known.id, text, at]);
        if self.known.blobs.insert((self.repository, digest), stored.clone()).is_none() {
            self.growth.bytes += signed(stored.size);
            self.effects.usage.add(self.repository, Content::Blob(digest), signed(stored.size));
        }
        self.effects.insert(Key::blob(self.repository, &digest), Some(Value::Blob(stored)));
    }

    /// Checks that no `kept` tag points at another manifest, and that the repository has what the manifest references,
    /// with the stated sizes. A blob that a deletion has taken comes back, since its client may have been told that the
    /// repository has it.
    pub(super) fn check(&mut self, stored: &StoredManifest, kept: &[Tag], sparse: bool) -> Result<(), Error> {
        for tag in kept {
            if self.known.tags.get(tag).is_some_and(|named| *named != stored.digest) {
                return Err(Error::TagKept(tag.clone()));
            }
        }
        let blob_size = |digest| {
            let key = (self.repository, digest);
            self.known.blobs.get(&key).or_else(|| self.known.dropped.get(&key)).map(|blob| blob.size)
        };
        for blob in stored.manifest.blobs() {
            check_size(blob, blob_size(blob.digest), sparse)?;
        }
        for child in stored.manifest.children() {
            let size = self.known.manifests.get(&child.digest).map(|manifest| manifest.size);
            check_size(child, size.or_else(|| blob_size(child.digest)), sparse)?;
        }
        for blob in stored.manifest.blobs() {
            if let Some(dropped) = self.known.dropped.remove(&(self.repository, blob.digest)) {
                self.link(blob.digest, dropped);
            }
        }
        Ok(())
    }

    /// Stores a manifest that has passed [`Self::check`], and points the tags at it.
    pub(super) fn put(&mut self, stored: &Arc<StoredManifest>, tags: &'a [Tag]) -> sql::Result<()> {
        let value = Value::Manifest(stored.clone());
        let mut event = NewEvent {
            repository: self.repository,
            action: Action::TagPut,
            digest: &stored.digest,
            tag: None,
            media_type: stored.routed_by(),
            bytes: stored.content.len() as u64,
            replaces: false,
            stamp: self.stamp,
        };
        if self.store(stored)? {
            event.action = Action::ManifestPut;
            self.effects.insert(Key::manifest(self.repository, &stored.digest), Some(value.clone()));
        }
        self.listed.begin_push(tags.len() * stored.manifest.layers().len());
        // The first tag is part of the manifest's event; further tags have their own events.
        for tag in tags {
            let replaces = self.known.tags.contains_key(tag);
            if self.move_tag(stored, tag) {
                self.effects.insert(Key::tag(self.repository, tag), Some(value.clone()));
                let source =
                    Source { tag, digest: stored.digest, manifest: &stored.manifest, time: self.stamp.at };
                let file = source.find(None).map(|file| file.name.as_str().to_owned());
                self.append(&NewEvent { tag: Some(tag), replaces, ..event }, file);
                event.action = Action::TagPut;
            }
        }
        if event.action == Action::ManifestPut {
            self.append(&event, None);
        }
        Ok(())
    }

    /// Stores the manifest, and returns whether that changed anything. The same bytes with another media type count as
    /// a change. For an unchanged manifest, only the time of the push is updated, so that garbage collection treats it
    /// as recent.
    fn store(&mut self, stored: &StoredManifest) -> sql::Result<bool> {
        let (id, digest, at) = (self.known.id, stored.digest.to_string(), microseconds(self.stamp.at));
        let media_type = stored.manifest.media_type().as_str();
        let routed_by = stored.routed_by().map(MediaType::as_str);
        let size = stored.content.len() as u64;
        let after =
            KnownManifest { media_type: media_type.to_owned(), routed_by: stored.routed_by().cloned(), size };
        if let Some(before) = self.known.manifests.insert(stored.digest, after) {
            let sql = "UPDATE manifests SET media_type = ?3, artifact_type = ?4, pushed = ?5
                WHERE repository = ?1 AND digest = ?2";
            self.writes.execute(sql, params![id, digest, media_type, routed_by, at]);
            if before.media_type == media_type {
                return Ok(false);
            }
            self.effects.losses.contents.push(stored.digest);
        } else {
            // Events may have kept the rest of an erased one.
            let sql = "INSERT INTO contents (digest, bytes) VALUES (?1, ?2)
                ON CONFLICT (digest) DO UPDATE SET bytes = excluded.bytes WHERE contents.bytes <> excluded.bytes";
            self.writes.execute(sql, params![digest, &stored.content[..]]);
            let sql =
                "INSERT INTO manifests (repository, digest, media_type, artifact_type, pushed, sequence)
                VALUES (?1, ?2, ?3, ?4, ?5, ?6)";
            self.writes.execute(
                sql,
                params![id, digest, media_type, routed_by, at, signed(self.log.upcoming().get())],
            );
            if let Some(pusher) = &self.stamp.pusher {
                activity::record_push(&mut self.writes, id, &digest, pusher, at);
            }
            self.growth.manifests += 1;
            self.growth.bytes += signed(size);
            self.effects.usage.add(self.repository, Content::Manifest(stored.digest), signed(size));
        }
        self.store_references(stored, &digest)?;
        Ok(true)
    }

    fn store_references(&mut self, stored: &StoredManifest, digest: &str) -> sql::Result<()> {
        let (id, parsed) = (self.known.id, &stored.manifest);
        let sql = "INSERT INTO manifest_references (repository, manifest, target) VALUES (?1, ?2, ?3)
            ON CONFLICT DO NOTHING";
        for target in parsed.config().into_iter().chain(parsed.layers()).chain(parsed.children()) {
            self.writes.execute(sql, params![id, digest, target.digest.to_string()]);
        }
        let Some(subject) = parsed.subject() else { return Ok(()) };
        let descriptor = stored.descriptor();
        let json = serde_json::to_string(&descriptor).map_err(sql::Error::invalid)?;
        let artifact_type = descriptor.artifact_type.as_ref().map(MediaType::as_str);
        let sql = "INSERT INTO referrers (repository, subject, digest, artifact_type, descriptor)
            VALUES (?1, ?2, ?3, ?4, ?5)
            ON CONFLICT (repository, subject, digest) DO UPDATE
            SET artifact_type = excluded.artifact_type, descriptor = excluded.descriptor";
        self.writes.execute(sql, params![id, subject.digest.to_string(), digest, artifact_type, json]);
        Ok(())
    }

    /// Points the tag at the manifest. Returns false if it did so before: then only its time is updated.
    fn move_tag(&mut self, stored: &StoredManifest, tag: &'a Tag) -> bool {
        let (id, at, sequence) = (self.known.id, microseconds(self.stamp.at), self.log.upcoming());
        let sql = match self.known.tags.insert(tag, stored.digest) {
            Some(before) if before == stored.digest => {
                let sql = "UPDATE tags SET moved = ?3 WHERE repository = ?1 AND name = ?2";
                self.writes.execute(sql, params![id, tag.as_str(), at]);
                return false;
            }
            Some(before) => {
                if self.repository.plugin().is_some() {
                    activity::inherit(&mut self.writes, id, before, stored.digest);
                }
                self.note_untagged(before);
                self.effects.losses.tags.push((tag.clone(), Harm::Moved));
                self.listed.remove(&mut self.writes, tag);
                "UPDATE tags SET digest = ?3, moved = ?4, sequence = ?5 WHERE repository = ?1 AND name = ?2"
            }
            None => {
                self.growth.tags += 1;
                "INSERT INTO tags (repository, name, digest, moved, sequence) VALUES (?1, ?2, ?3, ?4, ?5)"
            }
        };
        self.writes
            .execute(sql, params![id, tag.as_str(), stored.digest.to_string(), at, signed(sequence.get())]);
        let source = Source { tag, digest: stored.digest, manifest: &stored.manifest, time: self.stamp.at };
        self.listed.add(&mut self.writes, source, sequence);
        true
    }

    pub(super) fn delete_tag(&mut self, tag: &Tag) -> Result<(), Error> {
        let unknown = || Error::ManifestUnknown(Reference::Tag(tag.clone()));
        let digest = self.known.tags.remove(tag).ok_or_else(unknown)?;
        let manifest = self.known.manifests.get(&digest).ok_or_else(unknown)?.clone();
        self.recorder().tag(&mut self.writes, tag, false);
        self.note_untagged(digest);
        self.effects.losses.tags.push((tag.clone(), Harm::Deleted));
        let sql = "DELETE FROM tags WHERE repository = ?1 AND name = ?2";
        self.writes.execute(sql, params![self.known.id, tag.as_str()]);
        self.growth.tags -= 1;
        self.effects.insert(Key::tag(self.repository, tag), None);
        let event = NewEvent {
            repository: self.repository,
            action: Action::TagDelete,
            digest: &digest,
            tag: Some(tag),
            media_type: manifest.routed_by.as_ref(),
            bytes: manifest.size,
            replaces: false,
            stamp: self.stamp,
        };
        let file = self.known.files.remove(tag);
        self.append(&event, file);
        Ok(())
    }

    pub(super) fn record_stand_in(&mut self, deleted: (&Tag, Digest), stand_in: &Tag) {
        self.recorder().stand_in(&mut self.writes, deleted, stand_in);
    }

    fn recorder(&self) -> Recorder<'a> {
        Recorder { id: self.known.id, name: self.repository.as_str(), deleter: self.stamp.deleter() }
    }

    /// A rule counts the time without a tag from here.
    fn note_untagged(&mut self, image: Digest) {
        if self.repository.plugin().is_none() {
            let sql = "INSERT INTO untagged (repository, digest, at) VALUES (?1, ?2, ?3)
                ON CONFLICT (repository, digest) DO UPDATE SET at = excluded.at";
            self.writes.execute(sql, params![self.known.id, image.to_string(), microseconds(self.stamp.at)]);
        }
    }

    /// Gives what this edit has set an earlier time. Tags that were there before keep theirs.
    pub(super) fn date(&mut self, manifest: Digest, dated: OffsetDateTime) {
        let (id, digest, now) = (self.known.id, manifest.to_string(), microseconds(self.stamp.at));
        let first = signed(self.known.head) + 1;
        let dated = microseconds(dated).min(now);
        let sql = "UPDATE tags SET moved = ?4 WHERE repository = ?1 AND digest = ?2 AND sequence >= ?3";
        self.writes.execute(sql, params![id, digest, first, dated]);
        let sql = "UPDATE pushes SET at = ?4 WHERE repository = ?1 AND manifest = ?2 AND at = ?3";
        self.writes.execute(sql, params![id, digest, now, dated]);
        activity::count_as_used(&mut self.writes, id, &digest, now);
    }

    /// Keeps every clean-up from the manifest.
    pub(super) fn mark_restored(&mut self, manifest: Digest) {
        activity::mark_restored(
            &mut self.writes,
            self.known.id,
            &manifest.to_string(),
            microseconds(self.stamp.at),
        );
    }

    fn append(&mut self, event: &NewEvent<'_>, file: Option<String>) {
        self.effects.audit.push(event.entry(self.log.upcoming(), file));
        self.log.append(&mut self.writes, event);
    }

    /// Allows a collection to remove a manifest that has lost a tag.
    pub(super) fn mark_replaced(&mut self, digest: Digest) {
        let sql = "INSERT INTO replaced (repository, digest, pushed, at)
            SELECT repository, digest, pushed, ?3 FROM manifests WHERE repository = ?1 AND digest = ?2
            ON CONFLICT (repository, digest) DO UPDATE SET pushed = excluded.pushed, at = excluded.at";
        self.writes.execute(sql, params![self.known.id, digest.to_string(), microseconds(self.stamp.at)]);
    }

    /// Records what the manifests are that have been put.
    pub(super) fn identify(&mut self, identities: &Identities) {
        identities::insert(&mut self.writes, self.repository, identities);
    }

    /// Sends the rows so far.
    pub(super) fn flush(&mut self, connection: &Connection) -> sql::Result<()> {
        std::mem::take(&mut self.writes).run(connection)
    }

    /// Each counter is updated once: PostgreSQL would keep, and walk past, every version of its row until the commit.
    pub(super) fn finish(mut self, connection: &Connection) -> sql::Result<Applied> {
        self.listed.finish(&mut self.writes);
        self.growth.record(&mut self.writes, self.known.id);
        let sequence = self.log.finish(&mut self.writes);
        self.writes.run(connection)?;
        Ok(Applied { sequence, ..Applied::default() })
    }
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
