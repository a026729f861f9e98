//! Decides from samples of a connection whether its peer makes progress. Pure: owns no clock, socket or task.
//!
//! Bytes that arrive are always progress. Acknowledgements of TCP are progress only while data is queued, because the
//! kernel of a frozen process acknowledges too, and a series of small requests would never fill its buffer.

#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use super::Pings;
use super::frames::Counts;

/// The time between two samples of a connection that is in use, and so between two receipts.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Data counts as queued if it has not been confirmed after this many looks, which is one second.
const QUEUED_AFTER_LOOKS: usize = 4;

/// A peer that sends receipts has read something once this much has reached it: two records of TLS.
const UNREAD_BYTES_MAX: u64 = 32 << 10;

/// Measured at 128 and 256 kbit/s: when connections compete for a full queue, TCP leaves one of them without any progress
/// for up to this many round trips.
const PAUSE_ROUND_TRIPS_MAX: u32 = 12;

/// No round-trip time excuses a longer pause.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// What the kernel has counted. All are zero where it does not tell.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tcp {
    /// Segments with data that have arrived, even out of order.
    pub(super) segments_received: u32,
    /// Segments that the other end has acknowledged, even out of order.
    pub(super) segments_delivered: u32,
    pub(super) bytes_written: u64,
    pub(super) bytes_acked: u64,
    pub(super) round_trip: Duration,
}

/// The state of a connection at one look.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sample {
    pub(super) sent: Counts,
    pub(super) received: Counts,
    pub(super) tcp: Tcp,
    /// The socket accepts no more, so a ping may be waiting to be written.
    pub(super) is_blocked: bool,
}

/// The result of one look.
#[derive(Clone, Copy, Debug)]
pub(super) struct Verdict {
    /// The peer is to be given up.
    pub(super) is_silent: bool,
    /// Data is queued, and the peer has made progress since the queue formed.
    pub(super) is_delayed: bool,
    /// Bytes of a stream have been read since the last look.
    pub(super) has_received: bool,
    /// The peer owes nothing, so no look is needed until something is transferred.
    pub(super) is_settled: bool,
}

/// What earlier looks at a connection have found.
#[derive(Debug)]
pub(super) struct Progress {
    pings: Pings,
    /// The oldest is first.
    samples: [Sample; QUEUED_AFTER_LOOKS],
    progress_at: Instant,
    /// Since when the peer has owed a sign of life.
    waiting_since: Option<Instant>,
    /// What TCP had acknowledged when bytes last arrived.
    bytes_acked_when_heard: u64,
    is_delayed: bool,
}

// === impl Sample ===

impl Sample {
    /// How many bytes of streams the peer has read, if it sends receipts. It sends none after our GOAWAY.
    fn receipt(&self) -> Option<u64> {
        self.received.receipt.filter(|_| !self.sent.has_goaway)
    }

    /// Whether all that had been sent at `earlier` has arrived by now, as far as can be known.
    fn confirms(&self, earlier: &Self) -> bool {
        let is_acked = self.tcp.bytes_acked >= earlier.tcp.bytes_written;
        let is_read = self.receipt().is_none_or(|read| read >= earlier.sent.stream_bytes);
        is_acked && is_read
    }

    /// The kernel's count is needed because TLS passes on only whole records, and HTTP/2 stops reading while it cannot
    /// write a ping.
    fn has_heard_since(&self, earlier: &Self) -> bool {
        self.received.bytes != earlier.received.bytes
            || self.tcp.segments_received != earlier.tcp.segments_received
    }
}

// === impl Progress ===

impl Progress {
    pub(super) fn new(pings: Pings, now: Instant) -> Self {
        Self {
            pings,
            samples: [Sample::default(); QUEUED_AFTER_LOOKS],
            progress_at: now,
            waiting_since: None,
            bytes_acked_when_heard: 0,
            is_delayed: false,
        }
    }

    /// Takes the next sample. `link_round_trip` is what other connections to the same peer have measured.
    pub(super) fn look(&mut self, sample: Sample, link_round_trip: Duration, now: Instant) -> Verdict {
        let [oldest, second, third, last] = self.samples;
        self.samples = [second, third, last, sample];

        let is_queued = !sample.confirms(&oldest);
        let is_heard = sample.has_heard_since(&last);
        let is_acked = sample.tcp.segments_delivered != last.tcp.segments_delivered;
        let has_progressed = is_heard || (is_queued && is_acked && !self.has_stopped_reading(&last));
        if is_heard {
            self.bytes_acked_when_heard = sample.tcp.bytes_acked;
        }
        if has_progressed {
            self.progress_at = now;
        }
        self.is_delayed = is_queued && (has_progressed || self.is_delayed);

        let is_pinged = sample.sent.pings > sample.received.pongs;
        let is_waiting = is_pinged || is_queued || sample.is_blocked;
        self.waiting_since = is_waiting.then_some(self.waiting_since.unwrap_or(now));

        let round_trip = sample.tcp.round_trip.max(link_round_trip);
        Verdict {
            is_silent: self.deadline(round_trip).is_some_and(|deadline| now >= deadline),
            is_delayed: self.is_delayed,
            has_received: sample.received.stream_bytes != last.received.stream_bytes,
            is_settled: !is_waiting && sample.confirms(&sample),
        }
    }

    /// Whether the peer's kernel accepts data for which the peer sends no receipt. On a slow link, it can take minutes to
    /// fill the buffer of a frozen process.
    fn has_stopped_reading(&self, sample: &Sample) -> bool {
        let unread_bytes = sample.tcp.bytes_acked.saturating_sub(self.bytes_acked_when_heard);
        sample.receipt().is_some() && unread_bytes > UNREAD_BYTES_MAX
    }

    /// When the peer is given up unless it makes progress. `None` while it owes nothing.
    fn deadline(&self, round_trip: Duration) -> Option<Instant> {
        let overdue_since = self.waiting_since?.max(self.progress_at + self.pings.after);
        let pause = round_trip.saturating_mul(PAUSE_ROUND_TRIPS_MAX).min(PAUSE_MAX);
        Some(overdue_since + self.pings.answer_max.max(pause))
    }
}
