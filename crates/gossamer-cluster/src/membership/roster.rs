//! The live members as they were when last checked, and what has changed since.
//!
//! Only members that may have changed are checked: what a suspicion costs must not grow with the cluster.

use std::{sync::Arc, time::Instant};

use gossamer_wire::{NodeId, Record, Role};
use rand::{Rng, seq::IndexedRandom};

use super::{
    digests::{Digests, Entry},
    presence::Presence,
    records::Edition,
};
use crate::view::{Member, State};

/// How many members are checked one by one; if more may have changed, all are checked.
const TOUCHED_MAX: usize = 64;

/// How many members may join an acquainted crowd before its lists need more memory.
#[cfg(feature = "crowd")]
const NEWCOMERS: usize = 128;

/// The live members, except ourselves.
#[derive(Debug, Default)]
pub(super) struct Roster {
    /// In the order of their ids.
    seen: Vec<Seen>,
    digests: Digests,
}

/// A live member as last seen.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    pub(super) presence: Presence,
    pub(super) incarnation: u16,
    /// As the view shows it.
    pub(super) member: Arc<Member>,
}

/// Members that may have changed since the roster was last updated.
#[derive(Debug, Default)]
pub(super) struct Touched {
    some: Vec<Presence>,
    all: bool,
}

/// What one update of the roster found changed.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) came: Vec<NodeId>,
    pub(super) gone: Vec<NodeId>,
    pub(super) suspected: Vec<NodeId>,
    pub(super) cleared: Vec<NodeId>,
    /// Members that are new, or in a new life.
    pub(super) fresh: Vec<Presence>,
}

// === impl Roster ===

impl Roster {
    pub(super) fn get(&self, node: &NodeId) -> Option<&Seen> {
        self.seen.get(self.find(node).ok()?)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Seen> {
        self.seen.iter()
    }

    /// All members in the order of the ring of ids, beginning with the successor of `node`.
    pub(super) fn after(&self, node: NodeId) -> impl Iterator<Item = &Seen> {
        let (before, after) =
            self.seen.split_at(self.seen.partition_point(|seen| seen.presence.node() <= node));
        after.iter().chain(before)
    }

    /// Up to `count` different members, at random.
    pub(super) fn sample(&self, rng: &mut impl Rng, count: usize) -> impl Iterator<Item = Presence> {
        self.seen.sample(rng, count).map(|seen| seen.presence)
    }

    pub(super) fn len(&self) -> usize {
        self.seen.len()
    }

    pub(super) fn is_suspect(&self, node: &NodeId) -> bool {
        self.get(node).is_some_and(Seen::is_suspect)
    }

    /// Whether this would tell us nothing new about a member that we count among the live. foca would ignore it.
    pub(super) fn knows(&self, member: &foca::Member<Presence>) -> bool {
        self.get(&member.id().node()).is_some_and(|seen| {
            if seen.presence != *member.id() {
                return seen.presence.outranks(member.id());
            }
            match member.state() {
                foca::State::Alive => member.incarnation() <= seen.incarnation,
                foca::State::Suspect => {
                    member.incarnation() < seen.incarnation
                        || (member.incarnation() == seen.incarnation && seen.is_suspect())
                }
                foca::State::Down => false,
            }
        })
    }

    /// The digests of the live members and of ourselves, whose record has the edition `own`.
    pub(super) fn digests(&self, me: Presence, own: Edition) -> Digests {
        let mut digests = self.digests.clone();
        digests.add((me, Some(own)));
        digests
    }

    /// Updates the roster to who is live now, for the members that were touched.
    pub(super) fn look<'a>(
        &mut self,
        live: impl Iterator<Item = &'a foca::Member<Presence>>,
        touched: &Touched,
        now: Instant,
    ) -> Changes {
        let mut changes = Changes::default();
        let mut met = Vec::new();
        let mut strangers = Vec::new();
        for member in live.filter(|member| touched.holds(member.id())) {
            let node = member.id().node();
            met.push(node);
            match self.find(&node) {
                Ok(index) => self.see(index, member, &mut changes, now),
                Err(_) => strangers.push(Seen::new(member, now)),
            }
        }
        self.drop_absent(touched, met, &mut changes);
        for seen in strangers {
            changes.greet(&seen);
            self.digests.add(seen.entry());
            self.seen.push(seen);
        }
        if !changes.came.is_empty() {
            self.seen.sort_unstable_by_key(|seen| seen.presence.node());
        }
        changes
    }

    /// Sets the record and role that a member shows. Returns whether they have changed.
    pub(super) fn set_record_and_role(
        &mut self,
        node: &NodeId,
        record: Option<Arc<Record>>,
        certified: Option<Role>,
    ) -> bool {
        let Ok(index) = self.find(node) else { return false };
        let Some(seen) = self.seen.get(index) else { return false };
        if seen.member.record == record && seen.member.certified == certified {
            return false;
        }
        self.change(index, |seen| {
            let member = Arc::make_mut(&mut seen.member);
            (member.record, member.certified) = (record, certified);
        });
        true
    }

    fn see(&mut self, index: usize, member: &foca::Member<Presence>, changes: &mut Changes, now: Instant) {
        let Some(before) = self.seen.get(index) else { return };
        let is_fresh = before.presence != *member.id();
        let (was, is) = (before.member.state, state_of(member));
        if !is_fresh && was == is && before.incarnation == member.incarnation() {
            return;
        }
        self.change(index, |seen| {
            (seen.presence, seen.incarnation) = (*member.id(), member.incarnation());
            if is_fresh || was != is {
                let shown = Arc::make_mut(&mut seen.member);
                (shown.address, shown.state) = (member.id().address(), is);
                shown.since = if is_fresh { now } else { shown.since };
            }
        });
        let node = member.id().node();
        match (was, is) {
            (State::Alive, State::Suspect) => changes.suspected.push(node),
            (State::Suspect, State::Alive) => changes.cleared.push(node),
            (State::Alive, State::Alive) | (State::Suspect, State::Suspect) => {}
        }
        if is_fresh {
            changes.fresh.push(*member.id());
        }
    }

    /// Removes members that were touched but are no longer among the live.
    fn drop_absent(&mut self, touched: &Touched, mut met: Vec<NodeId>, changes: &mut Changes) {
        met.sort_unstable();
        let is_met = |node: &NodeId| met.binary_search(node).is_ok();
        let named = touched.some.iter().map(Presence::node);
        changes.gone = if touched.all {
            self.seen.iter().map(|seen| seen.member.node).filter(|node| !is_met(node)).collect()
        } else {
            named.filter(|node| !is_met(node) && self.find(node).is_ok()).collect()
        };
        changes.gone.sort_unstable();
        changes.gone.dedup();
        if changes.gone.is_empty() {
            return;
        }
        let is_gone = |seen: &mut Seen| changes.gone.binary_search(&seen.member.node).is_ok();
        let gone: Vec<Seen> = self.seen.extract_if(.., is_gone).collect();
        for seen in gone {
            self.digests.remove(seen.entry());
        }
    }

    fn change(&mut self, index: usize, how: impl FnOnce(&mut Seen)) {
        let Some(seen) = self.seen.get_mut(index) else { return };
        let before = seen.entry();
        how(seen);
        let after = seen.entry();
        if before != after {
            self.digests.remove(before);
            self.digests.add(after);
        }
    }

    /// The same, without one node.
    #[cfg(feature = "crowd")]
    pub(super) fn without(&self, node: &NodeId) -> Self {
        let mut seen = Vec::with_capacity(self.seen.len() + NEWCOMERS); // to grow by itself would double it
        seen.extend(self.seen.iter().filter(|seen| seen.member.node != *node).cloned());
        let mut rest = Self { seen, digests: self.digests.clone() };
        if let Some(seen) = self.get(node) {
            rest.digests.remove(seen.entry());
        }
        rest
    }

    fn find(&self, node: &NodeId) -> Result<usize, usize> {
        self.seen.binary_search_by_key(node, |seen| seen.presence.node())
    }
}

// === impl Seen ===

impl Seen {
    fn new(member: &foca::Member<Presence>, now: Instant) -> Self {
        let presence = *member.id();
        let member_shown = Member {
            node: presence.node(),
            address: presence.address(),
            state: state_of(member),
            record: None,
            certified: None,
            since: now,
        };
        Self { presence, incarnation: member.incarnation(), member: Arc::new(member_shown) }
    }

    fn entry(&self) -> Entry {
        (self.presence, self.member.record.as_deref().map(Edition::of))
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.member.state == State::Suspect
    }
}

fn state_of(member: &foca::Member<Presence>) -> State {
    if member.state() == foca::State::Suspect { State::Suspect } else { State::Alive }
}

// === impl Touched ===

impl Touched {
    #[cfg(feature = "crowd")]
    pub(super) fn everybody() -> Self {
        Self { some: Vec::new(), all: true }
    }

    pub(super) fn touch(&mut self, presence: Presence) {
        if self.all || self.some.contains(&presence) {
            return;
        }
        self.some.push(presence);
        if self.some.len() > TOUCHED_MAX {
            self.all = true;
            self.some.clear();
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.all && self.some.is_empty()
    }

    fn holds(&self, presence: &Presence) -> bool {
        use foca::Identity;
        self.all || self.some.iter().any(|touched| touched.addr() == presence.addr())
    }
}

impl Extend<Presence> for Touched {
    fn extend<I: IntoIterator<Item = Presence>>(&mut self, presences: I) {
        presences.into_iter().for_each(|presence| self.touch(presence));
    }
}

// === impl Changes ===

impl Changes {
    /// Whether nothing has changed that the view shows.
    pub(super) fn is_empty(&self) -> bool {
        let Self { came, gone, suspected, cleared, fresh } = self;
        [came, gone, suspected, cleared].into_iter().all(Vec::is_empty) && fresh.is_empty()
    }

    /// Whether an address has gained or lost its member.
    pub(super) fn moves_somebody(&self) -> bool {
        !self.gone.is_empty() || !self.fresh.is_empty()
    }

    /// All nodes concerned, some of them more than once.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        let Self { came, gone, suspected, cleared, fresh } = self;
        let named = [came, gone, suspected, cleared].into_iter().flatten().copied();
        named.chain(fresh.iter().map(Presence::node))
    }

    fn greet(&mut self, seen: &Seen) {
        self.came.push(seen.member.node);
        self.fresh.push(seen.presence);
        if seen.is_suspect() {
            self.suspected.push(seen.member.node);
        }
    }
}
