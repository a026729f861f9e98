//! What follows every input: the roster, the suspicions and the view are brought up to date.

use std::{collections::BTreeSet, sync::Arc, time::Instant};

use gossamer_wire::{NodeId, Record, Role};
use rand::{Rng, SeedableRng};

use super::{
    Destination, Fault, Membership, Output,
    presence::Presence,
    records::Rumours,
    roster::Changes,
    suspicions::{Outcome, Suspicion},
    swim::Settled,
};
use crate::view::{Member, State, View};

impl<R: Rng + SeedableRng> Membership<R> {
    /// Updates everything that depends on the members. `witness` is the node that told us what is new.
    pub(super) fn settle(&mut self, witness: NodeId, now: Instant) {
        let challenged = self.rumours.heard().records.is_challenged();
        if challenged && !self.left {
            let own = Record::clone(self.rumours.heard().records.own());
            self.publish(own, now);
        }
        match self.swim.settle() {
            Ok(Settled { stirred, renewed }) => {
                self.touched.extend(stirred);
                if renewed {
                    self.health.given_up();
                    self.answer_for_ourselves(witness);
                }
            }
            Err(error) => self.check(Err(error)),
        }
        let mut said = self.rumours.heard().records.take_changed();
        // The first sight of a certificate is no news: among many members, random probes bring such for minutes.
        let mut has_news = !said.is_empty();
        said.append(&mut self.certified);
        if !self.touched.is_empty() || !said.is_empty() {
            let touched = std::mem::take(&mut self.touched);
            let changes = self.roster.look(self.swim.live(), &touched, now);
            has_news |= !changes.is_empty();
            self.follow(&changes, witness, now);
            let fitted = self.swim.fit_to_size(self.neighbours);
            self.check(fitted);
            self.show(&changes, said);
            self.rumours.heard().records.trim(self.roster.len());
        }
        self.adjust_pace(has_news, now);
        for (to, bytes) in self.swim.take_packets() {
            self.outbox.push(Output::Packet { to: Destination::of(&to), bytes });
        }
    }

    /// Writes to the node that reported our death, so that it hears of our new life at once. If it knows of a later
    /// life of ours that we forgot, it says so at once; packets alone would get us there one life at a time.
    fn answer_for_ourselves(&mut self, witness: NodeId) {
        let teller = self.swim.all().map(|member| *member.id()).find(|presence| presence.node() == witness);
        if let Some(teller) = teller {
            self.open_exchange(Destination::of(&teller));
        }
    }

    fn follow(&mut self, changes: &Changes, witness: NodeId, now: Instant) {
        for node in &changes.gone {
            self.suspicions.close(*node, Outcome::Confirmed);
            let mut heard = self.rumours.heard();
            heard.accusations.forget(node);
            heard.records.set_present(node, false);
            if heard.records.get(node).is_some_and(|record| record.leaving && record.role != Role::Core) {
                self.greeter.forget(node);
            }
        }
        for node in &changes.cleared {
            self.suspicions.close(*node, Outcome::Refuted);
        }
        self.join_burst.joined(changes.came.len(), now);
        if changes.moves_somebody() {
            let here = self.swim.me().address().ip();
            let others = self.roster.iter().filter(|seen| seen.presence.address().ip() == here);
            self.neighbours = others.count() + 1;
        }
        for node in &changes.came {
            self.rumours.heard().records.set_present(node, true);
        }
        for node in &changes.suspected {
            self.suspect(*node, witness, now);
        }
        let remembered = self.greeter.remembered();
        let has_moved = |presence: &&Presence| {
            remembered.get(&presence.node()).is_some_and(|address| *address != presence.address())
        };
        let moved = changes.fresh.iter().filter(has_moved).map(Presence::node);
        self.outbox.extend(moved.map(Output::Doubt));
        self.greeter.observe(self.roster.len() == 0, changes.fresh.iter().copied(), now);
    }

    fn suspect(&mut self, accused: NodeId, witness: NodeId, now: Instant) {
        let me = self.swim.me();
        let accuser = if witness == me.node() {
            self.outbox.extend([Output::Suspected(accused), Output::Doubt(accused)]);
            me.node()
        } else {
            self.probe_if_watched(accused, now);
            self.rumours.heard().accusations.accuser_of(&accused).unwrap_or(witness)
        };
        self.suspicions.open(Suspicion { accused, accuser, at: now, outcome: Outcome::Open });
    }

    /// Shows what has changed: the members, and the records and certified roles of the nodes in `said`.
    fn show(&mut self, changes: &Changes, said: BTreeSet<NodeId>) {
        let me = self.swim.me();
        let mut changed = !changes.is_empty() || said.contains(&me.node());
        let mut told = said;
        told.extend(changes.fresh.iter().map(Presence::node));
        for node in told.iter().filter(|node| **node != me.node()) {
            changed |= self.update_record_and_role(node);
        }
        told.extend(changes.nodes());
        if !changed && !self.suspicions.is_changed() {
            return;
        }
        let mut members = self.view.list();
        for node in told {
            match self.roster.get(&node) {
                Some(seen) => members.put(Arc::clone(&seen.member)),
                None if node == me.node() => members.put(own_member(&me, &self.rumours, self.started)),
                None => members.remove(node),
            }
        }
        self.view = Arc::new(View::new(me.node(), members, self.suspicions.shared()));
        self.outbox.push(Output::Changed(Arc::clone(&self.view)));
    }

    /// Updates what the roster shows of a member besides that it is alive.
    fn update_record_and_role(&mut self, node: &NodeId) -> bool {
        if self.roster.get(node).is_none() {
            return false;
        }
        let record = {
            let records = &mut self.rumours.heard().records;
            records.set_present(node, true); // it may be our first record of a member that we knew before
            records.get(node).cloned()
        };
        let certified = self.roles.get(node).cloned();
        if let (Some(claimed), Some(certified)) = (&record, &certified)
            && claimed.role != *certified
        {
            self.fault(Fault::Impostor);
        }
        self.roster.set_record_and_role(node, record, certified)
    }
}

/// Ourselves, as our own view shows us.
pub(super) fn own_member(me: &Presence, rumours: &Rumours, since: Instant) -> Arc<Member> {
    let record = Some(Arc::clone(rumours.heard().records.own()));
    let (node, address) = (me.node(), me.address());
    Arc::new(Member { node, address, state: State::Alive, record, certified: None, since })
}
