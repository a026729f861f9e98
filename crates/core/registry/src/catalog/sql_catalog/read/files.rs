//! Queries for files: one by its tag, a page, and whether a repository's list is complete.
//!
//! Every release gives a tag the sequence of its event whenever it sets it. So the list is complete if no tag has
//! reached the sequence in `file_lists`, whichever core wrote last. Foreign keys delete the rows with their tag.

use gossamer_oci::files::{Cursor, File, List, Package, Query};
use gossamer_oci::{Digest, RepositoryName, Tag};

use crate::catalog::column::{limit, parsed, unsigned};
use crate::catalog::file_rows::{self, COLUMNS};
use crate::catalog::released;
use crate::catalog::sql::{self, Connection, Optional, ValueRef, params};
use crate::released::{Holder, package_key};

/// The sequence of the newest tag of the repository `r`, or -1.
pub(in crate::catalog::sql_catalog) const NEWEST: &str =
    "coalesce((SELECT max(t.sequence) FROM tags t WHERE t.repository = r.id), -1)";

/// The sequence from which the tags of the repository `r` may lack their rows.
pub(in crate::catalog::sql_catalog) const UNLISTED: &str =
    "coalesce((SELECT l.unlisted FROM file_lists l WHERE l.repository = r.id), 0)";

/// What is known of a repository's list without reading it.
pub(in crate::catalog::sql_catalog) struct Head {
    pub(in crate::catalog::sql_catalog) id: i64,
    pub(in crate::catalog::sql_catalog) unlisted: u64,
    tags: u64,
    newest: i64,
    timeline: String,
    /// When its released names have last changed.
    released: Option<i64>,
}

pub(in crate::catalog::sql_catalog) fn by_tag(
    connection: &Connection,
    repository: &RepositoryName,
    tag: &Tag,
    name: Option<&str>,
) -> sql::Result<Option<File>> {
    let sql = "SELECT t.digest, m.media_type, c.bytes, coalesce((SELECT min(f.time) FROM files f
            WHERE f.repository = r.id AND f.tag = t.name AND f.sequence = t.sequence), t.moved) AS time
        FROM repositories r
        JOIN tags t ON t.repository = r.id AND t.name = ?2
        JOIN manifests m ON m.repository = r.id AND m.digest = t.digest
        JOIN contents c ON c.digest = t.digest
        WHERE r.name = ?1";
    let found = connection.query_row(sql, [repository.as_str(), tag.as_str()], |row| {
        file_rows::with_source(row, tag, |source| source.find(name))
    });
    Ok(found.optional()?.flatten().flatten())
}

/// `None` if the list is incomplete. The caller makes the statements read one state.
pub(in crate::catalog::sql_catalog) fn list(
    connection: &Connection,
    repository: &RepositoryName,
    query: &Query,
) -> sql::Result<Option<List>> {
    let head = head(connection, repository)?;
    let Some(revision) = revision(connection, repository, head.as_ref(), query.package.as_ref())? else {
        return Ok(None);
    };
    let Some(head) = head else { return Ok(Some(List::new(Vec::new(), revision, false))) };
    let files_max = query.limit.map_or(List::FILES_MAX, |limit| limit.get().min(List::FILES_MAX));
    let after =
        query.after.as_ref().map(Cursor::parts).filter(|(name, ..)| name.as_str() >= query.prefix.as_str());
    let (name, tag, layer) = match after {
        Some((name, tag, layer)) => (name.as_str(), tag.as_str(), layer),
        None => (query.prefix.as_str(), "", 0),
    };
    // UTF-8 never has this byte.
    let end = [query.prefix.as_bytes(), &[0xff]].concat();
    let mut parameters = vec![
        ValueRef::Integer(head.id),
        ValueRef::Blob(name.as_bytes()),
        ValueRef::Text(tag),
        ValueRef::Integer(layer.into()),
        ValueRef::Blob(&end),
        ValueRef::Integer(limit(files_max + 1)),
    ];
    parameters.extend(query.package.as_ref().map(|package| ValueRef::Blob(package.as_str().as_bytes())));
    let of_package = if query.package.is_some() { "AND package = ?7" } else { "" };
    let sql = format!(
        "SELECT {} FROM files WHERE repository = ?1 {of_package} AND (name, tag, layer) > (?2, ?3, ?4) AND name < ?5
        ORDER BY name, tag, layer LIMIT ?6",
        COLUMNS.join(", ")
    );
    let mut files = Vec::new();
    let mut facts_bytes = 0;
    let mut has_more = false;
    connection.prepare_cached(&sql)?.each(&parameters[..], |row| {
        let file = file_rows::file(row)?;
        facts_bytes += file.facts.as_ref().map_or(0, |facts| facts.as_str().len());
        has_more = files.len() == files_max || facts_bytes > List::FACTS_BYTES_MAX;
        if !has_more {
            files.push(file);
        }
        Ok(!has_more)
    })?;
    Ok(Some(List::new(files, revision, has_more)))
}

/// `None` if there is no such repository.
pub(in crate::catalog::sql_catalog) fn head(
    connection: &Connection,
    repository: &RepositoryName,
) -> sql::Result<Option<Head>> {
    let sql = format!(
        "SELECT r.id, r.tags, {NEWEST} AS newest, {UNLISTED} AS unlisted,
            (SELECT n.changed FROM released n WHERE n.repository = ?1 AND n.key = '') AS released,
            coalesce((SELECT id FROM timelines ORDER BY first DESC LIMIT 1), (SELECT id FROM log)) AS timeline
        FROM repositories r WHERE r.name = ?1"
    );
    let head = connection.query_row(&sql, [repository.as_str()], |row| {
        Ok(Head {
            id: row.get("id")?,
            unlisted: unsigned(row, "unlisted")?,
            tags: unsigned(row, "tags")?,
            newest: row.get("newest")?,
            timeline: row.get("timeline")?,
            released: row.get("released")?,
        })
    });
    head.optional()
}

/// `None` if the list is incomplete.
pub(in crate::catalog::sql_catalog) fn revisions(
    connection: &Connection,
    repository: &RepositoryName,
    packages: &[Option<Package>],
) -> sql::Result<Option<Vec<Digest>>> {
    let head = head(connection, repository)?;
    packages.iter().map(|package| revision(connection, repository, head.as_ref(), package.as_ref())).collect()
}

/// The revision of a package, or of the whole repository. `None` if the list is incomplete.
///
/// Nothing is stored for it. A put brings a sequence that is newer than all others, and as long as the newest one stays
/// the same, only deletes can have had an effect. So the newest sequence and the count identify a state. Sequences
/// repeat after a restore, but then the timeline is another.
///
/// Own released names count too. So a package has the revision of nothing only if it was never published, or is forgotten.
pub(in crate::catalog::sql_catalog) fn revision(
    connection: &Connection,
    repository: &RepositoryName,
    head: Option<&Head>,
    package: Option<&Package>,
) -> sql::Result<Option<Digest>> {
    let has_own_names = Holder::of(repository) == Some(Holder::Own);
    let (count, newest, released) = match (head, package) {
        (Some(head), _) if !head.is_complete() => return Ok(None),
        (Some(head), None) => (head.tags, head.newest, head.released),
        (Some(head), Some(package)) => {
            let sql = "SELECT count(*) AS files, coalesce(max(sequence), -1) AS newest,
                    (SELECT n.changed FROM released n WHERE n.repository = ?3 AND n.key = ?4) AS released
                FROM files WHERE repository = ?1 AND package = ?2";
            let (name, key) = (package.as_str().as_bytes(), package_key(package));
            connection.query_row(sql, params![head.id, name, repository.as_str(), key.as_str()], |row| {
                Ok((unsigned(row, "files")?, row.get("newest")?, row.get("released")?))
            })?
        }
        (None, _) if has_own_names => (0, -1, released::changed(connection, repository, package)?),
        (None, _) => (0, -1, None),
    };
    let mut state = String::new();
    if let Some(head) = head
        && count > 0
    {
        state = format!("{} {newest} {count}", head.timeline);
    }
    if has_own_names && let Some(changed) = released {
        state = format!("{state} {changed}");
    }
    Ok(Some(Digest::sha256(state.as_bytes())))
}

pub(in crate::catalog::sql_catalog) fn unlisted(
    connection: &Connection,
    after: &str,
    entries: usize,
) -> sql::Result<Vec<RepositoryName>> {
    let sql = format!(
        "SELECT r.name FROM repositories r WHERE r.name > ?1 AND {NEWEST} >= {UNLISTED} ORDER BY r.name LIMIT ?2"
    );
    connection
        .prepare_cached(&sql)?
        .query_map(params![after, limit(entries)], |row| parsed(row, "name"))?
        .collect()
}

// === impl Head ===

impl Head {
    pub(in crate::catalog::sql_catalog) fn is_complete(&self) -> bool {
        !u64::try_from(self.newest).is_ok_and(|newest| newest >= self.unlisted)
    }
}
