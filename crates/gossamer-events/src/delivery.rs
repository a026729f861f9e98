//! The delivery core: decides which event is delivered to which plugin next.
//!
//! Each pair of plugin and repository is a [`Lane`]. Within a lane, events are delivered in commit order, one at a
//! time or as one [run](Delivery::following), at least once.
//! Lanes are independent and take turns. A lane keeps only the sequences of its next few events,
//! and a plugin only a limited number of lanes: the rest stays in the log and is read again.
//!
//! ```text
//!             Scan/Scanned                    Load/Loaded (what the window had no room for)
//!   log ─────────────────────► position      ┌───────────┐
//!                              of a plugin   ▼           │
//!                                  └──────► lane: window of sequences
//!                                            │ Deliver ► Acknowledged ► Commit ► Committed
//!                                            │         ► Failed ► backoff ► Deliver
//!                                            └                   ► Park ► Parked
//! ```
//!
//! The state that survives a restart is in the log: a cursor per lane, and per plugin a low-water mark, up to which
//! every event was delivered or was not meant for it. After a restart, the log is scanned for each plugin from its
//! mark, skipping what the lane cursors cover. At most the events in flight are redelivered, and per lane the
//! [`Config::ahead_max`] acknowledged events, and the last run, whose cursor was not durable yet.
//!
//! This module has no clock, socket or task. The shell performs each [`Output`], and answers each one that requires it
//! with exactly one [`Input`].

mod backoff;
mod config;
mod due;
mod lane;
mod low_water;
mod messages;
mod passed;
mod policy;
mod scanner;
mod subscriber;
mod timers;

use std::collections::BTreeMap;
use std::time::Instant;

use rand::Rng;

pub use self::config::Config;
pub use self::messages::{Failure, Input, Output, Parking, Progress, RoutedHead};
#[doc(hidden)]
pub use self::passed::Passed;
pub use self::policy::{FailurePolicy, GivenUp};
use self::scanner::Scanner;
use self::subscriber::{FailedAttempt, Subscriber};
use self::timers::{Timer, Timers};
use crate::{Cursors, Lane, Sequence, SubscriberName};

/// Decides which event is delivered to which plugin next, as far as one core knows.
#[derive(Debug)]
pub struct Delivery<R> {
    subscribers: BTreeMap<SubscriberName, Subscriber>,
    scanner: Scanner,
    /// The last known end of the log.
    head: Sequence,
    context: Context<R>,
}

/// What the parts of the core share: configuration, random numbers, timers and outputs.
#[derive(Debug)]
struct Context<R> {
    config: Config,
    rng: R,
    timers: Timers,
    outbox: Vec<Output>,
    stopping: Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stopping {
    No,
    /// Waiting for the deliveries in flight.
    Asked,
    Done,
}

// === impl Delivery ===

impl<R: Rng> Delivery<R> {
    pub fn new(config: Config, rng: R) -> Self {
        Self {
            subscribers: BTreeMap::new(),
            scanner: Scanner::default(),
            head: Sequence::ZERO,
            context: Context {
                config: config.clamped(),
                rng,
                timers: Timers::default(),
                outbox: Vec::new(),
                stopping: Stopping::No,
            },
        }
    }

    /// Processes one input and returns everything that follows from it. `now` must never go backwards.
    pub fn handle(&mut self, input: Input, now: Instant) -> impl Iterator<Item = Output> + '_ {
        self.take(input, now);
        for subscriber in self.subscribers.values_mut() {
            subscriber.find_due(&mut self.context);
        }
        self.scan();
        self.finish_stopping();
        if let Some(deadline) = self.context.timers.changed() {
            self.context.outbox.push(Output::WakeAt(deadline));
        }
        self.context.outbox.drain(..)
    }

    /// The events that the shell may send together with the one of [`Output::Deliver`], if the receiver stores such a
    /// run in order.
    pub fn following(&self, lane: &Lane) -> Vec<Sequence> {
        self.subscribers.get(&lane.subscriber).map(|one| one.following(&lane.repository)).unwrap_or_default()
    }

    /// Notes that the receiver has stored `sequence` and the first of the [`following`](Self::following) events. Returns
    /// the event to name in [`Input::Acknowledged`], which must come next for this lane.
    pub fn stored_run(&mut self, lane: &Lane, sequence: Sequence, following: &[Sequence]) -> Sequence {
        self.subscribers
            .get_mut(&lane.subscriber)
            .map_or(sequence, |one| one.passed_on(lane, sequence, following))
    }

    /// How far each lane of the subscriber has come, which the cursors in the log may not show yet.
    #[doc(hidden)]
    pub fn passed(&self, subscriber: &SubscriberName) -> Passed {
        self.subscribers.get(subscriber).map(Subscriber::lanes_passed).unwrap_or_default()
    }

    /// The progress of each plugin, for metrics and operators.
    pub fn progress(&self) -> impl Iterator<Item = Progress> + '_ {
        self.subscribers.values().map(|one| one.progress(self.head))
    }

    fn take(&mut self, input: Input, now: Instant) {
        match input {
            Input::Started { subscriber, cursors, policy } => self.start(subscriber, cursors, policy),
            Input::PolicyChanged { subscriber, policy } => {
                self.with(&subscriber, |one, _| one.set_policy(policy))
            }
            Input::Ended { subscriber } => drop(self.subscribers.remove(&subscriber)),
            Input::Attached { subscriber } => self.with(&subscriber, |one, cx| one.attach(cx)),
            Input::Detached { subscriber } => self.with(&subscriber, |one, _| one.detach()),
            Input::Appended { head } => self.head = self.head.max(head),
            Input::Redriven { subscriber } => self.with(&subscriber, |one, _| one.redriven()),
            Input::RedrivenIn { lane } => self.on_lane(&lane, |one, cx| one.redriven_in(cx, &lane)),
            Input::GivenUp { lane } => self.on_lane(&lane, |one, cx| one.given_up(cx, &lane)),
            Input::DueFound { subscriber, repositories } => self.with(&subscriber, |one, cx| {
                one.due_found(cx, &repositories);
            }),
            Input::DueNotFound { subscriber } => {
                self.with(&subscriber, |one, cx| one.due_not_found(cx, now));
            }
            Input::DueLoaded { lane, letters } => {
                self.on_lane(&lane, |one, cx| one.due_loaded(cx, &lane, &letters));
            }
            Input::DueNotLoaded { lane } => {
                self.on_lane(&lane, |one, cx| one.due_not_loaded(cx, &lane, now));
            }
            Input::Scanned { heads } => self.scanned(&heads, now),
            Input::ScanFailed => self.scanner.failed(&mut self.context, now),
            Input::Loaded { lane, heads } => {
                self.on_lane(&lane, |one, cx| one.loaded(cx, &lane, &heads));
            }
            Input::LoadFailed { lane } => {
                self.on_lane(&lane, |one, cx| one.load_failed(cx, &lane, now));
            }
            Input::Acknowledged { lane, sequence } => {
                self.on_lane(&lane, |one, cx| one.acknowledged(cx, &lane, sequence, now));
            }
            Input::Failed { lane, sequence, failure } => self.on_lane(&lane, |one, cx| {
                one.failed(cx, FailedAttempt { lane: &lane, sequence, failure }, now);
            }),
            Input::Returned { lane, sequence } => {
                self.on_lane(&lane, |one, cx| one.returned(cx, &lane, sequence));
            }
            Input::Settled { lane, sequence } => {
                self.on_lane(&lane, |one, cx| one.settled(cx, &lane, sequence));
            }
            Input::SettleFailed { lane, sequence } => {
                self.on_lane(&lane, |one, cx| one.settle_failed(cx, &lane, sequence, now));
            }
            Input::Parked { lane, sequence } => {
                self.on_lane(&lane, |one, cx| one.parked(cx, &lane, sequence, now));
            }
            Input::ParkFailed { lane, sequence } => {
                self.on_lane(&lane, |one, cx| one.park_failed(cx, &lane, sequence, now));
            }
            Input::Committed { lane } => self.on_lane(&lane, |one, cx| one.committed(cx, &lane)),
            Input::CommitFailed { lane } => {
                self.on_lane(&lane, |one, cx| one.commit_failed(cx, &lane, now));
            }
            Input::CommittedLow { subscriber } => self.with(&subscriber, |one, _| one.committed_low()),
            Input::CommitLowFailed { subscriber } => {
                self.with(&subscriber, |one, cx| one.commit_low_failed(cx, now));
            }
            Input::Tick => self.tick(now),
            Input::Stop => self.stop(),
        }
    }

    fn start(&mut self, subscriber: SubscriberName, cursors: Cursors, policy: FailurePolicy) {
        let name = subscriber.clone();
        self.subscribers.entry(subscriber).or_insert_with(|| Subscriber::new(name, cursors, policy));
    }

    fn with(&mut self, subscriber: &SubscriberName, act: impl FnOnce(&mut Subscriber, &mut Context<R>)) {
        if let Some(subscriber) = self.subscribers.get_mut(subscriber) {
            act(subscriber, &mut self.context);
        }
    }

    /// Like `with`, and then lets the plugin's lanes continue.
    fn on_lane(&mut self, lane: &Lane, act: impl FnOnce(&mut Subscriber, &mut Context<R>)) {
        self.with(&lane.subscriber, |subscriber, context| {
            act(subscriber, context);
            subscriber.dispatch(context);
        });
    }

    fn tick(&mut self, now: Instant) {
        while let Some(timer) = self.context.timers.pop(now) {
            match timer {
                Timer::Retry(lane) => self.on_lane(&lane, |one, cx| one.retry(cx, &lane)),
                Timer::Recommit(lane) => self.on_lane(&lane, |one, cx| one.recommit(cx, &lane)),
                Timer::CommitLow(subscriber) => self.with(&subscriber, |one, cx| one.commit_low(cx, now)),
                Timer::FindDue(subscriber) => self.with(&subscriber, |one, _| one.find_due_again()),
                Timer::Scan => self.scanner.retry(),
            }
        }
    }

    // === Reading the log ===

    fn scan(&mut self) {
        if self.context.stopping != Stopping::No {
            return;
        }
        let limit = self.context.config.scan_limit;
        let hungry = self.subscribers.iter().filter_map(|(name, subscriber)| {
            let position = subscriber.position();
            let wants = position < self.head && subscriber.has_room(&self.context.config, limit);
            wants.then_some((name, position))
        });
        if let Some(after) = self.scanner.next(hungry, self.head) {
            self.context.outbox.push(Output::Scan { after, limit });
        }
    }

    /// Moves every plugin positioned within the part that was read to its end.
    fn scanned(&mut self, heads: &[RoutedHead], now: Instant) {
        let limit = self.context.config.scan_limit;
        let Some((after, through)) = self.scanner.finished(heads, limit) else {
            return;
        };
        for subscriber in self.subscribers.values_mut() {
            let within = (after..through).contains(&subscriber.position());
            if within && subscriber.has_room(&self.context.config, limit) {
                subscriber.scanned(&mut self.context, heads, through, now);
                subscriber.dispatch(&mut self.context);
            }
        }
    }

    // === Stopping ===

    fn stop(&mut self) {
        if self.context.stopping == Stopping::No {
            self.context.stopping = Stopping::Asked;
        }
    }

    /// Writes the low-water marks once nothing is in flight, and then stops.
    fn finish_stopping(&mut self) {
        let is_quiet = |one: &Self| one.subscribers.values().all(Subscriber::is_quiet);
        if self.context.stopping != Stopping::Asked || !is_quiet(self) {
            return;
        }
        for subscriber in self.subscribers.values_mut() {
            subscriber.commit_last_low(&mut self.context);
        }
        if is_quiet(self) {
            self.context.stopping = Stopping::Done;
            self.context.outbox.push(Output::Stopped);
        }
    }
}

#[cfg(test)]
mod tests;
