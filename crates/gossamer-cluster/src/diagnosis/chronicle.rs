//! Which nodes came and went recently, and from where: the signs of flapping and of copied data directories.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    time::{Duration, Instant},
};

use gossamer_wire::NodeId;
use serde::{Deserialize, Serialize};

use crate::{
    membership::Outcome,
    view::{Member, View},
};

/// How long events are remembered.
pub(super) const WINDOW: Duration = Duration::from_secs(10 * 60);

/// How many nodes are remembered; beyond that, new ones are ignored.
const NODES_MAX: usize = 1_024;

/// How many events are remembered for each node: one that comes and goes every second reaches this in a minute.
const MOMENTS_MAX: usize = 64;

/// Gossip of a goodbye can overtake it by so much, and is taken for a suspicion until then.
const GOODBYE_MAX: Duration = Duration::from_millis(250);

/// What the views of the last ten minutes showed. Must be given every view, in order.
#[derive(Debug, Default)]
pub struct Chronicle {
    pages: BTreeMap<NodeId, Page>,
}

/// What happened to another node in the last ten minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life {
    pub node: NodeId,
    /// Where it was last seen.
    pub address: SocketAddr,
    /// The last known address of its service.
    pub service: Option<SocketAddr>,
    /// How often it was given up without a goodbye.
    pub deaths: usize,
    /// How often it has moved between its last two addresses.
    pub moves: usize,
    /// How long it has been away, in seconds, if it was given up and has not returned.
    pub dead_seconds: Option<u64>,
}

#[derive(Debug)]
struct Page {
    address: SocketAddr,
    /// Where it was before its last move.
    earlier: Option<SocketAddr>,
    service: Option<SocketAddr>,
    leaving: bool,
    present: bool,
    /// When its last life began, and whether that has ended without a goodbye.
    since: Instant,
    is_dead: bool,
    deaths: Vec<Instant>,
    moves: Vec<Instant>,
}

// === impl Chronicle ===

impl Chronicle {
    pub fn observe(&mut self, view: &View, now: Instant) {
        for (node, page) in &mut self.pages {
            if page.present && view.get(*node).is_none() {
                page.present = false;
                page.is_dead = !page.leaving && was_given_up(view, *node, page.since, now);
                if page.is_dead {
                    note(&mut page.deaths, now);
                }
            }
        }
        for member in view.others() {
            if let Some(page) = self.pages.get_mut(&member.node) {
                page.see(member, now);
            } else if self.pages.len() < NODES_MAX {
                self.pages.insert(member.node, Page::new(member));
            }
        }
        self.pages.retain(|_, page| page.present || page.is_recent(now));
    }

    /// The lives worth reporting, in no order of importance.
    pub fn lives(&self, now: Instant) -> Vec<Life> {
        let recent = |moments: &[Instant]| moments.iter().filter(|at| within(**at, now)).count();
        let lives = self.pages.iter().map(|(node, page)| Life {
            node: *node,
            address: page.address,
            service: page.service,
            deaths: recent(&page.deaths),
            moves: recent(&page.moves),
            dead_seconds: page.dead_since().map(|at| now.saturating_duration_since(at).as_secs()),
        });
        lives.filter(|life| life.deaths > 0 || life.moves > 0).collect()
    }
}

// === impl Page ===

impl Page {
    fn new(member: &Member) -> Self {
        Self {
            address: member.address,
            earlier: None,
            service: service(member),
            leaving: member.is_leaving(),
            present: true,
            since: member.since,
            is_dead: false,
            deaths: Vec::new(),
            moves: Vec::new(),
        }
    }

    fn see(&mut self, member: &Member, now: Instant) {
        if self.address != member.address {
            // A process that restarts gets a new port each time. Only two that run take turns.
            if self.earlier.replace(self.address) != Some(member.address) {
                self.moves.clear();
            }
            note(&mut self.moves, now);
        }
        self.address = member.address;
        self.service = service(member).or(self.service);
        self.leaving = member.is_leaving();
        (self.present, self.since, self.is_dead) = (true, member.since, false);
    }

    fn dead_since(&self) -> Option<Instant> {
        self.deaths.last().copied().filter(|_| self.is_dead)
    }

    fn is_recent(&self, now: Instant) -> bool {
        self.deaths.iter().chain(&self.moves).any(|at| within(*at, now))
    }
}

/// After a goodbye there is no suspicion, or none that was confirmed.
fn was_given_up(view: &View, node: NodeId, since: Instant, now: Instant) -> bool {
    let last = view.suspicions().rev().find(|suspicion| suspicion.accused == node);
    last.is_some_and(|suspicion| {
        suspicion.outcome == Outcome::Confirmed && since <= suspicion.at && suspicion.at + GOODBYE_MAX <= now
    })
}

fn service(member: &Member) -> Option<SocketAddr> {
    member.record.as_ref().and_then(|record| record.service)
}

fn note(moments: &mut Vec<Instant>, now: Instant) {
    if moments.len() >= MOMENTS_MAX {
        moments.remove(0);
    }
    moments.push(now);
}

fn within(at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(at) <= WINDOW
}
