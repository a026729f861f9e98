//! Tells the cores which of the acknowledged events are not handled yet, in case this instance and its disk are lost.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use gossamer_events::backlog::BacklogReport;
use gossamer_events::{LogId, Owner};
use gossamer_wire::backlog::{self, BACKLOG_PATH};
use rusqlite::Connection;
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::{Inbox, table};
use crate::RegistryClient;

/// Between two reports. The pause grows while no core takes them.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How long the events that the last run has left wait for a core to take their report.
const FIRST_REPORT_MAX: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct Reporter {
    pub(crate) inbox: Inbox,
    pub(crate) registry: RegistryClient,
    pub(crate) instance: Owner,
}

impl Reporter {
    /// Never returns.
    pub(crate) async fn follow(self) {
        loop {
            self.until_taken().await;
            // A core must know from the handshake on that this instance reports, since its first event may end it.
            if self.inbox.has_stored.load(Ordering::Relaxed) {
                sleep(PAUSE_MIN).await;
            }
            self.inbox.changed.notified().await;
        }
    }

    /// Completes when the lanes may start. An event that the last run has left may end this one, too, so the cores
    /// learn of the attempts at it first.
    pub(super) async fn before_handling(&self) {
        if self.inbox.pending.load(Ordering::Relaxed) > 0 {
            self.inbox.until_resumed().await;
            let _elapsed = timeout(FIRST_REPORT_MAX, self.report()).await;
        }
    }

    async fn until_taken(&self) {
        let mut pause = PAUSE_MIN;
        while !self.report().await {
            sleep(PAUSE_MIN).await;
            // A log that is gone for good must not delay the reports to another.
            drop(timeout(pause, self.inbox.changed.notified()).await);
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    /// Returns whether every log has its report.
    pub(crate) async fn report(&self) -> bool {
        // It acknowledges nothing that it has not handled.
        if self.inbox.is_ephemeral {
            return true;
        }
        // The last run may have stored a batch without answering. A report of its receipt before the handshake would
        // make the core doubt that the next owner got it.
        self.inbox.until_resumed().await;
        let instance = self.instance;
        let Ok(reports) = self.inbox.database.read(move |c| reports(c, instance)).await else { return false };
        let mut is_taken = true;
        for (log, report) in reports {
            if let Err(error) = self.registry.report_to_log(BACKLOG_PATH, report).await {
                debug!(%log, %error, "No core has taken the report of the backlog");
                is_taken = false;
            }
        }
        is_taken
    }
}

/// The encoded report for each log.
fn reports(connection: &Connection, instance: Owner) -> rusqlite::Result<Vec<(LogId, Bytes)>> {
    let mut reports = Vec::new();
    for (log, receipt, range) in table::backlogs(connection)? {
        let mut report = backlog::encode(BacklogReport { log, instance, receipt, range });
        if let Some(range) = range {
            report = backlog::with_lane_starts(&report, &table::lane_starts(connection, log, range)?);
        }
        reports.push((log, report));
    }
    Ok(reports)
}
