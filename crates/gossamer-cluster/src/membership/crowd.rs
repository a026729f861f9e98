//! Many cores in one process that have all met: for simulations of clusters whose joins would take too long.
//!
//! The cores share what they have in common, so that ten thousand of them fit into the memory of one machine.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use foca::Member;
use gossamer_wire::{NodeId, Record};
use rand::{Rng, SeedableRng};

use super::{
    Membership,
    presence::Presence,
    records::Held,
    roster::{Roster, Touched},
    settling::own_member,
};
use crate::view::{Members, View};

/// Live members, and their records.
#[derive(Debug)]
pub struct Crowd {
    members: Vec<Member<Presence>>,
    roster: Roster,
    /// The same members in the form that views use.
    shown: Members,
    held: BTreeMap<NodeId, Arc<Held>>,
}

// === impl Crowd ===

impl Crowd {
    /// Members that have been live since `since`.
    pub fn of(members: Vec<(Presence, Record)>, since: Instant) -> Self {
        let live: Vec<_> = members.iter().map(|(presence, _)| Member::alive(*presence)).collect();
        let mut roster = Roster::default();
        roster.look(live.iter(), &Touched::everybody(), since);
        let records: Vec<_> = members.into_iter().map(|(_, record)| Arc::new(record)).collect();
        for record in &records {
            roster.set_record_and_role(&record.node, Some(Arc::clone(record)), None);
        }
        // Collected and not inserted one by one: the nodes of the map, which every core copies, are then full.
        let held = records.into_iter().map(|record| (record.node, Arc::new(Held::vouched(record)))).collect();
        let shown = roster.iter().map(|seen| Arc::clone(&seen.member)).collect();
        Self { members: live, roster, shown, held }
    }
}

impl<R: Rng + SeedableRng> Membership<R> {
    /// Makes this node know everybody else in a crowd, including their records.
    pub fn acquaint(&mut self, crowd: &Crowd, now: Instant) {
        let me = self.swim.me();
        let others = crowd.members.iter().filter(|member| member.id().node() != me.node());
        let introduced = self.swim.introduce(others.cloned(), false, now);
        self.check(introduced);
        self.rumours.heard().records.acquaint(&crowd.held);
        self.roster = crowd.roster.without(&me.node());
        drop(self.swim.settle()); // the members are already known
        self.greeter.observe(false, crowd.members.iter().map(|member| *member.id()), now);
        drop(self.swim.take_packets());
        let fitted = self.swim.fit_to_size(self.neighbours);
        self.check(fitted);
        let mut shown = crowd.shown.clone();
        shown.put(own_member(&me, &self.rumours, now));
        self.view = Arc::new(View::new(me.node(), shown, self.suspicions.shared()));
        self.outbox.clear();
    }
}
