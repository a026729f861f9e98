//! Which failures of an upstream may pass, and how long to wait before the next attempt.

use std::time::{Duration, SystemTime};

use reqwest::StatusCode;
use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};
use tokio::time::{Instant, sleep};

/// The pause before the second attempt, and the longest one. Each is twice as long as the one before.
const PAUSE_MIN: Duration = Duration::from_millis(125);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// A wrong `Retry-After` must not shut an upstream out for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// How [`Client::fetch`](crate::Client::fetch) treats failures.
#[derive(Clone, Copy, Debug)]
pub struct Fetch {
    /// Failures in a row that are retried.
    failures_max: u32,
    /// The same for answers that ask to come back later.
    deferrals_max: u32,
    /// No attempt begins later than this after the first.
    time_max: Duration,
    pub(crate) is_verified: bool,
}

/// The attempts at one thing.
#[derive(Debug)]
pub struct Retries {
    how: Fetch,
    began: Instant,
    failures: u32,
    deferrals: u32,
}

/// An attempt that is worth repeating.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transient {
    Failure,
    /// The server is busy, and wants a pause of at least this long.
    Deferral(Duration),
}

impl Fetch {
    /// For a client that waits, or if there are other servers to try: retries for 2 s, and waits 10 s for a busy server.
    pub const BRIEF: Self =
        Self { failures_max: 4, deferrals_max: 4, time_max: Duration::from_secs(10), is_verified: false };

    /// For syncs and commands: retries for 8 s, and waits 3 minutes for a busy or silent server.
    pub const PATIENT: Self = Self {
        failures_max: 6,
        deferrals_max: u32::MAX,
        time_max: Duration::from_secs(180),
        is_verified: false,
    };

    /// For a server that is known to fail.
    pub const ONCE: Self = Self { failures_max: 0, deferrals_max: 0, ..Self::BRIEF };

    /// Says that the caller compares the content with a checksum. A download then continues even if the server cannot
    /// tell whether the content is still the same.
    #[must_use]
    pub const fn verified(self) -> Self {
        Self { is_verified: true, ..self }
    }

    /// The same rules, for a protocol other than HTTP.
    pub fn retries(self) -> Retries {
        Retries { how: self, began: Instant::now(), failures: 0, deferrals: 0 }
    }
}

impl Retries {
    /// Pauses after a failure. False, at once, if it is time to give up.
    pub async fn wait(&mut self) -> bool {
        self.wait_after(Transient::Failure).await
    }

    /// Like [`wait`](Self::wait), after a server has said that it is busy.
    pub async fn wait_while_busy(&mut self) -> bool {
        self.wait_after(Transient::Deferral(Duration::ZERO)).await
    }

    /// Forgets the failures so far. For an attempt that has made progress.
    pub fn reset(&mut self) {
        *self = self.how.retries();
    }

    pub(crate) async fn wait_after(&mut self, attempt: Transient) -> bool {
        let Some(pause) = self.pause(attempt, self.began.elapsed()) else { return false };
        sleep(pause).await;
        true
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.how.time_max.saturating_sub(self.began.elapsed())
    }

    fn pause(&mut self, attempt: Transient, elapsed: Duration) -> Option<Duration> {
        let (count, count_max, least) = match attempt {
            Transient::Failure => (&mut self.failures, self.how.failures_max, Duration::ZERO),
            Transient::Deferral(least) => (&mut self.deferrals, self.how.deferrals_max, least),
        };
        let pause = gossamer_failure::backoff(PAUSE_MIN, PAUSE_MAX, *count).max(least);
        *count = count.saturating_add(1);
        (*count <= count_max && elapsed + pause <= self.how.time_max).then_some(pause)
    }
}

impl Transient {
    /// None for an answer that would be the same next time.
    pub(crate) fn of(status: StatusCode, headers: &HeaderMap, now: SystemTime) -> Option<Self> {
        match (status.as_u16(), retry_after(headers, now)) {
            // Some servers tell of a rate limit with 403.
            (403 | 429 | 503, Some(pause)) => Some(Self::Deferral(pause)),
            (429, None) => Some(Self::Deferral(Duration::ZERO)),
            (408 | 425 | 500 | 502..=504 | 507..=599, _) => Some(Self::Failure),
            _ => None,
        }
    }
}

/// Seconds or a date. A date is compared with the server's own clock, which may differ from ours.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok().map(str::trim);
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    let pause = match text(RETRY_AFTER)?.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok()?,
        Err(_) => date(RETRY_AFTER)?.duration_since(date(DATE).unwrap_or(now)).unwrap_or_default(),
    };
    Some(pause.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_by_the_servers_clock() {
        let deferral = |seconds| Some(Transient::Deferral(Duration::from_secs(seconds)));
        for (status, said, expected) in [
            (429, " 7", deferral(7)),
            (503, "Sun, 06 Nov 1994 08:49:40 GMT", deferral(3)),
            (503, "Sun, 06 Nov 1994 08:00:00 GMT", deferral(0)),
            (429, "99999999999", deferral(3600)),
            (429, "-1", deferral(0)),
            (503, "soon", Some(Transient::Failure)),
            (403, "", None),
            (404, "7", None),
            (501, "", None),
        ] {
            let headers = [(RETRY_AFTER, said), (DATE, "Sun, 06 Nov 1994 08:49:37 GMT")];
            let headers = headers.into_iter().map(|(name, value)| (name, value.parse().unwrap())).collect();
            let found = Transient::of(status.try_into().unwrap(), &headers, SystemTime::now());
            assert_eq!(found, expected, "{status} {said}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn attempts_end_in_time_and_never_come_earlier_than_asked(asked in prop::collection::vec(prop::option::of(0..40_u64), 30), is_brief: bool) {
            let how = if is_brief { Fetch::BRIEF } else { Fetch::PATIENT };
            let (mut retries, mut elapsed) = (how.retries(), Duration::ZERO);
            for asked in asked.into_iter().map(|seconds| seconds.map(Duration::from_secs)) {
                let Some(pause) = retries.pause(asked.map_or(Transient::Failure, Transient::Deferral), elapsed) else { return Ok(()) };
                elapsed += pause;
                prop_assert!(pause >= asked.unwrap_or(PAUSE_MIN) && elapsed <= how.time_max);
            }
            prop_assert!(false, "they do not end");
        }
    }
}
