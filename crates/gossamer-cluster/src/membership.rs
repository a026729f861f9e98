//! Who is alive, and what members announce about themselves: the pure core. Owns no clock, socket or task.
//!
//! SWIM (foca) finds out who is alive, and its gossip carries news. Gossip loses a little and tells late joiners
//! nothing about the past, so every second each node also compares what it knows with one other node, by
//! [letters](Output::Letter) over a stream. A join is the same exchange with a seed.

#[cfg(feature = "crowd")]
mod crowd;
mod digests;
mod ended_runs;
mod exchange;
#[cfg(test)]
mod golden_tests;
mod greeter;
mod health;
mod idling;
mod judging;
mod letter;
mod lives;
mod own_suspicions;
mod presence;
mod records;
mod roster;
mod settling;
mod suspicions;
mod swim;
#[cfg(test)]
mod tests;
mod timers;
mod watching;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Instant,
};

use bytes::Bytes;
use foca::State::Down;
use gossamer_wire::{Generation, NodeId, Record, Role};
use rand::{Rng, RngExt, SeedableRng, seq::IteratorRandom};

#[cfg(feature = "crowd")]
pub use self::crowd::Crowd;
pub use self::greeter::REMEMBERED_MAX;
pub use self::letter::LETTER_BYTES_MAX;
pub use self::presence::Presence;
pub use self::records::RECORD_BYTES_MAX;
pub(crate) use self::suspicions::Suspicions;
pub use self::suspicions::{Outcome, Suspicion};
pub use self::swim::PACKET_BYTES_MAX;
use self::{
    ended_runs::EndedRuns,
    greeter::Greeter,
    health::{Health, JoinBurst, turn},
    idling::{IDLE_EXCHANGES, Idling},
    lives::Lives,
    records::{Rumour, Rumours},
    roster::{Roster, Touched},
    settling::own_member,
    swim::{Expired, ParsedPacket, Swim},
    watching::Watch,
};
use crate::{config::Tuning, view::View};

/// How many certified roles of nodes that are not members are kept: those of nodes that came and went since the roster
/// was last updated.
const ROLES_MAX: usize = 1_024;

/// Who is alive, as far as this node knows.
pub struct Membership<R> {
    swim: Swim<R>,
    rumours: Rumours,
    roster: Roster,
    /// The roles in the certificates of the nodes that we have met.
    roles: BTreeMap<NodeId, Role>,
    suspicions: suspicions::Log,
    greeter: Greeter,
    watch: Watch,
    /// None unless this member is supervised.
    idling: Option<Idling>,
    lives: Lives,
    ended_runs: EndedRuns,
    health: Health,
    join_burst: JoinBurst,
    /// How many members have our IP address, ourselves included.
    neighbours: usize,
    tuning: Tuning,
    exchange_at: Instant,
    rng: R,
    started: Instant,
    view: Arc<View>,
    /// Members that may have changed since the roster was last updated.
    touched: Touched,
    /// Nodes whose certificate we have seen since the view was last made.
    certified: BTreeSet<NodeId>,
    left: bool,
    outbox: Vec<Output>,
}

/// The state in which a node starts.
pub struct Start {
    /// Its first presence; the address is the one that others dial.
    pub presence: Presence,
    pub record: Record,
    pub seeds: Vec<SocketAddr>,
    /// Members remembered from an earlier life.
    pub remembered: BTreeMap<NodeId, SocketAddr>,
    pub tuning: Tuning,
}

/// What happens to a node. `from` is the peer, as proven by the certificate of the connection.
#[derive(Debug)]
pub enum Input {
    Packet {
        from: NodeId,
        bytes: Bytes,
    },
    Letter {
        from: NodeId,
        bytes: Bytes,
    },
    /// A connection was made; `dialled` is the address if this node dialled it.
    Met {
        node: NodeId,
        role: Role,
        dialled: Option<SocketAddr>,
    },
    /// A member was seen at work, outside of this protocol: it answered a call or a request.
    Seen(NodeId),
    /// A peer said goodbye.
    Departed(NodeId),
    /// This run of a node is over, and so are all earlier ones: whoever has the node's key has said so.
    Ended {
        node: NodeId,
        generation: Generation,
    },
    /// Our own record has changed.
    Publish(Record),
    /// The time that [`Membership::deadline`] returned has come.
    Time,
    Leave,
}

/// What a node has to do.
#[derive(Debug)]
pub enum Output {
    /// Send as a datagram; may be lost. At most [`PACKET_BYTES_MAX`].
    Packet { to: Destination, bytes: Bytes },
    /// Send over a separate stream. At most [`LETTER_BYTES_MAX`].
    Letter { to: Destination, bytes: Bytes },
    /// There is a new view.
    Changed(Arc<View>),
    /// Our own probe of this node failed; to be counted.
    Suspected(NodeId),
    /// This node did not answer, or has moved to another address: a connection to it may be dead, although it is still
    /// open.
    Doubt(NodeId),
    /// Something was refused; to be counted.
    Fault(Fault),
}

/// Where to send something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Destination {
    pub address: SocketAddr,
    /// The node that must be there. `None` for a seed: any node may be.
    pub node: Option<NodeId>,
}

/// Why something was refused. Nothing of it was used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// It claims to come from another node than the peer that sent it.
    Forged,
    Malformed,
    /// There are more members, or more of something else, than this node has room for.
    Crowded,
    /// A record claims another role than the certificate of its node.
    Impostor,
    /// What it says about another node is so far ahead of what that node has said that only that node itself would be
    /// believed.
    Absurd,
    /// foca was used out of order: a bug.
    Disordered,
}

// === impl Membership ===

impl<R: Rng + SeedableRng> Membership<R> {
    pub fn new(start: Start, mut rng: R, now: Instant) -> Self {
        let Start { presence, record, seeds, remembered, tuning } = start;
        let rumours = Rumours::new(record);
        let own = own_member(&presence, &rumours, now);
        Self {
            swim: Swim::new(presence, &tuning, rumours.clone(), rng.fork(), now),
            roster: Roster::default(),
            roles: BTreeMap::new(),
            suspicions: suspicions::Log::default(),
            greeter: Greeter::new(seeds, remembered, &tuning, now),
            watch: Watch::default(),
            idling: None,
            lives: Lives::default(),
            ended_runs: EndedRuns::default(),
            health: Health::default(),
            join_burst: JoinBurst::new(now),
            neighbours: 1,
            exchange_at: now + tuning.exchange(),
            view: Arc::new(View::new(presence.node(), [own].into_iter().collect(), Suspicions::default())),
            outbox: Vec::new(),
            started: now,
            touched: Touched::default(),
            certified: BTreeSet::new(),
            left: false,
            rumours,
            tuning,
            rng,
        }
    }

    /// The only way in. From one input to the next, `now` must never go back.
    pub fn handle(&mut self, input: Input, now: Instant) -> Vec<Output> {
        if self.left {
            return Vec::new();
        }
        if self.swim.overslept(now) {
            self.health.overslept();
        }
        let mut witness = self.swim.me().node();
        match input {
            Input::Packet { from, bytes } => {
                witness = from;
                self.receive(from, &bytes, now);
            }
            Input::Letter { from, bytes } => {
                witness = from;
                self.read(from, &bytes, now);
            }
            Input::Met { node, role, dialled } => self.meet(node, role, dialled),
            Input::Seen(node) => self.lives.seen(node, &self.roster, self.swim.clock(now)),
            Input::Departed(node) => {
                self.mark_down(node, now);
                self.forget_unless_core(node);
            }
            Input::Ended { node, generation } => self.end_run(node, generation, now),
            Input::Publish(record) => self.publish(record, now),
            Input::Time => self.expire(now),
            Input::Leave => self.leave(now),
        }
        self.settle(witness, now);
        std::mem::take(&mut self.outbox)
    }

    /// Goes on at another address, in a new life. Like [`handle`](Self::handle) otherwise.
    pub fn move_to(&mut self, address: SocketAddr, now: Instant) -> Vec<Output> {
        let me = self.swim.me();
        if self.left || me.address() == address {
            return Vec::new();
        }
        let moved = self.swim.move_to(address, now);
        self.check(moved);
        self.certified.insert(me.node()); // the view shows the new address
        self.settle(me.node(), now);
        std::mem::take(&mut self.outbox)
    }

    /// Writes once to those of the addresses at which no member is. Like [`handle`](Self::handle) otherwise.
    pub fn greet(&mut self, mut addresses: Vec<SocketAddr>) -> Vec<Output> {
        let is_taken = |address: &SocketAddr| self.view.members().any(|member| member.address == *address);
        addresses.retain(|address| !self.left && !is_taken(address));
        addresses.into_iter().for_each(|address| self.open_exchange(Destination { address, node: None }));
        std::mem::take(&mut self.outbox)
    }

    /// When [`Input::Time`] is due next.
    pub fn deadline(&self) -> Instant {
        let own = self.greeter.deadline().min(self.exchange_at);
        let watch = self.watch.deadline().map(|deadline| self.swim.when(deadline));
        // The rest can wait until an idle member wakes up for its successor.
        let own = watch.filter(|_| self.is_idle()).unwrap_or(own);
        self.swim.deadline().into_iter().chain(watch).fold(own, Instant::min)
    }

    pub fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// How little this node trusts its own judgement of others: 0 is healthy, 8 the worst.
    pub fn health(&self) -> u32 {
        self.health.score()
    }

    /// How many pieces of news wait to be passed on. Grows while news arises faster than gossip carries it.
    pub fn backlog(&self) -> usize {
        self.swim.backlog()
    }

    /// The addresses to start with after a restart.
    pub fn remembered(&self) -> &BTreeMap<NodeId, SocketAddr> {
        self.greeter.remembered()
    }

    fn receive(&mut self, from: NodeId, packet: &[u8], now: Instant) {
        let Some(mut parsed) = ParsedPacket::parse(packet) else {
            return self.fault(Fault::Malformed);
        };
        if parsed.sender.node() != from {
            return self.fault(Fault::Forged);
        }
        // Each piece of news comes some ten times. foca would search its whole list for each, to ignore it then.
        parsed.updates.retain(|update| !self.roster.knows(update));
        let named = parsed.updates.iter().map(|update| update.id().node()).chain([from]);
        if named.filter(|node| self.roster.get(node).is_none()).count() > self.swim.room() {
            return self.fault(Fault::Crowded);
        }
        self.lives.spoke(parsed.sender, &self.roster, self.swim.clock(now));
        if let Some(answerer) = &parsed.answerer {
            self.watch.answered(answerer);
        } else {
            self.note_unasked(from, now);
        }
        let censored = self.censored(&mut parsed, now);
        self.rumours.heard().backlog = self.swim.rumours_waiting();
        let received = self.swim.receive(censored.as_deref().unwrap_or(packet), now);
        self.check(received);
        if std::mem::take(&mut self.rumours.heard().has_shed) {
            self.fault(Fault::Crowded);
        }
        self.touched.extend(parsed.suspects(|node| self.roster.is_suspect(node)));
        if self.roster.is_suspect(&from) {
            self.touched.touch(parsed.sender);
        }
        self.outbid_usurpers(parsed.updates.iter().map(|update| *update.id()), now);
    }

    /// Continues in a later life if another node uses our current one: an earlier run that we forgot, or a forger.
    fn outbid_usurpers(&mut self, presences: impl Iterator<Item = Presence>, now: Instant) {
        for presence in presences {
            let me = self.swim.me();
            if presence.node() == me.node() && presence.outranks(&me) {
                let outbid = self.swim.outbid(&presence, now);
                self.check(outbid);
            }
        }
    }

    fn meet(&mut self, node: NodeId, role: Role, dialled: Option<SocketAddr>) {
        if let Some(address) = dialled {
            self.greeter.met(address, node);
        }
        if self.roles.len() >= ROLES_MAX.saturating_add(self.roster.len()) {
            self.roles.retain(|node, role| {
                self.roster.get(node).is_some()
                    || (*role == Role::Core && self.greeter.remembered().contains_key(node))
            });
        }
        if self.roles.insert(node, role.clone()) != Some(role) {
            self.certified.insert(node);
        }
    }

    fn end_run(&mut self, node: NodeId, generation: Generation, now: Instant) {
        self.ended_runs.add(node, generation, now);
        if self.roster.get(&node).is_some_and(|seen| self.ended_runs.contains(&seen.presence, now)) {
            self.mark_down(node, now); // unless its next run is here already
        }
    }

    fn mark_down(&mut self, node: NodeId, now: Instant) {
        if let Some(seen) = self.roster.get(&node) {
            let gone = foca::Member::new(seen.presence, seen.incarnation, Down);
            self.touched.touch(seen.presence);
            let introduced = self.swim.introduce(std::iter::once(gone), true, now);
            self.check(introduced);
        }
    }

    /// A replica that has left is rarely started again at its address, and finds the cores by itself if it is.
    fn forget_unless_core(&mut self, node: NodeId) {
        if self.roles.get(&node).is_some_and(|role| *role != Role::Core) {
            self.greeter.forget(&node);
        }
    }

    fn publish(&mut self, record: Record, now: Instant) {
        let record = self.rumours.heard().records.publish(record);
        let spread = self.swim.spread(&Rumour::encode_record(&record), now);
        self.check(spread);
    }

    fn expire(&mut self, now: Instant) {
        self.swim.slow_down(self.slack(now), self.gossip_slack(now));
        while let Some(timer) = self.swim.due(now) {
            if self.is_idle() && self.swim.suspend(&timer) {
                continue;
            }
            let rest = self
                .swim
                .own_suspicion(&timer)
                .map(|own| own.rest(self.suspicion_timeout(own, now), self.swim.clock(now)));
            match rest.filter(|rest| !rest.is_zero()) {
                Some(rest) => self.swim.hold(timer, rest, now),
                None => self.fire(timer, now),
            }
        }
        self.keep_watch(now);
        if self.exchange_at <= now {
            let jitter = self.rng.random_range(0.9..1.1);
            let rarer = if self.is_idle() { IDLE_EXCHANGES } else { 1.0 };
            self.exchange_at = now + self.tuning.exchange().mul_f64(jitter * rarer * turn(self.neighbours));
            self.rumours.heard().accusations.age(now);
            let doubted = self.rumours.heard().records.take_doubted();
            let doubted = doubted.and_then(|node| self.roster.get(&node)).map(|seen| seen.presence);
            let anybody = self.roster.iter().map(|seen| seen.presence);
            let successor = self.roster.after(self.swim.me().node()).next().filter(|_| self.is_idle());
            let partner =
                doubted.or(successor.map(|seen| seen.presence)).or_else(|| anybody.choose(&mut self.rng));
            if let Some(partner) = partner {
                self.open_exchange(Destination::of(&partner));
            }
        }
        if self.greeter.deadline() <= now {
            self.greeter.forget_missing(&self.roster, |node| self.roles.get(node) == Some(&Role::Core), now);
            for address in self.greeter.due(&self.roster, &self.swim.me(), &mut self.rng, now) {
                self.open_exchange(Destination { address, node: None });
            }
        }
    }

    fn fire(&mut self, timer: foca::Timer<Presence>, now: Instant) {
        let Expired { was_probe, missed, result } = self.swim.fire(timer, now);
        self.check(result);
        if was_probe && missed.is_empty() {
            self.health.answered();
        }
        for (accused, incarnation) in missed {
            self.touched.touch(accused);
            self.health.missed(accused.node());
            self.accuse(accused, incarnation, now);
        }
    }

    fn leave(&mut self, now: Instant) {
        let left = self.swim.leave(now);
        self.check(left);
        self.left = true;
    }

    fn check(&mut self, result: Result<(), foca::Error>) {
        if let Err(error) = result {
            self.fault(Fault::from(&error));
        }
    }

    fn fault(&mut self, fault: Fault) {
        self.outbox.push(Output::Fault(fault));
    }
}

// === impl Destination ===

impl Destination {
    fn of(presence: &Presence) -> Self {
        Self { address: presence.address(), node: Some(presence.node()) }
    }
}

// === impl Fault ===

impl Fault {
    /// The name of the fault, for a metric.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Forged => "forged",
            Self::Malformed => "malformed",
            Self::Crowded => "crowded",
            Self::Impostor => "impostor",
            Self::Absurd => "absurd",
            Self::Disordered => "disordered",
        }
    }
}

impl From<&foca::Error> for Fault {
    fn from(error: &foca::Error) -> Self {
        match error {
            foca::Error::DataFromOurselves => Self::Forged,
            foca::Error::DataTooBig
            | foca::Error::IndirectForOurselves
            | foca::Error::MalformedPacket
            | foca::Error::Decode(_)
            | foca::Error::CustomBroadcast(_) => Self::Malformed,
            foca::Error::NotUndead
            | foca::Error::SameIdentity
            | foca::Error::NotConnected
            | foca::Error::IncompleteProbeCycle
            | foca::Error::Encode(_)
            | foca::Error::InvalidConfig => Self::Disordered,
        }
    }
}
