//! Simulates a core, its log, plugins with their instances, and a sink in virtual time, with random failures from a
//! seed.
//!
//! Checked at every step:
//!
//! - Every delivery is of an event that exists and is meant for that lane.
//! - Each lane has one delivery at a time, and events are first accepted in commit order.
//! - No event overtakes an earlier one that was handed back.
//! - No instance accepts an event while it is present and not the owner.
//! - No cursor passes an undelivered event.
//! - Memory stays within its limits, and a crash redelivers no more than promised.
//!
//! At the end, every event has arrived or is a dead letter, and was handled; exactly once if the plugin has one
//! instance.

mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use gossamer_oci::RepositoryName;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use self::world::{Node, Stored, View};
use super::super::{Config, Delivery, Failure, FailurePolicy, GivenUp, Input, Output, Parking, RoutedHead};
use crate::owners::{self, Owners, Seat};
use crate::{Cursors, Holding, Lane, LetterState, Owner, Sequence, SubscriberName};

const PLUGINS: [&str; 3] = ["ostree", "static", "yum"];
/// Receives everything, and has no instances.
const SINK: &str = "sink:all";
/// Joins when half of the log is written.
const LATE: &str = "yum";
const REPOSITORIES: u32 = 14;
const PUSHES: usize = 70;
/// Pushes and faults occur for this long; then everything recovers.
const TROUBLE: Duration = Duration::from_secs(30);
/// Many times the longest pause.
const PATIENCE: Duration = Duration::from_secs(300);
/// Idle holdings that the ownership core may keep.
const KEPT: usize = 3;

/// What may go wrong: chances in percent, or counts.
#[derive(Clone, Copy)]
pub(super) struct Faults {
    log: u32,
    delivery: u32,
    core_crashes: usize,
    node_crashes: usize,
    redrives: usize,
    jumps: usize,
}

impl Faults {
    pub(super) const NONE: Self =
        Self { log: 0, delivery: 0, core_crashes: 0, node_crashes: 0, redrives: 0, jumps: 0 };
    pub(super) const ALL: Self =
        Self { log: 5, delivery: 8, core_crashes: 4, node_crashes: 10, redrives: 4, jumps: 3 };
    /// Nothing fails, but owners come and go.
    pub(super) const MOVES: Self = Self { node_crashes: 12, ..Self::NONE };
    /// Everything except crashes of the core.
    pub(super) const AROUND: Self = Self { node_crashes: 16, core_crashes: 0, ..Self::ALL };
}

enum SimEvent {
    Push,
    /// A push to this repository.
    PushTo(u32),
    Answer {
        life: u32,
        input: Input,
    },
    Owners {
        life: u32,
        input: owners::Input,
    },
    Wake {
        life: u32,
    },
    Arrive(Request),
    Store {
        life: u32,
        output: Output,
        reported: bool,
    },
    Claim {
        life: u32,
        holding: Holding,
        owner: Owner,
        fence: u64,
        reported: bool,
    },
    Stop {
        life: u32,
        holding: Holding,
        seat: Seat,
    },
    HandBack {
        life: u32,
        holding: Holding,
        seat: Seat,
        back: Vec<(Lane, Sequence)>,
    },
    Handle {
        node: usize,
        lane: Lane,
        sequence: Sequence,
    },
    CrashCore,
    StartCore,
    CrashNode {
        node: usize,
    },
    StartNode {
        node: usize,
    },
    See {
        node: usize,
    },
    Redrive,
    Jump,
}

/// A delivery in flight.
struct Request {
    /// The run of the core that sent it.
    life: u32,
    lane: Lane,
    sequence: Sequence,
    /// `None` for the sink.
    to: Option<(Seat, u64)>,
    ack_lost: bool,
    /// The core no longer waits for the answer.
    late: bool,
}

pub(super) struct Sim {
    faults: Faults,
    config: Config,
    policy: FailurePolicy,
    /// Whether the plugin that joins late gets a backfill.
    backfills: bool,
    rng: SmallRng,
    start: Instant,
    now: Instant,
    /// How far the core's clock has jumped ahead.
    skew: Duration,
    queue: BTreeMap<(Instant, u64), SimEvent>,
    scheduled: u64,
    core: Option<(Delivery<SmallRng>, Owners)>,
    /// Counts the runs of the core; answers to an earlier run are lost.
    life: u32,
    log: Vec<RoutedHead>,
    /// Events that are refused until an operator redrives them.
    poison: BTreeSet<Sequence>,
    stored: BTreeMap<SubscriberName, Stored>,
    nodes: Vec<Node>,
    /// The events of each lane that an instance, or the sink, has received.
    inbox: BTreeMap<Lane, BTreeSet<Sequence>>,
    in_flight: BTreeSet<Lane>,
    asked: BTreeMap<Lane, Sequence>,
    /// Lanes whose delivery in flight has a letter.
    letters: BTreeSet<Lane>,
    redelivered: usize,
    pub(super) moves: u64,
    stopped: bool,
}

impl Sim {
    pub(super) fn new(seed: u64, faults: Faults) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let attempts_max = std::num::NonZeroU32::new(rng.random_range(0..=6));
        let config = Config {
            in_flight_max: rng.random_range(1..=6),
            lanes_max: rng.random_range(1..=20),
            window_max: rng.random_range(1..=4),
            scan_limit: rng.random_range(1..=8),
            load_limit: rng.random_range(1..=6),
            ahead_max: rng.random_range(1..=4),
            backoff_min: Duration::from_millis(50),
            backoff_max: Duration::from_secs(2),
            attempts_max: attempts_max.filter(|_| faults.delivery > 0),
            log_retry: Duration::from_millis(100),
            low_delay: Duration::from_millis(rng.random_range(1..=500)),
        };
        let then = if rng.random_range(0..4) == 0 { GivenUp::Hold } else { GivenUp::Park };
        let policy = FailurePolicy { then, ..config.policy() };
        let backfills = rng.random_range(0..2) == 0;
        let nodes = PLUGINS.iter().flat_map(|plugin| (0..rng.random_range(1..=3)).map(move |_| *plugin));
        let nodes = nodes.collect::<Vec<_>>().into_iter().zip(0..);
        let start = super::origin();
        let mut sim = Self {
            faults,
            config,
            policy,
            backfills,
            start,
            now: start,
            skew: Duration::ZERO,
            queue: BTreeMap::new(),
            scheduled: 0,
            core: None,
            life: 0,
            log: Vec::new(),
            poison: BTreeSet::new(),
            stored: BTreeMap::new(),
            nodes: nodes.map(|(plugin, number)| Node::new(plugin, number)).collect(),
            inbox: BTreeMap::new(),
            in_flight: BTreeSet::new(),
            asked: BTreeMap::new(),
            letters: BTreeSet::new(),
            redelivered: 0,
            moves: 0,
            stopped: false,
            rng,
        };
        sim.plan();
        sim
    }

    /// Schedules what happens independently of the core.
    fn plan(&mut self) {
        self.schedule(Duration::ZERO, SimEvent::StartCore);
        for _ in 0..PUSHES {
            let delay = self.up_to(TROUBLE);
            self.schedule(delay, SimEvent::Push);
        }
        for _ in 0..self.faults.core_crashes {
            let (delay, pause) = (self.up_to(TROUBLE), self.up_to(Duration::from_secs(2)));
            self.schedule(delay, SimEvent::CrashCore);
            self.schedule(delay + pause, SimEvent::StartCore);
        }
        for _ in 0..self.faults.node_crashes {
            let (delay, pause) = (self.up_to(TROUBLE), self.up_to(Duration::from_secs(6)));
            let node = self.rng.random_range(0..self.nodes.len());
            self.schedule(delay, SimEvent::CrashNode { node });
            self.schedule(delay + pause, SimEvent::StartNode { node });
        }
        for _ in 0..self.faults.redrives {
            let delay = self.up_to(TROUBLE);
            self.schedule(delay, SimEvent::Redrive);
        }
        for _ in 0..self.faults.jumps {
            let delay = self.up_to(TROUBLE);
            self.schedule(delay, SimEvent::Jump);
        }
        // After the faults, an operator redrives the remaining refused events.
        self.schedule(TROUBLE + Duration::from_secs(20), SimEvent::Redrive);
        // If the core dies before it has recorded what an owner handed back, the owner resumes it with the next event.
        if self.faults.core_crashes > 0 {
            for number in 0..REPOSITORIES {
                self.schedule(TROUBLE + Duration::from_secs(25), SimEvent::PushTo(number));
            }
        }
    }

    // === Running ===

    pub(super) fn run(&mut self) {
        while self.step(self.start + TROUBLE + PATIENCE) {}
    }

    pub(super) fn run_until_half(&mut self) {
        while self.step(self.start + TROUBLE / 2) {}
    }

    /// Stops the core gracefully and starts the next one.
    pub(super) fn stop_and_start(&mut self) {
        self.tell(Input::Stop);
        for (lane, sequence) in std::mem::take(&mut self.asked) {
            self.in_flight.remove(&lane);
            self.tell(Input::Returned { lane, sequence });
        }
        while !self.stopped {
            assert!(self.step(self.now + PATIENCE), "the core does not stop");
        }
        self.crash();
        self.boot();
    }

    fn step(&mut self, end: Instant) -> bool {
        let Some(entry) = self.queue.first_entry() else { return false };
        let (at, _) = *entry.key();
        if at > end {
            return false;
        }
        let event = entry.remove();
        self.now = at;
        self.process(event);
        true
    }

    fn process(&mut self, event: SimEvent) {
        match event {
            SimEvent::Push => {
                let number = self.rng.random_range(0..REPOSITORIES);
                self.push(number);
            }
            SimEvent::PushTo(number) => self.push(number),
            SimEvent::Answer { life, input } => self.answer(life, input),
            SimEvent::Owners { life, input } if life == self.life => self.tell_owners(input),
            SimEvent::Owners { .. } => {}
            SimEvent::Wake { life } => self.answer(life, Input::Tick),
            SimEvent::Arrive(request) => self.arrive(request),
            SimEvent::Store { life, output, reported } => self.store(life, output, reported),
            SimEvent::Claim { life, holding, owner, fence, reported } => {
                // A transaction ends with the process that began it.
                if life == self.life {
                    self.claim(&holding, owner, fence, reported);
                }
            }
            SimEvent::Stop { life, holding, seat } => self.stop(life, holding, seat),
            SimEvent::HandBack { life, holding, seat, back } => self.hand_back(life, holding, (seat, back)),
            SimEvent::Handle { node, lane, sequence } => self.handle(node, lane, sequence),
            SimEvent::CrashCore => self.crash(),
            SimEvent::StartCore => self.boot(),
            SimEvent::CrashNode { node } => self.crash_node(node),
            SimEvent::StartNode { node } => self.start_node(node),
            SimEvent::See { node } => self.see(node),
            SimEvent::Redrive => self.redrive(),
            SimEvent::Jump => self.skew += self.rng.random_range(Duration::ZERO..Duration::from_secs(100)),
        }
    }

    fn push(&mut self, number: u32) {
        let gap = if self.chance(10) { 3 } else { 1 };
        let last = self.log.last().map_or(0, |head| head.sequence.get());
        let sequence = Sequence::new(last + gap);
        let repository: RepositoryName = format!("r{number}").parse().unwrap();
        // One in four repositories belongs to no plugin; in the others, some events are not wanted.
        let owner = PLUGINS.get(number as usize % 4).filter(|_| !self.chance(10));
        let to = owner.into_iter().chain([&SINK]).map(|name| name.parse().unwrap()).collect();
        if self.chance(self.faults.delivery / 4) {
            self.poison.insert(sequence);
        }
        self.log.push(RoutedHead { sequence, repository, to });
        if self.log.len() == PUSHES / 2 {
            if self.backfills {
                self.backfill(LATE);
            }
            self.introduce(LATE);
        }
        self.tell(Input::Appended { head: sequence });
    }

    /// Makes all events so far due for a new subscriber; only later ones are delivered live.
    fn backfill(&mut self, name: &str) {
        let subscriber: SubscriberName = name.parse().unwrap();
        let wanted = self.log.iter().filter(|head| head.to.contains(&subscriber));
        let letter = |head: &RoutedHead| (head.sequence, (head.repository.clone(), LetterState::Due));
        let letters = wanted.map(letter).collect();
        let low = self.log.last().map_or(Sequence::ZERO, |head| head.sequence);
        self.stored.insert(subscriber, Stored { low, letters, ..Stored::default() });
    }

    fn crash(&mut self) {
        self.core = None;
        self.in_flight.clear();
        self.asked.clear();
        self.letters.clear();
    }

    fn boot(&mut self) {
        if self.core.is_some() {
            return;
        }
        self.life += 1;
        self.stopped = false;
        let rng = SmallRng::seed_from_u64(self.rng.random());
        self.core = Some((Delivery::new(self.config.clone(), rng), Owners::new(KEPT)));
        self.redeliveries_are_bounded();
        let late = self.log.len() >= PUSHES / 2;
        for name in PLUGINS.into_iter().chain([SINK]).filter(|name| *name != LATE || late) {
            self.introduce(name);
        }
        let head = self.log.last().map_or(Sequence::ZERO, |head| head.sequence);
        self.tell(Input::Appended { head });
    }

    fn introduce(&mut self, name: &str) {
        let subscriber: SubscriberName = name.parse().unwrap();
        let policy = self.policy;
        let cursors = self.stored.entry(subscriber.clone()).or_default().cursors();
        self.tell(Input::Started { subscriber: subscriber.clone(), cursors, policy });
        if self.is_served(&subscriber) {
            self.tell(Input::Attached { subscriber });
        }
    }

    /// An operator makes letters due; some of the refused events are accepted from then on.
    fn redrive(&mut self) {
        let heals = self.now >= self.start + TROUBLE;
        let rng = &mut self.rng;
        self.poison.retain(|_| !heals && rng.random_range(0..2) == 0);
        for stored in self.stored.values_mut() {
            stored.letters.values_mut().for_each(|(_, state)| *state = LetterState::Due);
        }
        for subscriber in self.stored.keys().cloned().collect::<Vec<_>>() {
            self.tell(Input::Redriven { subscriber });
        }
    }

    // === Between the core and its environment ===

    fn answer(&mut self, life: u32, input: Input) {
        if life != self.life {
            return;
        }
        if let Input::Acknowledged { lane, .. } | Input::Failed { lane, .. } = &input {
            self.in_flight.remove(lane);
        }
        // A letter must be removed before its event can be handed back and get another one.
        let ended = if let Input::Failed { lane, .. }
        | Input::Settled { lane, .. }
        | Input::SettleFailed { lane, .. } = &input
        {
            Some(lane.clone())
        } else if let Input::Acknowledged { lane, .. } = &input {
            Some(lane.clone()).filter(|lane| !self.letters.contains(lane))
        } else {
            None
        };
        if let Some(lane) = ended.filter(|lane| lane.subscriber.plugin().is_some()) {
            self.letters.remove(&lane);
            self.tell_owners(owners::Input::Done { lane });
        }
        let input = self.route(input);
        self.tell(input);
    }

    fn tell(&mut self, input: Input) {
        let now = self.now + self.skew;
        let Some((core, _)) = &mut self.core else { return };
        let outputs: Vec<_> = core.handle(input, now).collect();
        self.memory_is_bounded();
        for output in outputs {
            self.perform(output);
        }
    }

    fn tell_owners(&mut self, input: owners::Input) {
        let view = View(&self.nodes);
        let Some((_, owners)) = &mut self.core else { return };
        let outputs: Vec<_> = owners.handle(input, &view).collect();
        for output in outputs {
            self.hand(output);
        }
    }

    fn perform(&mut self, output: Output) {
        match output {
            Output::Scan { after, limit } => {
                let heads = self.read(after, limit, None);
                self.read_back(Input::Scanned { heads }, Input::ScanFailed);
            }
            Output::Load { lane, after, limit } => {
                let heads = self.read(after, limit, Some(&lane.repository));
                let failed = Input::LoadFailed { lane: lane.clone() };
                self.read_back(Input::Loaded { lane, heads }, failed);
            }
            Output::FindDue { subscriber, after, limit } => {
                let repositories = self.stored[&subscriber].due_lanes(after.as_ref(), limit);
                let failed = Input::DueNotFound { subscriber: subscriber.clone() };
                self.read_back(Input::DueFound { subscriber, repositories }, failed);
            }
            Output::LoadDue { lane, limit } => {
                let letters = self.stored[&lane.subscriber].due(&lane.repository, limit);
                let failed = Input::DueNotLoaded { lane: lane.clone() };
                self.read_back(Input::DueLoaded { lane, letters }, failed);
            }
            Output::Deliver { lane, sequence, is_letter, .. } => self.deliver(lane, sequence, is_letter),
            Output::Held(_) => {}
            output @ (Output::Park(_)
            | Output::Settle { .. }
            | Output::Commit { .. }
            | Output::CommitLow { .. }) => {
                let (life, delay) = (self.life, self.latency());
                let reported = !self.chance(self.faults.log);
                let stored = reported || self.chance(50);
                if stored {
                    self.schedule(delay, SimEvent::Store { life, output, reported });
                } else {
                    let input = failure_of(&output);
                    self.schedule(delay, SimEvent::Answer { life, input });
                }
            }
            Output::WakeAt(deadline) => {
                let life = self.life;
                let delay = deadline.saturating_duration_since(self.now + self.skew);
                self.schedule(delay, SimEvent::Wake { life });
            }
            Output::Stopped => self.stopped = true,
        }
    }

    fn read(&self, after: Sequence, limit: usize, of: Option<&RepositoryName>) -> Vec<RoutedHead> {
        let heads = self.log.iter().filter(|head| head.sequence > after);
        let heads = heads.filter(|head| of.is_none_or(|name| head.repository == *name));
        heads.take(limit).cloned().collect()
    }

    fn read_back(&mut self, answer: Input, failed: Input) {
        let (life, delay) = (self.life, self.latency());
        let input = if self.chance(self.faults.log) { failed } else { answer };
        self.schedule(delay, SimEvent::Answer { life, input });
    }

    /// Heads are routed when they are passed to the core: nothing is for a plugin without instances.
    fn route(&self, mut input: Input) -> Input {
        if let Input::Scanned { heads } | Input::Loaded { heads, .. } = &mut input {
            for head in heads {
                head.to.retain(|subscriber| self.is_served(subscriber));
            }
        }
        input
    }

    fn deliver(&mut self, lane: Lane, sequence: Sequence, is_letter: bool) {
        assert!(self.in_flight.insert(lane.clone()), "two in flight in {lane}");
        let exists = self.wanted(&lane).any(|known| known == sequence);
        assert!(exists, "phantom {sequence} in {lane}");
        let known = self.inbox.get(&lane).is_some_and(|inbox| inbox.contains(&sequence));
        if known && !is_letter {
            self.redelivered += 1;
        }
        if is_letter {
            self.letters.insert(lane.clone());
        }
        if lane.subscriber.plugin().is_some() {
            self.asked.insert(lane.clone(), sequence);
            self.tell_owners(owners::Input::Asked { lane, sequence });
        } else {
            self.send(lane, sequence, None);
        }
    }

    fn send(&mut self, lane: Lane, sequence: Sequence, to: Option<(Seat, u64)>) {
        let (life, delay) = (self.life, self.latency());
        let failure = if self.chance(self.faults.delivery) {
            Some(Failure::Unreachable)
        } else if self.poison.contains(&sequence) {
            Some(Failure::Refused { reason: "poison".into() })
        } else if self.chance(self.faults.delivery) {
            Some(Failure::Retry { reason: "busy".into() })
        } else {
            None
        };
        if let Some(failure) = failure {
            let input = Input::Failed { lane, sequence, failure };
            return self.schedule(delay, SimEvent::Answer { life, input });
        }
        let ack_lost = self.chance(self.faults.delivery);
        let late = self.chance(self.faults.delivery);
        let arrival = if late { delay * 20 } else { delay };
        if late {
            let failure = Failure::Retry { reason: "no answer".into() };
            let input = Input::Failed { lane: lane.clone(), sequence, failure };
            self.schedule(delay, SimEvent::Answer { life, input });
        }
        let request = Request { life, lane, sequence, to, ack_lost, late };
        self.schedule(arrival, SimEvent::Arrive(request));
    }

    fn arrive(&mut self, request: Request) {
        let Request { life, lane, sequence, to, ack_lost, late } = request;
        let accepted = match to {
            None => Some(true),
            Some((seat, fence)) => self.offer(&lane, sequence, (seat, fence)),
        };
        if accepted == Some(true) {
            let is_awaited = !late && life == self.life;
            let overtaken = self.overtaken(&lane, sequence).filter(|_| is_awaited);
            assert_eq!(overtaken, None, "{sequence} of {lane} overtook an event that was handed back");
            self.accept(&lane, sequence);
        }
        if late {
            return;
        }
        if accepted == Some(false) && life == self.life {
            self.in_flight.remove(&lane);
            self.letters.remove(&lane);
            self.tell_owners(owners::Input::Done { lane: lane.clone() });
            self.tell_owners(owners::Input::Disowned { lane: lane.clone() });
            return self.tell(Input::Returned { lane, sequence });
        }
        let input = if accepted == Some(true) && !ack_lost {
            Input::Acknowledged { lane, sequence }
        } else {
            let failure = Failure::Retry { reason: "no answer".into() };
            Input::Failed { lane, sequence, failure }
        };
        let delay = self.latency();
        self.schedule(delay, SimEvent::Answer { life, input });
    }

    /// An earlier event of the lane that was handed back and has not been delivered since.
    fn overtaken(&self, lane: &Lane, sequence: Sequence) -> Option<Sequence> {
        let Stored { letters, handed_back, .. } = &self.stored[&lane.subscriber];
        let mut earlier = handed_back.range(..sequence);
        earlier.find(|earlier| letters[*earlier].0 == lane.repository).copied()
    }

    fn accept(&mut self, lane: &Lane, sequence: Sequence) {
        let letters = &self.stored[&lane.subscriber].letters;
        let inbox = self.inbox.get(lane).cloned().unwrap_or_default();
        let done = |earlier: &Sequence| inbox.contains(earlier) || letters.contains_key(earlier);
        let again = inbox.contains(&sequence) || letters.contains_key(&sequence);
        let skipped = self.wanted(lane).find(|earlier| *earlier < sequence && !done(earlier));
        assert!(again || skipped.is_none(), "{sequence} came before {skipped:?} in {lane}");
        self.inbox.entry(lane.clone()).or_default().insert(sequence);
    }

    fn store(&mut self, life: u32, output: Output, reported: bool) {
        let failed = failure_of(&output);
        let done = match output.clone() {
            Output::Commit { lane, cursor } => {
                self.is_delivered(&lane, cursor);
                self.stored.entry(lane.subscriber.clone()).or_default().raise(&lane.repository, cursor);
                Input::Committed { lane }
            }
            Output::Settle { lane, sequence } => {
                let arrived = self.inbox.get(&lane).is_some_and(|inbox| inbox.contains(&sequence));
                assert!(arrived, "the letter of {sequence} is removed, and {lane} never had it");
                self.stored.entry(lane.subscriber.clone()).or_default().settle(sequence);
                Input::Settled { lane, sequence }
            }
            Output::Park(Parking { lane, sequence, .. }) => {
                self.stored.entry(lane.subscriber.clone()).or_default().park(&lane.repository, sequence);
                Input::Parked { lane, sequence }
            }
            Output::CommitLow { subscriber, low } => {
                for number in 0..REPOSITORIES {
                    let repository = format!("r{number}").parse().unwrap();
                    let subscriber = subscriber.clone();
                    self.is_delivered(&Lane { subscriber, repository }, low);
                }
                let stored = self.stored.entry(subscriber.clone()).or_default();
                stored.low = stored.low.max(low);
                stored.lanes.retain(|_, cursor| *cursor > low);
                Input::CommittedLow { subscriber }
            }
            other @ (Output::Scan { .. }
            | Output::Load { .. }
            | Output::Deliver { .. }
            | Output::FindDue { .. }
            | Output::LoadDue { .. }
            | Output::Held(_)
            | Output::WakeAt(_)
            | Output::Stopped) => panic!("{other:?} stores nothing"),
        };
        self.answer(life, if reported { done } else { failed });
    }

    // === Invariants ===

    /// The sequences that are meant for this lane, in order.
    fn wanted(&self, lane: &Lane) -> impl Iterator<Item = Sequence> + '_ {
        let Lane { subscriber, repository } = lane.clone();
        let heads = self
            .log
            .iter()
            .filter(move |head| head.repository == repository && head.to.contains(&subscriber));
        heads.map(|head| head.sequence)
    }

    fn is_delivered(&self, lane: &Lane, through: Sequence) {
        let none = BTreeSet::new();
        let inbox = self.inbox.get(lane).unwrap_or(&none);
        let letters = self.stored.get(&lane.subscriber).map(|stored| &stored.letters);
        for sequence in self.wanted(lane).take_while(|sequence| *sequence <= through) {
            let has_letter = letters.is_some_and(|letters| letters.contains_key(&sequence));
            assert!(inbox.contains(&sequence) || has_letter, "cursor {through} passes {sequence} in {lane}");
        }
    }

    fn memory_is_bounded(&self) {
        let Some((core, owners)) = &self.core else { return };
        let lanes_max = 2 * self.config.lanes_max.max(self.config.scan_limit);
        for progress in core.progress() {
            let held = self.config.window_max + self.config.load_limit;
            assert!(progress.lanes <= lanes_max, "{progress:?}");
            assert!(progress.held <= progress.lanes * held, "{progress:?}");
            assert!(progress.in_flight <= self.config.in_flight_max, "{progress:?}");
        }
        let timers = core.context.timers.len();
        let subscribers = PLUGINS.len() + 1;
        assert!(timers <= 4 * REPOSITORIES as usize + 2 * subscribers + 1, "{timers}");
        let (holdings, _) = owners.len();
        assert!(holdings <= KEPT + REPOSITORIES as usize, "{holdings}");
    }

    /// Accepted events that no durable cursor covers will be delivered again.
    fn redeliveries_are_bounded(&self) {
        for (lane, inbox) in &self.inbox {
            let stored = &self.stored[&lane.subscriber];
            let cursor = stored.lanes.get(&lane.repository).copied();
            let covered = cursor.unwrap_or_default().max(stored.low);
            let again = inbox.iter().filter(|sequence| **sequence > covered).count();
            let in_flight = 1;
            let bound = self.config.ahead_max as usize + in_flight;
            assert!(again <= bound, "{again} redeliveries in {lane}");
        }
    }

    /// Every wanted event is in the inbox and was handled, and the core knows it.
    pub(super) fn everything_arrived(&self) {
        let head = self.log.last().unwrap().sequence;
        for name in PLUGINS.into_iter().chain([SINK]) {
            let subscriber: SubscriberName = name.parse().unwrap();
            for number in 0..REPOSITORIES {
                let repository = format!("r{number}").parse().unwrap();
                let lane = Lane { subscriber: subscriber.clone(), repository };
                self.is_delivered(&lane, head);
                self.is_handled(&lane);
            }
            assert_eq!(self.stored[&subscriber].low, head, "{name}");
            assert_eq!(self.stored[&subscriber].letters, BTreeMap::new(), "{name}");
        }
        for progress in self.core.as_ref().unwrap().0.progress() {
            assert_eq!((progress.lag, progress.lanes, progress.in_flight), (0, 0, 0));
        }
    }

    pub(super) fn redelivered(&self) -> usize {
        self.redelivered
    }

    // === Random numbers and clock ===

    fn chance(&mut self, percent: u32) -> bool {
        self.now < self.start + TROUBLE && self.rng.random_range(0..100) < percent
    }

    fn latency(&mut self) -> Duration {
        self.up_to(Duration::from_millis(80))
    }

    fn up_to(&mut self, limit: Duration) -> Duration {
        self.rng.random_range(Duration::ZERO..limit)
    }

    fn schedule(&mut self, delay: Duration, event: SimEvent) {
        self.scheduled += 1;
        self.queue.insert((self.now + delay, self.scheduled), event);
    }
}

fn failure_of(output: &Output) -> Input {
    match output.clone() {
        Output::Commit { lane, .. } => Input::CommitFailed { lane },
        Output::CommitLow { subscriber, .. } => Input::CommitLowFailed { subscriber },
        Output::Settle { lane, sequence } => Input::SettleFailed { lane, sequence },
        Output::Park(Parking { lane, sequence, .. }) => Input::ParkFailed { lane, sequence },
        other @ (Output::Scan { .. }
        | Output::Load { .. }
        | Output::Deliver { .. }
        | Output::FindDue { .. }
        | Output::LoadDue { .. }
        | Output::Held(_)
        | Output::WakeAt(_)
        | Output::Stopped) => panic!("{other:?} stores nothing"),
    }
}

impl Stored {
    fn cursors(&self) -> Cursors {
        let lanes = self.lanes.iter().map(|(name, cursor)| (name.clone(), *cursor));
        Cursors { low: self.low, lanes: lanes.collect() }
    }
}
