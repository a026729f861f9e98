//! Brings back deleted tags and manifests. Only a file that was overwritten takes the place of a newer one.

mod selection;

use std::collections::BTreeMap;
use std::sync::Arc;

use gossamer_oci::{Digest, Manifest, Reference, RepositoryName, Tag};
use time::OffsetDateTime;

use self::selection::Wanted;
use super::blobs::NewLink;
use super::deletion::Deletion;
use super::{Effects, blobs, make_repository, manifests};
use crate::catalog::column::{microseconds, parsed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Batch, Connection, Optional, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, NewManifest, Selection, Stamp, Undo, activity};
use crate::model::deleted::DeletedBy;
use crate::retention::cascade::Occasion;
use crate::{Error, Item, Removal, Replaced, StoredManifest};

/// The repository that is being restored.
struct Target<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    id: i64,
    undo: &'a Undo,
    applied: Applied,
}

/// Counts the tags and manifests that cannot be restored.
pub(super) fn restore(connection: &Connection, effects: &mut Effects, undo: &Undo) -> Result<Applied, Fault> {
    let Undo { repository, selection, stamp, .. } = undo;
    let id = make_repository(connection, repository, stamp.at)?;
    let mut target = Target { connection, repository, id, undo, applied: Applied::default() };
    let mut open = Vec::new();
    for (digest, wanted) in selection::read(connection, repository, selection)? {
        open.extend(target.without_taken_tags(digest, wanted)?.map(|wanted| (digest, wanted)));
    }
    open.sort_by_key(|(_, wanted)| wanted.record.as_ref().map(|record| record.pushed));
    // An index needs its children, which may come after it.
    loop {
        let before = open.len();
        for (digest, wanted) in std::mem::take(&mut open) {
            if !target.put(effects, digest, &wanted)? {
                open.push((digest, wanted));
            }
        }
        if open.len() == before {
            break;
        }
    }
    for (digest, wanted) in &open {
        if target.required().iter().any(|(required, _)| required == digest) {
            return Err(Error::ManifestUnknown(Reference::Digest(*digest)).into());
        }
        target.applied.count += target.items(*digest, wanted).len() as u64;
    }
    if let Selection::CleanUp(at) = selection {
        // The next undo is for the clean-up before this one.
        for table in ["deleted_tags", "deleted_manifests"] {
            let sql =
                format!("DELETE FROM {table} WHERE repository = ?1 AND deleted_by = 'rule' AND at = ?2");
            connection.prepare_cached(&sql)?.execute(params![repository.as_str(), microseconds(*at)])?;
        }
    }
    Ok(target.applied)
}

/// Refuses an undo one of whose names was deleted or overwritten once more since these times.
pub(super) fn require_no_later_deletion(
    connection: &Connection,
    undo: &Undo,
    seen: &BTreeMap<Tag, OffsetDateTime>,
) -> Result<(), Fault> {
    let Selection::Named { required, .. } = &undo.selection else { return Ok(()) };
    let sql = "SELECT digest FROM deleted_tags WHERE repository = ?1 AND name = ?2 AND at > ?3";
    for (tag, at) in required.iter().filter_map(|(_, tag)| seen.get_key_value(tag.as_ref()?)) {
        let parameters = params![undo.repository.as_str(), tag.as_str(), microseconds(*at)];
        let later: Vec<Digest> = connection
            .prepare_cached(sql)?
            .query_map(parameters, |row| parsed(row, "digest"))?
            .collect::<sql::Result<_>>()?;
        // No list shows a deletion whose tag is back.
        let present = read::manifest_digest(connection, &undo.repository, &tag.clone().into())?;
        if later.iter().any(|deleted| present.as_ref().is_none_or(|(present, _)| present != deleted)) {
            return Err(Error::Rival(tag.to_string()).into());
        }
    }
    Ok(())
}

impl<'a> Target<'a> {
    fn required(&self) -> &'a [(Digest, Option<Tag>)] {
        match &self.undo.selection {
            Selection::Named { required, .. } => required,
            Selection::CleanUp(_) => &[],
        }
    }

    fn tagged(&self, tag: &Tag) -> sql::Result<Option<Digest>> {
        let found = read::manifest_digest(self.connection, self.repository, &tag.clone().into())?;
        Ok(found.map(|(digest, _)| digest))
    }

    /// The newer file then counts as overwritten, so that this can be undone too.
    fn overwrites(&self, digest: Digest, wanted: &Wanted, tag: &Tag) -> bool {
        let was_overwritten = wanted.tags.get(tag).is_some_and(|record| record.by == DeletedBy::Overwrite);
        was_overwritten && self.required().contains(&(digest, Some(tag.clone())))
    }

    /// None for a file or a signature that is left without a name.
    fn without_taken_tags(&mut self, digest: Digest, mut wanted: Wanted) -> Result<Option<Wanted>, Fault> {
        let had_tags = !wanted.tags.is_empty();
        for tag in wanted.tags.keys().cloned().collect::<Vec<_>>() {
            let is_taken = self.tagged(&tag)?.is_some_and(|present| present != digest);
            if is_taken && !self.overwrites(digest, &wanted, &tag) {
                if self.required().contains(&(digest, Some(tag.clone()))) {
                    return Err(Error::TagKept(tag).into());
                }
                wanted.tags.remove(&tag);
                self.applied.count += 1;
            }
        }
        let is_image =
            self.repository.plugin().is_none() && wanted.record.as_ref().is_some_and(|it| !it.is_attachment);
        Ok((is_image || !had_tags || !wanted.tags.is_empty()).then_some(wanted))
    }

    /// As a report counts them. A file is its tag.
    fn items(&self, digest: Digest, wanted: &Wanted) -> Vec<Item> {
        let is_counted =
            wanted.record.as_ref().is_some_and(|it| it.is_attachment || self.repository.plugin().is_none());
        let tags = wanted.tags.keys().cloned().map(Item::Tag);
        is_counted.then_some(Item::Manifest(digest)).into_iter().chain(tags).collect()
    }

    /// Returns false if content is missing.
    fn put(&mut self, effects: &mut Effects, digest: Digest, wanted: &Wanted) -> Result<bool, Fault> {
        let Undo { repository, selection, sparse, stamp } = self.undo;
        let sql = "SELECT bytes FROM contents WHERE digest = ?1";
        let content = self.connection.query_row(sql, [digest.to_string()], |row| row.get::<Vec<u8>>("bytes"));
        let Some(content) = content.optional()? else { return Ok(false) };
        let manifest = Manifest::parse(&content, Some(&wanted.media_type)).map_err(Error::from)?;
        if matches!(selection, Selection::CleanUp(_)) {
            self.link_from_store(effects, &manifest)?;
        }
        let tags: Vec<_> = wanted.tags.keys().cloned().collect();
        let new = NewManifest {
            repository: repository.clone(),
            manifest: Arc::new(StoredManifest { digest, content: content.into(), manifest }),
            kept: tags.iter().filter(|tag| !self.overwrites(digest, wanted, tag)).cloned().collect(),
            tags,
            condition: None,
            // A transaction cannot read content, so this is left to the deferred work.
            identities: Default::default(),
            sparse: *sparse,
            past: crate::Past::default(),
            replaced: Replaced::Goes,
            stamp: stamp.clone(),
        };
        let is_required = self.required().iter().any(|(required, _)| *required == digest);
        let put = match manifests::put(self.connection, effects, &new) {
            // These errors come before the manifest is stored, so there is nothing to roll back.
            Err(Fault::Refused(Error::NameTaken(_))) if !is_required => return Ok(false),
            Err(Fault::Refused(Error::ManifestBlobUnknown(_) | Error::TagKept(_))) => return Ok(false),
            put => put?,
        };
        self.applied.sequence = put.sequence.or(self.applied.sequence);
        self.finish(effects, digest, wanted, put.sequence.is_some())?;
        let restored = |item| Removal { repository: repository.clone(), item, reason: "restored" };
        self.applied.removals.extend(self.items(digest, wanted).into_iter().map(restored));
        Ok(true)
    }

    /// The records of earlier releases do not say which blobs the repository had. Only administrators come here.
    fn link_from_store(&self, effects: &mut Effects, manifest: &Manifest) -> Result<(), Fault> {
        for blob in manifest.config().into_iter().chain(manifest.layers()).chain(manifest.children()) {
            if let Some(stored) = blobs::in_store(self.connection, &blob.digest)? {
                let link = NewLink {
                    repository: self.repository,
                    digest: &blob.digest,
                    stored,
                    at: self.undo.stamp.at,
                };
                blobs::put_link(self.connection, effects, link)?;
            }
        }
        Ok(())
    }

    /// Gives the tags their old times, or a rule would prefer them to later ones. Removes records and stand-ins.
    fn finish(
        &mut self,
        effects: &mut Effects,
        digest: Digest,
        wanted: &Wanted,
        is_new: bool,
    ) -> sql::Result<()> {
        let (name, text) = (self.repository.as_str(), digest.to_string());
        let mut writes = Batch::default();
        let mut stand_ins = Vec::new();
        for (tag, record) in &wanted.tags {
            if is_new {
                let parameters = params![self.id, tag.as_str(), record.moved];
                writes.execute("UPDATE tags SET moved = ?3 WHERE repository = ?1 AND name = ?2", parameters);
                writes.execute("UPDATE files SET time = ?3 WHERE repository = ?1 AND tag = ?2", parameters);
            }
            let sql = "DELETE FROM deleted_tags WHERE repository = ?1 AND digest = ?2 AND name = ?3";
            writes.execute(sql, [name, &text, tag.as_str()]);
            stand_ins.extend(record.stand_in.as_ref().map(|tag| self.tagged(tag)).transpose()?.flatten());
        }
        writes.execute("DELETE FROM deleted_manifests WHERE repository = ?1 AND digest = ?2", [name, &text]);
        activity::mark_restored(&mut writes, self.id, &text, microseconds(self.undo.stamp.at));
        activity::count_as_used(&mut writes, self.id, &text, microseconds(self.undo.stamp.at));
        writes.run(self.connection)?;
        let upkeep = Stamp::of_collector(self.undo.stamp.at);
        let deletion = Deletion::new(self.connection, (self.repository, self.id), &upkeep);
        let mut cascade = deletion.plan(&stand_ins, Occasion::Planned)?;
        // An upload may have given that name content since.
        if cascade.blobs.iter().any(|(_, size, _)| *size > 0) {
            cascade.manifests.clear();
        }
        let removed = deletion.carry_out(effects, &cascade, Occasion::Planned)?;
        self.applied.sequence = removed.sequence.or(self.applied.sequence);
        Ok(())
    }
}
