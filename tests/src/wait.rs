//! Waits for a condition by looking at it again and again, with one limit and one rule for the pauses.
//!
//! A look returns an [`Outcome`]. The best is a `Result` whose error says what was seen, because a wait that times out
//! shows the last error.

#[cfg(test)]
mod tests;

use std::fmt::{Debug, Display};
use std::time::{Duration, Instant};

/// How long a test waits for a condition: a limit for failures, far longer than anything takes on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(120);

const PAUSE_MIN: Duration = Duration::from_millis(10);

/// A pause is this many times as long as the look before it, which leaves the processors to what is awaited.
const PAUSE_PER_LOOK: u32 = 20;

/// The longest pause at the beginning of a wait, and the longest pause of all.
const EARLY_PAUSE_MAX: Duration = Duration::from_millis(150);
const LATE_PAUSE_MAX: Duration = Duration::from_secs(1);

/// What one look has found. `true`, `Some` and `Ok` end the wait.
pub trait Outcome {
    /// What the wait returns.
    type Value;

    /// The error describes what was seen instead.
    fn into_result(self) -> Result<Self::Value, String>;
}

/// Blocks until a look succeeds. `what` describes the condition in the panic message if none does.
#[track_caller]
pub fn blocking<O: Outcome>(what: &str, look: impl FnMut() -> O) -> O::Value {
    match within(PATIENCE, look) {
        Ok(value) => value,
        Err(seen) => timed_out(what, &seen),
    }
}

/// Like [`blocking`], for asynchronous tests.
pub async fn until<O: Outcome>(what: &str, look: impl AsyncFnMut() -> O) -> O::Value {
    attempt(look).await.unwrap_or_else(|seen| timed_out(what, &seen))
}

/// Like [`until`], but the pauses stay short. It is for waits whose duration is measured.
pub async fn closely<O: Outcome>(what: &str, look: impl AsyncFnMut() -> O) -> O::Value {
    repeat(|_, _| PAUSE_MIN, look).await.unwrap_or_else(|seen| timed_out(what, &seen))
}

/// Blocks until a look succeeds or `limit` has passed. The error is what the last look saw.
pub fn within<O: Outcome>(limit: Duration, mut look: impl FnMut() -> O) -> Result<O::Value, String> {
    let began = Instant::now();
    loop {
        let looked = Instant::now();
        let result = look().into_result();
        if result.is_ok() || began.elapsed() >= limit {
            return result;
        }
        std::thread::sleep(pause(began.elapsed(), looked.elapsed()));
    }
}

/// The outcome of a comparison, which shows both sides if they differ.
pub fn equal<S: PartialEq<W> + Debug, W: Debug>(seen: S, wanted: W) -> Result<(), String> {
    if seen == wanted { Ok(()) } else { Err(format!("{seen:?} instead of {wanted:?}")) }
}

/// Like [`until`], for a fixture that adds to the message. The error is what the last look saw.
pub(crate) async fn attempt<O: Outcome>(look: impl AsyncFnMut() -> O) -> Result<O::Value, String> {
    repeat(pause, look).await
}

#[track_caller]
pub(crate) fn timed_out(what: &str, seen: &str) -> ! {
    panic!("timed out after {PATIENCE:?}: {what}\nlast seen: {seen}")
}

async fn repeat<O: Outcome>(
    pause: fn(Duration, Duration) -> Duration,
    mut look: impl AsyncFnMut() -> O,
) -> Result<O::Value, String> {
    let began = Instant::now();
    loop {
        let looked = Instant::now();
        let seen = match look().await.into_result() {
            Ok(value) => return Ok(value),
            Err(seen) => seen,
        };
        if began.elapsed() >= PATIENCE {
            return Err(seen);
        }
        tokio::time::sleep(pause(began.elapsed(), looked.elapsed())).await;
    }
}

/// A cheap look is repeated soon. After one that starts programs, the pause grows with the wait, so that it makes a long
/// wait at most an eighth longer.
fn pause(waited: Duration, look: Duration) -> Duration {
    let longest = (waited / 8).clamp(EARLY_PAUSE_MAX, LATE_PAUSE_MAX);
    (look * PAUSE_PER_LOOK).clamp(PAUSE_MIN, longest)
}

// === impl Outcome ===

impl Outcome for bool {
    type Value = ();

    fn into_result(self) -> Result<(), String> {
        if self { Ok(()) } else { Err("false".to_owned()) }
    }
}

impl<T> Outcome for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.ok_or_else(|| "nothing".to_owned())
    }
}

impl<T, E: Display> Outcome for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, String> {
        self.map_err(|error| error.to_string())
    }
}
