//! What a team stores: the sum of its repositories, less the duplicates, which several of them have.
//!
//! The duplicates are counted when they are first needed, and kept up to date from then on. The table says for which names,
//! so the count stays right while a core has not yet learnt of a change of the teams.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use gossamer_oci::RepositoryName;

use crate::catalog::column::{parsed, signed, unsigned};
use crate::catalog::sql::{self, Batch, Connection, Optional, ValueRef, params};
use crate::quota::teams::{TeamLimit, TeamNames, spellings};
use crate::quota::{Content, Usage};

/// The ranges of names that one statement sums. SQLite limits the depth of an expression.
const RANGES_MAX: usize = 64;

/// If more repositories have some content, as they do the empty config, the team's own are asked instead.
const HOLDERS_MAX: usize = 32;

const IN_RANGE: &str = "(r.name = ?1 OR (r.name >= ?2 AND r.name < ?3))";

/// What one change has added to repositories and taken from them.
#[derive(Default)]
pub(super) struct Changes {
    bytes: BTreeMap<RepositoryName, BTreeMap<Content, i64>>,
    /// A deleted repository whose contents are too many to list.
    pub(super) unlisted: Option<RepositoryName>,
}

/// For each content, the repositories that have gained or lost it, with its size or the negative of that.
type ByContent<'a> = BTreeMap<Content, BTreeMap<&'a str, i64>>;

impl Changes {
    pub(super) fn add(&mut self, repository: &RepositoryName, content: Content, bytes: i64) {
        *self.bytes.entry(repository.clone()).or_default().entry(content).or_default() += bytes;
    }

    /// For a repository that is about to be deleted.
    pub(super) fn remove_all(
        &mut self,
        connection: &Connection,
        repository: &RepositoryName,
    ) -> sql::Result<()> {
        let only_it = [repository.to_string(), String::new(), String::new()];
        each_content(connection, &only_it, |content, size| self.add(repository, content, -signed(size)))
    }

    /// Brings the counts up to date once the change is applied.
    pub(super) fn record(&self, connection: &Connection) -> sql::Result<()> {
        if let Some(repository) = &self.unlisted
            && let Some(names) = counted_names(connection, repository)?
        {
            forget(connection, &names)?;
        }
        let mut changed = BTreeMap::<TeamNames, ByContent<'_>>::new();
        for (repository, contents) in &self.bytes {
            let Some(counted) = counted_names(connection, repository)? else { continue };
            let of_team = changed.entry(counted).or_default();
            for (content, bytes) in contents.iter().filter(|(_, bytes)| **bytes != 0) {
                of_team.entry(*content).or_default().insert(repository.as_str(), *bytes);
            }
        }
        changed.iter().try_for_each(|(names, contents)| update(connection, names, contents))
    }
}

/// The sum is not kept. A counter for each team and format would make the trigger of `totals` slow down every push.
pub(super) fn of(connection: &Connection, team: &TeamLimit) -> sql::Result<Usage> {
    let mut bytes = 0;
    for starts in team.starts(|| formats(connection))?.chunks(RANGES_MAX) {
        let bounds: Vec<String> = starts.iter().flat_map(|start| range(start)).collect();
        let range = |first| format!("name = ?{first} OR (name >= ?{} AND name < ?{})", first + 1, first + 2);
        let ranges: Vec<String> = (1..=bounds.len()).step_by(3).map(range).collect();
        let sql = format!(
            "SELECT CAST(coalesce(sum(bytes), 0) AS BIGINT) AS bytes FROM repositories WHERE {}",
            ranges.join(" OR ")
        );
        let parameters: Vec<_> = bounds.iter().map(|bound| ValueRef::Text(bound)).collect();
        bytes += connection.query_row(&sql, parameters.as_slice(), |row| unsigned(row, "bytes"))?;
    }
    let bytes = bytes.saturating_sub(duplicates(connection, &team.names())?);
    Ok(Usage { bytes, manifests: 0, tags: 0 })
}

/// The bytes that these repositories count more than once between them.
pub(super) fn duplicates(connection: &Connection, names: &TeamNames) -> sql::Result<u64> {
    kept_count(connection, names)?.map_or_else(|| count(connection, names), Ok)
}

/// None unless the duplicates of exactly these names are being kept up to date.
pub(super) fn kept_count(connection: &Connection, names: &TeamNames) -> sql::Result<Option<u64>> {
    let Some(start) = names.starts().next() else { return Ok(Some(0)) };
    let sql = "SELECT bytes FROM duplicates WHERE start = ?1 AND owned = ?2";
    connection.query_row(sql, [start, &names.to_string()], |row| unsigned(row, "bytes")).optional()
}

/// Whether any of these repositories has the content.
pub(super) fn holds(connection: &Connection, names: &TeamNames, content: Content) -> sql::Result<bool> {
    let contents = ByContent::from([(content, BTreeMap::new())]);
    Ok(!held_by_others(connection, names, &contents)?.is_empty())
}

/// The names for which a count includes this repository.
fn counted_names(connection: &Connection, repository: &RepositoryName) -> sql::Result<Option<TeamNames>> {
    let mut reads = Batch::<Vec<TeamNames>>::default();
    for name in spellings(repository.as_str()) {
        let sql = "SELECT owned FROM duplicates WHERE start <= ?1 ORDER BY start DESC LIMIT 1";
        reads.query(sql, [name.as_str()], |found, row| {
            found.push(TeamNames::from_stored(&row.get::<String>("owned")?));
            Ok(())
        });
    }
    Ok(reads.run(connection)?.into_iter().find(|names| names.contains(repository.as_str())))
}

fn update(connection: &Connection, names: &TeamNames, contents: &ByContent<'_>) -> sql::Result<()> {
    let held = held_by_others(connection, names, contents)?;
    let mut growth = 0;
    for (content, changes) in contents {
        growth += changes.values().sum::<i64>();
        if !held.contains(content) {
            // The first to gain it and the last to lose it are no duplicates.
            growth -= changes.values().find(|bytes| **bytes > 0).unwrap_or(&0);
            growth -= changes.values().find(|bytes| **bytes < 0).unwrap_or(&0);
        }
    }
    let mut writes = Batch::<()>::default();
    if growth != 0 {
        for start in names.starts() {
            writes
                .execute("UPDATE duplicates SET bytes = bytes + ?2 WHERE start = ?1", params![start, growth]);
        }
    }
    writes.run(connection)
}

/// The contents that a repository of these names has, apart from those that have just gained them.
fn held_by_others(
    connection: &Connection,
    names: &TeamNames,
    contents: &ByContent<'_>,
) -> sql::Result<HashSet<Content>> {
    let mut reads = Batch::<BTreeMap<Content, Vec<String>>>::default();
    for content in contents.keys().copied() {
        let sql = match content {
            Content::Blob(_) => {
                "SELECT (SELECT name FROM repositories WHERE id = c.repository) AS name
                FROM blob_links c WHERE digest = ?1 LIMIT ?2"
            }
            Content::Manifest(_) => {
                "SELECT (SELECT name FROM repositories WHERE id = c.repository) AS name
                FROM manifests c WHERE digest = ?1 LIMIT ?2"
            }
        };
        let parameters = params![content.digest().to_string(), signed(HOLDERS_MAX as u64)];
        reads.query(sql, parameters, move |holders, row| {
            holders.entry(content).or_default().push(row.get("name")?);
            Ok(())
        });
    }
    let mut holders = reads.run(connection)?;
    let mut held = HashSet::new();
    for (content, changed) in contents {
        let is_other = |name: &String| names.contains(name) && !changed.contains_key(name.as_str());
        let mut holders = holders.remove(content).unwrap_or_default();
        if holders.len() == HOLDERS_MAX && !holders.iter().any(is_other) {
            holders = own_holders(connection, names, *content, changed.len() + 1)?;
        }
        if holders.iter().any(is_other) {
            held.insert(*content);
        }
    }
    Ok(held)
}

/// All repositories of these names that have the content, or at least `enough` of them.
fn own_holders(
    connection: &Connection,
    names: &TeamNames,
    content: Content,
    enough: usize,
) -> sql::Result<Vec<String>> {
    let table = match content {
        Content::Blob(_) => "blob_links",
        Content::Manifest(_) => "manifests",
    };
    let sql = format!(
        "SELECT r.name FROM repositories r WHERE {IN_RANGE}
            AND (SELECT count(*) FROM {table} c WHERE c.repository = r.id AND c.digest = ?4) > 0 LIMIT ?5"
    );
    let mut holders = Vec::new();
    for start in names.starts_in(&formats(connection)?) {
        let [name, from, to] = range(&start);
        let parameters = params![name, from, to, content.digest().to_string(), signed(enough as u64)];
        for holder in connection.prepare_cached(&sql)?.query_map(parameters, |row| row.get("name"))? {
            holders.push(holder?);
        }
        if holders.len() >= enough {
            break;
        }
    }
    Ok(holders)
}

/// Reads all that the repositories have.
fn count(connection: &Connection, names: &TeamNames) -> sql::Result<u64> {
    let mut seen = HashSet::new();
    let mut bytes = 0;
    for start in names.starts_in(&formats(connection)?) {
        each_content(connection, &range(&start), |content, size| {
            if !seen.insert(content) {
                bytes += size;
            }
        })?;
    }
    Ok(bytes)
}

/// Counts the duplicates, unless that was done before.
pub(super) fn keep_count(connection: &Connection, names: &TeamNames) -> sql::Result<()> {
    if kept_count(connection, names)?.is_some() {
        return Ok(());
    }
    let sql = "SELECT DISTINCT owned FROM duplicates";
    for other in connection.prepare_cached(sql)?.query_map(params![], |row| row.get::<String>("owned"))? {
        let other = TeamNames::from_stored(&other?);
        if other.overlaps(names) {
            forget(connection, &other)?;
        }
    }
    let (owned, bytes) = (names.to_string(), signed(count(connection, names)?));
    let mut writes = Batch::<()>::default();
    for start in names.starts() {
        let sql = "INSERT INTO duplicates (start, owned, bytes) VALUES (?1, ?2, ?3)";
        writes.execute(sql, params![start, owned, bytes]);
    }
    writes.run(connection)
}

fn forget(connection: &Connection, names: &TeamNames) -> sql::Result<()> {
    let sql = "DELETE FROM duplicates WHERE owned = ?1";
    connection.prepare_cached(sql)?.execute([names.to_string().as_str()]).map(drop)
}

/// Visits each blob and manifest once for each repository of the range that has it.
fn each_content(
    connection: &Connection,
    range: &[String; 3],
    mut visit: impl FnMut(Content, u64),
) -> sql::Result<()> {
    let blobs = format!(
        "SELECT c.digest, (SELECT size FROM blobs WHERE digest = c.digest) AS size
        FROM repositories r CROSS JOIN blob_links c WHERE {IN_RANGE} AND c.repository = r.id"
    );
    let manifests = format!(
        "SELECT c.digest, (SELECT length(bytes) FROM contents WHERE digest = c.digest) AS size
        FROM repositories r CROSS JOIN manifests c WHERE {IN_RANGE} AND c.repository = r.id"
    );
    for (sql, content) in [(blobs, Content::Blob as fn(_) -> _), (manifests, Content::Manifest)] {
        connection.prepare_cached(&sql)?.each(range.each_ref().map(String::as_str), |row| {
            visit(content(parsed(row, "digest")?), unsigned(row, "size")?);
            Ok(true)
        })?;
    }
    Ok(())
}

/// The repository that has the start for its name, and the bounds of those that begin with it.
fn range(start: &str) -> [String; 3] {
    // No name has a character as high as `~`.
    [start.trim_end_matches('/').to_owned(), start.to_owned(), format!("{start}~")]
}

/// The plugins that have repositories, by one look-up for each.
fn formats(connection: &Connection) -> sql::Result<BTreeSet<String>> {
    let sql = "SELECT name FROM repositories WHERE name > ?1 AND name < 'artifacts0' ORDER BY name LIMIT 1";
    let mut formats = BTreeSet::new();
    let mut after = "artifacts/".to_owned();
    while let Some(name) =
        connection.query_row(sql, [after.as_str()], |row| row.get::<String>("name")).optional()?
    {
        let format = name.strip_prefix("artifacts/").and_then(|rest| rest.split_once('/'));
        after = format.map_or_else(|| name.clone(), |(format, _)| format!("artifacts/{format}/~"));
        formats.extend(format.map(|(format, _)| format.to_owned()));
    }
    Ok(formats)
}

#[cfg(test)]
mod tests;
