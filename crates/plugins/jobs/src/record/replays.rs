//! How a replay keeps the earlier results of a run.

use time::OffsetDateTime;

use super::{Run, Scheduling, State};

/// They are part of the run's manifest.
const EARLIER_MAX: usize = 10;

impl Run {
    pub(crate) fn replayed(&self, now: OffsetDateTime) -> Self {
        let last = Self { earlier: Vec::new(), unsent: Vec::new(), ..self.clone() };
        Self {
            earlier: [last].into_iter().chain(self.earlier.iter().cloned()).take(EARLIER_MAX).collect(),
            is_swept: self.is_swept,
            replays: self.replays + 1,
            next_slot: self.next_slot,
            id: self.id.clone(),
            is_on_demand: self.is_on_demand,
            window: self.window,
            scheduling: Scheduling {
                cause: None,
                is_delayed: false,
                succeeded_with: self
                    .scheduling
                    .succeeded_with
                    .or(self.window.filter(|_| self.state == State::Success)),
                ..self.scheduling.clone()
            },
            ..Self::new(&self.job, self.scheduled_at, self.push.clone(), now)
        }
    }

    /// Whether it comes from the schedule, a push or a trigger, and not from a replay or a sweep.
    pub(crate) fn is_live(&self) -> bool {
        self.replays == 0 && self.batch.is_none()
    }

    /// Whether this replay or sweep has queued it. It stays in its sweep when it is replayed.
    pub(crate) fn is_part_of(&self, batch: &str) -> bool {
        let first = self.earlier.last().filter(|_| self.is_swept);
        [self].into_iter().chain(first).any(|run| run.batch.as_deref() == Some(batch))
    }

    /// The earlier result, as long as the replay has not begun.
    pub fn standing(&self) -> Option<&Self> {
        self.earlier.first().filter(|_| self.state == State::Waiting && self.attempts == 0)
    }

    /// Its state for a run that needs it. What is due does not wait for the replay of a success, but what somebody has asked
    /// for does.
    pub(crate) fn state_for(&self, dependent: &Self) -> State {
        let has_succeeded = self.standing().is_some_and(|earlier| earlier.state == State::Success);
        // A success before its time comes from a wrong clock.
        let stands = has_succeeded && self.scheduled_at <= self.queued_at;
        if stands && dependent.is_live() && !dependent.is_on_demand { State::Success } else { self.state }
    }

    /// What is left of a waiting run that is cancelled. A replay that has not begun leaves things as they were.
    pub(crate) fn cancelled(&self, now: OffsetDateTime) -> Self {
        if let Some(standing) = self.standing() {
            return Self { earlier: self.earlier.iter().skip(1).cloned().collect(), ..standing.clone() };
        }
        if self.is_slot() && self.batch.is_some() && self.attempts == 0 {
            return self.clone().skipped("its replay was cancelled".to_owned(), now);
        }
        self.clone().ended(State::Cancelled, None, now)
    }

    /// What is left of a waiting run that cannot start. A success stands, with the reason beside it.
    pub(crate) fn not_started(self, state: State, reason: String, now: OffsetDateTime) -> Self {
        if self.standing().is_some_and(|earlier| earlier.state == State::Success) {
            return Self {
                reason: Some(format!("its replay did not start: {reason}")),
                ..self.cancelled(now)
            };
        }
        self.ended(state, Some(reason), now)
    }

    /// None if it has no result that could be stale, or is marked already.
    pub(crate) fn made_stale_by(&self, upstream: &str) -> Option<Self> {
        let result = self.standing().unwrap_or(self);
        let has_result = matches!(result.state, State::Success | State::Running) || result.is_interrupted();
        if !has_result || result.stale_after.is_some() {
            return None;
        }
        let mut run = self.clone();
        let result = if self.standing().is_some() { run.earlier.first_mut()? } else { &mut run };
        result.stale_after = Some(upstream.to_owned());
        Some(run)
    }
}
