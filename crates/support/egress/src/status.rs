//! The status of an answer, for an error message that says if credentials were withheld from the request.

use std::fmt;

use reqwest::header::RETRY_AFTER;
use reqwest::{Response, StatusCode};

/// Prints as `401 Unauthorized`, followed by what was withheld if that may be the cause.
#[derive(Clone, Debug)]
pub struct Status {
    code: StatusCode,
    withheld: Option<String>,
    retry_after: Option<u32>,
}

impl Status {
    /// Of an answer that [`Client::send`](crate::Client::send) has returned.
    pub fn of(answer: &Response) -> Self {
        let noted = answer.extensions().get::<Self>().cloned();
        let retry_after =
            answer.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
        noted.unwrap_or(Self { code: answer.status(), withheld: None, retry_after })
    }

    pub fn code(&self) -> StatusCode {
        self.code
    }

    /// Which credentials the request was sent without, and why.
    pub fn withheld(&self) -> Option<&str> {
        self.withheld.as_deref()
    }

    /// The seconds for which the server wants no further request.
    pub fn retry_after(&self) -> Option<u32> {
        self.retry_after
    }

    /// Notes in a refusal what was withheld. nginx answers 400 to a client without a certificate.
    pub(crate) fn note(answer: &mut Response, withheld: Option<String>) {
        let code = answer.status();
        if [StatusCode::BAD_REQUEST, StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&code) {
            answer.extensions_mut().insert(Self { code, withheld, retry_after: None });
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.withheld, self.retry_after) {
            (Some(withheld), _) => write!(f, "{} ({withheld})", self.code),
            (None, Some(seconds)) => write!(f, "{} (try again in {seconds} s)", self.code),
            (None, None) => write!(f, "{}", self.code),
        }
    }
}
