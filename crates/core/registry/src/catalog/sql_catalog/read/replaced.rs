//! Queries for the manifests that commits of files have replaced or deleted.

use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::collect::link;
use super::repository_id;
use crate::catalog::column::{microseconds, parsed};
use crate::catalog::sql::{self, Connection, params};
use crate::retention::Inventory;

/// How a tag names the manifest `p`: `sha256-` and 64 digits, as in `sha256-<digits>.sig`.
const TAG_FORM: &str = "substr(replace(p.digest, ':', '-'), 1, 7 + 64)";

/// Selects those of the repository ?1 that were replaced before ?2 and not pushed since, and that nothing refers to: no
/// tag, no index, no referrer, and no tag that begins with their name. A referrer stays with its subject.
fn unreferenced() -> String {
    format!(
        "SELECT p.digest FROM replaced p WHERE p.repository = ?1 AND p.at < ?2
        AND p.pushed = (SELECT m.pushed FROM manifests m WHERE m.repository = ?1 AND m.digest = p.digest)
        AND NOT EXISTS (SELECT 1 FROM tags t WHERE t.repository = ?1 AND t.digest = p.digest)
        AND NOT EXISTS (SELECT 1 FROM manifest_references r WHERE r.repository = ?1 AND r.target = p.digest)
        AND NOT EXISTS (SELECT 1 FROM referrers f WHERE f.repository = ?1 AND f.subject = p.digest)
        AND NOT EXISTS (SELECT 1 FROM referrers f WHERE f.repository = ?1 AND f.digest = p.digest)
        AND coalesce((SELECT min(t.name) FROM tags t WHERE t.repository = ?1 AND t.name >= {TAG_FORM}), '')
            NOT LIKE {TAG_FORM} || '%'"
    )
}

/// Like [`unreferenced`], and also looks for signatures whose tag has a prefix. That reads all tags, so the writer does
/// not repeat it.
fn collectable() -> String {
    format!(
        "WITH prefixed AS MATERIALIZED (SELECT name FROM tags WHERE repository = ?1 AND name LIKE '_%sha___-%.%')
        {} AND NOT EXISTS (SELECT 1 FROM prefixed WHERE name LIKE '%' || {TAG_FORM} || '.%')",
        unreferenced()
    )
}

pub(in crate::catalog::sql_catalog) fn replaced(
    connection: &Connection,
    repository: &RepositoryName,
    before: OffsetDateTime,
) -> sql::Result<Vec<Digest>> {
    let Some(id) = repository_id(connection, repository)? else { return Ok(Vec::new()) };
    let sql = format!("{} ORDER BY p.digest", collectable());
    connection
        .prepare_cached(&sql)?
        .query_map([id, microseconds(before)], |row| parsed(row, "digest"))?
        .collect()
}

pub(in crate::catalog::sql_catalog) fn is_replaced(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
    before: OffsetDateTime,
) -> sql::Result<bool> {
    let Some(id) = repository_id(connection, repository)? else { return Ok(false) };
    let sql = format!("{} AND p.digest = ?3", unreferenced());
    connection.prepare_cached(&sql)?.exists(params![id, microseconds(before), digest.to_string()])
}

/// Makes the inventory what it will be once the [`replaced`] manifests are removed, for a dry run.
pub(in crate::catalog::sql_catalog) fn leave_out_replaced(
    connection: &Connection,
    inventory: &mut Inventory,
    before: OffsetDateTime,
) -> sql::Result<()> {
    // With a rule, the inventory has all manifests and all blobs.
    if !inventory.manifests.is_empty() {
        for digest in replaced(connection, &inventory.repository, before)? {
            inventory.manifests.remove(&digest);
            inventory.references.remove(&digest);
        }
        return Ok(());
    }
    let Some(id) = repository_id(connection, &inventory.repository)? else { return Ok(()) };
    let collectable = collectable();
    let sql = format!(
        "SELECT l.digest, l.linked, l.touched FROM (
            SELECT r.target, count(*) AS lost FROM manifest_references r
            WHERE r.repository = ?1 AND r.manifest IN ({collectable}) GROUP BY r.target) AS freed
        JOIN blob_links l ON l.repository = ?1 AND l.digest = freed.target
        WHERE freed.lost = (SELECT count(*) FROM manifest_references o WHERE o.repository = ?1 AND o.target = freed.target)"
    );
    for freed in connection.prepare_cached(&sql)?.query_map([id, microseconds(before)], link)? {
        inventory.blobs.push(freed?);
    }
    inventory.blobs.sort_unstable();
    Ok(())
}
