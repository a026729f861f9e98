//! A supervised member does little while nothing happens: it probes its successor, and seldom compares with it.
//!
//! Random probes are the costly ones, since each wakes another process and rare ones each need a handshake. The ring alone
//! has every member probed, and the first suspicion or change brings everybody back to the usual pace.

use std::time::Instant;

use gossamer_wire::NodeId;
use rand::{Rng, SeedableRng};

use super::Membership;
use super::roster::Seen;

/// After how many periods without a change a member is idle. Exchanges bring it what gossip has lost until then.
const IDLE_AFTER_PERIODS: u32 = 10;

/// How often a supervised successor is probed, which only finds one that hangs or has lost its agent.
const SUPERVISED_PERIODS: u32 = 6;

/// A member that is not supervised reminds its predecessor with one in so many probes of its successor. The reminder
/// lasts although the next is lost.
pub(super) const REMIND_EVERY: u8 = 5;
const SPOKE_WITHIN_PERIODS: u32 = 25;

/// How many times rarer its exchanges are.
pub(super) const IDLE_EXCHANGES: f64 = 10.0;

#[derive(Debug)]
pub(super) struct Idling {
    active_since: Instant,
    is_idle: bool,
    successor_spoke: Option<Instant>,
}

impl<R: Rng + SeedableRng> Membership<R> {
    /// Says that whoever started this process reports its death, and those of the plugins beside it.
    #[doc(hidden)]
    pub fn set_supervised(&mut self) {
        self.idling.get_or_insert(Idling {
            active_since: self.started,
            is_idle: false,
            successor_spoke: None,
        });
    }

    pub(super) fn is_idle(&self) -> bool {
        self.idling.as_ref().is_some_and(|idling| idling.is_idle)
    }

    /// Follows every input.
    pub(super) fn adjust_pace(&mut self, has_changed: bool, now: Instant) {
        let Some(Idling { mut active_since, is_idle: was_idle, successor_spoke }) = self.idling else {
            return;
        };
        if has_changed || self.swim.backlog() > 0 || self.health.score() > 0 || !self.watch.is_on() {
            active_since = now;
        }
        let delay = (self.tuning.probe() * IDLE_AFTER_PERIODS).mul_f64(self.slack(now));
        let is_idle = now > active_since + delay && (was_idle || !self.roster.iter().any(Seen::is_suspect));
        if was_idle && !is_idle {
            self.swim.resume(now);
            self.watch.hurry(self.swim.clock(now) + self.tuning.probe());
            self.exchange_at = self.exchange_at.min(now + self.tuning.exchange());
        }
        self.idling = Some(Idling { active_since, is_idle, successor_spoke });
    }

    /// Notes a packet that is no answer, which an idle member does not send to its predecessor.
    pub(super) fn note_unasked(&mut self, from: NodeId, now: Instant) {
        if let Some(idling) = &mut self.idling
            && self.roster.after(self.swim.me().node()).next().is_some_and(|seen| seen.member.node == from)
        {
            idling.successor_spoke = Some(now);
        }
    }

    /// Shows a predecessor which may be idle that no agent reports our death.
    pub(super) fn remind_predecessor(&mut self) {
        if self.idling.is_none() && self.neighbours > 1 {
            let predecessor = self.roster.after(self.swim.me().node()).last();
            if let Some(seen) = predecessor.filter(|seen| self.is_plugin_beside(seen)) {
                self.swim.ping(seen.presence);
            }
        }
    }

    /// In how many periods an idle member probes its successor again. One that is not supervised no longer gets random
    /// probes, which these make up for.
    pub(super) fn idle_periods(&self, successor: &Seen, now: Instant) -> Option<u32> {
        let Idling { successor_spoke, .. } = self.idling.as_ref().filter(|idling| idling.is_idle)?;
        let lately = (self.tuning.probe() * SPOKE_WITHIN_PERIODS).mul_f64(self.slack(now));
        let is_supervised =
            self.is_plugin_beside(successor) && successor_spoke.is_none_or(|at| now > at + lately);
        Some(if is_supervised { SUPERVISED_PERIODS } else { 1 })
    }

    fn is_plugin_beside(&self, seen: &Seen) -> bool {
        seen.presence.address().ip() == self.swim.me().address().ip()
            && seen.member.role().is_some_and(|role| role.plugin().is_some())
    }
}
