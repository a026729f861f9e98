//! Which lanes run, wait for their turn or sleep. Pure: no tasks and no clock.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, VecDeque};
use std::time::{Duration, Instant};

use gossamer_oci::RepositoryName;

/// The first pause after a handler asked to retry; it doubles up to `RETRY_MAX`.
const RETRY_FIRST: Duration = Duration::from_millis(100);

/// The longest pause between two attempts: after an operator has fixed a problem, it should not take much longer.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// How a turn of a lane ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Nothing is left.
    Done,
    /// More events are left; other lanes go first.
    More,
    /// The same event again, after this pause or the usual one. `progress`: other events were handled before it.
    Retry { after: Option<Duration>, progress: bool },
}

/// Every lane that has work, in one of three states.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    lanes: HashMap<RepositoryName, Lane>,
    ready: VecDeque<RepositoryName>,
    /// The lanes that have slept long enough. They get every other turn, so that a retry does not wait behind a whole
    /// backlog, and failing lanes do not keep the others waiting.
    due: VecDeque<RepositoryName>,
    was_due: bool,
    sleeping: BinaryHeap<Reverse<(Instant, RepositoryName)>>,
    running: usize,
}

#[derive(Debug, Default)]
struct Lane {
    state: State,
    attempts: u32,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Ready,
    Running {
        woken: bool,
    },
    Sleeping,
}

// === impl Schedule ===

impl Schedule {
    /// New events arrived. A sleeping lane keeps sleeping: they are queued behind the event that it waits for.
    pub(super) fn wake(&mut self, repository: RepositoryName) {
        match self.lanes.get_mut(&repository) {
            Some(Lane { state: State::Running { woken }, .. }) => *woken = true,
            Some(Lane { state: State::Ready | State::Sleeping, .. }) => {}
            None => {
                self.lanes.insert(repository.clone(), Lane::default());
                self.ready.push_back(repository);
            }
        }
    }

    /// Ends the sleep of a lane.
    pub(super) fn hurry(&mut self, repository: &RepositoryName, now: Instant) {
        if self.lanes.get(repository).is_some_and(|lane| lane.state == State::Sleeping) {
            self.sleeping.retain(|Reverse((_, other))| other != repository);
            self.sleeping.push(Reverse((now, repository.clone())));
        }
    }

    /// The next lane, if fewer than `limit` run, and how often its first event has failed. It counts as running until
    /// `finished` or `release`.
    pub(super) fn start_next(&mut self, limit: usize) -> Option<(RepositoryName, u32)> {
        if self.running >= limit {
            return None;
        }
        let is_due = !self.due.is_empty() && (self.ready.is_empty() || !self.was_due);
        let queue = if is_due { &mut self.due } else { &mut self.ready };
        let repository = queue.pop_front()?;
        self.was_due = is_due;
        let lane = self.lanes.entry(repository.clone()).or_default();
        lane.state = State::Running { woken: false };
        self.running += 1;
        Some((repository, lane.attempts))
    }

    pub(super) fn finished(&mut self, repository: RepositoryName, turn: Turn, now: Instant) {
        self.release(&repository);
        self.end_turn(repository, turn, now);
    }

    /// A running lane only waits for its commit, so another may start. It does not start again before `end_turn`.
    /// Returns whether more events have arrived for it.
    pub(super) fn release(&mut self, repository: &RepositoryName) -> bool {
        self.running = self.running.saturating_sub(1);
        self.lanes.get(repository).is_some_and(|lane| lane.state == State::Running { woken: true })
    }

    /// Ends the turn of a lane that was released.
    pub(super) fn end_turn(&mut self, repository: RepositoryName, turn: Turn, now: Instant) {
        let Some(lane) = self.lanes.get_mut(&repository) else { return };
        let woken = lane.state == State::Running { woken: true };
        match turn {
            Turn::Done if !woken => {
                self.lanes.remove(&repository);
            }
            Turn::Done | Turn::More => {
                *lane = Lane::default();
                self.ready.push_back(repository);
            }
            Turn::Retry { after, progress } => {
                lane.attempts = if progress { 1 } else { lane.attempts.saturating_add(1) };
                lane.state = State::Sleeping;
                let wait = after.unwrap_or_else(|| backoff(lane.attempts));
                self.sleeping.push(Reverse((now + wait, repository)));
            }
        }
    }

    /// When the next sleeping lane is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.sleeping.peek().map(|Reverse((deadline, _))| *deadline)
    }

    /// Makes every lane ready that has slept long enough.
    pub(super) fn expire(&mut self, now: Instant) {
        while self.deadline().is_some_and(|deadline| deadline <= now) {
            let Some(Reverse((_, repository))) = self.sleeping.pop() else { return };
            if let Some(lane) = self.lanes.get_mut(&repository) {
                lane.state = State::Ready;
                self.due.push_back(repository);
            }
        }
    }
}

fn backoff(attempts: u32) -> Duration {
    gossamer_failure::backoff(RETRY_FIRST, RETRY_MAX, attempts.saturating_sub(1))
}

#[cfg(test)]
mod tests;
