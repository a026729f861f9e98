//! The event at which each repository stands, and whether it is stuck there. Pure: no tasks and no clock.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use gossamer_events::Position;
use gossamer_oci::RepositoryName;
use gossamer_wire::StuckEvent;
use gossamer_wire::rollout::EventTally;
use tokio_util::sync::CancellationToken;

use super::failed::Failed;

/// An event whose handler has failed is stuck after this long: a restarting core or database is back by then.
const FAILING_MAX: Duration = Duration::from_secs(10);

/// The same for a handler that has not returned. Verifying a package of gigabytes takes minutes.
const RUNNING_MAX: Duration = Duration::from_secs(10 * 60);

/// The events that are being handled or wait for another attempt: one per lane.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    lanes: HashMap<RepositoryName, Attempt>,
    /// Of the whole run.
    pub(super) tally: EventTally,
}

#[derive(Debug)]
struct Attempt {
    event: Position,
    since: Instant,
    failures: u32,
    reason: String,
    is_held: bool,
    /// Cancelled when an operator gives the event up.
    given_up: CancellationToken,
}

impl Attempts {
    /// `stored` may lack the last failures, if the disk is full. Returns all, and the operator's order to give up.
    pub(super) fn begin(
        &mut self,
        repository: &RepositoryName,
        event: Position,
        stored: &Failed,
        now: Instant,
    ) -> (u32, CancellationToken) {
        let fresh = || Attempt {
            event,
            since: now,
            failures: stored.attempts,
            reason: stored.reason.clone(),
            is_held: false,
            given_up: CancellationToken::new(),
        };
        let attempt = self.lanes.entry(repository.clone()).or_insert_with(fresh);
        if attempt.event != event {
            *attempt = fresh();
        }
        attempt.failures = attempt.failures.max(stored.attempts);
        (attempt.failures, attempt.given_up.clone())
    }

    pub(super) fn count(&mut self, more: EventTally) {
        self.tally.attempts += more.attempts;
        self.tally.failures += more.failures;
    }

    pub(super) fn hold(&mut self, repository: &RepositoryName) {
        if let Some(attempt) = self.lanes.get_mut(repository) {
            attempt.is_held = true;
        }
    }

    /// Orders that the event is given up, unless it has only just begun its first attempt.
    pub(super) fn give_up(&self, repository: &RepositoryName, now: Instant) -> Option<Position> {
        let attempt =
            self.lanes.get(repository).filter(|one| one.failures > 0 || now >= one.since + FAILING_MAX)?;
        attempt.given_up.cancel();
        Some(attempt.event)
    }

    pub(super) fn is_given_up(&self, repository: &RepositoryName) -> bool {
        self.lanes.get(repository).is_some_and(|attempt| attempt.given_up.is_cancelled())
    }

    pub(super) fn fail(&mut self, repository: &RepositoryName, reason: &str) {
        if let Some(attempt) = self.lanes.get_mut(repository) {
            attempt.failures = attempt.failures.saturating_add(1);
            reason.clone_into(&mut attempt.reason);
        }
    }

    pub(super) fn end(&mut self, repository: &RepositoryName) {
        self.lanes.remove(repository);
    }

    pub(super) fn is_failing(&self, repository: &RepositoryName) -> bool {
        self.lanes.get(repository).is_some_and(|attempt| attempt.failures > 0)
    }

    /// The oldest first.
    pub(super) fn stuck(&self, now: Instant) -> Vec<StuckEvent> {
        let stuck = self.lanes.iter().filter_map(
            |(repository, Attempt { event, since, failures, reason, is_held, .. })| {
                let (limit, reason) = match failures {
                    0 => (RUNNING_MAX, "the handler has not returned"),
                    _ => (FAILING_MAX, reason.as_str()),
                };
                let age = now.saturating_duration_since(*since);
                (*is_held || age >= limit).then(|| StuckEvent {
                    repository: repository.clone(),
                    sequence: event.sequence,
                    attempts: *failures,
                    seconds: age.as_secs(),
                    reason: reason.to_owned(),
                })
            },
        );
        let mut stuck: Vec<_> = stuck.collect();
        stuck.sort_by_key(|event| (std::cmp::Reverse(event.seconds), event.sequence));
        stuck
    }
}

#[cfg(test)]
mod tests {
    use gossamer_events::{LogId, Sequence};

    use super::*;

    #[tokio::test]
    async fn an_event_is_stuck_once_it_has_failed_or_run_for_long_and_no_longer_when_the_next_begins() {
        let (mut attempts, start) = (Attempts::default(), tokio::time::Instant::now().into_std());
        let (repository, event) =
            ("a".parse().unwrap(), |n| Position { log: LogId::UNNAMED, sequence: Sequence::new(n) });
        attempts.begin(&repository, event(1), &Failed::default(), start);
        assert!(attempts.stuck(start + FAILING_MAX).is_empty());
        assert_eq!(attempts.stuck(start + RUNNING_MAX)[0].reason, "the handler has not returned");
        attempts.fail(&repository, "locked");
        attempts.begin(&repository, event(1), &Failed::default(), start + FAILING_MAX / 2);
        assert!(attempts.stuck(start + FAILING_MAX / 2).is_empty());
        assert_eq!(attempts.stuck(start + FAILING_MAX)[0].reason, "locked");
        attempts.begin(&repository, event(2), &Failed::default(), start + FAILING_MAX);
        assert!(attempts.stuck(start + 3 * FAILING_MAX).is_empty() && !attempts.is_failing(&repository));
    }
}
