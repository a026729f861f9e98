//! What metrics and `gossamer doctor` say about the syncs of this instance. Only the doctor names repositories, since
//! metrics need no credentials.

use metrics::{counter, gauge};
use time::OffsetDateTime;

use super::LastSync;
use crate::Finding;

#[derive(Debug, Default)]
pub(super) struct Health {
    failed: Vec<String>,
    skipping: Vec<String>,
    skipped_files: u64,
    overdue_seconds: i64,
}

/// Counts a sync that has ended.
pub(super) fn count(has_failed: bool) {
    for (outcome, is_meant) in [("failed", has_failed), ("succeeded", !has_failed)] {
        counter!("gossamer_sync_runs_total", "outcome" => outcome).increment(is_meant.into());
    }
}

impl Health {
    /// Adds a mirror, whose next or running sync is `due` at this time.
    pub(super) fn add(&mut self, repository: &str, last: &LastSync, due: Option<i64>, now: OffsetDateTime) {
        let LastSync { notes, error, ended, .. } = last;
        let failure = if ended.is_some() { error } else { &notes.failure };
        if !failure.is_empty() {
            let state = if notes.is_partly_published { " is partly published" } else { "" };
            self.failed.push(format!("{repository}{state}: {failure}"));
        }
        if notes.skipped.count > 0 {
            self.skipping.push(format!("{repository}: {}", notes.skipped.summary()));
            self.skipped_files += notes.skipped.count;
        }
        self.overdue_seconds = self.overdue_seconds.max(due.map_or(0, |due| now.unix_timestamp() - due));
    }

    pub(super) fn set_gauges(&self, running: usize) {
        gauge!("gossamer_sync_running_repositories").set(running as f64);
        gauge!("gossamer_sync_failed_repositories").set(self.failed.len() as f64);
        gauge!("gossamer_sync_skipped_files").set(self.skipped_files as f64);
        gauge!("gossamer_sync_overdue_seconds").set(self.overdue_seconds as f64);
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        // Warning `sync-failed`: The last sync of a mirror has failed, so clients get an older state.
        // Warning `sync-skipped-files`: The last sync of a mirror has left out files that it could not read.
        let kinds = [
            (
                "sync-failed",
                &self.failed,
                "These mirrors fall behind their upstreams. Remove the cause, and sync again.",
            ),
            (
                "sync-skipped-files",
                &self.skipping,
                "These files are missing or outdated here. Have the upstream mended or exclude them, and sync again.",
            ),
        ];
        let found = kinds.into_iter().filter(|(_, evidence, _)| !evidence.is_empty());
        found.map(|(cause, evidence, advice)| Finding::new(cause, evidence.clone(), advice)).collect()
    }
}
