//! Measurements of a simulation: who sees whom, who has received which news, and how many packets it took.

use std::ops::Sub;
use std::time::Duration;

use super::Sim;

/// Packets and letters that were sent, and their bytes without the overhead of QUIC, UDP and IP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    pub packets: u64,
    pub bytes: u64,
}

// === impl Sim ===

impl Sim {
    /// Everything that was sent so far, including what was lost.
    pub fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// How often a host has begun to suspect another because its own probe failed.
    pub fn suspicions(&self) -> usize {
        self.suspicions
    }

    /// The most pieces of news that wait in one host to be passed on.
    pub fn backlog(&self) -> usize {
        self.hosts.iter().filter_map(|host| Some(host.core.as_ref()?.backlog())).max().unwrap_or_default()
    }

    /// The number of running hosts.
    pub fn running(&self) -> usize {
        self.hosts.iter().filter(|host| host.core.is_some()).count()
    }

    /// The number of other running hosts that count this one among their members.
    pub fn seen_by(&self, host: usize) -> usize {
        let node = self.hosts[host].node;
        let others = self.hosts.iter().filter(|other| other.node != node);
        others.filter_map(|other| other.view()).filter(|view| view.get(node).is_some()).count()
    }

    /// Whether every running host sees as many members as there are running hosts.
    pub fn sees_all(&self) -> bool {
        let running = self.hosts.iter().filter(|host| host.core.is_some()).count();
        self.hosts.iter().filter_map(|host| host.view()).all(|view| view.members().count() == running)
    }

    /// The number of other members whose record this host has.
    pub fn known_to(&self, host: usize) -> usize {
        self.hosts[host].view().map_or(0, |view| view.others().filter(|other| other.record.is_some()).count())
    }

    /// Whether every running host has the latest record of this one.
    pub fn have_news_of(&self, host: usize) -> bool {
        let (node, record) = (self.hosts[host].node, self.hosts[host].own_record());
        let has = |view: std::sync::Arc<gossamer_cluster::View>| {
            view.get(node).is_some_and(|member| member.record.as_deref() == record.as_ref())
        };
        self.hosts.iter().filter_map(|host| host.view()).all(has)
    }

    /// Runs until `condition` holds, checking it every `step`. Returns how long it took, or None after `limit`.
    pub fn run_until(
        &mut self,
        step: Duration,
        limit: Duration,
        condition: impl Fn(&Self) -> bool,
    ) -> Option<Duration> {
        let begin = self.now;
        while !condition(self) {
            if self.now - begin >= limit {
                return None;
            }
            self.run_for(step);
        }
        Some(self.now - begin)
    }

    /// Counts a packet or letter.
    pub(super) fn sent(&mut self, bytes: usize) {
        self.traffic.packets += 1;
        self.traffic.bytes += u64::try_from(bytes).unwrap();
    }
}

// === impl Traffic ===

impl Sub for Traffic {
    type Output = Self;

    fn sub(self, earlier: Self) -> Self {
        Self { packets: self.packets - earlier.packets, bytes: self.bytes - earlier.bytes }
    }
}
