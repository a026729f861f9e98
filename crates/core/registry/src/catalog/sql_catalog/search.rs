//! The reads of a search. None of them looks for a word: a scan of a million names is too slow in both databases.

use std::ops::Range;

use gossamer_oci::RepositoryName;

use super::SqlCatalog;
use super::read::files::{NEWEST, UNLISTED};
use crate::Error;
use crate::catalog::column::{parsed, signed, unsigned};
use crate::catalog::search::SearchCatalog;
use crate::catalog::sql::{self, Connection, FromValue, Row, params};
use crate::model::search::{Changes, Entry, FileEntry, Position, SLICE_TAGS, Scope, Summary, USES_MAX};

/// After more events, reading all repositories is cheaper than finding the changed ones.
const EVENTS_MAX: i64 = 10_000;

const REPOSITORY: &str = "(SELECT id FROM repositories WHERE name = ?1)";

/// What [`entry`] reads after the digest of the manifest.
const COLUMNS: &str = "t.sequence, t.name, f.name, f.naming, f.digest, f.size, f.package, f.version, f.facts";

/// The search keeps this much of a description, which is a sentence or two.
const DESCRIPTION_CHARS_MAX: usize = 200;

/// 0.1.0 has moved tags without their rows.
const FILES: &str =
    "LEFT JOIN files f ON f.repository = t.repository AND f.tag = t.name AND f.sequence = t.sequence";

impl SearchCatalog for SqlCatalog {
    fn changes(&self, since: Option<&Position>, wants_all: bool) -> Result<Changes, Error> {
        self.readers.with(|connection| connection.reading(|| changes(connection, since, wants_all)))
    }

    fn entries_by_sequence(
        &self,
        repository: &RepositoryName,
        range: Range<u64>,
    ) -> Result<Vec<Entry>, Error> {
        let sql = format!(
            "SELECT t.digest, {COLUMNS} FROM (SELECT repository, name, digest, sequence FROM tags
                WHERE repository = {REPOSITORY} AND sequence >= ?2 AND sequence < ?3
                ORDER BY sequence LIMIT {SLICE_TAGS}) t {FILES}"
        );
        let mut entries = self.readers.with(|connection| -> sql::Result<Vec<Entry>> {
            let parameters = params![repository.as_str(), signed(range.start), signed(range.end)];
            connection.prepare_cached(&sql)?.query_map(parameters, entry)?.collect()
        })?;
        entries.sort_by_key(|entry| entry.sequence);
        Ok(entries)
    }

    fn digests_by_prefix(&self, prefix: &str) -> Result<Vec<(RepositoryName, String)>, Error> {
        let sql = "SELECT r.name, d.digest FROM (
                SELECT repository, digest FROM manifests WHERE digest >= ?1 AND digest < ?2
                UNION ALL SELECT repository, digest FROM blob_links WHERE digest >= ?1 AND digest < ?2
            ) d CROSS JOIN repositories r WHERE r.id = d.repository AND r.name <> ''";
        let end = format!("{prefix}g");
        let holder = |row: &Row<'_>| Ok((parsed(row, "name")?, row.get("digest")?));
        self.readers.with(|connection| -> sql::Result<_> {
            connection.prepare_cached(sql)?.query_map([prefix, end.as_str()], holder)?.collect()
        })
    }

    fn entries_by_digest(&self, repository: &RepositoryName, digest: &str) -> Result<Vec<Entry>, Error> {
        let sql = format!(
            "SELECT m.digest, {COLUMNS} FROM (
                SELECT repository, digest FROM manifests WHERE repository = {REPOSITORY} AND digest = ?2
                UNION ALL SELECT repository, manifest FROM manifest_references
                WHERE repository = {REPOSITORY} AND target = ?2 LIMIT {USES_MAX}
            ) m LEFT JOIN tags t ON t.repository = m.repository AND t.digest = m.digest {FILES} LIMIT {USES_MAX}"
        );
        self.readers.with(|connection| -> sql::Result<_> {
            connection.prepare_cached(&sql)?.query_map([repository.as_str(), digest], entry)?.collect()
        })
    }
}

fn changes(connection: &Connection, since: Option<&Position>, wants_all: bool) -> sql::Result<Changes> {
    let position = position_at(connection, connection.integer("SELECT head FROM log")?)?;
    let all = |scope| -> sql::Result<Changes> {
        let sql = summaries("r.name", "repositories r WHERE r.name <> ''");
        let repositories = connection.prepare_cached(&sql)?.query_map(params![], summary)?;
        Ok(Changes {
            position: position.clone(),
            scope,
            repositories: repositories.collect::<sql::Result<_>>()?,
        })
    };
    let Some(since) = since else { return all(Scope::Anew) };
    if *since == position && !wants_all {
        return Ok(Changes { position, scope: Scope::Changed, repositories: Vec::new() });
    }
    let events = position.head - since.head;
    if events < 0 || position_at(connection, since.head)? != *since {
        return all(Scope::Anew);
    }
    let between = "FROM events WHERE sequence > ?1 AND sequence <= ?2";
    let range = [since.head, position.head];
    let kept =
        || connection.query_row(&format!("SELECT count(*) {between}"), range, |row| column::<i64>(row, 0));
    if wants_all || events > EVENTS_MAX || kept()? != events {
        return all(Scope::All);
    }
    let changed =
        format!("(SELECT DISTINCT repository {between}) e LEFT JOIN repositories r ON r.name = e.repository");
    let sql = summaries("e.repository", &changed);
    match connection.prepare_cached(&sql)?.query_map(range, summary).and_then(Iterator::collect) {
        // A damaged event must not stop every search.
        Err(sql::Error::Invalid(_)) => all(Scope::All),
        repositories => Ok(Changes { position, scope: Scope::Changed, repositories: repositories? }),
    }
}

fn position_at(connection: &Connection, head: i64) -> sql::Result<Position> {
    let sql = "SELECT coalesce((SELECT id FROM timelines WHERE first <= ?1 ORDER BY first DESC LIMIT 1), (SELECT id FROM log))";
    Ok(Position { head, timeline: connection.query_row(sql, [head], |row| column(row, 0))? })
}

fn summaries(name: &str, from: &str) -> String {
    format!(
        "SELECT {name} AS name, coalesce(r.manifests, 0) AS manifests, coalesce(r.tags, 0) AS tags,
            {NEWEST} + 1 AS upcoming, {UNLISTED} AS unlisted FROM {from}"
    )
}

fn summary(row: &Row<'_>) -> sql::Result<Summary> {
    let upcoming = unsigned(row, "upcoming")?;
    let unlisted = unsigned(row, "unlisted")?;
    Ok(Summary {
        name: parsed(row, "name")?,
        has_manifests: upcoming > 0 || row.get::<i64>("manifests")? > 0,
        tags: row.get::<i64>("tags")?.try_into().unwrap_or(0),
        end: upcoming.min(unlisted),
        is_listed: upcoming <= unlisted,
    })
}

/// Reads by position, since every file passes here when a core starts.
fn entry(row: &Row<'_>) -> sql::Result<Entry> {
    let text = |position| -> sql::Result<Option<String>> {
        column::<Option<Vec<u8>>>(row, position)?
            .map(String::from_utf8)
            .transpose()
            .map_err(sql::Error::invalid)
    };
    let file = |name| -> sql::Result<FileEntry> {
        Ok(FileEntry {
            name,
            names_tag: row.at(4)?.as_str_or_null()?.is_some(),
            digest: column(row, 5)?,
            size: column::<i64>(row, 6)?.unsigned_abs(),
            package: text(7)?,
            version: text(8)?,
            description: text(9)?.as_deref().and_then(description),
        })
    };
    Ok(Entry {
        manifest: column(row, 0)?,
        sequence: column::<Option<i64>>(row, 1)?.map_or(0, i64::unsigned_abs),
        tag: column(row, 2)?,
        file: text(3)?.map(file).transpose()?,
    })
}

/// Facts are a plugin's own, so they may have any form.
fn description(facts: &str) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct Described {
        description: String,
    }
    let Described { description } = serde_json::from_str(facts).ok()?;
    let beginning: String = description.trim().chars().take(DESCRIPTION_CHARS_MAX).collect();
    Some(beginning).filter(|text| !text.is_empty())
}

fn column<T: FromValue>(row: &Row<'_>, position: usize) -> sql::Result<T> {
    T::from_value(row.at(position)?)
}
