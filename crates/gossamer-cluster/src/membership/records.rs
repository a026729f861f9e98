//! What nodes announce about themselves, as far as it has reached us, and the rumours that carry it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::{BufMut, Bytes, BytesMut};
use gossamer_wire::{Generation, InvalidMessage, NodeId, Record};
use serde::{Deserialize, Serialize};

use super::{
    presence::{LEAP, Presence},
    suspicions::{Accusation, Accusations},
};

/// The longest record that gossip carries, in bytes: three fit into one packet with its header.
pub const RECORD_BYTES_MAX: usize = 300;

/// How many records of nodes that are not members now are kept: enough for the hosts of one mesh to return.
const ABSENT_MAX: usize = 1_024;

/// How many nodes may wait to be asked for their record: as many as are asked in a few seconds.
const DOUBTED_MAX: usize = 16;

/// How many rumours may wait before those about nodes that are not members are no longer passed on: what gossip carries
/// in some twenty seconds. Anybody can make up such nodes. About a member, only a few rumours wait at a time.
pub(super) const RUMOURS_MAX: usize = 1_024;

/// Which of two records of one node is newer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Edition {
    generation: u64,
    revision: u64,
}

/// The newest record of each node, present or not.
#[derive(Debug)]
pub(super) struct Records {
    own: Arc<Record>,
    /// Shared if one process is many nodes.
    held: BTreeMap<NodeId, Arc<Held>>,
    /// Counts arrivals, so that the oldest are forgotten first.
    arrivals: u64,
    /// An edition of our own record that another node holds and that wins over ours.
    challenge: Option<Edition>,
    /// Nodes about which others say what only the nodes themselves can confirm.
    doubted: BTreeSet<NodeId>,
    /// Nodes whose record has changed since this was last asked.
    changed: BTreeSet<NodeId>,
}

#[derive(Clone, Debug)]
pub(super) struct Held {
    record: Arc<Record>,
    /// The newest edition that its own node has told us of.
    vouched: Edition,
    arrival: u64,
    present: bool,
}

/// Whether an offered record is worth passing on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    News,
    Known,
    /// So far ahead of what the node itself has said that only the node would be believed.
    Absurd,
}

// === impl Edition ===

impl Edition {
    pub(super) fn of(record: &Record) -> Self {
        Self { generation: record.generation.get(), revision: record.revision }
    }

    /// Whether this is further ahead of what is known for certain than a node can have come.
    fn leaps_beyond(self, known: Self) -> bool {
        let revision = if self.generation == known.generation { known.revision } else { 0 };
        self.generation > known.generation.saturating_add(LEAP)
            || self.revision > revision.saturating_add(LEAP)
    }
}

// === impl Records ===

impl Records {
    pub(super) fn new(own: Record) -> Self {
        Self {
            own: Arc::new(own),
            held: BTreeMap::new(),
            arrivals: 0,
            challenge: None,
            doubted: BTreeSet::new(),
            changed: BTreeSet::new(),
        }
    }

    pub(super) fn own(&self) -> &Arc<Record> {
        &self.own
    }

    pub(super) fn get(&self, node: &NodeId) -> Option<&Arc<Record>> {
        if *node == self.own.node {
            return Some(&self.own);
        }
        self.held.get(node).map(|held| &held.record)
    }

    pub(super) fn edition(&self, node: &NodeId) -> Option<Edition> {
        self.get(node).map(|record| Edition::of(record))
    }

    /// Accepts a record from any source. The newest edition wins, except that only we speak for ourselves, and that
    /// only a node itself may be far ahead of what it has said before.
    pub(super) fn offer(&mut self, record: Record, teller: NodeId) -> Verdict {
        let edition = Edition::of(&record);
        if record.node == self.own.node {
            return self.offer_own(edition);
        }
        let vouched = self.held.get(&record.node).map(|held| held.vouched).unwrap_or_default();
        let is_own_word = teller == record.node;
        if !is_own_word && edition.leaps_beyond(vouched) {
            if self.doubted.len() < DOUBTED_MAX {
                self.doubted.insert(record.node);
            }
            return Verdict::Absurd;
        }
        let vouched = if is_own_word { vouched.max(edition) } else { vouched };
        if let Some(held) = self.held.get_mut(&record.node).filter(|held| held.vouched != vouched) {
            Arc::make_mut(held).vouched = vouched;
        }
        if self.edition(&record.node).is_some_and(|held| held >= edition) {
            return Verdict::Known;
        }
        self.arrivals += 1;
        let present = self.held.get(&record.node).is_some_and(|held| held.present);
        let held = Held { vouched, arrival: self.arrivals, present, record: Arc::new(record) };
        self.changed.insert(held.record.node);
        self.held.insert(held.record.node, Arc::new(held));
        Verdict::News
    }

    /// Another node holds our own record in this edition. If we did not write it, it must be outbid.
    pub(super) fn is_held_as(&mut self, edition: Edition) {
        self.offer_own(edition);
    }

    /// Others do not believe absurd editions, so these need not be outbid.
    fn offer_own(&mut self, edition: Edition) -> Verdict {
        let own = Edition::of(&self.own);
        if edition.leaps_beyond(own) {
            return Verdict::Absurd;
        }
        if edition > own {
            self.challenge = self.challenge.max(Some(edition));
        }
        Verdict::Known
    }

    /// A node that should be asked for its record.
    pub(super) fn take_doubted(&mut self) -> Option<NodeId> {
        self.doubted.pop_first()
    }

    /// Replaces our own record by one that wins over every edition of it that we have heard of.
    pub(super) fn publish(&mut self, mut record: Record) -> Arc<Record> {
        let beaten = Some(Edition::of(&self.own)).max(self.challenge.take());
        if let Some(beaten) = beaten.filter(|beaten| *beaten >= Edition::of(&record)) {
            record.generation = Generation::new(beaten.generation);
            record.revision = beaten.revision.saturating_add(1);
        }
        self.own = Arc::new(record);
        self.changed.insert(self.own.node);
        Arc::clone(&self.own)
    }

    /// Whether another node holds a record of ours that we did not write, or no longer remember.
    pub(super) fn is_challenged(&self) -> bool {
        self.challenge.is_some()
    }

    /// Records whether a node is a member now. The record of one that is not is kept, but not forever.
    pub(super) fn set_present(&mut self, node: &NodeId, present: bool) {
        if let Some(held) = self.held.get_mut(node).filter(|held| held.present != present) {
            Arc::make_mut(held).present = present;
        }
    }

    /// The nodes whose record has changed since this was last asked, members or not.
    pub(super) fn take_changed(&mut self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.changed)
    }

    /// Accepts the records of all other nodes as if those had sent them.
    #[cfg(feature = "crowd")]
    pub(super) fn acquaint(&mut self, held: &BTreeMap<NodeId, Arc<Held>>) {
        self.held = held.clone();
        self.held.remove(&self.own.node);
    }

    /// Forgets the oldest records of absent nodes, if there are more records than a cluster of this size may have. Must
    /// wait until an input is settled: a letter brings records together with their members, which are absent until then.
    pub(super) fn trim(&mut self, members: usize) {
        let excess = self.held.len().saturating_sub(members + ABSENT_MAX);
        if excess == 0 {
            return;
        }
        let absent = self.held.iter().filter(|(_, held)| !held.present);
        let mut absent: Vec<_> = absent.map(|(node, held)| (held.arrival, *node)).collect();
        absent.sort_unstable();
        for (_, node) in absent.iter().take(excess) {
            self.held.remove(node);
        }
    }
}

#[cfg(feature = "crowd")]
impl Held {
    /// A record that a member has sent us itself.
    pub(super) fn vouched(record: Arc<Record>) -> Self {
        Self { vouched: Edition::of(&record), arrival: 0, present: true, record }
    }
}

/// One item of gossip.
#[derive(Debug)]
#[cfg_attr(feature = "crowd", expect(clippy::large_enum_variant, reason = "it lives as long as it is read"))]
pub(super) enum Rumour {
    Record(Record),
    Accusation(Accusation),
}

/// A rumour that cannot be read, or is longer than a rumour may be.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidRumour {
    #[error("a rumour of {0} bytes is too long")]
    TooLong(usize),
    #[error("a rumour of an unknown kind")]
    UnknownKind,
    #[error("a rumour holds an unreadable record")]
    Record(#[source] InvalidMessage),
    #[error("a rumour holds an unreadable accusation")]
    Accusation(#[source] postcard::Error),
}

const KIND_RECORD: u8 = 1;
const KIND_ACCUSATION: u8 = 2;

// === impl Rumour ===

impl Rumour {
    pub(super) fn encode_record(record: &Record) -> Bytes {
        let body = record.encode();
        let mut bytes = BytesMut::with_capacity(body.len() + 1);
        bytes.put_u8(KIND_RECORD);
        bytes.put_slice(&body);
        bytes.freeze()
    }

    pub(super) fn encode_accusation(accusation: &Accusation) -> Result<Bytes, postcard::Error> {
        postcard::to_extend(accusation, vec![KIND_ACCUSATION]).map(Bytes::from)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, InvalidRumour> {
        if bytes.len() > RECORD_BYTES_MAX + 1 {
            return Err(InvalidRumour::TooLong(bytes.len()));
        }
        match bytes.split_first() {
            Some((&KIND_RECORD, body)) => {
                Record::decode(body).map(Self::Record).map_err(InvalidRumour::Record)
            }
            Some((&KIND_ACCUSATION, body)) => {
                postcard::from_bytes(body).map(Self::Accusation).map_err(InvalidRumour::Accusation)
            }
            Some(_) | None => Err(InvalidRumour::UnknownKind),
        }
    }
}

/// What both foca's gossip and the anti-entropy exchange write to.
#[derive(Debug)]
pub(super) struct Heard {
    pub(super) records: Records,
    pub(super) accusations: Accusations,
    /// How many rumours waited when the current packet came. foca does not tell its handler.
    pub(super) backlog: usize,
    /// Whether [`RUMOURS_MAX`] has stopped a rumour since this was last reset.
    pub(super) has_shed: bool,
}

/// A shared handle on what was heard: foca holds one, and the membership that owns this foca the other. Never
/// contended.
#[derive(Clone, Debug)]
pub(super) struct Rumours(Arc<Mutex<Heard>>);

/// What a rumour is about, so that news replaces older news in the queue.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Topic {
    Record(NodeId),
    Accusation(Accusation),
}

// === impl Heard ===

impl Heard {
    /// Whether there is room to pass on what another node says about this one.
    fn admits(&mut self, node: &NodeId) -> bool {
        let admits =
            self.backlog < RUMOURS_MAX || self.records.held.get(node).is_some_and(|held| held.present);
        self.has_shed |= !admits;
        admits
    }
}

// === impl Rumours ===

impl Rumours {
    pub(super) fn new(own: Record) -> Self {
        Self(Arc::new(Mutex::new(Heard {
            records: Records::new(own),
            accusations: Accusations::default(),
            backlog: 0,
            has_shed: false,
        })))
    }

    pub(super) fn heard(&self) -> MutexGuard<'_, Heard> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl foca::BroadcastHandler<Presence> for Rumours {
    type Key = Topic;
    type Error = InvalidRumour;

    /// Called for rumours of others and, without a sender, for our own, which are always new.
    fn receive_item(
        &mut self,
        data: &[u8],
        sender: Option<&Presence>,
    ) -> Result<Option<Topic>, InvalidRumour> {
        let mut heard = self.heard();
        let teller = sender.map(Presence::node);
        Ok(match Rumour::decode(data)? {
            Rumour::Record(record) => {
                let (node, topic) = (record.node, Topic::Record(record.node));
                let Some(teller) = teller else { return Ok(Some(topic)) };
                (heard.records.offer(record, teller) == Verdict::News && heard.admits(&node)).then_some(topic)
            }
            Rumour::Accusation(accusation) => {
                let topic = Topic::Accusation(accusation);
                let is_news = heard.accusations.hear(accusation, teller);
                (teller.is_none() || (is_news && heard.admits(&accusation.accused()))).then_some(topic)
            }
        })
    }
}

impl foca::Invalidates for Topic {
    fn invalidates(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Accusation(new), Self::Accusation(old)) if new.supersedes(old) => true,
            _ => self == other,
        }
    }
}
