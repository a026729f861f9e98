//! Comparing what is known with one other node: what is sent, and how the answer is processed.

use std::{collections::BTreeMap, time::Instant};

use foca::Member;
use gossamer_wire::{NodeId, Record};
use rand::{Rng, SeedableRng};

use super::{
    Destination, Fault, Membership, Output,
    digests::{Digests, Scope},
    letter::{Body, Delta, LETTER_BYTES_MAX, Letter, Listing, NAMED_AT_ONCE},
    presence::Presence,
    records::{Edition, Rumour, Verdict},
};

impl<R: Rng + SeedableRng> Membership<R> {
    /// Sends a node what we have, so that it returns what we lack.
    pub(super) fn open_exchange(&mut self, to: Destination) {
        self.summarise(to, (self.roster.len() <= NAMED_AT_ONCE).then_some(Scope::EVERYBODY));
    }

    /// With a scope, lists the editions within it.
    fn summarise(&mut self, to: Destination, scope: Option<Scope>) {
        let Digests { roll, news, .. } = self.digests();
        let record = self.rumours.heard().records.own().encode();
        let listing = scope.map(|scope| self.listing(scope));
        self.write(to, Body::Summary { roll, news, record, listing });
    }

    fn listing(&self, scope: Scope) -> Listing {
        let heard = self.rumours.heard();
        let others = self.swim.live().map(Member::id).filter(|presence| scope.contains(presence.node()));
        let known = |presence: &Presence| Some((*presence, heard.records.edition(&presence.node())?));
        Listing { scope, editions: others.filter_map(known).collect() }
    }

    fn digests(&self) -> Digests {
        self.roster.digests(self.swim.me(), Edition::of(self.rumours.heard().records.own()))
    }

    /// Reads a letter of any kind, and answers if its kind requires it.
    pub(super) fn read(&mut self, from: NodeId, bytes: &[u8], now: Instant) {
        let Ok(Letter { sender, body }) = Letter::decode(bytes) else {
            return self.fault(Fault::Malformed);
        };
        if sender.node() != from || from == self.swim.me().node() {
            return self.fault(Fault::Forged);
        }
        let was_alone = self.roster.len() == 0;
        self.lives.spoke(sender, &self.roster, self.swim.clock(now));
        self.admit(vec![Member::alive(sender)], true, now);
        match body {
            Body::Summary { roll, news, record, listing } => {
                self.take_record(from, &record, now);
                let answer = self.answer(&sender, roll, news, listing);
                self.write(Destination::of(&sender), answer);
            }
            Body::Buckets(theirs) => match self.digests().differences(&theirs) {
                Some(Scope::NOBODY) => {} // gossip was faster
                Some(scope) => self.summarise(Destination::of(&sender), Some(scope)),
                None => self.fault(Fault::Malformed),
            },
            Body::Answer { delta, listed } => {
                let reply = self.take_delta(&sender, delta, now);
                let reply = self.with_members(&sender, listed, reply);
                if !reply.is_empty() {
                    self.write(Destination::of(&sender), Body::Return(reply));
                }
            }
            Body::Return(delta) => drop(self.take_delta(&sender, delta, now)),
        }
        if was_alone {
            // Some members hear of us now, and not only when we first probe them.
            let gossiped = self.swim.gossip(now);
            self.check(gossiped);
        }
    }

    /// The answer to a summary. There always is one, since the sender may be joining.
    fn answer(&mut self, sender: &Presence, roll: u64, news: u64, listing: Option<Listing>) -> Body {
        let ours = self.digests();
        match listing {
            Some(listing) => {
                let listed = if roll == ours.roll { Scope::NOBODY } else { listing.scope };
                let delta = self.compare(sender, &listing);
                Body::Answer { delta: self.with_members(sender, listed, delta), listed }
            }
            None if (roll, news) == (ours.roll, ours.news) => {
                Body::Answer { delta: Delta::default(), listed: Scope::NOBODY }
            }
            None => Body::Buckets(ours.buckets.to_vec()),
        }
    }

    /// The records that the sender of a listing lacks, and those that we lack.
    fn compare(&mut self, sender: &Presence, Listing { scope, editions }: &Listing) -> Delta {
        let (mut delta, me) = (Delta::default(), self.swim.me().node());
        let theirs: BTreeMap<_, _> =
            editions.iter().map(|(presence, edition)| (presence.node(), (*presence, *edition))).collect();
        let mut heard = self.rumours.heard();
        let others =
            self.within(*scope).map(|member| member.id().node()).filter(|node| *node != sender.node());
        for record in others.filter_map(|node| heard.records.get(&node)) {
            if theirs.get(&record.node).is_none_or(|(_, edition)| *edition < Edition::of(record)) {
                delta.records.push(record.encode());
            }
        }
        for (node, (presence, edition)) in theirs {
            if node == me {
                heard.records.is_held_as(edition);
            } else if heard.records.edition(&node).is_none_or(|ours| ours < edition) {
                delta.wanted.push(presence);
            }
        }
        delta
    }

    /// Accepts what a delta contains; returns the records that it asks for, and corrections of what it gets wrong.
    fn take_delta(&mut self, sender: &Presence, delta: Delta, now: Instant) -> Delta {
        let Delta { members, records, wanted } = delta;
        let mut reply = Delta { members: self.corrections(&members), ..Delta::default() };
        let from = sender.node();
        let members = members.into_iter().filter_map(|member| self.weighed(from, member, now)).collect();
        self.admit(members, false, now);
        for record in &records {
            self.take_record(sender.node(), record, now);
        }
        let heard = self.rumours.heard();
        let asked = wanted.iter().filter_map(|presence| heard.records.get(&presence.node()));
        reply.records = asked.map(|record| record.encode()).collect();
        reply
    }

    /// For the members in a list: those that we know to be dead or in a later life, which the reader must learn.
    fn corrections(&self, members: &[Member<Presence>]) -> Vec<Member<Presence>> {
        let me = self.swim.me().node();
        let agrees = |presence: &Presence| {
            let seen = self.roster.get(&presence.node());
            presence.node() == me || seen.is_some_and(|seen| seen.presence == *presence)
        };
        let listed = members.iter().map(|member| *member.id()).filter(|presence| !agrees(presence));
        let listed: BTreeMap<_, _> = listed.map(|presence| (presence.node(), presence)).collect();
        if listed.is_empty() {
            return Vec::new();
        }
        let contradicts = |ours: &&Member<Presence>| {
            let theirs = listed.get(&ours.id().node());
            theirs.is_some_and(|theirs| {
                ours.id().outranks(theirs) || (ours.id() == theirs && ours.state() == foca::State::Down)
            })
        };
        self.swim.all().filter(contradicts).cloned().collect()
    }

    /// Adds the live members within a scope, and the state of the reader if we do not count it among the live.
    fn with_members(&self, reader: &Presence, scope: Scope, mut delta: Delta) -> Delta {
        if scope != Scope::NOBODY {
            delta.members.extend(self.corrections(&[Member::alive(*reader)]));
            delta.members.extend(self.within(scope));
        }
        delta
    }

    /// Accepts members as true, except that nobody else speaks for us and that room is limited.
    fn admit(&mut self, members: Vec<Member<Presence>>, spread: bool, now: Instant) {
        let me = self.swim.me();
        let members = members.into_iter().filter(|member| !self.roster.knows(member));
        let (ours, others): (Vec<_>, Vec<_>) = members.partition(|member| member.id().node() == me.node());
        self.outbid_usurpers(ours.iter().map(|member| *member.id()), now);
        let about_us = ours.into_iter().filter(|member| *member.id() == self.swim.me()).collect::<Vec<_>>();
        let (known, mut strangers): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|member| self.roster.get(&member.id().node()).is_some());
        let room = self.swim.room();
        if strangers.len() > room {
            strangers.truncate(room);
            self.fault(Fault::Crowded);
        }
        let members: Vec<_> = about_us.into_iter().chain(known).chain(strangers).collect();
        self.touched.extend(members.iter().map(|member| *member.id()));
        if !members.is_empty() {
            let introduced = self.swim.introduce(members.into_iter(), spread, now);
            self.check(introduced);
        }
    }

    /// Accepts a record if it is new. A record that comes from its own node is gossiped on.
    fn take_record(&mut self, from: NodeId, bytes: &[u8], now: Instant) {
        let Ok(record) = Record::decode(bytes) else {
            return self.fault(Fault::Malformed);
        };
        let node = record.node;
        let rumour = Rumour::encode_record(&record);
        let verdict = self.rumours.heard().records.offer(record, from);
        match verdict {
            Verdict::News if node == from => {
                let spread = self.swim.spread(&rumour, now);
                self.check(spread);
            }
            Verdict::Absurd => self.fault(Fault::Absurd),
            Verdict::News | Verdict::Known => {}
        }
    }

    fn write(&mut self, to: Destination, body: Body) {
        let letter = Letter { sender: self.swim.me(), body };
        match letter.encode() {
            Ok(bytes) if bytes.len() <= LETTER_BYTES_MAX => self.outbox.push(Output::Letter { to, bytes }),
            Ok(_) => self.fault(Fault::Crowded),
            Err(_) => self.fault(Fault::Disordered),
        }
    }

    /// Those of the live members and ourselves that are within a scope.
    fn within(&self, scope: Scope) -> impl Iterator<Item = Member<Presence>> {
        let me = Member::alive(self.swim.me());
        self.swim.live().cloned().chain([me]).filter(move |member| scope.contains(member.id().node()))
    }
}

#[cfg(test)]
mod tests;
