//! Probes that are not left to chance: each member is watched by those before it on the ring of ids.
//!
//! In SWIM a member is probed once in a period on average, but among many members now and then by nobody for seconds, and
//! each confirmation takes another such wait. Here its predecessor also probes it regularly, and the next few do as soon
//! as it is suspected. These are SWIM's own probes, direct and then indirect; foca only has no way to choose the target.
//!
//! Source of the idea: the fixed observers in L. Suresh et al., "Stable and Consistent Membership at Scale with Rapid", 2018.

use std::{collections::BTreeMap, time::Instant};

use gossamer_wire::NodeId;
use rand::{Rng, SeedableRng};

use super::{Membership, idling::REMIND_EVERY, presence::Presence, roster::Seen};

/// Up to how many members nobody is watched: each probes all others in turn, which is soon enough among so few.
const UNWATCHED_MAX: usize = 10;

/// How many members probe a suspect at once: the three that it takes to share a suspicion, and one to spare.
const WATCHERS: usize = 4;

/// The successor is probed once in this many periods.
const PERIODS: u32 = 2;

/// Our probes of the members that we watch. Times are those of foca's clock.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// When our successor is probed next. `None` in a small cluster.
    next: Option<Instant>,
    rounds: u8,
    unanswered: BTreeMap<NodeId, Probe>,
}

#[derive(Clone, Copy, Debug)]
struct Probe {
    target: Presence,
    incarnation: u16,
    stage: Stage,
    until: Instant,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Direct,
    Indirect,
}

// === impl Watch ===

impl Watch {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.unanswered.values().map(|probe| probe.until).chain(self.next).min()
    }

    pub(super) fn hurry(&mut self, latest: Instant) {
        self.next = self.next.min(Some(latest));
    }

    pub(super) fn is_on(&self) -> bool {
        self.next.is_some()
    }

    /// A member has answered a probe, directly or through another.
    pub(super) fn answered(&mut self, node: &NodeId) {
        self.unanswered.remove(node);
    }

    fn pop_due(&mut self, clock: Instant) -> Option<Probe> {
        let node = *self.unanswered.iter().find(|(_, probe)| probe.until <= clock)?.0;
        self.unanswered.remove(&node)
    }
}

impl<R: Rng + SeedableRng> Membership<R> {
    /// Continues the probes whose time is up, and probes our successor if that is due.
    pub(super) fn keep_watch(&mut self, now: Instant) {
        let clock = self.swim.clock(now);
        while let Some(probe) = self.watch.pop_due(clock) {
            self.escalate(probe, now);
        }
        if self.watch.next.is_none_or(|next| next <= clock) {
            let successor = self.watched().next();
            let periods = successor.and_then(|seen| self.idle_periods(seen, now)).unwrap_or(PERIODS);
            let successor = successor.map(|seen| seen.member.node);
            self.watch.next =
                successor.map(|_| clock + (self.tuning.probe() * periods).mul_f64(self.slack(now)));
            if let Some(successor) = successor {
                self.probe_if_watched(successor, now);
                self.watch.rounds = (self.watch.rounds + 1) % REMIND_EVERY;
                if self.watch.rounds == 0 {
                    self.remind_predecessor();
                }
            }
        }
    }

    /// Probes a member if we are one of its watchers, and are not doing so already.
    pub(super) fn probe_if_watched(&mut self, node: NodeId, now: Instant) {
        let seen = self.watched().find(|seen| seen.member.node == node);
        let Some(seen) = seen.filter(|_| !self.watch.unanswered.contains_key(&node)) else { return };
        let until = self.swim.clock(now) + self.tuning.round_trip().mul_f64(self.slack(now));
        let probe =
            Probe { target: seen.presence, incarnation: seen.incarnation, stage: Stage::Direct, until };
        self.watch.unanswered.insert(node, probe);
        self.swim.ping(probe.target);
    }

    /// The members that we watch, the nearest first.
    fn watched(&self) -> impl Iterator<Item = &Seen> {
        let count = if self.roster.len() < UNWATCHED_MAX { 0 } else { WATCHERS };
        self.roster.after(self.swim.me().node()).take(count)
    }

    /// Asks others to probe a member that has not answered us, or suspects one that has not answered them either.
    fn escalate(&mut self, probe: Probe, now: Instant) {
        let Probe { target, incarnation, stage, .. } = probe;
        let seen = self.roster.get(&target.node());
        if seen.is_none_or(|seen| (seen.presence, seen.incarnation) != (target, incarnation)) {
            return; // given up meanwhile, or proved to be alive
        }
        match stage {
            Stage::Direct => {
                let count = self.swim.indirect_probes();
                let helpers = self.roster.sample(&mut self.rng, count + 1).filter(|helper| *helper != target);
                helpers.take(count).for_each(|helper| self.swim.ping_through(helper, target));
                let rest = self.tuning.probe().saturating_sub(self.tuning.round_trip());
                let until = self.swim.clock(now) + rest.mul_f64(self.slack(now));
                self.watch.unanswered.insert(target.node(), Probe { stage: Stage::Indirect, until, ..probe });
            }
            Stage::Indirect => {
                let suspected = self.swim.suspect(target, incarnation, now);
                self.check(suspected);
                self.touched.touch(target);
                self.accuse(target, incarnation, now);
            }
        }
    }
}
