//! One plugin: how far the log was scanned for it, and its lanes.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use gossamer_oci::RepositoryName;
use rand::Rng;

use super::due::Search;
use super::lane::{LaneState, Offer, Phase};
use super::low_water::LowWater;
use super::{
    Config, Context, Failure, FailurePolicy, GivenUp, Output, Parking, Passed, Progress, RoutedHead,
    Stopping, Timer, backoff,
};
use crate::{Cursors, Lane, LetterCause, Sequence, SubscriberName};

/// With more deliveries in flight, runs are short, so that several lanes share a request and none waits long.
const LONG_RUNS_MAX: usize = 2;
const SHORT_RUN: usize = 16;

/// A plugin that receives events.
#[derive(Debug)]
pub(super) struct Subscriber {
    name: SubscriberName,
    policy: FailurePolicy,
    attached: bool,
    /// The log was scanned for this plugin up to here. Undelivered events up to here are in `lanes`.
    position: Sequence,
    /// Only lanes with pending work.
    lanes: BTreeMap<RepositoryName, LaneState>,
    /// Queued lanes, in the order of their turns.
    ready: VecDeque<RepositoryName>,
    in_flight: usize,
    /// What was delivered ahead of the low-water mark before the last restart. Dropped once the scan has passed all of
    /// it.
    delivered: BTreeMap<RepositoryName, Sequence>,
    low: LowWater,
    search: Search,
}

/// An attempt to deliver an event that was not acknowledged.
pub(super) struct FailedAttempt<'a> {
    pub(super) lane: &'a Lane,
    pub(super) sequence: Sequence,
    pub(super) failure: Failure,
}

// === impl Subscriber ===

impl Subscriber {
    pub(super) fn new(name: SubscriberName, cursors: Cursors, policy: FailurePolicy) -> Self {
        let Cursors { low, lanes } = cursors;
        Self {
            name,
            policy,
            attached: false,
            position: low,
            lanes: BTreeMap::new(),
            ready: VecDeque::new(),
            in_flight: 0,
            delivered: lanes.into_iter().collect(),
            low: LowWater::new(low),
            search: Search::from_start(),
        }
    }

    pub(super) fn position(&self) -> Sequence {
        self.position
    }

    pub(super) fn set_policy(&mut self, policy: FailurePolicy) {
        self.policy = policy;
    }

    /// Whether there is room for a scan of `limit` heads: each could belong to a new lane, and none may be delivered
    /// before the letters due in its lane.
    pub(super) fn has_room(&self, config: &Config, limit: usize) -> bool {
        self.search.is_done() && self.has_lanes(config, limit)
    }

    /// Whether `limit` more lanes fit. There is always room while the plugin is attached and has no lanes.
    fn has_lanes(&self, config: &Config, limit: usize) -> bool {
        self.attached && self.lanes.len() <= config.lanes_max.saturating_sub(limit)
    }

    /// Everything up to here was delivered or is not meant for this plugin.
    fn low(&self) -> Sequence {
        let lanes = self.lanes.values().filter_map(LaneState::done_through);
        lanes.min().unwrap_or(self.position)
    }

    pub(super) fn lanes_passed(&self) -> Passed {
        let mut lanes = self.delivered.clone();
        lanes.retain(|_, cursor| *cursor > self.position);
        for (repository, state) in &self.lanes {
            lanes.extend(state.done_through().map(|through| (repository.clone(), through)));
        }
        Passed { low: self.low(), others: self.position, lanes }
    }

    pub(super) fn progress(&self, head: Sequence) -> Progress {
        let low = self.low();
        let waiting = |state: &&LaneState| matches!(state.phase, Phase::Waiting(_));
        Progress {
            subscriber: self.name.clone(),
            attached: self.attached,
            low,
            lag: head.get().saturating_sub(low.get()),
            lanes: self.lanes.len(),
            held: self.lanes.values().map(LaneState::held).sum(),
            in_flight: self.in_flight,
            waiting: self.lanes.values().filter(waiting).count(),
            holding: self.lanes.values().filter(|state| state.held).count(),
        }
    }

    // === Due letters ===

    pub(super) fn redriven(&mut self) {
        self.search.restart();
    }

    pub(super) fn redriven_in<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane) {
        self.look_in(context, &lane.repository);
    }

    fn look_in<R: Rng>(&mut self, context: &mut Context<R>, repository: &RepositoryName) {
        let position = self.position;
        let state = self.lanes.entry(repository.clone()).or_insert_with(|| LaneState::new(position));
        state.due.look();
        self.settle(context, repository);
    }

    /// Searches for lanes with due letters, if they are not known and there is room for them.
    pub(super) fn find_due<R: Rng>(&mut self, context: &mut Context<R>) {
        let limit = context.config.scan_limit;
        if context.stopping != Stopping::No || !self.has_lanes(&context.config, limit) {
            return;
        }
        if let Some(after) = self.search.ask() {
            let subscriber = self.name.clone();
            context.outbox.push(Output::FindDue { subscriber, after, limit });
        }
    }

    pub(super) fn due_found<R: Rng>(&mut self, context: &mut Context<R>, repositories: &[RepositoryName]) {
        let ended = repositories.len() < context.config.scan_limit;
        self.search.found(repositories.last(), ended);
        for repository in repositories {
            match self.lanes.get_mut(repository) {
                // Letters in memory come first; reading them again for each event would be a waste.
                Some(state) if state.due.first().is_some() && state.phase != Phase::LoadingDue => {
                    state.due.more();
                }
                Some(_) | None => self.look_in(context, repository),
            }
        }
    }

    pub(super) fn due_not_found<R: Rng>(&mut self, context: &mut Context<R>, now: Instant) {
        if self.search.failed() {
            let deadline = now + context.config.log_retry;
            context.timers.set(deadline, Timer::FindDue(self.name.clone()));
        }
    }

    pub(super) fn find_due_again(&mut self) {
        self.search.retry();
    }

    pub(super) fn due_loaded<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, letters: &[Sequence]) {
        let limit = context.config.load_limit;
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && state.phase == Phase::LoadingDue
        {
            state.phase = Phase::Idle;
            state.due.read(letters, limit);
        }
        self.settle(context, &lane.repository);
    }

    pub(super) fn due_not_loaded<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, now: Instant) {
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && state.phase == Phase::LoadingDue
        {
            state.due.look();
            let deadline = now + context.config.log_retry;
            wait(context, state, lane, deadline);
        }
    }

    // === Attaching ===

    /// A new instance may succeed: ends all waiting for retries.
    pub(super) fn attach<R: Rng>(&mut self, context: &mut Context<R>) {
        self.attached = true;
        let repositories: Vec<_> = self.lanes.keys().cloned().collect();
        for repository in repositories {
            let lane = self.lane(&repository);
            if let Some(state) = self.lanes.get_mut(&repository)
                && let Phase::Waiting(deadline) = state.phase
            {
                context.timers.cancel(deadline, Timer::Retry(lane));
                state.phase = Phase::Idle;
            }
            self.settle(context, &repository);
        }
        self.dispatch(context);
    }

    pub(super) fn detach(&mut self) {
        self.attached = false;
    }

    // === Reading the log ===

    /// Adds the heads after the plugin's position, which then moves to `through`.
    pub(super) fn scanned<R: Rng>(
        &mut self,
        context: &mut Context<R>,
        heads: &[RoutedHead],
        through: Sequence,
        now: Instant,
    ) {
        for head in heads {
            let sequence = head.sequence;
            let repository = &head.repository;
            let delivered = self.delivered.get(repository);
            let wanted = head.to.contains(&self.name)
                && sequence > self.position
                && delivered.is_none_or(|cursor| sequence > *cursor);
            if wanted {
                self.lanes
                    .entry(repository.clone())
                    .or_insert_with(|| LaneState::new(sequence.previous()))
                    .push(sequence, context.config.window_max);
                self.settle(context, repository);
            }
        }
        self.position = through;
        if self.delivered.values().all(|cursor| *cursor <= through) {
            self.delivered.clear();
        }
        self.arm_low(context, now);
    }

    pub(super) fn loaded<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, heads: &[RoutedHead]) {
        let limit = context.config.load_limit;
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && let Phase::Loading { through } = state.phase
        {
            state.phase = Phase::Idle;
            // Without an instance it is unknown which events the plugin wants: they are read again later.
            if self.attached {
                let ours = |head: &RoutedHead| head.to.contains(&lane.subscriber);
                let ended = heads.len() < limit;
                let reached = if ended { through } else { Sequence::ZERO };
                let heads = heads.iter().map(|head| (head.sequence, ours(head)));
                state.refill(heads, reached, context.config.window_max);
            }
        }
        self.settle(context, &lane.repository);
    }

    pub(super) fn load_failed<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, now: Instant) {
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && let Phase::Loading { .. } = state.phase
        {
            let deadline = now + context.config.log_retry;
            wait(context, state, lane, deadline);
        }
    }

    // === Delivering ===

    /// Starts queued lanes in the order of their turns while there is room.
    pub(super) fn dispatch<R: Rng>(&mut self, context: &mut Context<R>) {
        let allowed = self.attached && context.stopping == Stopping::No;
        while allowed && self.in_flight < context.config.in_flight_max {
            let Some(repository) = self.ready.pop_front() else {
                return;
            };
            let lane = self.lane(&repository);
            let Some(state) = self.lanes.get_mut(&repository) else { continue };
            if state.due.is_unread() {
                // A letter became due while the lane was queued, and must be delivered first.
                state.phase = Phase::Idle;
                self.settle(context, &repository);
            } else if let Some(Offer { sequence, is_letter }) = state.offer() {
                state.phase = Phase::InFlight;
                self.in_flight = self.in_flight.saturating_add(1);
                let attempt = state.failures.saturating_add(1);
                context.outbox.push(Output::Deliver { lane, sequence, attempt, is_letter });
            }
        }
    }

    pub(super) fn following(&self, repository: &RepositoryName) -> Vec<Sequence> {
        let length = if self.in_flight > LONG_RUNS_MAX { SHORT_RUN } else { usize::MAX };
        let following = self.lanes.get(repository).into_iter().flat_map(LaneState::following);
        following.take(length - 1).collect()
    }

    pub(super) fn passed_on(&mut self, lane: &Lane, sequence: Sequence, following: &[Sequence]) -> Sequence {
        let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::InFlight) else { return sequence };
        following.iter().copied().take_while(|next| state.move_on_to(*next)).last().unwrap_or(sequence)
    }

    pub(super) fn acknowledged<R: Rng>(
        &mut self,
        context: &mut Context<R>,
        lane: &Lane,
        sequence: Sequence,
        now: Instant,
    ) {
        if in_phase(&mut self.lanes, lane, sequence, Phase::InFlight).is_none() {
            return;
        }
        self.in_flight = self.in_flight.saturating_sub(1);
        self.passed(context, lane, sequence, now);
    }

    /// Finishes an event that was offered and has no letter.
    fn passed<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, sequence: Sequence, now: Instant) {
        let Some(state) = self.lanes.get_mut(&lane.repository) else { return };
        if state.offered(sequence).is_some_and(|offer| offer.is_letter) {
            state.phase = Phase::Settling;
            context.outbox.push(Output::Settle { lane: lane.clone(), sequence });
            return;
        }
        state.cursor.acknowledge(sequence);
        state.advance();
        state.phase = Phase::Idle;
        self.settle(context, &lane.repository);
        self.arm_low(context, now);
    }

    pub(super) fn failed<R: Rng>(
        &mut self,
        context: &mut Context<R>,
        attempt: FailedAttempt<'_>,
        now: Instant,
    ) {
        let FailedAttempt { lane, sequence, failure } = attempt;
        let policy = self.policy;
        let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::InFlight) else {
            return;
        };
        self.in_flight = self.in_flight.saturating_sub(1);
        state.failures = state.failures.saturating_add(1);
        let attempts = state.failures;
        let letter = |cause, reason| Parking { lane: lane.clone(), sequence, attempts, cause, reason };
        let given_up = match failure {
            Failure::Gone => return self.passed(context, lane, sequence, now),
            Failure::Damaged { reason } => return park(context, state, letter(LetterCause::Damaged, reason)),
            Failure::Unreachable => None,
            Failure::Refused { reason } => Some(reason),
            Failure::Retry { reason } => {
                state.reached = state.reached.saturating_add(1);
                policy.attempts_max.is_some_and(|max| state.reached >= max.get()).then_some(reason)
            }
        };
        let mut pause = backoff::pause(&mut context.rng, &policy, attempts);
        if let Some(reason) = given_up {
            let letter = letter(LetterCause::Delivery, reason);
            if policy.then == GivenUp::Park {
                return park(context, state, letter);
            }
            pause = policy.backoff_max;
            if !std::mem::replace(&mut state.held, true) {
                context.outbox.push(Output::Held(letter));
            }
        }
        wait(context, state, lane, now + pause);
    }

    /// The event was not sent: the lane decides again what comes next.
    pub(super) fn returned<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, sequence: Sequence) {
        if let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::InFlight) {
            state.phase = Phase::Idle;
            self.in_flight = self.in_flight.saturating_sub(1);
        }
        self.settle(context, &lane.repository);
    }

    /// An operator gives up the event that the lane is held at.
    pub(super) fn given_up<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane) {
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && let (Phase::Waiting(deadline), true) = (state.phase, state.held)
            && let Some(Offer { sequence, .. }) = state.offer()
        {
            context.timers.cancel(deadline, Timer::Retry(lane.clone()));
            let (attempts, cause) = (state.failures, LetterCause::Delivery);
            let reason = "given up by an operator".to_owned();
            park(context, state, Parking { lane: lane.clone(), sequence, attempts, cause, reason });
        }
    }

    pub(super) fn retry<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane) {
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && let Phase::Waiting(_) = state.phase
        {
            state.phase = Phase::Idle;
        }
        self.settle(context, &lane.repository);
    }

    pub(super) fn settled<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, sequence: Sequence) {
        if let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::Settling) {
            state.advance();
            state.phase = Phase::Idle;
        }
        self.settle(context, &lane.repository);
    }

    /// The event is delivered again, and its letter removed afterwards.
    pub(super) fn settle_failed<R: Rng>(
        &mut self,
        context: &mut Context<R>,
        lane: &Lane,
        sequence: Sequence,
        now: Instant,
    ) {
        if let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::Settling) {
            let deadline = now + context.config.log_retry;
            wait(context, state, lane, deadline);
        }
    }

    pub(super) fn parked<R: Rng>(
        &mut self,
        context: &mut Context<R>,
        lane: &Lane,
        sequence: Sequence,
        now: Instant,
    ) {
        if let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::Parking) {
            if state.offered(sequence).is_some_and(|offer| !offer.is_letter) {
                state.cursor.park(sequence);
            }
            state.advance();
            state.phase = Phase::Idle;
        }
        self.settle(context, &lane.repository);
        self.arm_low(context, now);
    }

    /// The event is offered again, and refused or given up again.
    pub(super) fn park_failed<R: Rng>(
        &mut self,
        context: &mut Context<R>,
        lane: &Lane,
        sequence: Sequence,
        now: Instant,
    ) {
        if let Some(state) = in_phase(&mut self.lanes, lane, sequence, Phase::Parking) {
            let deadline = now + context.config.log_retry;
            wait(context, state, lane, deadline);
        }
    }

    // === Cursors ===

    pub(super) fn committed<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane) {
        if let Some(state) = self.lanes.get_mut(&lane.repository) {
            state.cursor.written();
        }
        self.settle(context, &lane.repository);
    }

    pub(super) fn commit_failed<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane, now: Instant) {
        if let Some(state) = self.lanes.get_mut(&lane.repository)
            && state.cursor.write_failed()
        {
            let deadline = now + context.config.log_retry;
            context.timers.set(deadline, Timer::Recommit(lane.clone()));
        }
    }

    pub(super) fn recommit<R: Rng>(&mut self, context: &mut Context<R>, lane: &Lane) {
        if let Some(state) = self.lanes.get_mut(&lane.repository) {
            state.cursor.may_write_again();
        }
        self.settle(context, &lane.repository);
    }

    /// The low-water mark is due to be written.
    pub(super) fn commit_low<R: Rng>(&mut self, context: &mut Context<R>, now: Instant) {
        self.low.disarm();
        let low = self.low();
        if self.low.is_writing() {
            self.arm_low(context, now);
        } else if self.low.write(low) {
            let subscriber = self.name.clone();
            context.outbox.push(Output::CommitLow { subscriber, low });
        }
    }

    pub(super) fn committed_low(&mut self) {
        self.low.written();
    }

    pub(super) fn commit_low_failed<R: Rng>(&mut self, context: &mut Context<R>, now: Instant) {
        self.low.write_failed();
        self.arm_low(context, now);
    }

    pub(super) fn commit_last_low<R: Rng>(&mut self, context: &mut Context<R>) {
        let low = self.low();
        if self.low.write_last(low) {
            let subscriber = self.name.clone();
            context.outbox.push(Output::CommitLow { subscriber, low });
        }
    }

    /// Whether no operation is in progress that affects durable state.
    pub(super) fn is_quiet(&self) -> bool {
        let quiet = |state: &LaneState| {
            let awaiting = matches!(state.phase, Phase::InFlight | Phase::Parking | Phase::Settling);
            !awaiting && !state.cursor.is_writing()
        };
        !self.low.is_writing() && self.lanes.values().all(quiet)
    }

    fn arm_low<R: Rng>(&mut self, context: &mut Context<R>, now: Instant) {
        if self.low.arm() {
            let deadline = now + context.config.low_delay;
            let timer = Timer::CommitLow(self.name.clone());
            context.timers.set(deadline, timer);
        }
    }

    // === A lane's next step ===

    /// Takes the next step that the lane's state requires: writes its cursor, queues it, reads events again, or drops
    /// the lane.
    fn settle<R: Rng>(&mut self, context: &mut Context<R>, repository: &RepositoryName) {
        let lane = self.lane(repository);
        let Some(state) = self.lanes.get_mut(repository) else {
            return;
        };
        if let Some(cursor) = state.cursor.write() {
            let lane = lane.clone();
            context.outbox.push(Output::Commit { lane, cursor });
        }
        if state.phase != Phase::Idle {
            return;
        }
        if state.due.is_unread() {
            if self.attached && context.stopping == Stopping::No {
                state.phase = Phase::LoadingDue;
                state.due.asked();
                let limit = context.config.load_limit;
                context.outbox.push(Output::LoadDue { lane, limit });
            }
        } else if state.next().is_some() {
            if state.cursor.ahead() < context.config.ahead_max {
                state.phase = Phase::Queued;
                self.ready.push_back(repository.clone());
            }
        } else if let Some((after, through)) = state.to_load() {
            if self.attached && context.stopping == Stopping::No {
                state.phase = Phase::Loading { through };
                let limit = context.config.load_limit;
                context.outbox.push(Output::Load { lane, after, limit });
            }
        } else if state.is_finished() {
            self.lanes.remove(repository);
        }
    }

    fn lane(&self, repository: &RepositoryName) -> Lane {
        Lane { subscriber: self.name.clone(), repository: repository.clone() }
    }
}

/// The lane, if `sequence` is its current event and it is in this phase; `None` for unexpected answers.
fn in_phase<'a>(
    lanes: &'a mut BTreeMap<RepositoryName, LaneState>,
    lane: &Lane,
    sequence: Sequence,
    phase: Phase,
) -> Option<&'a mut LaneState> {
    let state = lanes.get_mut(&lane.repository)?;
    (state.phase == phase && state.offered(sequence).is_some()).then_some(state)
}

fn park<R>(context: &mut Context<R>, state: &mut LaneState, letter: Parking) {
    state.phase = Phase::Parking;
    context.outbox.push(Output::Park(letter));
}

fn wait<R>(context: &mut Context<R>, state: &mut LaneState, lane: &Lane, deadline: Instant) {
    state.phase = Phase::Waiting(deadline);
    let timer = Timer::Retry(lane.clone());
    context.timers.set(deadline, timer);
}
