//! What the inbox tells cores and supervisors: what waits, what is stuck, and whether an event may be acknowledged.

use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_events::Position;
use gossamer_node::readiness::Check;
use gossamer_oci::RepositoryName;
use gossamer_wire::InboxReport;
use tokio::time::Instant;

use super::attempts::Attempts;
use super::{Inbox, WaitError};

/// How long a delivery waits for its handler if the disk does not last. Other repositories may be in the same batch.
const HANDLED_WITHIN: Duration = Duration::from_secs(5);
const GIVEN_UP_WITHIN: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Inbox {
    /// The same inbox. On a disk that may end with the process, it acknowledges an event only once that is handled.
    pub(crate) fn ephemeral(self, is_ephemeral: bool) -> Self {
        Self { is_ephemeral, ..self }
    }

    /// Whether a stored event survives this process, now or after a short wait.
    pub(crate) async fn is_safe(&self, repository: &RepositoryName, event: Position) -> bool {
        if !self.is_ephemeral {
            return true;
        }
        let began = Instant::now();
        loop {
            match self.handled(event, LOOK_EVERY).await {
                Ok(()) | Err(WaitError::GivenUp(_)) => return true,
                Err(WaitError::TimedOut(_))
                    if began.elapsed() < HANDLED_WITHIN && !self.attempts().is_failing(repository) => {}
                Err(WaitError::TimedOut(_) | WaitError::Database(_)) => return false,
            }
        }
    }

    /// Makes a dead letter of the event that holds up a repository. None if there is none, or it was handled after all.
    pub(crate) async fn give_up(&self, repository: RepositoryName) -> Result<Option<Position>, WaitError> {
        let Some(event) = self.attempts().give_up(&repository, Instant::now().into_std()) else {
            return Ok(None);
        };
        self.arrivals.send(repository).await.ok(); // without lanes, the wait below fails
        match self.handled(event, GIVEN_UP_WITHIN).await {
            Err(WaitError::GivenUp(_)) => Ok(Some(event)),
            handled => handled.map(|()| None),
        }
    }

    /// Without repositories and reasons: anyone may read it.
    pub(crate) fn check(&self) -> Check {
        let InboxReport { pending, stuck } = self.report();
        match stuck.first() {
            None => Check::ok("inbox", format!("{pending} events wait")),
            Some(oldest) => {
                let (sequence, seconds) = (oldest.sequence, oldest.seconds);
                Check::failed(
                    "inbox",
                    format!("stuck at event {sequence} for {seconds} s; `gossamer doctor` says why"),
                )
            }
        }
    }

    pub(crate) fn report(&self) -> InboxReport {
        let stuck = self.attempts().stuck(Instant::now().into_std());
        InboxReport { pending: self.pending.load(Ordering::Relaxed), stuck }
    }

    pub(crate) fn encoded_report(&self) -> bytes::Bytes {
        let tally = self.attempts().tally;
        tally.append_to(&self.report().encode())
    }

    pub(super) fn attempts(&self) -> MutexGuard<'_, Attempts> {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
