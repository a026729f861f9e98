//! Decides what happens to each process. A pure core, without a clock, tasks or processes of its own.
//!
//! A *seat* is one instance of one process of the configuration. It has at most one run that is *coming* (starting) and
//! one that is *serving*; others are *going* (stopping). A new run starts beside the one that serves and replaces it
//! once it is ready. So a restart and an upgrade work in the same way, and a version that does not get ready changes
//! nothing. A run with state in its home stops first instead, one instance of a process at a time, and its successor
//! gets that home.

pub mod plan;
mod seat;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use rand::Rng;
use serde::{Deserialize, Serialize};

pub use plan::{Step, plan};
use seat::Seat;

/// Maximum number of runs that start at the same time, over all seats. Each takes about a second of processor time; if
/// all started at once, none would be ready in time. The others start as these get ready or fail.
const COMING_MAX: usize = 16;

/// Keeps every seat in its desired state.
pub struct Supervisor<R> {
    seats: BTreeMap<SeatName, Seat>,
    /// Always increases, even across restarts of the agent, so that events of older runs can be told from those of
    /// newer ones.
    last_run: RunId,
    /// The home of the last run that served in each seat. Seats that were removed are kept, as they may be wanted
    /// again.
    homes: BTreeMap<SeatName, Home>,
    rng: R,
}

/// One instance of a process: `notes.2`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SeatName {
    pub process: String,
    /// Counted from 1.
    pub instance: u16,
}

/// One run of one seat. A later one has the higher number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunId(pub u64);

/// The directory in which a run keeps its state. No two runs of a seat use the same one at the same time. A new run
/// gets the home of the last run that served, so that it finds its state again. If that is in use, it gets the lowest
/// free one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Home(pub u8);

/// The desired state of a seat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Changes whenever a running process has to be replaced.
    pub revision: String,
    pub replacing: Replacing,
    pub restart: Restart,
    /// How long a run may take to get ready.
    pub ready_max: Duration,
    pub retry_policy: RetryPolicy,
}

/// How one run replaces another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Replacing {
    /// The new run starts while the old one serves, unless that has state in its home.
    #[default]
    SideBySide,
    /// The old run stops before the new one starts, for programs that cannot run twice at the same time.
    StopFirst,
}

/// When a run that has ended is followed by another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Restart {
    #[default]
    Always,
    OnFailure,
    Never,
}

/// How failures are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The pause after the first of several consecutive failures. Each further one doubles it.
    pub pause_min: Duration,
    pub pause_max: Duration,
    /// After this many consecutive failures, the seat is given up until an operator starts or changes it.
    pub failures_max: u32,
    /// A run that was ready for this long resets the number of failures.
    pub steady_after: Duration,
}

/// An event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The complete configuration.
    Want(BTreeMap<SeatName, Wanted>),
    /// The home of the last run that served in a seat under an earlier agent. Given before the first [`Input::Want`].
    Lived { seat: SeatName, home: Home },
    /// A run that an earlier agent left behind. Given before the first [`Input::Want`].
    Found { seat: SeatName, run: RunId, home: Home, revision: String, is_ready: bool },
    /// An operator stops the seat, whatever the configuration says. The seat need not be known yet.
    Stop(SeatName),
    /// An operator starts a seat that was stopped or given up.
    Start(SeatName),
    /// An operator wants the run in the seat replaced.
    Restart(SeatName),
    /// The run is ready to serve.
    Ready(RunId),
    /// The run exists but does not work.
    Unwell { run: RunId, reason: String },
    /// The run has ended, or it never started.
    Ended { run: RunId, end: End },
    /// [`Supervisor::deadline`] has been reached.
    Time,
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// As text, such as `exited with 1`.
    pub reason: String,
    pub kind: EndKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndKind {
    Done,
    Failed,
    /// Trying again is pointless: the manifest asks for something that this machine cannot provide, or the time was up.
    ForGood,
    /// The run could not start because something that others provide was missing. This does not count as a failure.
    NotYet,
}

/// What the shell has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    Launch {
        seat: SeatName,
        run: RunId,
        home: Home,
    },
    /// Asks the run to stop, and enforces it. [`Input::Ended`] follows.
    Stop {
        run: RunId,
        mode: StopMode,
    },
}

/// How a run is stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopMode {
    /// It finishes its current work.
    Drain,
    /// It no longer works, and another run is waiting for its place.
    Brief,
}

/// The state of a seat, for reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Condition {
    pub state: State,
    /// Consecutive failures.
    pub failures: u32,
    /// Why the seat is not in its desired state, or recently was not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The run that serves, and since when.
    #[serde(skip)]
    pub serving: Option<(RunId, Instant)>,
    #[serde(skip)]
    pub coming: Option<RunId>,
    /// The revision that the next run will have.
    #[serde(skip)]
    pub wanted: Option<String>,
}

/// The state of a seat in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Running,
    /// A run is starting, and none serves.
    Starting,
    /// A run serves, and another is starting to replace it.
    Replacing,
    /// A run serves, and its replacement was given up.
    Outdated,
    /// Waiting for the next run after a failure.
    Waiting,
    /// There were too many failures. Nothing happens until an operator starts or changes the seat.
    GivenUp,
    Stopping,
    Stopped,
    /// The process has completed its work.
    Done,
}

// === impl Supervisor ===

impl<R: Rng> Supervisor<R> {
    /// `last_run` is the highest number that an earlier agent assigned.
    pub fn new(last_run: RunId, rng: R) -> Self {
        Self { seats: BTreeMap::new(), last_run, homes: BTreeMap::new(), rng }
    }

    /// Handles one event and returns what to do. `now` must never go back.
    pub fn handle(&mut self, input: Input, now: Instant) -> Vec<Output> {
        self.handle_with(input, now, |_, _| false)
    }

    /// Like [`Self::handle`]. `has_state` is asked about the home of each run that is about to be replaced.
    pub(crate) fn handle_with(
        &mut self,
        input: Input,
        now: Instant,
        has_state: impl Fn(&SeatName, Home) -> bool,
    ) -> Vec<Output> {
        match input {
            Input::Want(wanted) => self.want(wanted),
            Input::Lived { seat, home } => {
                self.homes.insert(seat, home);
            }
            Input::Found { seat, run, home, revision, is_ready } => {
                self.last_run = self.last_run.max(run);
                if is_ready {
                    self.homes.insert(seat.clone(), home);
                }
                self.seats
                    .entry(seat)
                    .or_default()
                    .found(seat::FoundRun { id: run, home, revision, is_ready }, now);
            }
            Input::Stop(seat) => self.seats.entry(seat).or_default().stop(),
            Input::Start(seat) => self.at(&seat, Seat::start),
            Input::Restart(seat) => self.at(&seat, Seat::restart),
            Input::Ready(run) => self.ready(run, now),
            Input::Unwell { run, reason } => self.of(run, |seat, rng| seat.unwell(run, reason, rng, now)),
            Input::Ended { run, end } => self.of(run, |seat, rng| seat.ended(run, end, rng, now)),
            Input::Time => {}
        }
        let mut outputs = Vec::new();
        let mut coming = self.seats.values().filter(|seat| seat.is_coming()).count();
        let mut interrupted: BTreeSet<_> = self.interrupted().map(|(name, _)| name.process.clone()).collect();
        for (name, seat) in &mut self.seats {
            seat.pass_time(&mut self.rng, now);
            if coming < COMING_MAX
                && seat.needs_its_home(|home| has_state(name, home))
                && interrupted.insert(name.process.clone())
            {
                seat.interrupt();
            }
            outputs.extend(seat.stops(coming < COMING_MAX).map(|(run, mode)| Output::Stop { run, mode }));
            let last = self.homes.get(name).copied();
            if let Some(home) = seat.next_home(last).filter(|_| coming < COMING_MAX) {
                coming += 1;
                self.last_run = RunId(self.last_run.0.saturating_add(1));
                seat.launch(self.last_run, home, now);
                outputs.push(Output::Launch { seat: name.clone(), run: self.last_run, home });
            }
        }
        self.seats.retain(|_, seat| !seat.is_over());
        outputs
    }

    /// Calls off the replacement of the run that serves in a seat, which is of this revision.
    pub(crate) fn keep(&mut self, seat: &SeatName, revision: &str) {
        self.at(seat, |seat| seat.keep(revision));
    }

    /// When [`Input::Time`] is next due, if ever.
    pub fn deadline(&self) -> Option<Instant> {
        self.seats.values().filter_map(Seat::deadline).min()
    }

    /// The number of the latest run.
    pub fn last_run(&self) -> RunId {
        self.last_run
    }

    /// The homes to pass to the next agent in [`Input::Lived`].
    pub fn homes(&self) -> &BTreeMap<SeatName, Home> {
        &self.homes
    }

    /// Every seat and its state.
    pub fn conditions(&self) -> impl Iterator<Item = (&SeatName, Condition)> {
        self.seats.iter().map(|(name, seat)| {
            let mut condition = seat.condition();
            if seat.is_queued()
                && let Some((other, ahead)) =
                    self.interrupted().find(|(other, _)| other.process == name.process)
            {
                let is_given_up = ahead.condition().state == State::GivenUp;
                condition.state = if is_given_up { State::Outdated } else { State::Replacing };
                condition.reason = Some(format!("waits until {other} serves again or is stopped"));
            }
            (name, condition)
        })
    }

    fn interrupted(&self) -> impl Iterator<Item = (&SeatName, &Seat)> {
        self.seats.iter().filter(|(_, seat)| seat.is_interrupted())
    }

    /// Returns what would change if this were the desired state.
    pub fn plan(&self, wanted: &BTreeMap<SeatName, Wanted>) -> Vec<Step> {
        let held = self.seats.iter().map(|(name, seat)| (name.clone(), seat.revision().map(str::to_owned)));
        plan(&held.collect(), wanted)
    }

    fn want(&mut self, wanted: BTreeMap<SeatName, Wanted>) {
        let steps = self.plan(&wanted);
        for (name, wanted) in wanted {
            self.seats.entry(name).or_default().want(wanted);
        }
        for step in steps {
            match step {
                Step::Take(name) | Step::Replace(name) => self.at(&name, Seat::renew),
                Step::Remove(name) => self.at(&name, Seat::remove),
            }
        }
    }

    fn ready(&mut self, run: RunId, now: Instant) {
        let seat = self.seats.iter_mut().find(|(_, seat)| seat.has(run));
        if let Some((name, home)) = seat.and_then(|(name, seat)| Some((name, seat.ready(run, now)?))) {
            self.homes.insert(name.clone(), home);
        }
    }

    fn at(&mut self, name: &SeatName, act: impl FnOnce(&mut Seat)) {
        if let Some(seat) = self.seats.get_mut(name) {
            act(seat);
        }
    }

    /// Acts on the seat that has this run. Events of runs that are over are ignored.
    fn of(&mut self, run: RunId, act: impl FnOnce(&mut Seat, &mut R)) {
        if let Some(seat) = self.seats.values_mut().find(|seat| seat.has(run)) {
            act(seat, &mut self.rng);
        }
    }
}

// === impl State ===

impl State {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Starting => "starting",
            Self::Replacing => "replacing",
            Self::Outdated => "outdated",
            Self::Waiting => "waiting",
            Self::GivenUp => "given_up",
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
            Self::Done => "done",
        }
    }
}

// === impl SeatName, RunId ===

impl fmt::Display for SeatName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.process, self.instance)
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
