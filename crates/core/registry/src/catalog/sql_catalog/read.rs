//! Each query as SQL.

use bytes::Bytes;
use gossamer_events::{LogId, Sequence};
use gossamer_oci::{Descriptor, Digest, Manifest, MediaType, Reference, RepositoryName, Tag};

use time::OffsetDateTime;

use crate::Listing;
use crate::catalog::column::{invalid, limit, microseconds, parsed, time, unsigned};
use crate::catalog::sql::{self, Connection, Optional, Row, Statement, ValueRef, params};
use crate::catalog::{DELETED, ManifestRow, Part, ReferrersQuery, StoredBlob, UploadRow};
use crate::model::{TaggedManifest, Upload, UploadId};
use crate::quota::Usage;

mod cascade;
pub(super) mod clean_up;
mod collect;
mod events;
pub(super) mod files;
mod letters;
mod replaced;
mod timelines;

pub(super) use cascade::cascade;
pub(super) use collect::{
    UNHELD, UNREFERENCED, expiry, fingerprint, inventory, inventory_of_blobs, is_needed, unlinked_blobs,
    unreferenced_contents,
};
pub(super) use events::{
    NO_LETTERS, damages, details, extent, gaps, heads, list, media_types_in, one, stored_media_types,
    trimmable,
};
pub(super) use letters::{
    backfill, backfill_heads, cursors, due, due_lanes, letter_counts, letters, low_water_marks, owner,
    owners, selection,
};
pub(super) use replaced::{is_replaced, replaced};
pub(super) use timelines::{
    backlogs, has_reported_no_backlog, history, is_succeeded, lane_starts, receipt, timeline,
};

/// The maximum size of the descriptors on one page of referrers, unless the first one alone is larger. A page is an
/// image index, and clients accept no larger ones.
const REFERRERS_BYTES_MAX: i64 = Manifest::SIZE_MAX as i64;

pub(super) fn manifest(
    connection: &Connection,
    repository: &RepositoryName,
    reference: &Reference,
) -> sql::Result<Option<ManifestRow>> {
    let (statement, name): (Statement<'_>, String) = match reference {
        Reference::Tag(tag) => {
            let sql = "SELECT m.digest, m.media_type, c.bytes FROM repositories r
                JOIN tags t ON t.repository = r.id AND t.name = ?2
                JOIN manifests m ON m.repository = r.id AND m.digest = t.digest
                JOIN contents c ON c.digest = m.digest
                WHERE r.name = ?1";
            (connection.prepare_cached(sql)?, tag.as_str().into())
        }
        Reference::Digest(digest) => {
            let sql = "SELECT m.digest, m.media_type, c.bytes FROM repositories r
                JOIN manifests m ON m.repository = r.id AND m.digest = ?2
                JOIN contents c ON c.digest = m.digest
                WHERE r.name = ?1";
            (connection.prepare_cached(sql)?, digest.to_string())
        }
    };
    statement.query_row([repository.as_str(), &name], manifest_row).optional()
}

pub(super) fn manifest_digest(
    connection: &Connection,
    repository: &RepositoryName,
    reference: &Reference,
) -> sql::Result<Option<(Digest, MediaType)>> {
    let (sql, name) = match reference {
        Reference::Tag(tag) => {
            let sql = "SELECT m.digest, m.media_type FROM repositories r
                JOIN tags t ON t.repository = r.id AND t.name = ?2
                JOIN manifests m ON m.repository = r.id AND m.digest = t.digest
                WHERE r.name = ?1";
            (sql, tag.to_string())
        }
        Reference::Digest(digest) => {
            let sql = "SELECT m.digest, m.media_type FROM repositories r
                JOIN manifests m ON m.repository = r.id AND m.digest = ?2
                WHERE r.name = ?1";
            (sql, digest.to_string())
        }
    };
    connection
        .prepare_cached(sql)?
        .query_row([repository.as_str(), &name], |row| {
            Ok((parsed(row, "digest")?, parsed(row, "media_type")?))
        })
        .optional()
}

pub(super) fn manifest_row(row: &Row<'_>) -> sql::Result<ManifestRow> {
    let content: Vec<u8> = row.get("bytes")?;
    Ok(ManifestRow {
        digest: parsed(row, "digest")?,
        media_type: parsed::<MediaType>(row, "media_type")?,
        content: Bytes::from(content),
    })
}

pub(super) fn stored(connection: &Connection, digest: &Digest) -> sql::Result<Option<StoredBlob>> {
    connection
        .prepare_cached("SELECT size, location FROM blobs WHERE digest = ?1")?
        .query_row([digest.to_string()], stored_blob)
        .optional()
}

pub(super) fn stored_blob(row: &Row<'_>) -> sql::Result<StoredBlob> {
    let location = row.get_ref("location")?.as_str_or_null()?.map(Into::into);
    Ok(StoredBlob { size: unsigned(row, "size")?, location })
}

/// Whether the repository has the blob, damaged or not.
pub(super) fn is_linked(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
) -> sql::Result<bool> {
    let sql = "SELECT 1 FROM repositories r JOIN blob_links l ON l.repository = r.id AND l.digest = ?2
        WHERE r.name = ?1";
    connection.prepare_cached(sql)?.exists([repository.as_str(), &digest.to_string()])
}

pub(super) fn unscrubbed(
    connection: &Connection,
    before: OffsetDateTime,
    entries: usize,
) -> sql::Result<Vec<Digest>> {
    let sql = "SELECT digest FROM blobs WHERE scrubbed < ?1 AND damaged IS NULL ORDER BY scrubbed LIMIT ?2";
    connection
        .prepare_cached(sql)?
        .query_map([microseconds(before), limit(entries)], |row| parsed(row, "digest"))?
        .collect()
}

pub(super) fn holders(
    connection: &Connection,
    digest: &Digest,
    entries: usize,
) -> sql::Result<Vec<RepositoryName>> {
    let sql = "SELECT r.name FROM blob_links l JOIN repositories r ON r.id = l.repository
        WHERE l.digest = ?1 AND r.name <> '' ORDER BY l.repository LIMIT ?2";
    connection
        .prepare_cached(sql)?
        .query_map(params![digest.to_string(), limit(entries)], |row| parsed(row, "name"))?
        .collect()
}

pub(super) fn tags(
    connection: &Connection,
    repository: &RepositoryName,
    after: &str,
    entries: usize,
) -> sql::Result<Option<Vec<Tag>>> {
    let Some(id) = repository_id(connection, repository)? else { return Ok(None) };
    let sql = "SELECT name FROM tags WHERE repository = ?1 AND name > ?2 ORDER BY name LIMIT ?3";
    let tags = connection
        .prepare_cached(sql)?
        .query_map(params![id, after, limit(entries)], |row| parsed(row, "name"))?
        .collect::<Result<_, _>>()?;
    Ok(Some(tags))
}

pub(super) fn repository_id(
    connection: &Connection,
    repository: &RepositoryName,
) -> sql::Result<Option<i64>> {
    connection
        .prepare_cached("SELECT id FROM repositories WHERE name = ?1")?
        .query_row([repository.as_str()], |row| row.get("id"))
        .optional()
}

/// The row ID of the deleted repository that still has rows, and when it was deleted, in microseconds.
pub(super) fn deleted(connection: &Connection) -> sql::Result<Option<(i64, i64)>> {
    let sql = "SELECT id, active FROM repositories WHERE name = ?1";
    connection.query_row(sql, [DELETED], |row| Ok((row.get("id")?, row.get("active")?))).optional()
}

pub(super) fn tag_digests(
    connection: &Connection,
    repository: &RepositoryName,
    after: &str,
    entries: usize,
) -> sql::Result<Vec<(Tag, Digest)>> {
    let Some(id) = repository_id(connection, repository)? else { return Ok(Vec::new()) };
    let sql = "SELECT name, digest FROM tags WHERE repository = ?1 AND name > ?2 ORDER BY name LIMIT ?3";
    connection
        .prepare_cached(sql)?
        .query_map(params![id, after, limit(entries)], |row| {
            Ok((parsed(row, "name")?, parsed(row, "digest")?))
        })?
        .collect()
}

/// Reads the sizes first, like [`referrers`].
pub(super) fn contents(
    connection: &Connection,
    (repository, after): (&RepositoryName, &str),
    entries: usize,
    bytes_max: usize,
) -> sql::Result<Option<Vec<TaggedManifest>>> {
    let Some(id) = repository_id(connection, repository)? else { return Ok(None) };
    let (mut fit, mut bytes) = (0, 0);
    let sizes = "SELECT length(c.bytes) AS size FROM tags t JOIN contents c ON c.digest = t.digest
        WHERE t.repository = ?1 AND t.name > ?2 ORDER BY t.name LIMIT ?3";
    connection.prepare_cached(sizes)?.each(params![id, after, limit(entries)], |row| {
        bytes += unsigned(row, "size")?;
        let fits = fit == 0 || bytes <= bytes_max as u64;
        fit += usize::from(fits);
        Ok(fits)
    })?;
    let manifests = "SELECT t.name, m.digest, m.media_type, c.bytes FROM tags t
        JOIN manifests m ON m.repository = t.repository AND m.digest = t.digest
        JOIN contents c ON c.digest = t.digest
        WHERE t.repository = ?1 AND t.name > ?2 ORDER BY t.name LIMIT ?3";
    let tagged = connection
        .prepare_cached(manifests)?
        .query_map(params![id, after, limit(fit)], |row| {
            let ManifestRow { digest, media_type, content } = manifest_row(row)?;
            Ok(TaggedManifest { tag: parsed(row, "name")?, digest, media_type, content })
        })?
        .collect::<sql::Result<_>>()?;
    Ok(Some(tagged))
}

pub(super) fn tag_time(
    connection: &Connection,
    repository: &RepositoryName,
    tag: &Tag,
) -> sql::Result<Option<OffsetDateTime>> {
    let sql = "SELECT t.moved FROM repositories r JOIN tags t ON t.repository = r.id AND t.name = ?2 WHERE r.name = ?1";
    connection
        .prepare_cached(sql)?
        .query_row([repository.as_str(), tag.as_str()], |row| time(row, "moved"))
        .optional()
}

pub(super) fn tags_of(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
) -> sql::Result<Vec<Tag>> {
    let sql = "SELECT t.name FROM repositories r JOIN tags t ON t.repository = r.id AND t.digest = ?2
        WHERE r.name = ?1 ORDER BY t.name";
    let parameters = [repository.as_str(), &digest.to_string()];
    connection.prepare_cached(sql)?.query_map(parameters, |row| parsed(row, "name"))?.collect()
}

pub(super) fn parents(
    connection: &Connection,
    repository: &RepositoryName,
    digest: &Digest,
    entries: usize,
) -> sql::Result<Vec<Digest>> {
    let sql = "SELECT m.manifest FROM repositories r JOIN manifest_references m ON m.repository = r.id
        WHERE r.name = ?1 AND m.target = ?2 ORDER BY m.manifest LIMIT ?3";
    connection
        .prepare_cached(sql)?
        .query_map(params![repository.as_str(), digest.to_string(), limit(entries)], |row| {
            parsed(row, "manifest")
        })?
        .collect()
}

/// It begins at the blob, which few repositories have, because thousands can be below `top`.
pub(super) fn parents_below(
    connection: &Connection,
    top: &str,
    blob: &Digest,
    entries: usize,
) -> sql::Result<Vec<(RepositoryName, Digest)>> {
    let sql = "SELECT r.name, m.manifest FROM blob_links l CROSS JOIN repositories r CROSS JOIN manifest_references m
        WHERE l.digest = ?1 AND r.id = l.repository AND (r.name = ?2 OR (r.name > ?3 AND r.name < ?4))
            AND m.repository = l.repository AND m.target = l.digest LIMIT ?5";
    // '0' comes after '/'.
    let (first, last) = (format!("{top}/"), format!("{top}0"));
    connection
        .prepare_cached(sql)?
        .query_map(params![blob.to_string(), top, first, last, limit(entries)], |row| {
            Ok((parsed(row, "name")?, parsed(row, "manifest")?))
        })?
        .collect()
}

pub(super) fn repositories(
    connection: &Connection,
    after: &str,
    entries: usize,
) -> sql::Result<Vec<RepositoryName>> {
    connection
        .prepare_cached("SELECT name FROM repositories WHERE name > ?1 ORDER BY name LIMIT ?2")?
        .query_map(params![after, limit(entries)], |row| parsed(row, "name"))?
        .collect()
}

/// A page ends at the limit, or where its descriptors become too large. This reads their sizes first, because
/// PostgreSQL sends all rows of a result even if the reader stops early.
pub(super) fn referrers(
    connection: &Connection,
    query: &ReferrersQuery<'_>,
) -> sql::Result<Listing<Descriptor>> {
    let ReferrersQuery { repository, subject, artifact_type, page, limit: entries } = query;
    let found = "FROM repositories r
        JOIN referrers f ON f.repository = r.id AND f.subject = ?2
        WHERE r.name = ?1 AND f.digest > ?3 AND (?4 IS NULL OR f.artifact_type = ?4)
        ORDER BY f.digest LIMIT ?5";
    let subject = subject.to_string();
    let parameters = |entries| {
        [
            ValueRef::Text(repository.as_str()),
            ValueRef::Text(&subject),
            ValueRef::Text(page.after()),
            artifact_type.map_or(ValueRef::Null, |artifact_type| ValueRef::Text(artifact_type.as_str())),
            ValueRef::Integer(limit(entries)),
        ]
    };
    let (mut fit, mut bytes, mut more) = (0, 0, false);
    let sizes = format!("SELECT octet_length(f.descriptor) AS bytes {found}");
    connection.prepare_cached(&sizes)?.each(parameters(entries.saturating_add(1)), |row| {
        bytes += row.get::<i64>("bytes")?;
        more = fit == *entries || (fit > 0 && bytes > REFERRERS_BYTES_MAX);
        fit += usize::from(!more);
        Ok(!more)
    })?;
    let descriptors = format!("SELECT f.descriptor {found}");
    let items = connection
        .prepare_cached(&descriptors)?
        .query_map(parameters(fit), |row| {
            serde_json::from_str(row.get_ref("descriptor")?.as_str()?).map_err(|error| invalid(error.into()))
        })?
        .collect::<Result<_, _>>()?;
    Ok(Listing { items, more: more && fit > 0 })
}

pub(super) fn uploads(connection: &Connection) -> sql::Result<Vec<UploadRow>> {
    let sql = "SELECT id, repository, principal, algorithm, size, touched FROM uploads";
    connection.prepare_cached(sql)?.query_map(params![], upload_row)?.collect()
}

pub(super) fn upload(connection: &Connection, id: &UploadId) -> sql::Result<Option<UploadRow>> {
    let sql = "SELECT id, repository, principal, algorithm, size, touched FROM uploads WHERE id = ?1";
    connection.prepare_cached(sql)?.query_row([id.to_string()], upload_row).optional()
}

fn upload_row(row: &Row<'_>) -> sql::Result<UploadRow> {
    let upload = Upload {
        id: parsed(row, "id")?,
        repository: parsed(row, "repository")?,
        principal: row.get("principal")?,
    };
    let (size, touched) = (unsigned(row, "size")?, time(row, "touched")?);
    Ok(UploadRow { upload, algorithm: parsed(row, "algorithm")?, size, touched })
}

pub(super) fn upload_parts(connection: &Connection, id: &UploadId) -> sql::Result<Vec<Part>> {
    connection
        .prepare_cached("SELECT start, bytes, object FROM upload_parts WHERE upload = ?1 ORDER BY start")?
        .query_map([id.to_string()], |row| {
            let (start, bytes) = (unsigned(row, "start")?, unsigned(row, "bytes")?);
            Ok(Part { start, bytes, object: row.get("object")? })
        })?
        .collect()
}

/// The number of all uploads, and of those of the principal.
pub(super) fn upload_counts(connection: &Connection, principal: &str) -> sql::Result<(usize, usize)> {
    let sql = "SELECT count(*) AS open, count(*) FILTER (WHERE principal = ?1) AS own FROM uploads";
    connection.prepare_cached(sql)?.query_row([principal], |row| {
        let count = |column| unsigned(row, column).map(|count| usize::try_from(count).unwrap_or(usize::MAX));
        Ok((count("open")?, count("own")?))
    })
}

/// The total usage of the repository with this name and those below it; without a name, of all repositories.
pub(super) fn usage(connection: &Connection, below: Option<&RepositoryName>) -> sql::Result<Usage> {
    counted_usage(connection, below)?.map_or_else(|| summed_usage(connection, below), Ok)
}

/// `None` until a quota has needed it.
pub(super) fn counted_usage(
    connection: &Connection,
    below: Option<&RepositoryName>,
) -> sql::Result<Option<Usage>> {
    let sql = "SELECT bytes, manifests, tags FROM totals WHERE prefix = ?1";
    connection.query_row(sql, [prefix(below)], usage_row).optional()
}

/// The key of a quota's usage in `totals`.
pub(super) fn prefix(below: Option<&RepositoryName>) -> String {
    below.map(|below| format!("{below}/")).unwrap_or_default()
}

pub(super) fn summed_usage(connection: &Connection, below: Option<&RepositoryName>) -> sql::Result<Usage> {
    let sums = "SELECT CAST(coalesce(sum(bytes), 0) AS BIGINT) AS bytes,
            CAST(coalesce(sum(manifests), 0) AS BIGINT) AS manifests,
            CAST(coalesce(sum(tags), 0) AS BIGINT) AS tags FROM repositories";
    let Some(below) = below else { return connection.query_row(sums, params![], usage_row) };
    // '0' comes after '/'.
    let sql = format!("{sums} WHERE name = ?1 OR (name > ?2 AND name < ?3)");
    let bounds = [below.to_string(), format!("{below}/"), format!("{below}0")];
    connection.query_row(&sql, bounds.each_ref().map(String::as_str), usage_row)
}

fn usage_row(row: &Row<'_>) -> sql::Result<Usage> {
    Ok(Usage {
        bytes: unsigned(row, "bytes")?,
        manifests: unsigned(row, "manifests")?,
        tags: unsigned(row, "tags")?,
    })
}

/// The ID of the log.
pub(super) fn log_id(connection: &Connection) -> sql::Result<LogId> {
    connection.query_row("SELECT id FROM log", params![], |row| parsed(row, "id"))
}

/// The last assigned sequence.
pub(super) fn newest(connection: &Connection) -> sql::Result<Sequence> {
    connection.query_row("SELECT head FROM log", params![], |row| unsigned(row, "head").map(Sequence::new))
}
