//! Records the tags and manifests that rules remove, and restores them.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_oci::{Digest, Manifest, MediaType, RepositoryName, Tag};
use time::OffsetDateTime;

use super::blobs::NewLink;
use super::{Effects, blobs, manifests, repository_id};
use crate::catalog::column::{maybe_parsed, microseconds, parsed};
use crate::catalog::fault::Fault;
use crate::catalog::sql::{self, Connection, Optional, Row, params};
use crate::catalog::sql_catalog::read;
use crate::catalog::{Applied, NewManifest, Stamp, Undo};
use crate::{Error, Item, Removal, StoredManifest};

/// In place of the time of a push: the tag was not removed, but keeps the name of the row's manifest taken.
const STAND_IN: i64 = -1;

/// A removed manifest, or one of its tags.
struct Collected {
    digest: Digest,
    tag: Option<Tag>,
    media_type: MediaType,
    pushed: i64,
}

/// The repository that is being restored.
struct Target<'a> {
    connection: &'a Connection,
    repository: &'a RepositoryName,
    id: i64,
    sparse: bool,
    stamp: &'a Stamp,
}

/// Records what the collection at `at` is about to remove. Blobs need no record: their manifests name them.
pub(super) fn record(connection: &Connection, removal: &Removal, at: OffsetDateTime) -> sql::Result<()> {
    let (select, name) = match &removal.item {
        Item::Tag(tag) => (
            "t.name, t.moved FROM repositories r JOIN tags t ON t.repository = r.id AND t.name = ?2
                JOIN manifests m ON m.repository = r.id AND m.digest = t.digest",
            tag.to_string(),
        ),
        Item::Manifest(digest) => (
            "'', m.pushed FROM repositories r JOIN manifests m ON m.repository = r.id AND m.digest = ?2",
            digest.to_string(),
        ),
        Item::Blob(_) => return Ok(()),
    };
    let sql = format!(
        "INSERT INTO collected (repository, at, digest, media_type, tag, pushed)
        SELECT r.id, CAST(?3 AS BIGINT), m.digest, m.media_type, {select} WHERE r.name = ?1
        ON CONFLICT DO NOTHING"
    );
    let parameters = params![removal.repository.as_str(), name, microseconds(at)];
    connection.prepare_cached(&sql)?.execute(parameters).map(drop)
}

/// Records that `stand_in` is about to take the place of `deleted`, and has to go if that comes back.
pub(super) fn record_stand_in(
    connection: &Connection,
    repository: i64,
    deleted: &Tag,
    stand_in: &Tag,
    at: OffsetDateTime,
) -> sql::Result<()> {
    let sql = "INSERT INTO collected (repository, at, digest, media_type, tag, pushed)
        SELECT t.repository, CAST(?3 AS BIGINT), m.digest, m.media_type, CAST(?4 AS TEXT), CAST(?5 AS BIGINT)
        FROM tags t JOIN manifests m ON m.repository = t.repository AND m.digest = t.digest
        WHERE t.repository = ?1 AND t.name = ?2 ON CONFLICT DO NOTHING";
    let parameters = params![repository, deleted.as_str(), microseconds(at), stand_in.as_str(), STAND_IN];
    connection.prepare_cached(sql)?.execute(parameters).map(drop)
}

/// Restores what the collection removed, and counts what cannot be restored.
pub(super) fn restore(connection: &Connection, effects: &mut Effects, undo: &Undo) -> Result<Applied, Fault> {
    let Undo { repository, collected, sparse, stamp } = undo;
    let mut applied = Applied::default();
    let Some(id) = repository_id(connection, repository)? else { return Ok(applied) };
    let target = Target { connection, repository, id, sparse: *sparse, stamp };
    let sql = "DELETE FROM collected WHERE repository = ?1 AND at = ?2
        RETURNING digest, nullif(tag, '') AS tag, media_type, pushed";
    let rows = connection.prepare_cached(sql)?.query_map([id, microseconds(*collected)], Collected::of)?;
    let mut open = rows.collect::<sql::Result<Vec<_>>>()?;
    let stand_ins: Vec<_> = open.extract_if(.., |row| row.pushed == STAND_IN).collect();
    open.sort_by_key(|row| row.pushed);
    // An index needs its children, which may come after it.
    loop {
        let before = open.len();
        for row in std::mem::take(&mut open) {
            let Some(put) = target.put(&row, effects)? else {
                open.push(row);
                continue;
            };
            applied.sequence = put.sequence.or(applied.sequence);
            let item = row.tag.map_or(Item::Manifest(row.digest), Item::Tag);
            applied.removals.push(Removal { repository: repository.clone(), item, reason: "restored" });
        }
        if open.len() == before {
            break;
        }
    }
    let lost: BTreeSet<_> = open.iter().map(|row| row.digest).collect();
    for tag in stand_ins.iter().filter(|row| !lost.contains(&row.digest)).filter_map(|row| row.tag.as_ref()) {
        applied.sequence = target.remove_stand_in(tag, effects)?.sequence.or(applied.sequence);
    }
    if repository.plugin().is_some() {
        let sql = "INSERT INTO leases (name, holder, until) VALUES (?1, '', ?2)
            ON CONFLICT (name) DO UPDATE SET until = excluded.until";
        connection
            .prepare_cached(sql)?
            .execute(params![read::clean_up::undo_mark(repository), microseconds(stamp.at)])?;
    }
    Ok(Applied { count: open.len() as u64, ..applied })
}

// === impl Collected ===

impl Collected {
    fn of(row: &Row<'_>) -> sql::Result<Self> {
        let digest = parsed(row, "digest")?;
        let tag = maybe_parsed(row, "tag")?;
        Ok(Self { digest, tag, media_type: parsed(row, "media_type")?, pushed: row.get("pushed")? })
    }
}

// === impl Target ===

impl Target<'_> {
    fn remove_stand_in(&self, tag: &Tag, effects: &mut Effects) -> Result<Applied, Fault> {
        let sql = "SELECT digest FROM tags WHERE repository = ?1 AND name = ?2";
        let found = self
            .connection
            .query_row(sql, params![self.id, tag.as_str()], |row| parsed::<Digest>(row, "digest"));
        let Some(digest) = found.optional()? else { return Ok(Applied::default()) };
        manifests::delete(self.connection, effects, self.repository, &digest, self.stamp)
    }

    /// `None` if content is missing, or the tag names another manifest by now.
    fn put(&self, row: &Collected, effects: &mut Effects) -> Result<Option<Applied>, Fault> {
        let Self { connection, repository, id, sparse, stamp } = *self;
        let find = connection.prepare_cached("SELECT bytes FROM contents WHERE digest = ?1")?;
        let content = find.query_row([row.digest.to_string()], |row| row.get::<Vec<u8>>("bytes"));
        let Some(content) = content.optional()? else { return Ok(None) };
        let manifest = Manifest::parse(&content, Some(&row.media_type)).map_err(Error::from)?;
        for blob in manifest.config().into_iter().chain(manifest.layers()).chain(manifest.children()) {
            if let Some(stored) = blobs::in_store(connection, &blob.digest)? {
                let link = NewLink { repository, digest: &blob.digest, stored, at: stamp.at };
                blobs::put_link(connection, effects, link)?;
            }
        }
        let tags = Vec::from_iter(row.tag.clone());
        let new = NewManifest {
            repository: repository.clone(),
            manifest: Arc::new(StoredManifest { digest: row.digest, content: content.into(), manifest }),
            kept: tags.clone(),
            tags,
            condition: None,
            // A transaction cannot read content, so this is left to the deferred work.
            identities: Default::default(),
            sparse,
            stamp: stamp.clone(),
        };
        let put = match manifests::put(connection, effects, &new) {
            // Both errors come before the manifest is stored, so there is nothing to roll back.
            Err(Fault::Refused(Error::ManifestBlobUnknown(_) | Error::TagKept(_))) => return Ok(None),
            put => put?,
        };
        // A restored tag gets its old time back, or `keep_newest` would prefer it to tags that were pushed later.
        if let (Some(tag), Some(_)) = (&row.tag, put.sequence) {
            for sql in [
                "UPDATE tags SET moved = ?3 WHERE repository = ?1 AND name = ?2",
                "UPDATE files SET time = ?3 WHERE repository = ?1 AND tag = ?2",
            ] {
                connection.prepare_cached(sql)?.execute(params![id, tag.as_str(), row.pushed])?;
            }
            // Its downloads have gone with it, and it must not pass for unused since it was pushed.
            let sql = "INSERT INTO downloads (repository, manifest, content, total, latest)
                VALUES (?1, ?2, '', 0, ?3) ON CONFLICT (repository, manifest, content) DO UPDATE SET latest = excluded.latest";
            connection.prepare_cached(sql)?.execute(params![
                id,
                row.digest.to_string(),
                microseconds(stamp.at)
            ])?;
        }
        Ok(Some(put))
    }
}
