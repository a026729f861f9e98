//! When rules are applied: after each push, and those by time also while nothing is pushed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_events::owner_key;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::warn;

use super::AnyLifecycle;
use crate::{Chain, ClientError};

/// A burst of pushes is looked at once. Large repositories wait longer, so that this takes a fifth of the time at most.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 4;
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);

/// How often all rules are applied. The first time is sooner, for instances that do not live that long.
const ALL_EVERY: Duration = Duration::from_secs(60 * 60);
const ALL_FIRST: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Schedule {
    changes: Mutex<BTreeSet<String>>,
    changed: Notify,
}

impl AnyLifecycle {
    pub(super) fn changed(&self, repository: &str) {
        let mut changes = self.schedule.changes.lock().unwrap_or_else(PoisonError::into_inner);
        if !changes.contains(repository) {
            changes.insert(repository.to_owned());
            self.schedule.changed.notify_one();
        }
    }

    pub(super) async fn keep_trimming(self: Arc<Self>) {
        let mut pause = PAUSE_MIN;
        // The repositories whose times are too short to wait until all rules are applied.
        let mut due = BTreeMap::<String, Instant>::new();
        loop {
            match due.values().min().copied() {
                Some(next) => drop(timeout_at(next, self.schedule.changed.notified()).await),
                None => self.schedule.changed.notified().await,
            }
            sleep(pause).await;
            let began = Instant::now();
            let mut least = PAUSE_MIN;
            let mut names =
                std::mem::take(&mut *self.schedule.changes.lock().unwrap_or_else(PoisonError::into_inner));
            names.extend(due.iter().filter(|(_, at)| **at <= began).map(|(name, _)| name.clone()));
            for name in names {
                due.remove(&name);
                let Ok(repository) = self.format.parse(&name) else { continue };
                match self.trim(&repository).await {
                    Ok(rule) => {
                        let wait = rule.longest_seconds().map(|seconds| Duration::from_secs(seconds) / 2);
                        due.extend(wait.filter(|wait| *wait < ALL_EVERY).map(|wait| (name, began + wait)));
                    }
                    Err(error) => {
                        warn!(%repository, error = %Chain(&error), "Cannot delete old versions");
                        if error.is_temporary() {
                            least = PAUSE_AFTER_FAILURE;
                            self.changed(&name);
                        }
                    }
                }
            }
            pause = (began.elapsed() * PAUSE_FACTOR).max(least);
        }
    }

    /// No event tells an instance of a repository that only has fetched files, or of a new rule for a pattern, so it
    /// looks at all.
    pub(super) async fn keep_finding_rules(self: Arc<Self>) {
        sleep(ALL_FIRST).await;
        loop {
            if let Err(error) = self.find_rules().await {
                warn!(error = %Chain(&error), "Cannot list the repositories to clean up, will try again");
            }
            sleep(ALL_EVERY).await;
        }
    }

    async fn find_rules(&self) -> Result<(), ClientError> {
        let prefix = format!("artifacts/{}/", self.format.plugin());
        let mut after = String::new();
        loop {
            let parts = self.context.registry.repositories_after(&prefix, &after).await?;
            let Some(end) = parts.last() else { return Ok(()) };
            after = end.to_string();
            parts.iter().for_each(|part| self.changed(owner_key(part)));
        }
    }
}
