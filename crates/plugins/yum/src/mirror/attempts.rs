//! Which server is asked for a file next, and how patiently. Pure.

use std::collections::BTreeSet;

use gossamer_egress::Fetch;

/// Servers that are asked for one file.
pub(super) const SERVERS_MAX: usize = 6;

/// Each server is asked briefly. If none delivers, one whose failure may pass is waited for.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    asked: BTreeSet<usize>,
    worth_waiting: Option<usize>,
    has_waited: bool,
}

impl Attempts {
    /// `ranked` has all servers, the best first.
    pub(super) fn next(&mut self, ranked: &[usize]) -> Option<(usize, Fetch)> {
        if self.has_waited {
            return None;
        }
        let fresh = ranked.iter().find(|server| !self.asked.contains(server));
        match fresh.copied().filter(|_| self.asked.len() < SERVERS_MAX) {
            Some(server) if ranked.len() > 1 => {
                self.asked.insert(server);
                Some((server, Fetch::BRIEF))
            }
            only => {
                self.has_waited = true;
                only.or(self.worth_waiting).map(|server| (server, Fetch::PATIENT))
            }
        }
    }

    /// Notes that the failure of this server may pass.
    pub(super) fn may_pass(&mut self, server: usize) {
        self.worth_waiting.get_or_insert(server);
    }
}
