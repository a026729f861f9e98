//! The network between the hosts, and where it is cut.

use std::{collections::BTreeSet, ops::Range, time::Duration};

/// The number of hosts and the quality of the network between them.
#[derive(Clone, Debug)]
pub struct Network {
    pub nodes: usize,
    /// Probability that a packet is lost. Letters use streams, which resend what is lost.
    pub loss: f64,
    /// Time from sending to receiving.
    pub latency: Range<Duration>,
}

/// Pairs of hosts, from and to, of which the second does not receive what the first sends.
#[derive(Clone, Debug, Default)]
pub(super) struct Cuts(BTreeSet<(usize, usize)>);

// === impl Cuts ===

impl Cuts {
    pub(super) fn between(&mut self, left: &[usize], right: &[usize]) {
        for from in left {
            self.one_way(*from, right);
        }
        for from in right {
            self.one_way(*from, left);
        }
    }

    pub(super) fn one_way(&mut self, from: usize, to: &[usize]) {
        self.0.extend(to.iter().map(|to| (from, *to)));
    }

    pub(super) fn block(&self, from: usize, to: usize) -> bool {
        self.0.contains(&(from, to))
    }

    pub(super) fn separate(&self, one: usize, other: usize) -> bool {
        self.block(one, other) || self.block(other, one)
    }
}
