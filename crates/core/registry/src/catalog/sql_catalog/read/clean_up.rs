//! Queries for the plugins that clean up their repositories.

use gossamer_events::owner_key;
use gossamer_keep::calls::{AgesPage, Status};
use gossamer_oci::{Digest, RepositoryName};
use time::OffsetDateTime;

use super::repository_id;
use crate::catalog::column::{limit, time};
use crate::catalog::sql::{self, Connection, params};
use crate::retention;

/// About a megabyte.
const AGES_PAGE: usize = 10_000;

/// A download by digest is counted for any one of the files with that content, so here it holds for all of them. That
/// leaves out empty content, which is the config of every file.
pub(in crate::catalog::sql_catalog) fn ages(
    connection: &Connection,
    part: &RepositoryName,
    after: &str,
    now: OffsetDateTime,
) -> sql::Result<AgesPage> {
    let mut page = AgesPage::default();
    let Some(id) = repository_id(connection, part)? else { return Ok(page) };
    let sql = "SELECT t.name, t.digest, t.moved, coalesce(max(s.latest), t.moved) AS shared,
            coalesce((SELECT max(d.latest) FROM downloads d WHERE d.repository = ?1 AND d.manifest = t.digest), t.moved) AS own,
            (SELECT count(*) FROM downloads d WHERE d.repository = ?1 AND d.manifest = t.digest AND d.content = 'restored') AS restored
        FROM (SELECT name, digest, moved FROM tags WHERE repository = ?1 AND name > ?2 ORDER BY name LIMIT ?3) t
        LEFT JOIN manifest_references r ON r.repository = ?1 AND r.manifest = t.digest
        LEFT JOIN (SELECT content, max(latest) AS latest FROM downloads
            WHERE repository = ?1 AND content <> ?4 GROUP BY content) s ON s.content = r.target
        GROUP BY t.name, t.digest, t.moved ORDER BY t.name";
    let empty = Digest::sha256(b"").to_string();
    connection.prepare_cached(sql)?.each(params![id, after, limit(AGES_PAGE), empty], |row| {
        let downloaded = time(row, "own")?.max(time(row, "shared")?);
        let mut ages = retention::ages(time(row, "moved")?, Some(downloaded), now);
        ages.is_restored = row.get::<i64>("restored")? > 0;
        page.manifests.push((row.get("digest")?, ages));
        if page.manifests.len() == AGES_PAGE {
            page.next = Some(row.get("name")?);
        }
        Ok(true)
    })?;
    Ok(page)
}

pub(in crate::catalog::sql_catalog) fn status(
    connection: &Connection,
    part: &RepositoryName,
) -> sql::Result<Status> {
    let plugin = part.plugin().map(|plugin| plugin.to_string()).unwrap_or_default();
    let sql = "SELECT 1 FROM owners WHERE subscriber = ?1 AND key = ?2";
    let is_owned = connection.prepare_cached(sql)?.exists(params![plugin, owner_key(part)])?;
    Ok(Status { is_unowned: !is_owned })
}
