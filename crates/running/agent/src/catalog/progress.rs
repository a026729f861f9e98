//! Decides what an agent runs of each plugin in the catalog, and how far that has come. Pure.
//!
//! Settings that do not start give way to those that have served before, without any help from a core or a command.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use gossamer_oci::PluginName;
use gossamer_oci::refusal::words;
use gossamer_wire::agent_status::{AssignmentState, AssignmentStatus};
use gossamer_wire::assignment::{Assignment, Assignments};

use crate::report::Entry;
use crate::supervision::State;

/// One failure may be bad luck, such as a port that another process has taken first.
const FAILURES_MAX: u32 = 2;

/// A failure that takes this long is no bad luck, and an instance with state would be away as long again.
const SLOW_FAILURE: Duration = Duration::from_secs(45);

/// For how long a plugin may wait for what a core withholds. A core that has just started can refuse it for a moment.
const BLOCKED_MAX: Duration = Duration::from_secs(6);

/// The pauses between attempts to fetch and load a plugin: while it may still be a hiccup, and after that.
const RETRY_SOON: Duration = Duration::from_secs(2);
const RETRY_LATER: Duration = Duration::from_secs(30);

/// How far the instances of a process are with the revision that is wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Absent,
    Overridden,
    Changing(Option<String>),
    /// An instance has failed once.
    Retrying(String),
    /// It waits for something that others must give it.
    Blocked(String),
    Failed(String),
    Trial,
    Serving,
}

/// One plugin of the catalog.
#[derive(Clone, Debug, Default)]
pub(super) struct Followed {
    /// The catalog that has assigned it. No other one can take it away.
    pub(super) catalog: String,
    /// None once it is no longer assigned.
    wanted: Option<Assignment>,
    /// What the supervision runs.
    pub(super) adopted: Option<Assignment>,
    /// The last assignment that all instances have served.
    pub(super) served: Option<Assignment>,
    attempt: Attempt,
    is_outdated: bool,
    /// Whether what is stored of it is behind.
    has_changed: bool,
}

/// What is known of the way to the wanted assignment.
#[derive(Clone, Debug, Default)]
struct Attempt {
    /// Why it could not be adopted, and when that is tried again.
    obstacle: Option<(String, Instant)>,
    blocked_since: Option<Instant>,
    changing_since: Option<Instant>,
    /// Why it was given up for what has served.
    failure: Option<String>,
    /// What becomes of a canary is for the cores to decide.
    was_trial: bool,
}

/// Takes the answers of the cores. Of those that share a catalog, the first counts.
pub(super) fn learn(plugins: &mut BTreeMap<PluginName, Followed>, answers: Vec<Assignments>) {
    let mut heard = BTreeSet::new();
    let mut assigned = BTreeMap::new();
    for Assignments { catalog, plugins } in answers {
        if heard.insert(catalog.clone()) {
            for assignment in plugins {
                assigned.entry(assignment.plugin.clone()).or_insert((catalog.clone(), assignment));
            }
        }
    }
    for (name, followed) in plugins.iter_mut() {
        if heard.contains(&followed.catalog) && !assigned.contains_key(name) {
            followed.unassign();
        }
    }
    for (name, (catalog, assignment)) in assigned {
        plugins.entry(name).or_default().assign(catalog, assignment);
    }
}

// === impl Progress ===

impl Progress {
    /// `has_other_runs` says that some run of the process is still starting or draining, and `is_trial` that a pin
    /// keeps some instances at their version.
    pub(crate) fn of(entries: &[&Entry], has_other_runs: bool, is_trial: bool) -> Self {
        let open: Vec<_> = entries.iter().filter(|entry| !is_done(entry)).collect();
        let reason = |entry: &Entry| {
            let reason = entry.reason.as_deref().or(entry.status.as_deref()).unwrap_or("it does not start");
            format!("{}: {reason}", entry.seat)
        };
        if let Some(entry) = open.iter().find(|entry| has_failed(entry)) {
            Self::Failed(reason(entry))
        } else if let Some(entry) = open.iter().find(|entry| is_blocked(entry)) {
            Self::Blocked(reason(entry))
        } else if let Some(entry) =
            open.iter().find(|entry| entry.failures > 0 && entry.state != State::Stopping)
        {
            Self::Retrying(reason(entry))
        } else if !open.is_empty() || has_other_runs {
            Self::Changing(open.iter().find(|entry| entry.reason.is_some()).map(|entry| reason(entry)))
        } else if entries.is_empty() {
            Self::Absent
        } else if entries.iter().all(|entry| entry.state != State::Running) {
            Self::Failed("it was stopped with `gossamer agent stop`".to_owned())
        } else if is_trial {
            Self::Trial
        } else {
            Self::Serving
        }
    }
}

fn is_done(entry: &Entry) -> bool {
    (entry.state == State::Running && entry.revision == entry.wanted) || entry.state == State::Stopped
}

fn has_failed(entry: &Entry) -> bool {
    entry.state != State::Stopping
        && (entry.failures >= FAILURES_MAX || matches!(entry.state, State::GivenUp | State::Outdated))
}

/// Whether the cores refuse it, or it pauses without having failed, as for a token.
fn is_blocked(entry: &Entry) -> bool {
    let Some(reason) = &entry.reason else { return false };
    let is_paused = matches!(entry.state, State::Waiting | State::Running);
    words::is_refused_status(reason) || (is_paused && entry.failures == 0)
}

// === impl Followed ===

impl Followed {
    /// As the last agent has stored it.
    pub(super) fn resumed(catalog: String, adopted: Option<Assignment>, served: Option<Assignment>) -> Self {
        Self { catalog, wanted: adopted.clone(), adopted, served, has_changed: true, ..Self::default() }
    }

    fn assign(&mut self, catalog: String, mut assignment: Assignment) {
        // A core that has just joined cannot open secrets yet.
        for (name, secret) in assignment.secrets.iter_mut().filter(|(_, secret)| secret.value.is_none()) {
            let known = self.wanted.as_ref().and_then(|wanted| wanted.secrets.get(name));
            secret.value = known.filter(|known| known.id == secret.id).and_then(|known| known.value.clone());
        }
        self.has_changed |= self.catalog != catalog;
        self.catalog = catalog;
        self.want(Some(assignment));
    }

    pub(super) fn unassign(&mut self) {
        self.want(None);
    }

    fn want(&mut self, wanted: Option<Assignment>) {
        if self.wanted != wanted {
            self.wanted = wanted;
            self.attempt = Attempt::default();
        }
    }

    /// The agent's own configuration has changed.
    pub(super) fn load_again(&mut self) {
        self.is_outdated = true;
    }

    /// What the supervision should run.
    pub(super) fn target(&self) -> Option<&Assignment> {
        if self.attempt.failure.is_some() { self.served.as_ref() } else { self.wanted.as_ref() }
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        let is_paused = self.attempt.obstacle.as_ref().is_some_and(|(_, until)| now < *until);
        !is_paused && (self.is_outdated || self.target() != self.adopted.as_ref())
    }

    pub(super) fn adopt(&mut self, target: Option<Assignment>) {
        self.adopted = target;
        self.attempt.obstacle = None;
        self.is_outdated = false;
        self.has_changed = true;
    }

    pub(super) fn obstruct(&mut self, reason: String, now: Instant) {
        let pause = if self.is_blocked_for_long(now) { RETRY_LATER } else { RETRY_SOON };
        self.attempt.obstacle = Some((reason, now + pause));
    }

    /// Whether it must be stored again.
    pub(super) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// Returns what to tell the cores, or none if nothing is left of the plugin. Without cores nothing can get ready,
    /// so a failure then says nothing about the plugin.
    pub(super) fn observe(
        &mut self,
        plugin: &PluginName,
        progress: Progress,
        has_cores: bool,
        now: Instant,
    ) -> Option<AssignmentStatus> {
        let Some(revision) = self.wanted.as_ref().map(|wanted| wanted.revision) else {
            let is_gone =
                self.adopted.is_none() && matches!(progress, Progress::Absent | Progress::Overridden);
            self.has_changed |= is_gone;
            let state = AssignmentState::Stopping;
            return (!is_gone).then(|| AssignmentStatus {
                plugin: plugin.clone(),
                revision: 0,
                state,
                reason: None,
            });
        };
        let progress = match (&self.attempt.failure, &self.attempt.obstacle) {
            (Some(failure), _) => Progress::Failed(failure.clone()),
            (None, Some((obstacle, _))) if progress != Progress::Overridden => {
                Progress::Blocked(obstacle.clone())
            }
            (None, _) => progress,
        };
        let (state, reason) = self.judge(progress, has_cores, now);
        Some(AssignmentStatus { plugin: plugin.clone(), revision, state, reason })
    }

    fn judge(
        &mut self,
        progress: Progress,
        has_cores: bool,
        now: Instant,
    ) -> (AssignmentState, Option<String>) {
        if has_cores && matches!(progress, Progress::Blocked(_)) {
            self.attempt.blocked_since.get_or_insert(now);
        } else {
            self.attempt.blocked_since = None;
        }
        let since = self.attempt.changing_since.take().unwrap_or(now);
        let is_changing = matches!(progress, Progress::Changing(_) | Progress::Retrying(_));
        self.attempt.changing_since = (has_cores && is_changing).then_some(since);
        match progress {
            Progress::Retrying(reason) if now.saturating_duration_since(since) < SLOW_FAILURE => {
                (AssignmentState::Starting, Some(reason))
            }
            Progress::Overridden => (AssignmentState::Overridden, None),
            Progress::Absent => (AssignmentState::Starting, None),
            Progress::Changing(reason) => (AssignmentState::Starting, reason),
            Progress::Blocked(reason) if !self.is_blocked_for_long(now) => {
                (AssignmentState::Starting, Some(reason))
            }
            Progress::Blocked(reason) | Progress::Retrying(reason) | Progress::Failed(reason) => {
                if has_cores && self.can_go_back() {
                    self.attempt.failure = Some(reason.clone());
                }
                (AssignmentState::Failed, Some(reason))
            }
            Progress::Trial => {
                self.attempt.was_trial = true;
                (AssignmentState::Trial, None)
            }
            Progress::Serving => {
                self.has_changed |= self.served != self.adopted;
                self.served.clone_from(&self.adopted);
                (AssignmentState::Serving, None)
            }
        }
    }

    fn is_blocked_for_long(&self, now: Instant) -> bool {
        self.attempt.blocked_since.is_some_and(|since| now.saturating_duration_since(since) >= BLOCKED_MAX)
    }

    /// Settings that have served are never left for older ones, which may not understand the plugin's state.
    fn can_go_back(&self) -> bool {
        let (Some(served), Some(wanted)) = (&self.served, &self.wanted) else { return false };
        let is_other = *served != Assignment { revision: served.revision, ..wanted.clone() };
        is_other && self.adopted == self.wanted && !self.attempt.was_trial
    }
}
