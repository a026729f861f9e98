//! When to publish the metadata of each repository: at once, but with pauses during a burst of pushes. Pure.
//!
//! The cost of publishing grows with the repository, if only slightly per package. So bursts are published in groups:
//! if other changes had to wait for a publication, the next one follows after a pause that is a multiple of its
//! duration. Clients that push one package after the other, and check in between, never wait for a pause.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::repository::Repository;

/// The pause after a publication during a burst, as a multiple of its duration.
const PAUSE_FACTOR: u32 = 4;

/// The longest pause, which is the most that the last push of a burst waits.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The first and the longest pause after a failure; it doubles each time.
const RETRY_MIN: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(60);

/// Which repositories are waiting to be published, and until when.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    repositories: BTreeMap<Repository, State>,
}

#[derive(Clone, Copy, Debug)]
struct State {
    /// Changes since the last publication began.
    changes: u32,
    failures: u32,
    step: Step,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// To be published, but not before this time.
    Due(Instant),
    Publishing {
        since: Instant,
    },
}

// === impl Schedule ===

impl Schedule {
    /// Reports the number of new changes of a repository.
    pub(crate) fn changed(&mut self, repository: Repository, changes: u32, now: Instant) {
        let anew = State { changes: 0, failures: 0, step: Step::Due(now) };
        let state = self.repositories.entry(repository).or_insert(anew);
        state.changes = state.changes.saturating_add(changes);
    }

    /// Ends the pause of a repository.
    pub(crate) fn hurry(&mut self, repository: &Repository, now: Instant) {
        if let Some(State { step: Step::Due(at), .. }) = self.repositories.get_mut(repository) {
            *at = now;
        }
    }

    /// A repository to publish now. It counts as being published until its end is reported.
    pub(crate) fn next(&mut self, now: Instant) -> Option<Repository> {
        let is_due = |state: &State| matches!(state.step, Step::Due(at) if at <= now);
        let (repository, state) = self.repositories.iter_mut().find(|(_, state)| is_due(state))?;
        *state = State { changes: 0, step: Step::Publishing { since: now }, ..*state };
        Some(repository.clone())
    }

    pub(crate) fn finished(&mut self, repository: &Repository, succeeded: bool, now: Instant) {
        let Some(state) = self.repositories.get_mut(repository) else { return };
        let Step::Publishing { since } = state.step else { return };
        if succeeded {
            state.failures = 0;
            match state.changes {
                0 => drop(self.repositories.remove(repository)),
                1 => state.step = Step::Due(now),
                _ => state.step = Step::Due(now + ((now - since) * PAUSE_FACTOR).min(PAUSE_MAX)),
            }
        } else {
            let wait = gossamer_sdk::backoff(RETRY_MIN, RETRY_MAX, state.failures);
            state.failures = state.failures.saturating_add(1);
            state.step = Step::Due(now + wait);
        }
    }

    /// When the next one is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let due = self.repositories.values().filter_map(|state| match state.step {
            Step::Due(at) => Some(at),
            Step::Publishing { .. } => None,
        });
        due.min()
    }
}

#[cfg(test)]
mod tests;
