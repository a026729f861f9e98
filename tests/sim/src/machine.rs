//! The processors of a machine that all hosts share, and what their messages cost.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

/// What sending and receiving one message costs, from the membership core to the socket and back.
const MESSAGE: Duration = Duration::from_micros(200);

/// What a new connection costs both ends: keys, signatures and certificates.
const HANDSHAKE: Duration = Duration::from_millis(4);

/// How long a connection may be silent.
const IDLE_MAX: Duration = Duration::from_secs(2 * 60);

/// A host in one of its runs.
type Process = (usize, u64);

/// Processors that serve one message after another.
pub(super) struct Machine {
    /// Until when each of them is busy.
    busy: Vec<Instant>,
    /// When each pair of processes last used its connection.
    used: HashMap<[Process; 2], Instant>,
}

// === impl Machine ===

impl Machine {
    pub(super) fn new(processors: usize, now: Instant) -> Self {
        Self { busy: vec![now; processors], used: HashMap::new() }
    }

    /// When something that is due at `at` can begin.
    pub(super) fn free_from(&self, at: Instant) -> Instant {
        self.busy.iter().min().map_or(at, |free| at.max(*free))
    }

    /// Does the work for one message between two processes.
    pub(super) fn pass(&mut self, mut ends: [Process; 2], now: Instant) {
        ends.sort_unstable();
        let used = self.used.insert(ends, now);
        let is_connected = used.is_some_and(|used| now - used < IDLE_MAX);
        let work = if is_connected { MESSAGE } else { MESSAGE + HANDSHAKE };
        if let Some(free) = self.busy.iter_mut().min() {
            *free = now.max(*free) + work;
        }
    }
}
