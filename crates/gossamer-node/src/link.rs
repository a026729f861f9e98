//! Tells a slow link between two nodes from a dead peer: a connection on which the peer makes progress is alive.
//!
//! hyper's keep-alive cannot do that, because its ping waits behind the data that is queued. So hyper only sends the
//! pings, and the stream below it (`watched`) decides when to give up (`progress`). It uses the kernel's counters
//! (`socket`) and the HTTP/2 frames that pass (`frames`).

mod frames;
mod progress;
mod socket;
mod watched;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use progress::{LOOK_EVERY, Verdict};
pub(crate) use watched::Watched;

/// hyper's timeout for the pings of a watched connection. It cannot be turned off, so it is never reached.
pub(crate) const NO_PING_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// How long the round-trip time that one connection has measured behind a queue applies to the others.
const ROUND_TRIP_VALID_FOR: Duration = Duration::from_secs(5);

/// When a peer is pinged, and when it is given up.
#[derive(Clone, Copy, Debug)]
pub struct Pings {
    /// A peer that has sent nothing for this long is pinged.
    pub after: Duration,
    /// How long it then has to make any progress.
    pub answer_max: Duration,
}

/// What the connections to one peer have seen of the network between the two. All clones share it.
#[derive(Clone, Debug, Default)]
pub struct Link(Arc<Mutex<Seen>>);

#[derive(Debug, Default)]
struct Seen {
    delayed_at: Option<Instant>,
    active_at: Option<Instant>,
    /// The round-trip time at `delayed_at`.
    round_trip: Duration,
}

// === impl Link ===

impl Link {
    /// Whether data has been queued for a second or more, and was moving, at any time within the last `span`. A timeout
    /// of that length has then measured the link, and not the peer.
    pub fn was_delayed_within(&self, span: Duration) -> bool {
        self.seen().was_delayed_within(span)
    }

    /// Whether the link was delayed, or part of a request or an answer has arrived, within the last `span`. Answers to
    /// pings do not count: a process whose handlers all hang still sends them.
    pub fn was_active_within(&self, span: Duration) -> bool {
        self.seen().active_at.is_some_and(|at| at.elapsed() <= span)
    }

    /// The round-trip time while the link is delayed, or else zero. A connection that has been idle does not know it.
    fn round_trip(&self) -> Duration {
        let seen = self.seen();
        if seen.was_delayed_within(ROUND_TRIP_VALID_FOR) { seen.round_trip } else { Duration::ZERO }
    }

    fn record(&self, verdict: Verdict, round_trip: Duration, now: Instant) {
        let mut seen = self.seen();
        if verdict.is_delayed {
            seen.delayed_at = Some(now);
            seen.round_trip = round_trip;
        }
        if verdict.is_delayed || verdict.has_received {
            seen.active_at = Some(now);
        }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Seen ===

impl Seen {
    fn was_delayed_within(&self, span: Duration) -> bool {
        // A delay that one look has found is taken to last until the next.
        self.delayed_at.is_some_and(|at| at.elapsed() <= span.saturating_add(LOOK_EVERY))
    }
}
