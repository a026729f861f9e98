//! Whom to contact when no known member is left, or when a known member is missing.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::{Duration, Instant},
};

use gossamer_wire::NodeId;
use rand::{Rng, RngExt, seq::IteratorRandom};

use super::{presence::Presence, roster::Roster};
use crate::config::Tuning;

/// How many addresses of members are kept in case we are alone one day: enough for the hosts of one mesh.
pub const REMEMBERED_MAX: usize = 256;

/// How many addresses one round tries: a few handshakes, not a storm.
const ROUND_MAX: usize = 6;

/// The first pause while alone. Doubles with each round without an answer.
const PAUSE_MIN: Duration = Duration::from_millis(200);

/// How long a node that is not a core is looked for. If it returns later, it looks for the cores itself.
const MISSING_MAX: Duration = Duration::from_secs(5 * 60);

/// Repeats the join: while alone, with growing pauses and without end; otherwise now and then, for missing members.
///
/// foca does neither: it sends one announcement, and does nothing at all while it knows nobody.
#[derive(Debug)]
pub(super) struct Greeter {
    /// The addresses that the operator configured, and the nodes that were found there.
    seeds: BTreeMap<SocketAddr, Option<NodeId>>,
    remembered: BTreeMap<NodeId, SocketAddr>,
    /// Since when remembered nodes are missing.
    missing: BTreeMap<NodeId, Instant>,
    alone: bool,
    at: Instant,
    pause: Duration,
    pause_max: Duration,
    /// How often a missing member is greeted while we are not alone.
    every: Duration,
}

// === impl Greeter ===

impl Greeter {
    pub(super) fn new(
        seeds: impl IntoIterator<Item = SocketAddr>,
        remembered: BTreeMap<NodeId, SocketAddr>,
        tuning: &Tuning,
        now: Instant,
    ) -> Self {
        Self {
            seeds: seeds.into_iter().map(|seed| (seed, None)).collect(),
            remembered,
            missing: BTreeMap::new(),
            alone: true,
            at: now,
            pause: PAUSE_MIN,
            pause_max: tuning.greet(),
            every: tuning.greet(),
        }
    }

    pub(super) fn deadline(&self) -> Instant {
        self.at
    }

    /// The addresses to write to, if it is time.
    pub(super) fn due(
        &mut self,
        live: &Roster,
        me: &Presence,
        rng: &mut impl Rng,
        now: Instant,
    ) -> Vec<SocketAddr> {
        let pause = if self.alone { self.pause } else { self.every };
        // Two nodes that lost each other at the same moment should not keep calling at the same moment.
        self.at = now + pause.mul_f64(rng.random_range(0.75..1.25));
        self.pause = gossamer_failure::backoff(self.pause, self.pause_max, 1);
        let wanted = if self.alone { ROUND_MAX } else { 1 };
        self.missing(live, me).into_iter().sample(rng, wanted)
    }

    /// Records the addresses of new lives. As soon as we are alone, it is time to greet.
    pub(super) fn observe(&mut self, alone: bool, fresh: impl Iterator<Item = Presence>, now: Instant) {
        for presence in fresh {
            let known = self.remembered.contains_key(&presence.node());
            if !known && self.remembered.len() >= REMEMBERED_MAX {
                let longest = self.missing.iter().min_by_key(|(_, since)| **since).map(|(node, _)| *node);
                longest.iter().for_each(|node| self.forget(node));
            }
            self.missing.remove(&presence.node());
            if known || self.remembered.len() < REMEMBERED_MAX {
                self.remembered.insert(presence.node(), presence.address());
            }
        }
        if alone != self.alone {
            self.alone = alone;
            self.pause = PAUSE_MIN;
            self.at = if alone { now } else { now + self.every };
        }
    }

    /// Forgets the nodes that have been missing for long, except cores. A node that is alone may be the one that is cut
    /// off, and forgets nobody.
    pub(super) fn forget_missing(&mut self, live: &Roster, is_core: impl Fn(&NodeId) -> bool, now: Instant) {
        let missing = self.remembered.keys().filter(|node| live.get(node).is_none() && !is_core(node));
        self.missing = missing.map(|node| (*node, self.missing.get(node).copied().unwrap_or(now))).collect();
        let is_gone = |since: &Instant| !self.alone && now.saturating_duration_since(*since) > MISSING_MAX;
        self.remembered.retain(|node, _| !self.missing.get(node).is_some_and(is_gone));
    }

    pub(super) fn forget(&mut self, node: &NodeId) {
        self.remembered.remove(node);
        self.missing.remove(node);
    }

    /// A node answered at an address that was dialled.
    pub(super) fn met(&mut self, address: SocketAddr, node: NodeId) {
        if let Some(seed) = self.seeds.get_mut(&address) {
            *seed = Some(node);
        }
        // The node that lives there now has replaced the one that lived there then.
        self.remembered.retain(|other, place| *place != address || *other == node);
    }

    pub(super) fn remembered(&self) -> &BTreeMap<NodeId, SocketAddr> {
        &self.remembered
    }

    fn missing(&self, live: &Roster, me: &Presence) -> BTreeSet<SocketAddr> {
        let here = |node: &NodeId| *node == me.node() || live.get(node).is_some();
        let taken: BTreeSet<_> =
            self.remembered.iter().filter(|(node, _)| here(node)).map(|(_, address)| *address).collect();
        let seeds =
            self.seeds.iter().filter(|(_, node)| !node.as_ref().is_some_and(here)).map(|(seed, _)| *seed);
        let lost = self.remembered.iter().filter(|(node, _)| !here(node)).map(|(_, address)| *address);
        seeds.chain(lost).filter(|address| *address != me.address() && !taken.contains(address)).collect()
    }
}
