//! When to renew a certificate: a pure core that is told the time and returns what to do next.

use gossamer_wire::NodeId;
use time::{Duration, OffsetDateTime};

use crate::Validity;

/// A shell asks again after at most this time: a wall clock may jump, and a machine may sleep.
const WAIT_MAX: Duration = Duration::minutes(1);

/// For how long a node whose certificate has expired may still prove itself with its stored key.
pub const GRACE: Duration = Duration::days(7);

/// The part of its life after which a certificate is renewed.
const RENEW_AFTER: f64 = 0.5;

/// The part of its life after which somebody should find out why it was not renewed.
const OVERDUE_AFTER: f64 = 0.75;

/// Spreads the renewals of nodes that joined together: each is up to this part of a life earlier.
const SPREAD: f64 = 0.1;

/// No certificate is renewed before this part of its life is over, or a wrong clock would cause a flood of requests.
const RENEW_NEVER_BEFORE: f64 = 0.1;

/// The wait after the first failure, as a part of a life; it doubles with each further one.
const RETRY_FIRST: f64 = 0.005;

/// The longest wait. Leaves at least ten attempts between half life and expiry.
const RETRY_LAST: f64 = 0.05;

/// Issuers are never asked more often than this, however short the life.
const RETRY_MIN: Duration = Duration::SECOND;

/// Between attempts to replace a certificate that is not valid yet. The issuer's own may be in the same state.
const RETRY_EARLY: Duration = Duration::seconds(15);

/// Doublings after which the wait no longer grows.
const DOUBLINGS_MAX: u32 = 8;

/// The renewal of one node's certificate. Reads no clock, and owns no timer or connection.
#[derive(Clone, Debug)]
pub struct Renewal {
    validity: Validity,
    /// When it was received, by this node's clock, which may differ from the issuer's.
    received: Option<OffsetDateTime>,
    /// In `0.0..1.0`, different for each node.
    spread: f64,
    failures: u32,
    /// When the last attempt has failed.
    failed: Option<OffsetDateTime>,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing for this long; then ask again.
    Wait(std::time::Duration),
    /// Ask a core for the next certificate, over the mesh.
    Renew,
    /// The certificate has expired or is not valid yet: peers refuse it, but a core may still know its key.
    Reattest,
    /// Too late for that, too: the node needs a new token.
    Rejoin,
}

/// The spread of this node, in `0.0..1.0`: different for each node, and the same at every start.
pub fn spread(node: NodeId) -> f64 {
    let [first, second, ..] = *node.as_bytes();
    f64::from(u16::from_be_bytes([first, second])) / 65_536.0
}

/// For how long renewal has been overdue at the time `now`: since three quarters of the life were over, by when about
/// ten attempts have failed. `None` if it is not overdue.
pub fn overdue(validity: Validity, now: OffsetDateTime) -> Option<Duration> {
    let lifetime = validity.lifetime().as_seconds_f64().max(0.0);
    let late = Duration::checked_seconds_f64(lifetime * OVERDUE_AFTER).unwrap_or(Duration::ZERO);
    let since = now - validity.not_before.saturating_add(late);
    since.is_positive().then_some(since)
}

// === impl Renewal ===

impl Renewal {
    /// For a certificate that was stored earlier. For `spread`, see [`spread`].
    pub fn stored(validity: Validity, spread: f64) -> Self {
        Self { validity, received: None, spread: spread.clamp(0.0, 1.0), failures: 0, failed: None }
    }

    /// For a certificate that was received just `now`.
    pub fn received(validity: Validity, spread: f64, now: OffsetDateTime) -> Self {
        Self { received: Some(now), ..Self::stored(validity, spread) }
    }

    /// What to do at the time `now`.
    pub fn next(&self, now: OffsetDateTime) -> Step {
        // Clocks were ahead when it was issued. If it lay ahead on receipt, only this node's is behind, and another
        // certificate would be no better.
        let is_early = now < self.validity.not_before
            && self.received.is_none_or(|received| received >= self.validity.not_before);
        let (due, pause) = if is_early { (now, RETRY_EARLY) } else { (self.due(), self.pause()) };
        let retry = self.failed.filter(|failed| *failed <= now).map(|failed| failed.saturating_add(pause));
        let at = retry.map_or(due, |retry| retry.max(due));
        if now < at {
            return Step::Wait((at - now).min(WAIT_MAX).unsigned_abs());
        }
        if is_early {
            Step::Reattest
        } else if now <= self.validity.not_after {
            Step::Renew
        } else if now <= self.validity.not_after.saturating_add(GRACE) {
            Step::Reattest
        } else {
            Step::Rejoin
        }
    }

    /// An attempt failed; wait before the next one.
    pub fn failed(&mut self, now: OffsetDateTime) {
        self.failures = self.failures.saturating_add(1);
        self.failed = Some(now);
    }

    /// A new certificate was received.
    pub fn renewed(&mut self, validity: Validity, now: OffsetDateTime) {
        *self = Self::received(validity, self.spread, now);
    }

    /// When to renew the certificate, by this node's clock: at half life, measured both from the issuer's dates and
    /// from the moment of receipt, whichever comes first.
    fn due(&self) -> OffsetDateTime {
        let half = self.part(RENEW_AFTER - SPREAD * self.spread);
        let by_dates = self.validity.not_before.saturating_add(half);
        match self.received {
            Some(received) => by_dates
                .min(received.saturating_add(half))
                .max(received.saturating_add(self.part(RENEW_NEVER_BEFORE))),
            None => by_dates,
        }
    }

    /// The wait after the last failure.
    fn pause(&self) -> Duration {
        let doublings = f64::from(2_u32.pow(self.failures.saturating_sub(1).min(DOUBLINGS_MAX)));
        self.part((RETRY_FIRST * doublings).min(RETRY_LAST)).max(RETRY_MIN)
    }

    fn part(&self, part: f64) -> Duration {
        let lifetime = self.validity.lifetime().as_seconds_f64().max(0.0);
        Duration::checked_seconds_f64(lifetime * part).unwrap_or(Duration::ZERO)
    }
}

#[cfg(test)]
mod tests;
