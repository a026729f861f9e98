//! Queries for garbage collection.

use std::collections::BTreeMap;

use gossamer_events::snapshot_marks_of_any;
use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::stored_blob;
use crate::catalog::column::{limit, parsed, time};
use crate::catalog::sql::{self, Connection, Optional, Row, params};
use crate::catalog::{Expiry, Fingerprint, Horizon, StoredBlob};
use crate::retention::{Inventory, Rules, slices};

/// The tags and manifests that a rule removes in one transaction, for which other writes wait.
const EXPIRY_SLICE: usize = 128;

/// A condition on `blobs`, with the times of a [`Horizon`] as ?2, ?3 and ?4: no repository has it, and it is not kept
/// for an undo or for a download in progress.
pub(in crate::catalog::sql_catalog) const UNHELD: &str = "touched < ?2
    AND NOT EXISTS (SELECT 1 FROM blob_links l WHERE l.digest = blobs.digest)
    AND NOT EXISTS (SELECT 1 FROM deleted_references h CROSS JOIN deleted_manifests d
        WHERE h.target = blobs.digest AND h.is_blob = 1 AND d.repository = h.repository AND d.digest = h.manifest
            AND d.at >= CASE WHEN d.deleted_by = 'upkeep' THEN ?3 ELSE ?4 END)";

/// A condition on `contents`: no repository, no event and no record of a deletion refers to it.
pub(in crate::catalog::sql_catalog) const UNREFERENCED: &str =
    "NOT EXISTS (SELECT 1 FROM manifests m WHERE m.digest = contents.digest)
        AND NOT EXISTS (SELECT 1 FROM events e WHERE e.digest = contents.digest)
    AND NOT EXISTS (SELECT 1 FROM deleted_manifests d WHERE d.digest = contents.digest AND d.deleted_by <> 'upkeep')";

/// The blobs of a repository that no manifest references.
const UNREFERENCED_LINKS: &str =
    "SELECT digest, linked, touched FROM blob_links l WHERE repository = ?1 AND NOT EXISTS
    (SELECT 1 FROM manifest_references r WHERE r.repository = l.repository AND r.target = l.digest)";

/// The current state of the repository. No rule applies to a snapshot. Each query is a single statement.
pub(in crate::catalog::sql_catalog) fn inventory(
    connection: &Connection,
    repository: &RepositoryName,
    ruled: bool,
) -> sql::Result<Option<Inventory>> {
    let Some((id, mut inventory)) = empty_inventory(connection, repository)? else { return Ok(None) };
    let ruled = ruled && !is_snapshot(connection, repository)?;
    inventory.blobs = blobs(connection, id, ruled)?;
    if ruled {
        fill(connection, id, &mut inventory)?;
    }
    Ok(Some(inventory))
}

/// What the rule removes, if anything. Slices are enlarged so that `slices_max` of them could take all manifests.
pub(in crate::catalog::sql_catalog) fn expiry(
    connection: &Connection,
    repository: &RepositoryName,
    rules: &Rules,
    now: OffsetDateTime,
    slices_max: usize,
) -> sql::Result<Option<Expiry>> {
    // It is read first, so a change between the statements of the inventory outdates it.
    let Some(fingerprint) = fingerprint(connection, repository)? else { return Ok(None) };
    let Some(inventory) = inventory(connection, repository, true)? else { return Ok(None) };
    let size = EXPIRY_SLICE.max(inventory.manifests.len() / slices_max);
    let slices = slices::split(&inventory, rules.plan(&inventory, now), size);
    Ok((!slices.is_empty()).then(|| Expiry { fingerprint, slices: slices.into(), done: 0 }))
}

/// `None` if there is no such repository.
pub(in crate::catalog::sql_catalog) fn fingerprint(
    connection: &Connection,
    repository: &RepositoryName,
) -> sql::Result<Option<Fingerprint>> {
    let is_snapshot = is_snapshot(connection, repository)?;
    let sql = "SELECT r.active, r.tags, r.manifests,
            (SELECT max(t.sequence) FROM tags t WHERE t.repository = r.id) AS newest
        FROM repositories r WHERE r.name = ?1";
    let found = connection.query_row(sql, [repository.as_str()], |row| {
        let (tags, manifests) = (row.get("tags")?, row.get("manifests")?);
        Ok(Fingerprint {
            active: row.get("active")?,
            tags,
            manifests,
            newest: row.get("newest")?,
            is_snapshot,
        })
    });
    found.optional()
}

/// Like [`inventory`] without a rule, for only these blobs.
pub(in crate::catalog::sql_catalog) fn inventory_of_blobs(
    connection: &Connection,
    repository: &RepositoryName,
    digests: &[Digest],
) -> sql::Result<Option<Inventory>> {
    let Some((id, mut inventory)) = empty_inventory(connection, repository)? else { return Ok(None) };
    let sql = format!("{UNREFERENCED_LINKS} AND digest = ?2");
    for digest in digests {
        inventory.blobs.extend(connection.query_row(&sql, params![id, digest.to_string()], link).optional()?);
    }
    Ok(Some(inventory))
}

/// The row ID of the repository, and an inventory without content.
fn empty_inventory(
    connection: &Connection,
    repository: &RepositoryName,
) -> sql::Result<Option<(i64, Inventory)>> {
    let found: Option<(i64, OffsetDateTime)> = connection
        .prepare_cached("SELECT id, active FROM repositories WHERE name = ?1")?
        .query_row([repository.as_str()], |row| Ok((row.get("id")?, time(row, "active")?)))
        .optional()?;
    let Some((id, active)) = found else { return Ok(None) };
    let has_uploads = connection
        .prepare_cached("SELECT 1 FROM uploads WHERE repository = ?1 LIMIT 1")?
        .exists([repository.as_str()])?;
    let inventory = Inventory {
        restored: Default::default(),
        repository: repository.clone(),
        active,
        has_uploads,
        tags: Vec::new(),
        manifests: BTreeMap::new(),
        downloaded: BTreeMap::new(),
        untagged: BTreeMap::new(),
        references: BTreeMap::new(),
        subjects: BTreeMap::new(),
        blobs: Vec::new(),
    };
    Ok(Some((id, inventory)))
}

fn is_snapshot(connection: &Connection, repository: &RepositoryName) -> sql::Result<bool> {
    let Some(marks) = snapshot_marks_of_any(repository) else { return Ok(false) };
    connection
        .prepare_cached(
            "SELECT 1 FROM tags t JOIN repositories r ON r.id = t.repository WHERE r.name = ?1 LIMIT 1",
        )?
        .exists([marks.as_str()])
}

/// The blobs of a repository; without a rule, only those that no manifest references.
fn blobs(
    connection: &Connection,
    id: i64,
    ruled: bool,
) -> sql::Result<Vec<(Digest, OffsetDateTime, OffsetDateTime)>> {
    let sql = if ruled {
        "SELECT digest, linked, touched FROM blob_links WHERE repository = ?1"
    } else {
        UNREFERENCED_LINKS
    };
    connection.prepare_cached(sql)?.query_map([id], link)?.collect()
}

fn link(row: &Row<'_>) -> sql::Result<(Digest, OffsetDateTime, OffsetDateTime)> {
    Ok((parsed(row, "digest")?, time(row, "linked")?, time(row, "touched")?))
}

/// Adds what rules are about: tags and manifests.
fn fill(connection: &Connection, id: i64, inventory: &mut Inventory) -> sql::Result<()> {
    inventory.tags = connection
        .prepare_cached("SELECT name, digest, moved FROM tags WHERE repository = ?1")?
        .query_map([id], |row| Ok((parsed(row, "name")?, parsed(row, "digest")?, time(row, "moved")?)))?
        .collect::<sql::Result<_>>()?;
    connection.prepare_cached("SELECT digest, pushed FROM manifests WHERE repository = ?1")?.each(
        [id],
        |row| {
            let digest = parsed(row, "digest")?;
            inventory.manifests.insert(digest, time(row, "pushed")?);
            Ok(true)
        },
    )?;
    connection
        .prepare_cached("SELECT manifest, target FROM manifest_references WHERE repository = ?1")?
        .each([id], |row| {
            let referenced = inventory.references.entry(parsed(row, "manifest")?).or_default();
            referenced.push(parsed(row, "target")?);
            Ok(true)
        })?;
    inventory.downloaded = connection
        .prepare_cached(
            "SELECT manifest, max(latest) AS latest FROM downloads WHERE repository = ?1 GROUP BY manifest",
        )?
        .query_map([id], |row| Ok((parsed(row, "manifest")?, time(row, "latest")?)))?
        .collect::<sql::Result<_>>()?;
    inventory.restored = connection
        .prepare_cached("SELECT manifest FROM downloads WHERE repository = ?1 AND content = 'restored'")?
        .query_map([id], |row| parsed(row, "manifest"))?
        .collect::<sql::Result<_>>()?;
    inventory.untagged = connection
        .prepare_cached("SELECT digest, at FROM untagged WHERE repository = ?1")?
        .query_map([id], |row| Ok((parsed(row, "digest")?, time(row, "at")?)))?
        .collect::<sql::Result<_>>()?;
    inventory.subjects = connection
        .prepare_cached("SELECT digest, subject FROM referrers WHERE repository = ?1")?
        .query_map([id], |row| Ok((parsed(row, "digest")?, parsed(row, "subject")?)))?
        .collect::<sql::Result<_>>()?;
    Ok(())
}

/// Blobs that can leave the store, by digest.
pub(in crate::catalog::sql_catalog) fn unlinked_blobs(
    connection: &Connection,
    after: &str,
    (horizon, entries): (Horizon, usize),
) -> sql::Result<Vec<(Digest, StoredBlob)>> {
    let sql = format!(
        "SELECT digest, size, location FROM blobs WHERE digest > ?1 AND {UNHELD} ORDER BY digest LIMIT ?5"
    );
    let [touched, upkeep, deleted] = horizon.microseconds();
    connection
        .prepare_cached(&sql)?
        .query_map(params![after, touched, upkeep, deleted, limit(entries)], |row| {
            Ok((parsed(row, "digest")?, stored_blob(row)?))
        })?
        .collect()
}

/// Manifests whose content is stored although nothing refers to it, by digest.
pub(in crate::catalog::sql_catalog) fn unreferenced_contents(
    connection: &Connection,
    after: &str,
    entries: usize,
) -> sql::Result<Vec<Digest>> {
    let sql =
        format!("SELECT digest FROM contents WHERE digest > ?1 AND {UNREFERENCED} ORDER BY digest LIMIT ?2");
    connection
        .prepare_cached(&sql)?
        .query_map(params![after, limit(entries)], |row| parsed(row, "digest"))?
        .collect()
}

/// Whether the object contains a blob or an upload.
pub(in crate::catalog::sql_catalog) fn is_needed(connection: &Connection, object: &str) -> sql::Result<bool> {
    let sql = "SELECT 1 FROM blobs WHERE location = ?1
        UNION ALL SELECT 1 FROM upload_parts WHERE object = ?1 LIMIT 1";
    connection.prepare_cached(sql)?.exists([object])
}
