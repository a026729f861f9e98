//! Decides which instances may get requests, from the outcome of earlier ones. Pure: owns no clock, socket or task.
//!
//! ```text
//!          failures in a row, or far more 5xx than the others
//!  closed ─────────────────────────────────────────────────► ejected ─ time is over, and wanted ─► probed
//!    ▲                                                          ▲ │◄─ no answer: twice as long ───────┘ │
//!    │ an answer                                      a failure │ │                                     │
//!    └─────────────────────── on trial: one request at a time ──┘ ◄──────────────── an answer ──────────┘
//! ```
//!
//! A slow request is not a failure: uploads and synchronisations take time. An instance that has requests but answers none
//! is probed, and counts as stalled only if the probe fails as well.

#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use gossamer_oci::PluginName;
use gossamer_wire::{Generation, NodeId};
use serde::Deserialize;

use window::Window;

/// The `[proxy.ejection]` table: when an instance is ejected, and for how long.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// An instance is ejected when this many requests in a row get no answer.
    pub failures_max: u32,
    /// The core probes an instance that has requests but has answered none for this long. If the probe fails, the
    /// instance gets only the requests that no other instance can take.
    pub stall_ms: u64,
    /// How long the first ejection of an instance lasts. Each further ejection lasts twice as long.
    pub first_ms: u64,
    /// How long an ejection lasts at most.
    pub longest_ms: u64,
    /// An instance is ejected as an outlier when this share of its answers is 5xx, and the other instances have less
    /// than half of that.
    pub errors_percent: u32,
    /// How many answers an instance must have given within ten seconds before it can count as an outlier.
    pub answers_min: u32,
}

/// One generation of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incarnation {
    pub node: NodeId,
    pub generation: Generation,
}

/// An event that affects the breakers.
#[derive(Clone, Debug)]
pub enum Input {
    /// A request is about to be sent to an instance of this plugin.
    Began(Incarnation, PluginName),
    /// A request has ended with this outcome.
    Ended(Incarnation, Outcome),
    /// A request could be sent to the instance.
    Wanted(Incarnation),
    /// A requested probe has finished.
    Probed { incarnation: Incarnation, is_alive: bool },
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// An answer below 500.
    Answered,
    /// An answer of 500 or above: the instance is alive, but may be worse than its peers.
    Erred,
    /// No answer: the instance was unreachable, closed the connection early or took too long.
    Failed,
    /// The client did not wait for the answer.
    Abandoned,
}

/// What to do in response to an input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The instance gets no requests for this long.
    Ejected { incarnation: Incarnation, plugin: PluginName, pause: Duration, cause: Cause },
    /// The instance must be probed.
    Probe(Incarnation),
    /// The instance gets requests as before.
    Restored { incarnation: Incarnation, plugin: PluginName },
}

/// Why an instance was ejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Failures,
    Outlier,
    Trial,
}

/// Whether an instance can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InstanceHealth {
    /// The instance answers, as far as is known.
    Well,
    /// The instance answers neither its requests nor a probe. It is used only when there is no other.
    Stalled,
    /// The instance gets no requests.
    Ejected,
}

/// The state of all instances that requests were sent to.
#[derive(Debug)]
pub struct Breakers {
    config: Config,
    known: HashMap<NodeId, Breaker>,
}

#[derive(Debug)]
struct Breaker {
    generation: Generation,
    plugin: PluginName,
    state: State,
    /// Ejections since the instance last returned to normal.
    ejections: u32,
    /// Requests that are waiting for an answer.
    waiting: u32,
    /// Since when the instance has answered nothing. `None` if no request is waiting.
    quiet_since: Option<Instant>,
    /// A probe is under way.
    is_probed: bool,
    /// The last probe failed, and the instance has answered nothing since.
    is_unresponsive: bool,
    /// A sidecar has answered the last probe that its program is silent.
    is_silent: bool,
    window: Window,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Closed { failures: u32 },
    Ejected { until: Instant },
    Trial { is_busy: bool },
}

/// After this many doublings, an ejection has reached the maximum in any case.
const DOUBLINGS_MAX: u32 = 16;

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        Self {
            failures_max: 5,
            stall_ms: 1_000,
            first_ms: 1_000,
            longest_ms: 10_000,
            errors_percent: 50,
            answers_min: 20,
        }
    }
}

impl Config {
    fn pause(&self, ejections: u32) -> Duration {
        gossamer_failure::backoff(
            Duration::from_millis(self.first_ms),
            Duration::from_millis(self.longest_ms),
            ejections.min(DOUBLINGS_MAX),
        )
    }

    pub(super) fn stall(&self) -> Duration {
        Duration::from_millis(self.stall_ms)
    }
}

// === impl Breakers ===

impl Breakers {
    pub fn new(config: Config) -> Self {
        Self { config, known: HashMap::new() }
    }

    /// The standing of `incarnation`. An instance that has not been used counts as healthy.
    pub fn standing(&self, incarnation: Incarnation) -> InstanceHealth {
        let known =
            self.known.get(&incarnation.node).filter(|breaker| breaker.generation == incarnation.generation);
        known.map_or(InstanceHealth::Well, Breaker::standing)
    }

    /// Processes one input and returns the resulting actions.
    pub fn handle(&mut self, input: Input, now: Instant) -> Vec<Output> {
        match input {
            Input::Began(incarnation, plugin) => {
                self.began(incarnation, plugin, now);
                Vec::new()
            }
            Input::Ended(incarnation, outcome) => self.ended(incarnation, outcome, now),
            Input::Wanted(incarnation) => self.wanted(incarnation, now),
            Input::Probed { incarnation, is_alive } => self.probed(incarnation, is_alive, now),
        }
    }

    /// Precedes [`Input::Probed`]. Such an instance is stalled, but clients that give up on it do not eject it.
    pub(super) fn note_silence(&mut self, incarnation: Incarnation, is_silent: bool) {
        if let Some(breaker) = self.of(incarnation) {
            breaker.is_silent = is_silent;
        }
    }

    /// Removes every node that is not in `live`.
    pub fn retain(&mut self, live: &BTreeSet<NodeId>) {
        self.known.retain(|node, _| live.contains(node));
    }

    /// A new generation of a node starts without a history.
    fn began(&mut self, incarnation: Incarnation, plugin: PluginName, now: Instant) {
        let fresh = || Breaker::new(incarnation.generation, plugin.clone(), now);
        let breaker = self.known.entry(incarnation.node).or_insert_with(fresh);
        if breaker.generation < incarnation.generation {
            *breaker = fresh();
        }
        if breaker.generation == incarnation.generation {
            breaker.began(now);
        }
    }

    fn ended(&mut self, incarnation: Incarnation, outcome: Outcome, now: Instant) -> Vec<Output> {
        let Some(breaker) = self.of(incarnation) else { return Vec::new() };
        breaker.waiting = breaker.waiting.saturating_sub(1);
        match outcome {
            Outcome::Answered => breaker.answered(incarnation, false, now),
            Outcome::Erred => {
                let restored = breaker.answered(incarnation, true, now);
                if self.is_outlier(incarnation, now) {
                    self.eject(incarnation, Cause::Outlier, now)
                } else {
                    restored
                }
            }
            // The client gave up on an instance that does not even answer probes.
            Outcome::Abandoned if !breaker.is_unresponsive => {
                breaker.let_go();
                Vec::new()
            }
            Outcome::Failed | Outcome::Abandoned => self.failed(incarnation, now),
        }
    }

    fn failed(&mut self, incarnation: Incarnation, now: Instant) -> Vec<Output> {
        let failures_max = self.config.failures_max.max(1);
        let Some(breaker) = self.of(incarnation) else { return Vec::new() };
        let cause = match &mut breaker.state {
            State::Closed { failures } => {
                *failures = failures.saturating_add(1);
                (*failures >= failures_max).then_some(Cause::Failures)
            }
            State::Trial { .. } => Some(Cause::Trial),
            State::Ejected { .. } => None,
        };
        cause.map(|cause| self.eject(incarnation, cause, now)).unwrap_or_default()
    }

    fn eject(&mut self, incarnation: Incarnation, cause: Cause, now: Instant) -> Vec<Output> {
        let config = self.config.clone();
        let Some(breaker) = self.of(incarnation) else { return Vec::new() };
        let pause = config.pause(breaker.ejections);
        breaker.ejections = breaker.ejections.saturating_add(1);
        breaker.state = State::Ejected { until: now + pause };
        breaker.window = Window::new(now);
        vec![Output::Ejected { incarnation, plugin: breaker.plugin.clone(), pause, cause }]
    }

    fn wanted(&mut self, incarnation: Incarnation, now: Instant) -> Vec<Output> {
        let stall = self.config.stall();
        let Some(breaker) = self.of(incarnation) else { return Vec::new() };
        if breaker.is_probed || !breaker.needs_probe(stall, now) {
            return Vec::new();
        }
        breaker.is_probed = true;
        vec![Output::Probe(incarnation)]
    }

    fn probed(&mut self, incarnation: Incarnation, is_alive: bool, now: Instant) -> Vec<Output> {
        let config = self.config.clone();
        let Some(breaker) = self.of(incarnation) else { return Vec::new() };
        if !std::mem::take(&mut breaker.is_probed) {
            return Vec::new();
        }
        breaker.is_unresponsive = !is_alive;
        breaker.quiet_since =
            (breaker.is_unresponsive || breaker.is_silent || breaker.waiting > 0).then_some(now);
        match breaker.state {
            State::Ejected { until } if until <= now && is_alive => {
                breaker.state = State::Trial { is_busy: false };
            }
            State::Ejected { until } if until <= now => {
                let pause = config.pause(breaker.ejections);
                breaker.ejections = breaker.ejections.saturating_add(1);
                breaker.state = State::Ejected { until: now + pause };
            }
            // The trial request is merely slow: let others in, but eject it again at the first failure.
            State::Trial { is_busy: true } if is_alive => {
                breaker.state = State::Closed { failures: config.failures_max.saturating_sub(1) };
            }
            State::Ejected { .. } | State::Trial { .. } | State::Closed { .. } => {}
        }
        Vec::new()
    }

    /// Whether the instance has far more errors than its peers while most of those still take requests. Errors that all
    /// instances have are the plugin's fault, and no reason to prefer one instance.
    fn is_outlier(&self, incarnation: Incarnation, now: Instant) -> bool {
        let Some(suspect) = self.known.get(&incarnation.node) else { return false };
        let Some(errors) = suspect.window.errors_percent(self.config.answers_min, now) else { return false };
        let peers: Vec<&Breaker> = self
            .known
            .iter()
            .filter(|(node, breaker)| **node != incarnation.node && breaker.plugin == suspect.plugin)
            .map(|(_, breaker)| breaker)
            .collect();
        let well = peers.iter().filter(|peer| matches!(peer.state, State::Closed { .. })).count();
        let others = Window::together(peers.iter().map(|peer| &peer.window), now);
        let others = others.and_then(|window| window.errors_percent(1, now));
        matches!(suspect.state, State::Closed { .. })
            && errors >= self.config.errors_percent
            && well * 2 > peers.len()
            && others.is_some_and(|others| others * 2 < errors)
    }

    fn of(&mut self, incarnation: Incarnation) -> Option<&mut Breaker> {
        self.known.get_mut(&incarnation.node).filter(|breaker| breaker.generation == incarnation.generation)
    }
}

// === impl Breaker ===

impl Breaker {
    fn new(generation: Generation, plugin: PluginName, now: Instant) -> Self {
        let state = State::Closed { failures: 0 };
        Self {
            generation,
            plugin,
            state,
            ejections: 0,
            waiting: 0,
            quiet_since: None,
            is_probed: false,
            is_unresponsive: false,
            is_silent: false,
            window: Window::new(now),
        }
    }

    fn standing(&self) -> InstanceHealth {
        match self.state {
            State::Ejected { .. } | State::Trial { is_busy: true } => InstanceHealth::Ejected,
            State::Closed { .. } | State::Trial { is_busy: false }
                if self.is_unresponsive || self.is_silent =>
            {
                InstanceHealth::Stalled
            }
            State::Closed { .. } | State::Trial { is_busy: false } => InstanceHealth::Well,
        }
    }

    /// Whether the instance should be probed before it is used.
    fn needs_probe(&self, stall: Duration, now: Instant) -> bool {
        match self.state {
            State::Ejected { until } => until <= now,
            State::Closed { .. } | State::Trial { .. } => {
                self.quiet_since.is_some_and(|since| now.duration_since(since) >= stall)
            }
        }
    }

    fn began(&mut self, now: Instant) {
        self.quiet_since.get_or_insert(now);
        self.waiting = self.waiting.saturating_add(1);
        if let State::Trial { is_busy } = &mut self.state {
            *is_busy = true;
        }
    }

    /// An answer shows that the instance is alive. An answer to a request from before the ejection does not end the
    /// ejection.
    fn answered(&mut self, incarnation: Incarnation, is_error: bool, now: Instant) -> Vec<Output> {
        self.quiet_since = (self.waiting > 0).then_some(now);
        (self.is_unresponsive, self.is_silent) = (false, false);
        self.window.count(is_error, now);
        match self.state {
            State::Closed { .. } => {
                self.state = State::Closed { failures: 0 };
                self.ejections = 0;
                Vec::new()
            }
            State::Trial { .. } => {
                self.state = State::Closed { failures: 0 };
                self.ejections = 0;
                vec![Output::Restored { incarnation, plugin: self.plugin.clone() }]
            }
            State::Ejected { .. } => Vec::new(),
        }
    }

    fn let_go(&mut self) {
        if let State::Trial { is_busy } = &mut self.state {
            *is_busy = false;
        }
    }
}
