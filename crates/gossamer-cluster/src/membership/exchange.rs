//! Comparing what is known with one other node: what is sent, and how the answer is processed.

use std::{collections::BTreeMap, time::Instant};

use foca::Member;
use gossamer_wire::{NodeId, Record};
use rand::{Rng, SeedableRng};

use super::{
    Destination, Fault, Membership, Output,
    letter::{Body, Delta, LETTER_BYTES_MAX, Letter, NAMED_AT_ONCE},
    presence::Presence,
    records::{Edition, Rumour, Verdict},
};

impl<R: Rng + SeedableRng> Membership<R> {
    /// Sends a node what we have, so that it returns what we lack.
    pub(super) fn open_exchange(&mut self, to: Destination) {
        self.summarise(to, self.roster.len() <= NAMED_AT_ONCE);
    }

    /// With `whole`, lists all editions.
    fn summarise(&mut self, to: Destination, whole: bool) {
        let body = {
            let heard = self.rumours.heard();
            let known = |presence: Presence| Some((presence, heard.records.edition(&presence.node())?));
            let editions = || self.swim.live().filter_map(|member| known(*member.id())).collect();
            Body::Summary {
                roll: self.roster.roll(&self.swim.me()),
                news: self.news(Edition::of(heard.records.own())),
                record: heard.records.own().encode(),
                editions: whole.then(editions),
            }
        };
        self.write(to, body);
    }

    /// A digest of the records that we hold, given the edition of our own.
    fn news(&self, own: Edition) -> u64 {
        self.roster.news(&self.swim.me(), own)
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
            Body::Summary { roll, news, record, editions } => {
                self.take_record(from, &record, now);
                let own = Edition::of(self.rumours.heard().records.own());
                match editions {
                    Some(editions) => self.answer(&sender, roll, Some(&editions)),
                    None if news == self.news(own) => self.answer(&sender, roll, None),
                    None => self.summarise(Destination::of(&sender), true),
                }
            }
            Body::Answer(delta) => {
                let members = !delta.members.is_empty();
                let reply = self.take_delta(&sender, delta, now);
                let reply = if members { self.with_members(&sender, reply) } else { reply };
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

    /// Sends what the sender of a summary lacks, and asks for what we lack. Always answers, since the sender may be
    /// joining. Without `theirs`, the sender holds the same records as we do.
    fn answer(&mut self, sender: &Presence, roll: u64, theirs: Option<&[(Presence, Edition)]>) {
        let mut delta = Delta::default();
        if let Some(theirs) = theirs {
            let theirs: BTreeMap<_, _> =
                theirs.iter().map(|(presence, edition)| (presence.node(), (presence, *edition))).collect();
            let mut heard = self.rumours.heard();
            let others =
                self.everybody().map(|member| member.id().node()).filter(|node| *node != sender.node());
            for record in others.filter_map(|node| heard.records.get(&node)) {
                if theirs.get(&record.node).is_none_or(|(_, edition)| *edition < Edition::of(record)) {
                    delta.records.push(record.encode());
                }
            }
            if let Some((_, edition)) = theirs.get(&self.swim.me().node()) {
                heard.records.is_held_as(*edition);
            }
            for (node, (presence, edition)) in &theirs {
                let ours = heard.records.edition(node);
                if *node != self.swim.me().node() && ours.is_none_or(|ours| ours < *edition) {
                    delta.wanted.push(**presence);
                }
            }
        }
        if self.roster.roll(&self.swim.me()) != roll {
            delta = self.with_members(sender, delta);
        }
        self.write(Destination::of(sender), Body::Answer(delta));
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

    /// Adds all live members, and the state of the reader if we do not count it among them.
    fn with_members(&self, reader: &Presence, mut delta: Delta) -> Delta {
        let reader = [Member::alive(*reader)];
        delta.members.extend(self.corrections(&reader));
        delta.members.extend(self.everybody());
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

    /// The live members and ourselves.
    fn everybody(&self) -> impl Iterator<Item = Member<Presence>> {
        let me = Member::alive(self.swim.me());
        self.swim.live().cloned().chain(std::iter::once(me))
    }
}
