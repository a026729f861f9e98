//! What a client is told whose call is refused because it has crashed the program.

use std::fmt;
use std::time::Duration;

use axum::response::Response;
use http::{HeaderName, HeaderValue, StatusCode, header};

use super::crashes::whole_seconds;

/// Marks the refusal for the core, which passes it on as 503 and counts it against a canary. The sidecar itself answers
/// 429, because a core ejects an instance with many 5xx, and would then send the call to the next one.
const REFUSED: HeaderName = HeaderName::from_static("gossamer-refused-call");

#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    /// How long the call is still refused.
    pub(super) left: Duration,
}

impl Refusal {
    /// Gives an answer the status and the headers of the refusal.
    pub(super) fn mark(self, answer: &mut Response) {
        *answer.status_mut() = StatusCode::TOO_MANY_REQUESTS;
        answer.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(whole_seconds(self.left)));
        answer.headers_mut().insert(REFUSED, HeaderValue::from_static("1"));
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = whole_seconds(self.left);
        write!(
            f,
            "the plugin's program has crashed on such a call from you, so the call is refused \
             for {seconds} s; see the program's log"
        )
    }
}
