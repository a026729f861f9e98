//! A cluster that has existed for a long time: every host knows every other one before the simulation begins.

use std::{num::NonZeroUsize, thread, time::Duration};

use gossamer_cluster::membership::Crowd;
use rand::{RngExt, SeedableRng};

use super::{Sim, host::CoreRng};

/// The hosts start at random times within this period, so that their timers do not run in step.
const APART: Duration = Duration::from_secs(1);

// === impl Sim ===

impl Sim {
    /// Starts the first `count` hosts, which already know each other. Uses every processor.
    pub fn start_acquainted(&mut self, count: usize) {
        let crowd = self.hosts.iter().take(count).map(super::Host::as_member).collect();
        let crowd = Crowd::of(crowd, self.now);
        let mut beginnings: Vec<_> = (0..count)
            .map(|_| {
                (CoreRng::from_rng(&mut self.rng), self.now + APART.mul_f64(self.rng.random_range(0.0..1.0)))
            })
            .collect();
        let threads = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let share = count.div_ceil(threads).max(1);
        thread::scope(|scope| {
            for hosts in self.hosts[..count].chunks_mut(share) {
                let beginnings: Vec<_> = beginnings.drain(..hosts.len()).collect();
                let crowd = &crowd;
                scope.spawn(move || {
                    for (host, (rng, at)) in hosts.iter_mut().zip(beginnings) {
                        host.start(Vec::new(), rng, at);
                        host.acquaint(crowd, at);
                    }
                });
            }
        });
        (0..count).for_each(|host| self.wake(host));
        self.run_for(APART);
    }
}
