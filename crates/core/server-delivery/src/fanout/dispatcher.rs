//! The task that delivers events.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use gossamer_events::delivery::{self, Delivery, Failure, FailurePolicy, Input, Output, Parking, RoutedHead};
use gossamer_events::owners::{self, Owners};
use gossamer_events::{EventLog, Head, Holding, Lane, Owner, Sequence, SubscriberName};
use gossamer_server_base::{error, warn};
use gossamer_server_routing::directory::Instance;
use rand::rngs::SmallRng;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, Id, JoinError, JoinSet};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::destinations::{Destinations, Present};
use super::job::{EndedDelivery, FencedOwner, JobContext, JobResult, PendingDelivery, StopOutcome};
use super::transport::Transport;
use super::turns::{self, Turns};
use super::{Config, MayPull, Order, State, Subscriber, metrics, sending};

mod cursors;
mod handshakes;
mod subscribers;
mod successions;

/// How often the state of delivery is published, which walks over every lane.
const REPORT_PERIOD: Duration = Duration::from_secs(5);

/// How many holdings have their owner remembered although they are idle: some 300 bytes each. Each subscriber has
/// its own.
const HOLDINGS_KEPT: usize = 32_768;

/// How many holdings change owners at the same time. More wait, because each change takes a request to two instances.
const MOVING_MAX: usize = 256;

/// The pause before a STOP or START that failed is repeated.
const REMIND_AFTER: Duration = Duration::from_secs(1);

/// How long a stopping core may take to write the cursors that were delayed.
const LAST_CURSORS_MAX: Duration = Duration::from_secs(1);

/// How many held lanes are shown.
const HELD_SHOWN_MAX: usize = 1_000;

/// Delivers events until it is told to stop.
///
/// The delivery core and the ownership core bound the jobs in progress: a number of deliveries per subscriber, one
/// read and one write per lane, one step per holding, and one scan in total.
pub struct Dispatcher<L, D, T> {
    core: Delivery<SmallRng>,
    owners: Owners,
    delivery: delivery::Config,
    context: JobContext<L, T>,
    head: watch::Receiver<Sequence>,
    /// The events up to here are older than any destinations that are not followed yet.
    earlier_head: Sequence,
    destinations: watch::Receiver<Arc<D>>,
    /// The destinations that both cores currently use.
    current: Arc<D>,
    subscribers: BTreeMap<SubscriberName, Known>,
    /// `None` if no other core delivers from this log.
    turns: Option<Turns>,
    ask: Interval,
    sinks: BTreeMap<SubscriberName, Arc<dyn Subscriber>>,
    /// Applies to plugins whose announcement does not mention failures.
    policy: FailurePolicy,
    /// Deliveries that the ownership core has not released yet: at most one per lane.
    asked: HashMap<Lane, PendingDelivery>,
    /// Lanes in which a letter's event was delivered but the letter is not removed yet. If such an event were handed
    /// back in the meantime, its new letter would be lost.
    unsettled: HashSet<Lane>,
    held: BTreeMap<Lane, Parking>,
    last_errors: BTreeMap<SubscriberName, String>,
    /// Instances that have left, until they cannot be reached. They are told what they no longer own.
    departed: BTreeMap<Owner, Instance>,
    /// The instance that each released delivery goes to, until it has ended.
    released: HashMap<Lane, Owner>,
    successions: BTreeMap<(SubscriberName, Owner), successions::Succession>,
    /// Cursors that wait to be written, and when they are.
    cursors: BTreeMap<SubscriberName, HashMap<Lane, Sequence>>,
    cursors_due: Option<Instant>,
    is_writing_cursors: bool,
    /// Subscribers whose owners are to be surveyed, and the key to start after.
    surveys: VecDeque<(SubscriberName, String)>,
    is_surveying: bool,
    /// What the delivery core and the ownership core are to be told next.
    inputs: VecDeque<CoreInput>,
    jobs: JoinSet<JobResult>,
    /// Jobs whose results are awaited. The results of others are ignored.
    awaited: HashMap<Id, Job>,
    wake: Option<Instant>,
    /// When the ownership core is to be reminded of a STOP that failed.
    remind: Option<Instant>,
    report: Interval,
    /// Whether the age of the oldest undelivered events is being read.
    is_aging: bool,
    state: watch::Sender<Arc<State>>,
    orders: mpsc::Receiver<Order>,
    grace: Duration,
    stopping: Stopping,
}

/// A subscriber as the delivery core knows it.
struct Known {
    is_started: bool,
    /// It has no instance and the log does not know it. It is started as a new one when an instance appears.
    is_awaited: bool,
    /// The end of the log before its first instance appeared. Its turn can come much later.
    appeared_after: Option<Sequence>,
    /// Whether the delivery core releases events.
    is_attached: bool,
    /// Empty for a sink, which is always available.
    instances: Vec<Instance>,
    handshakes: BTreeMap<Owner, handshakes::Handshake>,
    /// A handshake may have made events due that the delivery core does not know of.
    has_recovered: bool,
    /// What it has selected when it was started, and whether with backfills.
    selected: Option<(super::backfill::Selection, bool)>,
    policy: FailurePolicy,
}

/// A job in progress.
struct Job {
    /// What the delivery core or the ownership core is told if the job is aborted.
    broken_off: JobResult,
    handle: AbortHandle,
}

/// A message to the delivery core or the ownership core.
enum CoreInput {
    Delivery(Input),
    Owners(owners::Input),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stopping {
    No,
    By(Instant),
    Stopped,
}

enum Trigger {
    Closing,
    Appended,
    Destinations,
    Ordered(Order),
    Done(Result<(Id, JobResult), JoinError>),
    Wake,
    Remind,
    CursorsDue,
    Ask,
    Report,
    GraceOver,
}

// === impl Dispatcher ===

impl<L: EventLog, D: Destinations, T: Transport> Dispatcher<L, D, T> {
    pub(super) fn new(
        config: Config<L, D, T>,
        state: watch::Sender<Arc<State>>,
        orders: mpsc::Receiver<Order>,
    ) -> Self {
        let Config { log, head, destinations, transport, sinks, delivery, grace } = config;
        let current = Arc::clone(&destinations.borrow());
        let every = |period| {
            let mut interval = interval(period);
            interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
            interval
        };
        Self {
            policy: delivery.policy(),
            core: Delivery::new(delivery.clone(), rand::make_rng()),
            delivery,
            owners: Owners::new(HOLDINGS_KEPT),
            head,
            earlier_head: Sequence::ZERO,
            destinations,
            current,
            subscribers: BTreeMap::new(),
            turns: log.is_shared().then(Turns::default),
            ask: every(turns::ASK_EVERY),
            sinks: sinks.into_iter().map(|sink| (sink.name(), sink)).collect(),
            asked: HashMap::new(),
            unsettled: HashSet::new(),
            held: BTreeMap::new(),
            last_errors: BTreeMap::new(),
            departed: BTreeMap::new(),
            released: HashMap::new(),
            successions: BTreeMap::new(),
            cursors: BTreeMap::new(),
            cursors_due: None,
            is_writing_cursors: false,
            surveys: VecDeque::new(),
            is_surveying: false,
            inputs: VecDeque::new(),
            jobs: JoinSet::new(),
            awaited: HashMap::new(),
            wake: None,
            remind: None,
            report: every(REPORT_PERIOD),
            is_aging: false,
            state,
            orders,
            grace,
            stopping: Stopping::No,
            context: JobContext::new(Arc::new(log), transport, None),
        }
    }

    /// Has plugins get subscribed events only of the repositories that they may pull from.
    pub(super) fn guarded(mut self, may_pull: MayPull) -> Self {
        self.context.may_pull = Some(may_pull);
        self
    }

    /// Delivers until `closing` is cancelled. Then waits for what is in flight, for as long as the grace period lasts,
    /// and records all progress.
    pub async fn run(mut self, closing: CancellationToken) {
        let log = Arc::clone(&self.context.log);
        let mut interrupted = pin!(log.interrupted());
        self.begin();
        while self.stopping != Stopping::Stopped {
            let trigger = tokio::select! {
                () = closing.cancelled(), if self.stopping == Stopping::No => Trigger::Closing,
                () = &mut interrupted => {
                    if closing.is_cancelled() || closing.run_until_cancelled(self.resume()).await.is_none() {
                        return;
                    }
                    interrupted.set(log.interrupted());
                    continue;
                }
                () = grace_over(self.stopping) => Trigger::GraceOver,
                Ok(()) = self.destinations.changed() => Trigger::Destinations,
                Ok(()) = self.head.changed() => Trigger::Appended,
                Some(order) = self.orders.recv() => Trigger::Ordered(order),
                Some(done) = self.jobs.join_next_with_id() => Trigger::Done(done),
                () = until(self.wake) => Trigger::Wake,
                () = until(self.remind) => Trigger::Remind,
                () = until(self.cursors_due) => Trigger::CursorsDue,
                _ = self.ask.tick(), if self.turns.is_some() => Trigger::Ask,
                _ = self.report.tick() => Trigger::Report,
            };
            self.step(trigger);
            self.pump();
        }
        let _elapsed = timeout(LAST_CURSORS_MAX, self.write_cursors()).await;
        if let Some(turns) = self.turns {
            self.context.end_turns(turns.held()).await;
        }
    }

    fn begin(&mut self) {
        self.earlier_head = *self.head.borrow();
        self.head.mark_changed();
        self.destinations.mark_changed();
        let sinks: Vec<_> = self.sinks.values().map(|sink| (sink.name(), sink.policy())).collect();
        for (name, policy) in sinks {
            self.introduce(name, Vec::new(), policy);
        }
    }

    fn step(&mut self, trigger: Trigger) {
        match trigger {
            Trigger::Closing => {
                self.stopping = Stopping::By(Instant::now() + self.grace);
                // Deliveries that wait for their owner are not in flight: no instance has them.
                let waiting: Vec<_> = self.asked.drain().collect();
                self.enqueue(Input::Stop);
                for (lane, PendingDelivery { sequence, .. }) in waiting {
                    self.enqueue(Input::Returned { lane, sequence });
                }
            }
            Trigger::Appended => {
                let head = *self.head.borrow_and_update();
                self.enqueue(Input::Appended { head });
                if self.destinations.has_changed().unwrap_or(false) {
                    self.follow();
                }
                self.earlier_head = head;
            }
            Trigger::Destinations => self.follow(),
            Trigger::Ordered(Order::Redriven(subscriber)) => self.enqueue(Input::Redriven { subscriber }),
            Trigger::Ordered(Order::SetSink(sink)) => self.set_sink(sink),
            Trigger::Ordered(Order::RemoveSink(name)) => self.remove_sink(&name),
            Trigger::Ordered(Order::GiveUp(lane)) => self.enqueue(Input::GivenUp { lane }),
            Trigger::Ordered(Order::Forget(subscriber, asker)) => {
                self.forget(subscriber);
                asker.send(()).ok(); // the asker may have given up
            }
            Trigger::Ordered(Order::Publish(asker)) => {
                self.publish();
                drop(asker.send(Arc::clone(&self.state.borrow()))); // the asker may have given up
            }
            Trigger::Ordered(Order::LastErrors(asker)) => drop(asker.send(self.last_errors.clone())),
            Trigger::Done(done) => self.done(done),
            Trigger::Wake => {
                self.wake = None;
                self.enqueue(Input::Tick);
            }
            Trigger::Remind => {
                self.remind = None;
                let subscribers: Vec<_> = self.subscribers.keys().cloned().collect();
                subscribers.iter().for_each(|subscriber| self.begin_handshakes(subscriber));
                self.inputs.push_back(CoreInput::Owners(owners::Input::Changed));
            }
            Trigger::CursorsDue => self.commit_delayed(),
            Trigger::Ask => self.ask_for_turns(),
            Trigger::Report => self.publish(),
            Trigger::GraceOver => {
                warn!(unfinished = self.jobs.len(), "Grace period over, dropping deliveries");
                self.stopping = Stopping::Stopped;
            }
        }
    }

    // === Delivery core and ownership core ===

    fn enqueue(&mut self, input: Input) {
        if let Input::Failed { lane, failure, .. } = &input
            && *failure != Failure::Gone
        {
            self.last_errors.insert(lane.subscriber.clone(), sending::reason(failure).to_owned());
        }
        self.inputs.push_back(CoreInput::Delivery(input));
    }

    /// Processes the inputs and carries out what both cores request, until nothing is left.
    fn pump(&mut self) {
        while let Some(input) = self.inputs.pop_front() {
            match input {
                CoreInput::Delivery(input) => {
                    let outputs: Vec<_> = self.core.handle(input, Instant::now().into_std()).collect();
                    outputs.into_iter().for_each(|output| self.perform(output));
                }
                CoreInput::Owners(input) => {
                    if let owners::Input::Done { lane } = &input {
                        self.released.remove(lane);
                    }
                    let current = Arc::clone(&self.current);
                    let present = Present { destinations: &*current, departed: &self.departed };
                    let outputs: Vec<_> = self.owners.handle(input, &present).collect();
                    outputs.into_iter().for_each(|output| self.perform_ownership(output));
                }
            }
            if self.inputs.is_empty() {
                self.begin_successions();
            }
        }
        self.survey_on();
    }

    fn perform(&mut self, output: Output) {
        let context = self.context.clone();
        match output {
            Output::Scan { after, limit } => {
                self.send(JobResult::Input(Input::ScanFailed), context.scan(after, limit));
            }
            Output::Load { lane, after, limit } => {
                let broken_off = Input::LoadFailed { lane: lane.clone() };
                self.send(JobResult::Input(broken_off), context.load(lane, after, limit));
            }
            Output::FindDue { subscriber, after, limit } => {
                let broken_off = Input::DueNotFound { subscriber: subscriber.clone() };
                self.send(JobResult::Input(broken_off), context.find_due(subscriber, after, limit));
            }
            Output::LoadDue { lane, limit } => {
                let broken_off = Input::DueNotLoaded { lane: lane.clone() };
                self.send(JobResult::Input(broken_off), context.load_due(lane, limit));
            }
            Output::Deliver { lane, sequence, attempt, is_letter } => {
                self.deliver(PendingDelivery { lane, sequence, attempt, is_letter, following: Vec::new() });
            }
            Output::Settle { lane, sequence } => {
                let broken_off = Input::SettleFailed { lane: lane.clone(), sequence };
                self.send(JobResult::Input(broken_off), context.settle(lane, sequence));
            }
            Output::Held(parking) => {
                warn!(lane = %parking.lane, sequence = %parking.sequence, attempts = parking.attempts,
                    reason = parking.reason, "A lane is held at an event that is not accepted");
                self.held.insert(parking.lane.clone(), parking);
            }
            Output::Park(parking) => {
                let lane = parking.lane.clone();
                let sequence = parking.sequence;
                self.held.remove(&lane);
                self.send(JobResult::Input(Input::ParkFailed { lane, sequence }), context.park(parking));
            }
            Output::Commit { lane, cursor } => self.commit(lane, cursor),
            Output::CommitLow { subscriber, low } => {
                let broken_off = Input::CommitLowFailed { subscriber: subscriber.clone() };
                self.send(JobResult::Input(broken_off), context.commit_low(subscriber, low));
            }
            Output::WakeAt(deadline) => self.wake = Some(Instant::from_std(deadline)),
            Output::Stopped => self.stopping = Stopping::Stopped,
        }
    }

    /// Hands the event to a sink. For a plugin, the ownership core first determines the owner of the lane.
    fn deliver(&mut self, delivery: PendingDelivery) {
        let lane = delivery.lane.clone();
        let sequence = delivery.sequence;
        if let Some(sink) = self.sinks.get(&lane.subscriber).cloned() {
            let broken_off = JobResult::Input(Input::Failed { lane, sequence, failure: broken_off() });
            let context = self.context.clone();
            return self.send(broken_off, context.hand_to(delivery, sink, Arc::clone(&self.current)));
        }
        self.asked.insert(lane.clone(), delivery);
        self.inputs.push_back(CoreInput::Owners(owners::Input::Asked { lane, sequence }));
    }

    fn perform_ownership(&mut self, output: owners::Output) {
        let Some(output) = self.after_handshake(output) else { return };
        let context = self.context.clone();
        let current = Arc::clone(&self.current);
        let failed = |holding: &Holding| {
            JobResult::Owners(owners::Input::Failed {
                holding: holding.clone(),
                failure: Failure::Unreachable,
            })
        };
        match output {
            owners::Output::Find { holding } => self.send(failed(&holding), context.find_owner(holding)),
            owners::Output::Stop { holding, seat, .. } if self.is_gone(&holding.subscriber, seat.owner) => {
                self.stop_gone(holding, seat.owner);
            }
            owners::Output::Stop { holding, seat, fence } => {
                let departed = self.departed.get(&seat.owner).cloned();
                self.send(
                    failed(&holding),
                    context.stop_owner(holding, FencedOwner { seat, fence }, current, departed),
                );
            }
            owners::Output::Claim { holding, owner, fence } => {
                self.send(failed(&holding), context.claim(holding, owner, fence));
            }
            owners::Output::Start { holding, seat, fence } => {
                self.send(
                    failed(&holding),
                    context.start_owner(holding, FencedOwner { seat, fence }, current),
                );
            }
            owners::Output::Release { lane, sequence, seat, fence } => {
                let Some(delivery) =
                    self.asked.remove(&lane).filter(|delivery| delivery.sequence == sequence)
                else {
                    self.inputs.push_back(CoreInput::Owners(owners::Input::Done { lane }));
                    return;
                };
                self.note_release(&lane, seat.owner);
                let delivery = PendingDelivery { following: self.core.following(&lane), ..delivery };
                let result = Err(broken_off());
                let is_letter = delivery.is_letter;
                let broken_off = JobResult::Delivered(EndedDelivery {
                    lane,
                    sequence,
                    is_letter,
                    result,
                    disowned_by: None,
                });
                self.send(broken_off, context.deliver(delivery, FencedOwner { seat, fence }, current));
            }
            owners::Output::Return { lane, sequence } => {
                if self.asked.remove(&lane).is_some() {
                    self.enqueue(Input::Returned { lane, sequence });
                }
            }
            owners::Output::Refuse { lane, sequence, failure } => {
                if self.asked.remove(&lane).is_some() {
                    self.enqueue(Input::Failed { lane, sequence, failure });
                }
            }
            owners::Output::Remind => {
                self.remind.get_or_insert_with(|| Instant::now() + REMIND_AFTER);
            }
        }
    }

    fn is_gone(&self, subscriber: &SubscriberName, owner: Owner) -> bool {
        Present { destinations: &*self.current, departed: &self.departed }
            .running(subscriber, owner)
            .is_none()
    }

    fn send(&mut self, broken_off: JobResult, job: impl Future<Output = JobResult> + Send + 'static) {
        self.spawn(broken_off, job);
    }

    fn spawn(
        &mut self,
        broken_off: JobResult,
        job: impl Future<Output = JobResult> + Send + 'static,
    ) -> AbortHandle {
        // Boxed, so that tokio's task is compiled once for all kinds of jobs.
        let handle = self.jobs.spawn(job.boxed());
        self.awaited.insert(handle.id(), Job { broken_off, handle: handle.clone() });
        handle
    }

    // === Results of jobs ===

    fn done(&mut self, done: Result<(Id, JobResult), JoinError>) {
        let id = done.as_ref().map_or_else(JoinError::id, |(id, _)| *id);
        let Some(Job { broken_off, .. }) = self.awaited.remove(&id) else { return };
        let done = match done {
            Ok((_, done)) => done,
            Err(failure) if failure.is_cancelled() => broken_off,
            Err(failure) => {
                error!(%failure, "A step of the delivery failed");
                broken_off
            }
        };
        match done {
            JobResult::Input(input) => {
                if let Input::Settled { lane, .. } | Input::SettleFailed { lane, .. } = &input
                    && self.unsettled.remove(lane)
                {
                    self.inputs.push_back(CoreInput::Owners(owners::Input::Done { lane: lane.clone() }));
                }
                self.enqueue(input);
            }
            JobResult::Owners(input) => self.inputs.push_back(CoreInput::Owners(input)),
            JobResult::Scanned(heads) => {
                let heads = self.route(heads);
                self.enqueue(Input::Scanned { heads });
            }
            JobResult::Loaded { lane, heads } => {
                let heads = self.route(heads);
                self.enqueue(Input::Loaded { lane, heads });
            }
            JobResult::Delivered(ended) => self.delivered(ended),
            JobResult::Stopped { holding, lanes, end } => {
                lanes.into_iter().for_each(|lane| self.enqueue(Input::RedrivenIn { lane }));
                self.stopped(holding, end);
            }
            JobResult::Succeeded { subscriber, gone, lanes, is_complete } => {
                self.succeeded(subscriber, gone, lanes, is_complete);
            }
            JobResult::CursorsWritten => self.cursors_written(),
            JobResult::Surveyed { subscriber, found, next } => {
                self.surveyed(subscriber, found, next);
            }
            JobResult::Handshake { subscriber, owner, outcome } => {
                self.handshake_ended(subscriber, owner, outcome)
            }
            JobResult::NotStarted { subscriber } => self.start(subscriber),
            JobResult::Unknown { subscriber } => self.wait_for(&subscriber),
            JobResult::Started { subscriber, cursors } => self.started(subscriber, cursors),
            JobResult::Turns { requests, given } => self.take_turns(&requests, given),
            JobResult::Aged(ages) => {
                self.is_aging = false;
                let is_ours =
                    |name: &SubscriberName| self.subscribers.get(name).is_some_and(|known| known.is_started);
                let ages = ages.iter().filter(|(name, _)| is_ours(name));
                ages.for_each(|(subscriber, seconds)| metrics::oldest(subscriber, *seconds));
            }
        }
    }

    fn stopped(&mut self, holding: Holding, end: StopOutcome) {
        let failure = Failure::Unreachable;
        match end {
            StopOutcome::Completed => {
                self.inputs.push_back(CoreInput::Owners(owners::Input::Stopped { holding }))
            }
            StopOutcome::NotStored => {
                self.inputs.push_back(CoreInput::Owners(owners::Input::Failed { holding, failure }))
            }
            StopOutcome::Unreachable(seat) => {
                // An instance that is absent and cannot be told is gone. Otherwise the STOP is repeated.
                self.departed.remove(&seat.owner);
                if self.is_gone(&holding.subscriber, seat.owner) {
                    self.stop_gone(holding, seat.owner);
                    return self.begin_successions();
                }
                self.inputs.push_back(CoreInput::Owners(owners::Input::Failed { holding, failure }));
            }
        }
    }

    fn delivered(&mut self, ended: EndedDelivery) {
        let EndedDelivery { lane, sequence, is_letter, result, disowned_by } = ended;
        if is_letter && result.is_ok() {
            self.unsettled.insert(lane.clone());
        } else {
            self.inputs.push_back(CoreInput::Owners(owners::Input::Done { lane: lane.clone() }));
        }
        if let Some(owner) = disowned_by {
            self.repeat_handshake(&lane.subscriber, owner);
            // The instance is told again that it is the owner, and the event is sent again at once.
            self.inputs.push_back(CoreInput::Owners(owners::Input::Disowned { lane: lane.clone() }));
            return self.enqueue(Input::Returned { lane, sequence });
        }
        if result.is_ok() {
            self.held.remove(&lane);
        }
        let input = match result {
            Ok(following) => {
                Input::Acknowledged { sequence: self.core.stored_run(&lane, sequence, &following), lane }
            }
            Err(failure) => Input::Failed { lane, sequence, failure },
        };
        self.enqueue(input);
    }

    fn route(&self, heads: Vec<Head>) -> Vec<RoutedHead> {
        let plugins: Vec<_> =
            self.subscribers.keys().filter_map(|name| Some((name, name.plugin()?))).collect();
        let route = |head: Head| {
            let wanting = plugins.iter().filter(|(_, plugin)| self.current.is_for(plugin, &head));
            let mut to: Vec<SubscriberName> = wanting.map(|(name, _)| (*name).clone()).collect();
            to.extend(self.sinks.values().filter(|sink| sink.wants(&head)).map(|sink| sink.name()));
            let Head { sequence, repository, media_type: _ } = head;
            RoutedHead { sequence, repository, to }
        };
        heads.into_iter().map(route).collect()
    }

    fn publish(&mut self) {
        let progress: Vec<_> = self.core.progress().collect();
        progress.iter().for_each(metrics::progress);
        let behind = progress.iter().filter(|one| one.lag > 0);
        let behind: Vec<_> = behind.map(|one| (one.subscriber.clone(), one.low)).collect();
        if !behind.is_empty() && !std::mem::replace(&mut self.is_aging, true) {
            self.send(JobResult::Aged(Vec::new()), self.context.clone().age(behind));
        }
        metrics::owners(self.owners.len());
        let held = self.held.values().take(HELD_SHOWN_MAX).cloned().collect();
        self.state.send_replace(Arc::new(State { progress, held }));
    }
}

fn broken_off() -> Failure {
    Failure::Retry { reason: "the delivery was aborted".into() }
}

async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

async fn grace_over(stopping: Stopping) {
    match stopping {
        Stopping::By(deadline) => sleep_until(deadline).await,
        Stopping::No | Stopping::Stopped => std::future::pending().await,
    }
}
