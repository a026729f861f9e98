//! The reads of resources, of their history, and of the usage of teams.

use gossamer_events::Sequence;

use super::{SqlCatalog, team_usage};
use crate::Error;
use crate::catalog::Catalog as _;
use crate::catalog::column::{parsed, unsigned};
use crate::catalog::history::{self, HistoryOf, HistoryRow};
use crate::catalog::management::ManagementCatalog;
use crate::catalog::resources::{self, ResourceRow, ResourceUpdate, ResourcesVersion};
use crate::catalog::verdicts;
use crate::immutable::Protection;
use crate::model::browse::SLICE;
use crate::quota::teams::TeamNames;
use crate::quota::{Content, Limit, Usage, UsageRow};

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
            Some(team) => self.readers.with(|connection| team_usage::of(connection, team)),
            None => self.usage(limit.quota.below.as_ref()),
        }
    }

    fn team_holds(&self, names: &TeamNames, content: Content) -> Result<bool, Error> {
        self.readers.with(|connection| team_usage::holds(connection, names, content))
    }

    fn kept_duplicate_bytes(&self, names: &TeamNames) -> Result<Option<u64>, Error> {
        self.readers.with(|connection| team_usage::kept_count(connection, names))
    }

    fn duplicate_bytes(&self, names: &TeamNames) -> Result<u64, Error> {
        self.readers.with(|connection| team_usage::duplicates(connection, names))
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
