//! The one place where this crate reads a clock.

use std::time::{Instant, SystemTime};

use crate::LookupError;

/// For time limits, quarantines and the duration in a trail. Nothing that a policy sees depends on it.
#[expect(clippy::disallowed_methods, reason = "the shell's clock; the cores take `now`")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// What `time.now_ns` answers.
pub(crate) fn now_ns() -> Result<i64, LookupError> {
    let now = SystemTime::UNIX_EPOCH.elapsed().ok().and_then(|since| since.as_nanos().try_into().ok());
    now.ok_or_else(|| LookupError::Unavailable("the clock is before 1970 or after 2262".to_owned()))
}
