//! What each team has stored, once a day. Samples are rows of the history, so they are shared and backed up with it.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_registry::Error;
use gossamer_registry::management::{HistoryEntry, HistoryOf, RecordedEvents};
use gossamer_server_base::debug;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::Activity;

/// No team can have this name.
const TEAM: &str = "(usage)";
const DAY_SECONDS: u64 = 86_400;
const DAYS: usize = 366;
const LOOK_EVERY: Duration = Duration::from_secs(600);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) time: u64,
    /// Of all repositories.
    pub(crate) bytes: u64,
    pub(crate) teams: BTreeMap<String, u64>,
}

impl Activity {
    /// Never returns.
    pub(super) async fn keep_sampling(&self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            self.try_sample().await;
        }
    }

    /// The oldest first.
    pub(crate) async fn samples(&self) -> Result<Vec<Sample>, Error> {
        self.try_sample().await;
        let mut samples = self.newest_samples(DAYS).await?;
        samples.sort_by_key(|sample| sample.time);
        // Two cores may take one at the same moment.
        samples.dedup_by_key(|sample| sample.time / DAY_SECONDS);
        Ok(samples)
    }

    async fn newest_samples(&self, count: usize) -> Result<Vec<Sample>, Error> {
        let rows =
            self.gateway.registry.history_rows(HistoryOf::Team(TEAM.to_owned()), u64::MAX, count).await?;
        Ok(rows.iter().filter_map(|row| serde_json::from_str(&row.record).ok()).collect())
    }

    async fn try_sample(&self) {
        if let Err(error) = self.sample().await {
            debug!(error = %Chain(&error), "Cannot record today's usage, will try again");
        }
    }

    async fn sample(&self) -> Result<(), Error> {
        let registry = &self.gateway.registry;
        let _alone = self.recording.lock().await;
        let time = OffsetDateTime::now_utc().unix_timestamp().unsigned_abs();
        if self.newest_samples(1).await?.iter().any(|newest| newest.time / DAY_SECONDS == time / DAY_SECONDS)
        {
            return Ok(());
        }
        let mut sample = Sample { time, ..Sample::default() };
        let shares = registry.team_shares();
        let mut rows = registry.usage_rows(String::new()).await?;
        while let Some(last) = rows.last() {
            for row in &rows {
                sample.bytes += row.bytes;
                if let Some(share) = shares.owner(row.name.as_str()) {
                    *sample.teams.entry(share.team.to_string()).or_default() += row.bytes;
                }
            }
            rows = registry.usage_rows(last.name.to_string()).await?;
        }
        for (team, duplicates) in registry.duplicate_bytes(|team| sample.teams.contains_key(team)).await? {
            sample.teams.entry(team).and_modify(|bytes| *bytes = bytes.saturating_sub(duplicates));
        }
        let Some(cursor) = registry.history_cursor().await? else { return Ok(()) };
        let record = serde_json::json!(sample).to_string();
        let entry = HistoryEntry {
            team: Some(TEAM.to_owned()),
            repository: None,
            item: format!("{TEAM} {time}"),
            record,
        };
        registry
            .record_events(RecordedEvents { after: Some(cursor), through: cursor, entries: vec![entry] })
            .await
            .map(drop)
    }
}
