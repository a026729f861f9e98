//! Who is given up, and when: SWIM's suspicion, combined with what else is known about the accused and the accuser.
//!
//! A member is given up by the nodes whose own probe failed, and by those that they tell. Both are made to wait:
//!
//! | cluster | who can confirm | our own failed probe gives up after (in suspicions) |
//! |---|---|---|
//! | 1 | – | there is nobody to give up |
//! | 2 | nobody: our word alone decides | 1; 3 if the other was heard from since |
//! | 3 | the third node | 1 once it confirms, otherwise 2; 3 if the accused was heard from since |
//! | more | any of the others | the same; beyond ten members down to ⅓ once two confirm and the accused is silent |
//!
//! A suspicion is `Tuning::suspicion`, longer while our own health is bad or many nodes join at once. What others say
//! about a death is not believed while the accused shows signs of life, unless two of them have told us directly.

use std::time::{Duration, Instant};

use foca::{Member, State};
use gossamer_wire::NodeId;
use rand::{Rng, SeedableRng};

use super::{
    Fault, Membership,
    health::{gossip_turn, turn},
    own_suspicions::OwnSuspicion,
    presence::Presence,
    records::Rumour,
    suspicions::Accusation,
    swim::ParsedPacket,
};

/// How many suspicions we wait for a member that nobody else accuses, if somebody else could.
const UNCONFIRMED: u32 = 2;

/// How many suspicions we wait for a member that nobody else accuses and that was heard from since. It may still be
/// unable to hear us, which for us is as good as dead.
const ALIBI: u32 = 3;

/// How many others must have probed a member in vain before we wait less for it. A suspicion grows with the cluster so
/// that the refutation of a lost probe can spread, but loss hardly ever hits one member three times in a row.
/// (Lifeguard's "local health aware suspicion")
const SHARED: usize = 2;

/// How many nodes must tell us directly that a member is dead if we have just heard from it.
const WITNESSES: usize = 2;

impl<R: Rng + SeedableRng> Membership<R> {
    /// How long the accused may defend itself, counted from our first failed probe.
    pub(super) fn suspicion_timeout(&self, own: &OwnSuspicion, now: Instant) -> Duration {
        let members = self.roster.len() + 1;
        let suspicion = self.tuning.suspicion(members);
        let confirmations =
            self.rumours.heard().accusations.confirmations(&own.accused, own.incarnation, &self.swim.me());
        let has_alibi = self.lives.lived_after(&own.accused.node(), own.missed);
        let timeout = match confirmations {
            0 if has_alibi => suspicion * ALIBI,
            0 if members > 2 => suspicion * UNCONFIRMED,
            SHARED.. if !has_alibi => self.tuning.shared_suspicion(members),
            _ => suspicion,
        };
        timeout.mul_f64(self.slack(now))
    }

    /// How many times longer than usual everything but gossip may take now.
    pub(super) fn slack(&self, now: Instant) -> f64 {
        self.health.factor() * self.join_burst.factor(now) * turn(self.neighbours)
    }

    /// How many times longer than usual gossip may wait now.
    pub(super) fn gossip_slack(&self, now: Instant) -> f64 {
        self.health.factor() * self.join_burst.factor(now) * gossip_turn(self.neighbours)
    }

    /// Tells the others that our own probe failed. For those that suspect the same member, this is the confirmation.
    pub(super) fn accuse(&mut self, accused: Presence, incarnation: u16, now: Instant) {
        let me = self.swim.me();
        let is_current = |member: &Member<Presence>| {
            *member.id() == accused && member.incarnation() == incarnation && member.state() == State::Suspect
        };
        let said = self.rumours.heard().accusations.names(&accused, incarnation, &me);
        if said || !self.swim.live().any(is_current) {
            return;
        }
        if let Ok(rumour) = Rumour::encode_accusation(&Accusation::new(accused, incarnation, me)) {
            let spread = self.swim.spread(&rumour, now);
            self.check(spread);
        }
    }

    /// The packet, reduced to what its sender may say about others; `None` if nothing has to be removed.
    pub(super) fn censored(&mut self, parsed: &mut ParsedPacket<'_>, now: Instant) -> Option<Vec<u8>> {
        let from = parsed.sender.node();
        let mut changed = parsed.is_reduced();
        let mut kept = Vec::with_capacity(parsed.updates.len());
        for update in std::mem::take(&mut parsed.updates) {
            let weighed = self.weighed(from, update.clone(), now);
            changed |= weighed.as_ref() != Some(&update);
            kept.extend(weighed);
        }
        parsed.updates = kept;
        changed.then(|| parsed.rebuilt()).flatten()
    }

    /// How much of one node's word about a member is believed. `None` if nothing is.
    pub(super) fn weighed(
        &mut self,
        from: NodeId,
        update: Member<Presence>,
        now: Instant,
    ) -> Option<Member<Presence>> {
        let presence = *update.id();
        let (node, me) = (presence.node(), self.swim.me());
        if node == from {
            return Some(update);
        }
        if node == me.node() {
            if presence.leaps_beyond(Some(&me)) {
                self.fault(Fault::Absurd);
                return None;
            }
            if presence == me && update.state() == State::Suspect {
                self.health.accused(me, update.incarnation());
            }
            return Some(update);
        }
        if self.lives.is_absurd(&presence) {
            self.fault(Fault::Absurd);
            return None;
        }
        if self.ended_runs.contains(&presence, now) {
            return Some(Member::new(presence, update.incarnation(), State::Down)); // whatever is still gossiped
        }
        let dead = update.state() == State::Down;
        if dead && self.is_alive_for_all_we_know(&presence, update.incarnation(), now) {
            return Some(Member::new(presence, update.incarnation(), State::Suspect));
        }
        Some(update)
    }

    /// Whether a member itself has shown us that it is alive, and fewer than two others have told us that it is not.
    /// Signs of life must be younger than the shortest suspicion: then they came while the node that gave the member up
    /// suspected it.
    fn is_alive_for_all_we_know(&self, presence: &Presence, incarnation: u16, now: Instant) -> bool {
        let node = presence.node();
        let seen = self.roster.get(&node).filter(|seen| seen.presence == *presence);
        if seen.is_none_or(|seen| self.swim.is_suspected_by_us(presence, seen.incarnation)) {
            return false;
        }
        let lives = self.lives.lived_within(&node, self.tuning.suspicion(1), self.swim.clock(now));
        let heard = self.rumours.heard();
        let leaving = heard.records.get(&node).is_some_and(|record| record.leaving);
        lives && !leaving && heard.accusations.witnesses(presence, incarnation) < WITNESSES
    }
}

#[cfg(test)]
mod tests;
