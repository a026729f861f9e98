//! What the registry requires of the catalog for resources, their history, and the usage of teams.

use gossamer_events::Sequence;

use super::history::{HistoryOf, HistoryRow};
use super::resources::{ResourceRow, ResourceUpdate, ResourcesVersion};
use crate::Error;
use crate::immutable::Protection;
use crate::quota::teams::TeamNames;
use crate::quota::{Content, Limit, Usage, UsageRow};

pub(crate) trait ManagementCatalog {
    fn resources_version(&self) -> Result<ResourcesVersion, Error>;

    fn resources(&self) -> Result<Vec<ResourceRow>, Error>;

    fn resource_update(&self, known: ResourcesVersion) -> Result<Option<ResourceUpdate>, Error>;

    fn verdicts(&self, key: &str) -> Result<Option<String>, Error>;

    fn verdict_keys(&self, after: &str) -> Result<Vec<String>, Error>;

    fn history_cursor(&self) -> Result<Option<Sequence>, Error>;

    fn history_rows(&self, of: &HistoryOf, before: u64, limit: usize) -> Result<Vec<HistoryRow>, Error>;

    /// The immutable tags, which each change respects.
    fn protection(&self) -> &Protection;

    /// What counts against the limit.
    fn limited_usage(&self, limit: &Limit) -> Result<Usage, Error>;

    /// Whether any of the team's repositories has the content.
    fn team_holds(&self, names: &TeamNames, content: Content) -> Result<bool, Error>;

    /// The bytes that the team's repositories count more than once between them.
    fn duplicate_bytes(&self, names: &TeamNames) -> Result<u64, Error>;

    /// The same if the catalog keeps that number, and so need not read the repositories.
    fn kept_duplicate_bytes(&self, names: &TeamNames) -> Result<Option<u64>, Error>;

    /// One slice of all repositories, in the order of their names.
    fn usage_rows(&self, after: &str) -> Result<Vec<UsageRow>, Error>;
}
