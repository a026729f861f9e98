//! Who accused whom, so that it can be explained why a member comes and goes.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use gossamer_wire::NodeId;
use serde::{Deserialize, Serialize};

use super::presence::Presence;

/// About how many suspicions a node remembers: an hour of one member that flaps every few seconds.
const LOG_MAX: usize = 512;

/// Suspicions in one page: about the square root of [`LOG_MAX`].
const PAGE: usize = 32;

/// How many nodes may be accused within [`REMEMBERED`]: twenty times what 10 % packet loss causes.
const ACCUSATIONS_MAX: usize = 1_024;

/// How long accusations are remembered at least: longer than a suspicion lasts, and much longer than gossip carries
/// them. A copy that comes after that is taken for news, and would go round again.
const REMEMBERED: Duration = Duration::from_secs(2 * 60);

/// How many accusers of one node are kept: two independent ones decide, and one may be ourselves.
const ACCUSERS_MAX: usize = 4;

/// One suspicion, as this node saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    pub accused: NodeId,
    /// The node whose probe failed or, if gossip lost that, the node that told us.
    pub accuser: NodeId,
    pub at: Instant,
    pub outcome: Outcome,
}

/// How a suspicion ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Open,
    /// The accused proved to be alive.
    Refuted,
    /// The accused was given up.
    Confirmed,
}

/// What an accuser gossips along with SWIM's own message, which does not name the accuser.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Accusation {
    accused: Presence,
    incarnation: u16,
    accuser: Presence,
}

/// The recent accusations of each node, in its last life and incarnation.
#[derive(Debug, Default)]
pub(super) struct Accusations {
    charges: BTreeMap<NodeId, Charge>,
    /// Charges that are forgotten next. Newer ones of the same node count instead.
    earlier: BTreeMap<NodeId, Charge>,
    /// When charges were last forgotten.
    aged: Option<Instant>,
}

/// Who accuses one node.
#[derive(Debug)]
struct Charge {
    accused: Presence,
    incarnation: u16,
    /// The first accuser first.
    accusers: Vec<Accuser>,
}

#[derive(Clone, Copy, Debug)]
struct Accuser {
    node: NodeId,
    /// It has told us itself. What others report about it may be made up.
    in_person: bool,
}

/// Suspicions in the order in which they came, in pages that views share: a change copies one page, not all.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspicions {
    /// No page is empty.
    pages: VecDeque<Arc<Vec<Suspicion>>>,
}

/// The suspicions of the recent past.
#[derive(Debug, Default)]
pub(super) struct Log {
    entries: Suspicions,
    /// Whether anything has changed since this was last shared.
    is_changed: bool,
}

// === impl Accusation ===

impl Accusation {
    pub(super) fn new(accused: Presence, incarnation: u16, accuser: Presence) -> Self {
        Self { accused, incarnation, accuser }
    }

    pub(super) fn accused(&self) -> NodeId {
        self.accused.node()
    }

    pub(super) fn accuser(&self) -> NodeId {
        self.accuser.node()
    }

    /// Whether this is about a later life or incarnation of the same node, which has therefore refuted the other.
    pub(super) fn supersedes(&self, other: &Self) -> bool {
        if self.accused == other.accused {
            return self.incarnation > other.incarnation;
        }
        self.accused() == other.accused() && self.accused.outranks(&other.accused)
    }
}

// === impl Accusations ===

impl Accusations {
    /// Keeps an accusation, told by `teller` or made by ourselves. Returns whether it is new.
    pub(super) fn hear(&mut self, accusation: Accusation, teller: Option<NodeId>) -> bool {
        let (accused, incarnation) = (accusation.accused, accusation.incarnation);
        let accuser = accusation.accuser();
        let accuser = Accuser { node: accuser, in_person: teller.is_none_or(|teller| teller == accuser) };
        let node = accused.node();
        let is_full = self.charges.len() >= ACCUSATIONS_MAX && !self.charges.contains_key(&node);
        let known = self.charges.get_mut(&node).or_else(|| self.earlier.get_mut(&node));
        match known {
            Some(charge) if charge.accused == accused && charge.incarnation > incarnation => false,
            // If both were news by turns, they would go round for ever.
            Some(charge) if charge.accused.outranks(&accused) => false,
            Some(charge) if charge.accused == accused && charge.incarnation == incarnation => {
                charge.add(accuser)
            }
            Some(_) | None if is_full => false,
            Some(_) | None => {
                self.charges.insert(node, Charge { accused, incarnation, accusers: vec![accuser] });
                true
            }
        }
    }

    /// Forgets old accusations. Must be called now and then.
    pub(super) fn age(&mut self, now: Instant) {
        if self.aged.is_none_or(|aged| now.saturating_duration_since(aged) > REMEMBERED) {
            self.aged = Some(now);
            self.earlier = std::mem::take(&mut self.charges);
        }
    }

    pub(super) fn accuser_of(&self, accused: &NodeId) -> Option<NodeId> {
        self.charge(accused)?.accusers.first().map(|accuser| accuser.node)
    }

    /// Whether `accuser` accuses `accused`, as far as we have heard.
    pub(super) fn names(&self, accused: &Presence, incarnation: u16, accuser: &Presence) -> bool {
        self.accusers(accused, incarnation).any(|named| named.node == accuser.node())
    }

    /// How many others accuse this node.
    pub(super) fn confirmations(&self, accused: &Presence, incarnation: u16, me: &Presence) -> usize {
        self.accusers(accused, incarnation).filter(|accuser| accuser.node != me.node()).count()
    }

    /// How many nodes have told us themselves that they accuse this node.
    pub(super) fn witnesses(&self, accused: &Presence, incarnation: u16) -> usize {
        self.accusers(accused, incarnation).filter(|accuser| accuser.in_person).count()
    }

    fn accusers(&self, accused: &Presence, incarnation: u16) -> impl Iterator<Item = &Accuser> {
        let charge = self.charge(&accused.node());
        let charge = charge.filter(|charge| charge.accused == *accused && charge.incarnation == incarnation);
        charge.into_iter().flat_map(|charge| &charge.accusers)
    }

    pub(super) fn forget(&mut self, accused: &NodeId) {
        self.charges.remove(accused);
        self.earlier.remove(accused);
    }

    fn charge(&self, accused: &NodeId) -> Option<&Charge> {
        self.charges.get(accused).or_else(|| self.earlier.get(accused))
    }
}

// === impl Charge ===

impl Charge {
    fn add(&mut self, accuser: Accuser) -> bool {
        if let Some(known) = self.accusers.iter_mut().find(|known| known.node == accuser.node) {
            known.in_person |= accuser.in_person;
            return false;
        }
        let is_new = self.accusers.len() < ACCUSERS_MAX;
        if is_new {
            self.accusers.push(accuser);
        }
        is_new
    }
}

// === impl Suspicions ===

impl Suspicions {
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &Suspicion> {
        self.pages.iter().flat_map(|page| page.iter())
    }

    fn push(&mut self, suspicion: Suspicion) {
        match self.pages.back_mut().filter(|page| page.len() < PAGE) {
            Some(page) => Arc::make_mut(page).push(suspicion),
            None => self.pages.push_back(Arc::new(vec![suspicion])),
        }
    }
}

impl FromIterator<Suspicion> for Suspicions {
    fn from_iter<I: IntoIterator<Item = Suspicion>>(suspicions: I) -> Self {
        suspicions.into_iter().fold(Self::default(), |mut all, suspicion| {
            all.push(suspicion);
            all
        })
    }
}

/// Equal however they are divided into pages.
impl PartialEq for Suspicions {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Suspicions {}

// === impl Log ===

impl Log {
    pub(super) fn open(&mut self, suspicion: Suspicion) {
        self.entries.push(suspicion);
        if self.entries.pages.len() > LOG_MAX / PAGE {
            self.entries.pages.pop_front();
        }
        self.is_changed = true;
    }

    pub(super) fn close(&mut self, accused: NodeId, outcome: Outcome) {
        let is_its = |suspicion: &Suspicion| suspicion.accused == accused;
        let Some(page) = self.entries.pages.iter_mut().rev().find(|page| page.iter().any(is_its)) else {
            return;
        };
        let is_open = |suspicion: &Suspicion| is_its(suspicion) && suspicion.outcome == Outcome::Open;
        if let Some(index) =
            page.iter().rposition(is_its).filter(|index| page.get(*index).is_some_and(is_open))
        {
            Arc::make_mut(page).get_mut(index).into_iter().for_each(|open| open.outcome = outcome);
            self.is_changed = true;
        }
    }

    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    pub(super) fn shared(&mut self) -> Suspicions {
        self.is_changed = false;
        self.entries.clone()
    }
}

#[cfg(test)]
mod tests;
