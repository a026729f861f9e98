//! One seat: which run is serving, which is starting, which are stopping, and when the next may start.

use std::time::Instant;

use rand::{Rng, RngExt as _};

use super::{Condition, End, EndKind, Home, Replacing, Restart, RunId, State, StopMode, Wanted};

/// Maximum number of runs of one seat that stop at the same time. With more of them, the next run waits.
pub(super) const GOING_MAX: usize = 3;

/// One seat.
#[derive(Debug, Default)]
pub(super) struct Seat {
    /// `None` until the configuration is known.
    wanted: Option<Wanted>,
    /// The revision of the latest run, or of the next one if there was none.
    revision: Option<String>,
    serving: Option<Run>,
    coming: Option<Run>,
    /// Runs that were asked to stop, or are about to be.
    going: Vec<Going>,
    /// The current run is to be replaced.
    is_due: bool,
    /// The serving run was stopped to free its home, and no other has served since.
    is_interrupted: bool,
    hold: Hold,
    /// Consecutive failures.
    failures: u32,
    /// Why the latest failed run failed.
    reason: Option<String>,
}

#[derive(Debug)]
struct Run {
    id: RunId,
    home: Home,
    /// When the run was launched or, once it serves, when it began to serve.
    since: Instant,
    /// Whether its home was found to hold state.
    has_state: bool,
}

/// A run that an earlier agent left behind.
pub(super) struct FoundRun {
    pub(super) id: RunId,
    pub(super) home: Home,
    pub(super) revision: String,
    pub(super) is_ready: bool,
}

#[derive(Debug)]
struct Going {
    run: Run,
    mode: StopMode,
    is_asked: bool,
}

/// Why no run is started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Hold {
    #[default]
    None,
    /// Waits after a failure.
    Until(Instant),
    GivenUp,
    /// The process has completed its work.
    Done,
    /// An operator has stopped the seat.
    Stopped,
    /// The seat is no longer wanted.
    Removed,
}

// === impl Seat: what is wanted ===

impl Seat {
    pub(super) fn want(&mut self, wanted: Wanted) {
        self.revision.get_or_insert_with(|| wanted.revision.clone());
        self.wanted = Some(wanted);
        if self.hold == Hold::Removed {
            self.hold = Hold::None; // the seat is wanted again before it was empty
        }
    }

    pub(super) fn remove(&mut self) {
        self.hold = Hold::Removed;
        self.clear();
    }

    pub(super) fn stop(&mut self) {
        if self.hold != Hold::Removed {
            self.hold = Hold::Stopped;
        }
        self.clear();
    }

    pub(super) fn start(&mut self) {
        if self.hold != Hold::Removed {
            (self.hold, self.failures, self.reason) = (Hold::None, 0, None);
        }
    }

    /// Restarts the seat, unless an operator has stopped it.
    pub(super) fn renew(&mut self) {
        if self.hold == Hold::Stopped {
            return;
        }
        self.restart();
    }

    pub(super) fn restart(&mut self) {
        self.start();
        self.is_due = true;
    }

    pub(super) fn keep(&mut self, revision: &str) {
        let mut next = self.revision.iter().chain(self.wanted.as_ref().map(|wanted| &wanted.revision));
        if self.serving.is_some() && next.any(|next| next != revision) {
            self.start();
            (self.is_due, self.revision) = (false, Some(revision.to_owned()));
            self.going.extend(self.coming.take().map(Going::drained));
        }
    }

    /// Stops all runs.
    fn clear(&mut self) {
        (self.is_due, self.is_interrupted) = (false, false);
        let runs = self.coming.take().into_iter().chain(self.serving.take());
        self.going.extend(runs.map(Going::drained));
    }

    /// The revision of the latest run or, if there was none, of the next one.
    pub(super) fn revision(&self) -> Option<&str> {
        self.revision.as_deref()
    }
}

// === impl Seat: what happens ===

impl Seat {
    /// Adds a run that an earlier agent left behind, the oldest first. If several were ready, the youngest has taken
    /// over.
    pub(super) fn found(&mut self, found: FoundRun, now: Instant) {
        let FoundRun { id, home, revision, is_ready } = found;
        let place = if is_ready { &mut self.serving } else { &mut self.coming };
        let before = place.replace(Run { id, home, since: now, has_state: false });
        self.going.extend(before.map(Going::drained));
        self.revision = Some(revision);
    }

    pub(super) fn has(&self, run: RunId) -> bool {
        let there = self.serving.iter().chain(&self.coming).chain(self.going.iter().map(|going| &going.run));
        there.into_iter().any(|there| there.id == run)
    }

    /// The starting run now serves. Returns its home.
    pub(super) fn ready(&mut self, run: RunId, now: Instant) -> Option<Home> {
        let coming = self.coming.take_if(|coming| coming.id == run)?;
        let home = coming.home;
        self.is_interrupted = false;
        // It has only had to wait.
        self.reason.take_if(|_| self.failures == 0);
        let before = self.serving.replace(Run { since: now, ..coming });
        self.going.extend(before.map(Going::drained));
        Some(home)
    }

    pub(super) fn unwell(&mut self, run: RunId, reason: String, rng: &mut impl Rng, now: Instant) {
        if let Some((run, was_serving)) = self.take(run) {
            self.failed(reason, was_serving.then_some(run.since), rng, now);
            self.going.push(Going { run, mode: StopMode::Brief, is_asked: false });
        }
    }

    /// Ends a pause that is over. A starting run that is not ready in time has failed.
    pub(super) fn pass_time(&mut self, rng: &mut impl Rng, now: Instant) {
        if matches!(self.hold, Hold::Until(then) if then <= now) {
            self.hold = Hold::None;
        }
        let Some((run, due)) = self.coming.as_ref().map(|run| run.id).zip(self.ready_by()) else { return };
        if due <= now {
            let seconds =
                self.wanted.as_ref().map(|wanted| wanted.ready_max.as_secs_f32()).unwrap_or_default();
            self.unwell(run, format!("was not ready within {seconds} s"), rng, now);
        }
    }

    pub(super) fn ended(&mut self, run: RunId, end: End, rng: &mut impl Rng, now: Instant) {
        let Some((run, was_serving)) = self.take(run) else {
            return self.going.retain(|going| going.run.id != run);
        };
        let End { reason, kind } = end;
        let restart = self.wanted.as_ref().map(|wanted| wanted.restart).unwrap_or_default();
        match (kind, restart) {
            (EndKind::NotYet, _) => self.postponed(reason, now),
            (EndKind::Done, Restart::OnFailure | Restart::Never) => self.hold = Hold::Done,
            (EndKind::ForGood, _) | (EndKind::Failed, Restart::Never) => {
                (self.hold, self.reason) = (Hold::GivenUp, Some(reason));
            }
            (EndKind::Done, Restart::Always) | (EndKind::Failed, Restart::Always | Restart::OnFailure) => {
                self.failed(reason, was_serving.then_some(run.since), rng, now);
            }
        }
    }

    /// Removes a run from its place. Returns it, and whether it was serving.
    fn take(&mut self, run: RunId) -> Option<(Run, bool)> {
        let serving = self.serving.take_if(|serving| serving.id == run).map(|run| (run, true));
        serving.or_else(|| self.coming.take_if(|coming| coming.id == run).map(|run| (run, false)))
    }

    fn postponed(&mut self, reason: String, now: Instant) {
        let pause = self.wanted.as_ref().map(|wanted| wanted.retry_policy.pause_min).unwrap_or_default();
        self.is_due |= self.serving.is_some();
        (self.hold, self.reason) = (Hold::Until(now + pause), Some(reason));
    }

    fn failed(&mut self, reason: String, served: Option<Instant>, rng: &mut impl Rng, now: Instant) {
        let Some(Wanted { retry_policy, .. }) = &self.wanted else { return };
        if served.is_some_and(|since| since + retry_policy.steady_after <= now) {
            self.failures = 0;
        }
        self.failures = self.failures.saturating_add(1);
        self.reason = Some(reason);
        // What was to be replaced still has to be replaced.
        self.is_due |= self.serving.is_some();
        self.hold = if self.failures >= retry_policy.failures_max {
            Hold::GivenUp
        } else {
            let pause = gossamer_failure::backoff(
                retry_policy.pause_min,
                retry_policy.pause_max,
                self.failures.saturating_sub(1),
            );
            // Randomised, so that runs that failed together do not restart together.
            Hold::Until(now + pause.mul_f64(rng.random_range(0.5..=1.0)))
        };
    }
}

// === impl Seat: what follows ===

impl Seat {
    /// Whether the serving run is due to be replaced side by side, but has state that its successor must find.
    pub(super) fn needs_its_home(&mut self, has_state: impl FnOnce(Home) -> bool) -> bool {
        let is_beside = self.wanted.as_ref().is_some_and(|wanted| wanted.replacing == Replacing::SideBySide);
        let is_due = is_beside && self.is_due && self.may_come();
        let Some(serving) = self.serving.as_mut().filter(|_| is_due) else { return false };
        serving.has_state = serving.has_state || has_state(serving.home);
        serving.has_state
    }

    /// Stops the serving run, so that the next one gets its home.
    pub(super) fn interrupt(&mut self) {
        self.clear();
        self.is_interrupted = true;
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.is_interrupted && self.hold != Hold::Done
    }

    /// Whether the serving run waits for its turn to be interrupted.
    pub(super) fn is_queued(&self) -> bool {
        self.is_due && self.serving.as_ref().is_some_and(|serving| serving.has_state)
    }

    /// Returns the runs that are to be stopped now, each only once.
    pub(super) fn stops(&mut self, has_turn: bool) -> impl Iterator<Item = (RunId, StopMode)> {
        if self.is_due && self.may_come() && has_turn {
            // The starting run is outdated, and the serving one must stop first if the two cannot run at the same time.
            let outdated = self.coming.take();
            let alone = self.wanted.as_ref().is_some_and(|wanted| wanted.replacing == Replacing::StopFirst);
            let first = self.serving.take_if(|_| alone);
            self.going.extend(outdated.into_iter().chain(first).map(Going::drained));
        }
        let unasked = self.going.iter_mut().filter(|going| !going.is_asked);
        unasked.map(|going| {
            going.is_asked = true;
            (going.run.id, going.mode)
        })
    }

    /// Returns the home for a run that is to start now. `last` is that of the last run that served.
    pub(super) fn next_home(&self, last: Option<Home>) -> Option<Home> {
        let wanted = self.wanted.as_ref()?;
        let is_missed = self.coming.is_none() && (self.is_due || self.serving.is_none());
        // Beside a serving run, others may be stopping. Without one, the next run waits for the home of the last.
        let has_room = match (&self.serving, wanted.replacing) {
            (Some(serving), Replacing::SideBySide) => !serving.has_state && self.going.len() < GOING_MAX,
            (Some(_), Replacing::StopFirst) => false,
            (None, _) => self.going.is_empty(),
        };
        if !(self.may_come() && is_missed && has_room) {
            return None;
        }
        let taken = self.serving.iter().chain(self.going.iter().map(|going| &going.run));
        let taken: Vec<_> = taken.map(|run| run.home).collect();
        last.into_iter().chain((0..=u8::MAX).map(Home)).find(|home| !taken.contains(home))
    }

    fn may_come(&self) -> bool {
        self.wanted.is_some() && self.hold == Hold::None
    }

    pub(super) fn is_coming(&self) -> bool {
        self.coming.is_some()
    }

    pub(super) fn launch(&mut self, id: RunId, home: Home, now: Instant) {
        self.revision = self.wanted.as_ref().map(|wanted| wanted.revision.clone());
        self.coming = Some(Run { id, home, since: now, has_state: false });
        (self.is_due, self.hold) = (false, Hold::None);
    }

    /// When there is something to do even if nothing happens.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.hold {
            Hold::Until(then) => Some(then),
            Hold::None | Hold::GivenUp | Hold::Done | Hold::Stopped | Hold::Removed => self.ready_by(),
        }
    }

    fn ready_by(&self) -> Option<Instant> {
        Some(self.coming.as_ref()?.since + self.wanted.as_ref()?.ready_max)
    }

    /// Whether the seat can be forgotten.
    pub(super) fn is_over(&self) -> bool {
        self.hold == Hold::Removed && self.going.is_empty()
    }

    pub(super) fn condition(&self) -> Condition {
        let state = match (&self.serving, &self.coming, self.hold) {
            (Some(_), Some(_), _) => State::Replacing,
            (Some(_), None, Hold::GivenUp) => State::Outdated,
            (Some(_), None, _) => State::Running,
            (None, Some(_), _) => State::Starting,
            (None, None, _) if !self.going.is_empty() => State::Stopping,
            (None, None, Hold::None | Hold::Until(_)) => State::Waiting,
            (None, None, Hold::GivenUp) => State::GivenUp,
            (None, None, Hold::Done) => State::Done,
            (None, None, Hold::Stopped | Hold::Removed) => State::Stopped,
        };
        Condition {
            state,
            failures: self.failures,
            reason: self.reason.clone(),
            serving: self.serving.as_ref().map(|run| (run.id, run.since)),
            coming: self.coming.as_ref().map(|run| run.id),
            wanted: self.wanted.as_ref().map(|wanted| wanted.revision.clone()),
        }
    }
}

// === impl Going ===

impl Going {
    fn drained(run: Run) -> Self {
        Self { run, mode: StopMode::Drain, is_asked: false }
    }
}
