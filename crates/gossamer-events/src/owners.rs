//! The ownership core: delivers to one instance of a plugin at a time, and to a new one only after the old one has
//! stopped.
//!
//! [`Delivery`](crate::delivery::Delivery) decides what is delivered next in a lane; this module decides to whom, and
//! when. Each [`Holding`] has one owner, recorded in the log with a fence. Before an owner receives its first event, it
//! is told that it is the owner (START, with the fence). When the owner changes:
//!
//! 1. No new delivery is released, and those in flight finish.
//! 2. The old owner is told to stop (STOP), and must confirm that it has finished or be gone.
//! 3. The change is recorded, and the new owner is told.
//!
//! ```text
//!   Asked ► Find ► Found ┬ owner is who it should be ─────────────────────► Start ► Started ► Release
//!                        └ owner is another ► (in flight ends) ► Stop ► Stopped ► Claim ► Claimed ┘
//!                                                          └ it is gone ──────────┘
//! ```
//!
//! This module has no clock, socket or task. The shell performs each [`Output`], and answers each one that requires it
//! with exactly one [`Input`]. When a step fails, the waiting deliveries are refused, and their lanes ask again after a
//! pause. After a failed STOP there may be no lane to ask, although the instance has stopped handling its events:
//! [`Output::Remind`] covers that case.

use std::collections::BTreeMap;

use crate::delivery::Failure;
use crate::{Holding, Lane, Owner, Ownership, Sequence, SubscriberName};

/// One run of an instance. After a restart, the instance no longer knows what it was told before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seat {
    pub owner: Owner,
    /// Counts the starts of the process.
    pub life: u64,
}

/// A snapshot of the present instances, which determines who should own what.
pub trait Seats {
    /// The instance that should own the holding; `None` if there is no instance.
    fn wanted(&self, holding: &Holding) -> Option<Seat>;

    /// The present run of an instance; `None` if it is gone and the shell does not answer its STOP for it.
    fn seat(&self, holding: &Holding, owner: Owner) -> Option<Seat>;
}

/// Inputs of the ownership core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// This delivery is ready to be sent.
    Asked { lane: Lane, sequence: Sequence },
    /// A released delivery has finished, successfully or not.
    Done { lane: Lane },
    /// The instance replied that it does not know that it is the owner.
    Disowned { lane: Lane },
    /// The answer to [`Output::Find`].
    Found { holding: Holding, ownership: Option<Ownership> },
    /// The answer to [`Output::Stop`]: the old owner has finished with everything that was delivered to it. What it had
    /// not handled is due again.
    Stopped { holding: Holding },
    /// The answer to [`Output::Claim`]: the current owner.
    Claimed { ownership: Ownership },
    /// The answer to [`Output::Start`].
    Started { holding: Holding, seat: Seat },
    /// The answer to any of these if it failed.
    Failed { holding: Holding, failure: Failure },
    /// The log has an owner for this holding. Relevant if another instance should own it.
    Known { ownership: Ownership },
    /// The set of instances has changed.
    Changed,
    /// Another core delivers to the subscriber from now on and may change its owners, so everything known about them
    /// here is discarded.
    Ended { subscriber: SubscriberName },
}

/// What the shell has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Read the current owner. Answer: `Found` or `Failed`.
    Find { holding: Holding },
    /// Tell the instance that it is no longer the owner, and wait until it confirms that it has finished. Answer:
    /// `Stopped` or `Failed`.
    Stop { holding: Holding, seat: Seat, fence: u64 },
    /// Make this instance the owner if the fence is unchanged. Answer: `Claimed` or `Failed`.
    Claim { holding: Holding, owner: Owner, fence: u64 },
    /// Tell the instance that it is the owner. Answer: `Started` or `Failed`.
    Start { holding: Holding, seat: Seat, fence: u64 },
    /// Send the delivery to this instance. Answer: `Done`, before or after `Disowned`.
    Release { lane: Lane, sequence: Sequence, seat: Seat, fence: u64 },
    /// The delivery was not sent; its lane has to decide again what comes next.
    Return { lane: Lane, sequence: Sequence },
    /// The delivery was not sent, for this reason.
    Refuse { lane: Lane, sequence: Sequence, failure: Failure },
    /// Send `Changed` after a pause: an instance may have stopped handling events that no lane will ask about. One
    /// `Changed` answers all earlier `Remind`s.
    Remind,
}

/// Who owns what, as far as this core knows.
#[derive(Debug, Default)]
pub struct Owners {
    holdings: BTreeMap<Holding, State>,
    /// The number of idle holdings to keep, so that they need not be found and started again.
    kept_max: usize,
    outbox: Vec<Output>,
}

/// A holding that is in use, or was recently.
#[derive(Debug, Default)]
struct State {
    ownership: Option<Ownership>,
    step: Step,
    /// The instance that was told that it is the owner, with the current fence.
    started: Option<Seat>,
    /// The owner must be told at once, without waiting for the next delivery: because it is new, and has to take over
    /// what depends on ownership; or because it was told to stop and may have given up events, but remains the owner.
    must_start: bool,
    in_flight: usize,
    /// Deliveries that are ready to be sent.
    waiting: Vec<(Lane, Sequence)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// The owner is not known.
    #[default]
    Unknown,
    Finding,
    Idle,
    Stopping,
    Claiming,
    Starting,
}

// === impl Input ===

impl Input {
    /// The subscriber that the input is about, if it is about one.
    pub fn subscriber(&self) -> Option<&SubscriberName> {
        match self {
            Self::Asked { lane, .. } | Self::Done { lane } | Self::Disowned { lane } => {
                Some(&lane.subscriber)
            }
            Self::Found { holding, .. }
            | Self::Stopped { holding }
            | Self::Started { holding, .. }
            | Self::Failed { holding, .. } => Some(&holding.subscriber),
            Self::Claimed { ownership } | Self::Known { ownership } => Some(&ownership.holding.subscriber),
            Self::Ended { subscriber } => Some(subscriber),
            Self::Changed => None,
        }
    }
}

// === impl Owners ===

impl Owners {
    pub fn new(kept_max: usize) -> Self {
        Self { kept_max, ..Self::default() }
    }

    /// Processes one input and returns everything that follows from it.
    pub fn handle(&mut self, input: Input, seats: &impl Seats) -> impl Iterator<Item = Output> + '_ {
        match input {
            Input::Asked { lane, sequence } => {
                let holding = holding(&lane);
                self.holdings.entry(holding.clone()).or_default().waiting.push((lane, sequence));
                self.advance(&holding, seats);
            }
            Input::Done { lane } => self.on(&holding(&lane), seats, |state, _| {
                state.in_flight = state.in_flight.saturating_sub(1);
            }),
            Input::Disowned { lane } => self.on(&holding(&lane), seats, |state, _| state.started = None),
            Input::Found { holding, ownership } => self.on(&holding, seats, |state, _| {
                if state.step == Step::Finding {
                    state.step = Step::Idle;
                    state.ownership = ownership;
                }
            }),
            Input::Stopped { holding } => self.stopped(&holding, seats),
            Input::Claimed { ownership } => {
                let holding = ownership.holding.clone();
                self.on(&holding, seats, |state, out| state.claimed(ownership, out));
            }
            Input::Started { holding, seat } => self.on(&holding, seats, |state, _| {
                if state.step == Step::Starting {
                    state.step = Step::Idle;
                    (state.started, state.must_start) = (Some(seat), false);
                }
            }),
            Input::Failed { holding, failure } => self.failed(&holding, &failure),
            Input::Known { ownership } => self.known(ownership, seats),
            Input::Changed => {
                let holdings: Vec<_> = self.holdings.keys().cloned().collect();
                holdings.iter().for_each(|holding| self.advance(holding, seats));
            }
            Input::Ended { subscriber } => {
                self.holdings.retain(|holding, _| holding.subscriber != subscriber);
            }
        }
        self.forget();
        self.outbox.drain(..)
    }

    /// The number of holdings in memory, and how many of them are changing owners.
    pub fn len(&self) -> (usize, usize) {
        let moving = |state: &&State| matches!(state.step, Step::Stopping | Step::Claiming | Step::Starting);
        (self.holdings.len(), self.holdings.values().filter(moving).count())
    }

    fn on(&mut self, holding: &Holding, seats: &impl Seats, act: impl FnOnce(&mut State, &mut Vec<Output>)) {
        if let Some(state) = self.holdings.get_mut(holding) {
            act(state, &mut self.outbox);
        }
        self.advance(holding, seats);
    }

    /// The old owner has finished. Waiting deliveries are returned to their lanes, since something may now be due
    /// before them.
    fn stopped(&mut self, holding: &Holding, seats: &impl Seats) {
        let Some(state) = self.holdings.get_mut(holding).filter(|state| state.step == Step::Stopping) else {
            return;
        };
        for (lane, sequence) in state.waiting.drain(..) {
            self.outbox.push(Output::Return { lane, sequence });
        }
        state.step = Step::Idle;
        state.started = None;
        // The log still has the old owner: proceed as if that instance were gone.
        match (seats.wanted(holding), &state.ownership) {
            (Some(seat), Some(ownership)) => {
                state.claim(holding, seat.owner, ownership.fence, &mut self.outbox)
            }
            (_, _) => self.advance(holding, seats),
        }
    }

    fn failed(&mut self, holding: &Holding, failure: &Failure) {
        let is_full = self.holdings.len() > self.kept_max;
        let Some(state) = self.holdings.get_mut(holding) else { return };
        match state.step {
            Step::Stopping => (state.started, state.must_start) = (None, true),
            Step::Claiming => state.must_start |= state.ownership.is_some(),
            // Thousands of repositories must not be retried every second: the owner is told with the next event.
            Step::Starting if is_full => state.must_start = false,
            Step::Unknown | Step::Finding | Step::Idle | Step::Starting => {}
        }
        // A failed claim may have been recorded nevertheless.
        let is_known = !matches!(state.step, Step::Finding | Step::Claiming);
        state.step = if is_known { Step::Idle } else { Step::Unknown };
        for (lane, sequence) in state.waiting.drain(..) {
            let failure = failure.clone();
            self.outbox.push(Output::Refuse { lane, sequence, failure });
        }
        if state.must_start {
            self.outbox.push(Output::Remind);
        }
    }

    fn known(&mut self, ownership: Ownership, seats: &impl Seats) {
        let holding = ownership.holding.clone();
        let is_right = seats.wanted(&holding).is_none_or(|seat| seat.owner == ownership.owner);
        if is_right || self.holdings.contains_key(&holding) {
            return;
        }
        let state = State { ownership: Some(ownership), step: Step::Idle, ..State::default() };
        self.holdings.insert(holding.clone(), state);
        self.advance(&holding, seats);
    }

    /// Performs the next step that the holding's state requires.
    fn advance(&mut self, holding: &Holding, seats: &impl Seats) {
        if let Some(state) = self.holdings.get_mut(holding) {
            state.advance(holding, seats, &mut self.outbox);
        }
    }

    fn forget(&mut self) {
        if self.holdings.len() <= self.kept_max {
            return;
        }
        let surplus = self.holdings.len() - self.kept_max;
        let idle = self.holdings.iter().filter(|(_, state)| state.is_idle());
        let forgotten: Vec<_> = idle.take(surplus).map(|(holding, _)| holding.clone()).collect();
        for holding in forgotten {
            self.holdings.remove(&holding);
        }
    }
}

fn holding(lane: &Lane) -> Holding {
    Holding::of(lane.subscriber.clone(), &lane.repository)
}

// === impl State ===

impl State {
    fn is_idle(&self) -> bool {
        let is_resting = matches!(self.step, Step::Idle | Step::Unknown) && !self.must_start;
        is_resting && self.in_flight == 0 && self.waiting.is_empty()
    }

    fn advance(&mut self, holding: &Holding, seats: &impl Seats, out: &mut Vec<Output>) {
        match self.step {
            Step::Unknown if self.waiting.is_empty() && !self.must_start => {}
            Step::Unknown => {
                self.step = Step::Finding;
                out.push(Output::Find { holding: holding.clone() });
            }
            Step::Idle => self.settle(holding, seats, out),
            Step::Finding | Step::Stopping | Step::Claiming | Step::Starting => {}
        }
    }

    /// No step is in progress: releases the waiting deliveries, or starts what must be done first.
    fn settle(&mut self, holding: &Holding, seats: &impl Seats, out: &mut Vec<Output>) {
        let Some(wanted) = seats.wanted(holding) else {
            for (lane, sequence) in self.waiting.drain(..) {
                out.push(Output::Refuse { lane, sequence, failure: Failure::Unreachable });
            }
            return;
        };
        let Some(Ownership { owner, fence, .. }) = self.ownership else {
            if !self.waiting.is_empty() {
                self.claim(holding, wanted.owner, 0, out);
            }
            return;
        };
        if owner == wanted.owner {
            if self.started == Some(wanted) {
                self.release(wanted, fence, out);
            } else if (self.must_start || !self.waiting.is_empty()) && self.in_flight == 0 {
                self.step = Step::Starting;
                out.push(Output::Start { holding: holding.clone(), seat: wanted, fence });
            }
            return;
        }
        if self.in_flight > 0 {
            return;
        }
        match seats.seat(holding, owner) {
            Some(seat) => {
                self.step = Step::Stopping;
                out.push(Output::Stop { holding: holding.clone(), seat, fence });
            }
            None => self.claim(holding, wanted.owner, fence, out),
        }
    }

    fn claim(&mut self, holding: &Holding, owner: Owner, fence: u64, out: &mut Vec<Output>) {
        self.step = Step::Claiming;
        (self.started, self.must_start) = (None, false);
        out.push(Output::Claim { holding: holding.clone(), owner, fence });
    }

    fn claimed(&mut self, ownership: Ownership, out: &mut Vec<Output>) {
        if self.step != Step::Claiming {
            return;
        }
        self.step = Step::Idle;
        let is_ours =
            self.ownership.as_ref().map_or(1, |known| known.fence.saturating_add(1)) == ownership.fence;
        self.ownership = Some(ownership);
        self.must_start = is_ours;
        if !is_ours {
            // Another core was first and may be right. Retry later, so that the two do not keep taking it from each
            // other.
            for (lane, sequence) in self.waiting.drain(..) {
                out.push(Output::Refuse { lane, sequence, failure: Failure::Unreachable });
            }
        }
    }

    fn release(&mut self, seat: Seat, fence: u64, out: &mut Vec<Output>) {
        for (lane, sequence) in self.waiting.drain(..) {
            self.in_flight = self.in_flight.saturating_add(1);
            out.push(Output::Release { lane, sequence, seat, fence });
        }
    }
}

#[cfg(test)]
mod tests;
