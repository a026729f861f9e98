//! The reads of resources, of their history, and of the usage of teams.

use std::collections::BTreeSet;

use gossamer_events::Sequence;

use super::SqlCatalog;
use crate::Error;
use crate::catalog::Catalog as _;
use crate::catalog::column::{parsed, unsigned};
use crate::catalog::history::{self, HistoryOf, HistoryRow};
use crate::catalog::management::ManagementCatalog;
use crate::catalog::resources::{self, ResourceRow, ResourceUpdate, ResourcesVersion};
use crate::catalog::sql::{self, Connection, Optional, ValueRef};
use crate::catalog::verdicts;
use crate::immutable::Protection;
use crate::model::browse::SLICE;
use crate::quota::teams::TeamLimit;
use crate::quota::{Limit, Usage, UsageRow};

/// The ranges of names that one statement sums. SQLite limits the depth of an expression.
const RANGES_MAX: usize = 64;

impl ManagementCatalog for SqlCatalog {
    fn resources_version(&self) -> Result<ResourcesVersion, Error> {
        self.readers.with(resources::version)
    }

    fn resources(&self) -> Result<Vec<ResourceRow>, Error> {
        self.readers.with(resources::read)
    }

    fn resource_update(&self, known: ResourcesVersion) -> Result<Option<ResourceUpdate>, Error> {
        self.readers.with(|connection| resources::read_update(connection, known))
    }

    fn verdicts(&self, key: &str) -> Result<Option<String>, Error> {
        self.readers.with(|connection| verdicts::read(connection, key))
    }

    fn verdict_keys(&self, after: &str) -> Result<Vec<String>, Error> {
        self.readers.with(|connection| verdicts::keys(connection, after))
    }

    fn history_cursor(&self) -> Result<Option<Sequence>, Error> {
        self.readers.with(history::cursor)
    }

    fn history_rows(&self, of: &HistoryOf, before: u64, limit: usize) -> Result<Vec<HistoryRow>, Error> {
        self.readers.with(|connection| history::read(connection, of, before, limit))
    }

    fn protection(&self) -> &Protection {
        &self.protection
    }

    fn limited_usage(&self, limit: &Limit) -> Result<Usage, Error> {
        match &limit.team {
            Some(team) => self.readers.with(|connection| team_usage(connection, team)),
            None => self.usage(limit.quota.below.as_ref()),
        }
    }

    fn usage_rows(&self, after: &str) -> Result<Vec<UsageRow>, Error> {
        let sql = format!(
            "SELECT r.name, r.bytes,
                (SELECT CAST(coalesce(sum(d.total), 0) AS BIGINT) FROM downloads d WHERE d.repository = r.id) AS downloads
            FROM repositories r WHERE r.name > ?1 ORDER BY r.name LIMIT {SLICE}"
        );
        self.readers.with(|connection| {
            let statement = connection.prepare_cached(&sql)?;
            let rows = statement.query_map([after], |row| {
                Ok(UsageRow {
                    name: parsed(row, "name")?,
                    bytes: unsigned(row, "bytes")?,
                    downloads: unsigned(row, "downloads")?,
                })
            })?;
            rows.collect()
        })
    }
}

/// Summed each time. A counter for each team and format would make the trigger of `totals` slow down every push.
pub(super) fn team_usage(connection: &Connection, team: &TeamLimit) -> sql::Result<Usage> {
    let mut bytes = 0;
    for starts in team.starts(|| formats(connection))?.chunks(RANGES_MAX) {
        // No name has a character as high as `~`.
        let bounds =
            |start: &String| [start.trim_end_matches('/').to_owned(), start.clone(), format!("{start}~")];
        let bounds: Vec<String> = starts.iter().flat_map(bounds).collect();
        let range = |first| format!("name = ?{first} OR (name >= ?{} AND name < ?{})", first + 1, first + 2);
        let ranges: Vec<String> = (1..=bounds.len()).step_by(3).map(range).collect();
        let sql = format!(
            "SELECT CAST(coalesce(sum(bytes), 0) AS BIGINT) AS bytes FROM repositories WHERE {}",
            ranges.join(" OR ")
        );
        let parameters: Vec<_> = bounds.iter().map(|bound| ValueRef::Text(bound)).collect();
        bytes += connection.query_row(&sql, parameters.as_slice(), |row| unsigned(row, "bytes"))?;
    }
    Ok(Usage { bytes, manifests: 0, tags: 0 })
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
