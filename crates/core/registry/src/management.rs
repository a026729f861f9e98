//! Stores resources such as users and teams with the registry, so that they are shared, moved and backed up like the
//! rest. Also keeps the history of who did what, and tells what repositories use.

use std::collections::BTreeMap;

use gossamer_events::Sequence;
use tokio::sync::Mutex;

use crate::catalog::Change;
pub use crate::catalog::account_lines::ACCOUNT_LINE;
pub use crate::catalog::history::{HistoryEntry, HistoryOf, HistoryRow, RecordedEvents};
pub use crate::catalog::resources::{
    ResourceChange, ResourceRow, ResourceUpdate, ResourceWrite, ResourcesVersion,
};
pub use crate::catalog::safe_defaults::UNLIMITED_LOG;
pub use crate::quota::UsageRow;
use crate::quota::teams::TeamNames;
pub use crate::quota::teams::{InvalidOwnedNames, OwnedNames, TeamShare, TeamShares};
use crate::{Error, Registry};

/// Summing downloads reads much, so only one reader does it at a time.
static USAGE_TURN: Mutex<()> = Mutex::const_new(());

impl Registry {
    pub async fn resources_version(&self) -> Result<ResourcesVersion, Error> {
        self.query(|catalog| catalog.resources_version()).await
    }

    pub async fn resources(&self) -> Result<Vec<ResourceRow>, Error> {
        self.query(|catalog| catalog.resources()).await
    }

    /// What has changed since that version. None if only reading all resources can tell.
    pub async fn resource_update(&self, known: ResourcesVersion) -> Result<Option<ResourceUpdate>, Error> {
        self.query(move |catalog| catalog.resource_update(known)).await
    }

    /// Returns false, and changes nothing, if another change came first.
    pub async fn change_resources(&self, change: ResourceChange) -> Result<bool, Error> {
        Ok(self.change_records(change, &[]).await?.is_some())
    }

    /// Raises the version of the resources, and changes none. Cores record that version outside the catalog, so that they
    /// notice when it is put back to a time before now.
    pub async fn advance_resources(&self) -> Result<(), Error> {
        let write = ResourceWrite { kind: "advanced", name: String::new(), record: Some(String::new()) };
        let expected = self.resources_version().await?;
        // If another change comes first, that has raised it.
        self.change_resources(ResourceChange { expected, writes: vec![write], history: Vec::new() }).await?;
        Ok(())
    }

    /// What a format has said of one version, for guards.
    pub async fn verdicts(&self, key: String) -> Result<Option<String>, Error> {
        self.query(move |catalog| catalog.verdicts(&key)).await
    }

    pub async fn put_verdicts(&self, key: String, record: String) -> Result<(), Error> {
        self.admit(0)?;
        self.inner.catalog.apply(Change::PutVerdicts { key, record }).await.map(drop)
    }

    /// The keys of all verdicts.
    pub async fn verdict_keys(&self) -> Result<Vec<String>, Error> {
        let mut keys: Vec<String> = Vec::new();
        loop {
            let after = keys.last().cloned().unwrap_or_default();
            let more = self.query(move |catalog| catalog.verdict_keys(&after)).await?;
            if more.is_empty() {
                return Ok(keys);
            }
            keys.extend(more);
        }
    }

    pub async fn forget_verdicts(&self, keys: &[String]) -> Result<(), Error> {
        for keys in keys.chunks(256) {
            self.inner.catalog.apply(Change::ForgetVerdicts(keys.to_vec())).await?;
        }
        Ok(())
    }

    /// The last event that was considered for the history; `None` before the first time.
    pub async fn history_cursor(&self) -> Result<Option<Sequence>, Error> {
        self.query(|catalog| catalog.history_cursor()).await
    }

    /// Returns false, and changes nothing, if another core has recorded these events.
    pub async fn record_events(&self, recorded: RecordedEvents) -> Result<bool, Error> {
        self.admit(0)?;
        Ok(self.inner.catalog.apply(Change::RecordEvents(recorded)).await?.count > 0)
    }

    /// The newest entries whose ids are below `before`.
    pub async fn history_rows(
        &self,
        of: HistoryOf,
        before: u64,
        limit: usize,
    ) -> Result<Vec<HistoryRow>, Error> {
        self.query(move |catalog| catalog.history_rows(&of, before, limit)).await
    }

    /// The next repositories in the order of their names; empty at the end.
    pub async fn usage_rows(&self, after: String) -> Result<Vec<UsageRow>, Error> {
        self.in_turn(&USAGE_TURN, move |catalog| catalog.usage_rows(&after)).await
    }

    /// For each team that is wanted, the bytes that its repositories count more than once between them.
    pub async fn duplicate_bytes(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, u64>, Error> {
        let mut duplicates = BTreeMap::new();
        for (team, share) in self.team_shares().all() {
            if is_wanted(team.as_str()) {
                duplicates.insert(team.to_string(), self.duplicate_bytes_of(share.names()).await?);
            }
        }
        Ok(duplicates)
    }

    async fn duplicate_bytes_of(&self, names: TeamNames) -> Result<u64, Error> {
        let asked = names.clone();
        if let Some(kept) = self.query(move |catalog| catalog.kept_duplicate_bytes(&asked)).await? {
            return Ok(kept);
        }
        // Usage must also be known while nothing can be written, as on a full disk.
        if let Err(error) = self.inner.catalog.apply(Change::CountDuplicates(names.clone())).await {
            tracing::debug!(%error, "Cannot keep the count of what a team has more than once");
        }
        self.in_turn(&USAGE_TURN, move |catalog| catalog.duplicate_bytes(&names)).await
    }

    /// The free space on the disk that has the blobs; `None` if they are in a bucket, or the disk does not tell.
    pub fn free_bytes(&self) -> Option<u64> {
        let free = self.inner.objects.is_none().then(|| self.inner.files.reserve().free());
        free.filter(|free| *free != u64::MAX)
    }

    /// The size of all blobs, each counted once.
    pub async fn stored_bytes(&self) -> Result<u64, Error> {
        self.query(|catalog| catalog.blob_bytes()).await
    }

    /// Enforces the quotas of these teams from now on.
    pub fn share_among(&self, teams: TeamShares) {
        self.inner.quotas.set_teams(teams);
    }

    pub fn team_shares(&self) -> std::sync::Arc<TeamShares> {
        self.inner.quotas.teams()
    }
}

#[cfg(test)]
mod tests;
