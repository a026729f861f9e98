//! The status of an answer, for an error message that says if credentials were withheld from the request.

use std::fmt;

use reqwest::{Response, StatusCode};

/// Prints as `401 Unauthorized`, followed by what was withheld if that may be the cause.
#[derive(Clone, Debug)]
pub struct Status {
    code: StatusCode,
    withheld: Option<String>,
}

impl Status {
    /// Of an answer that [`Client::send`](crate::Client::send) has returned.
    pub fn of(answer: &Response) -> Self {
        let noted = answer.extensions().get::<Self>().cloned();
        noted.unwrap_or(Self { code: answer.status(), withheld: None })
    }

    pub fn code(&self) -> StatusCode {
        self.code
    }

    /// Which credentials the request was sent without, and why.
    pub fn withheld(&self) -> Option<&str> {
        self.withheld.as_deref()
    }

    /// Notes in a refusal what was withheld. nginx answers 400 to a client without a certificate.
    pub(crate) fn note(answer: &mut Response, withheld: Option<String>) {
        let code = answer.status();
        if [StatusCode::BAD_REQUEST, StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&code) {
            answer.extensions_mut().insert(Self { code, withheld });
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.withheld {
            Some(withheld) => write!(f, "{} ({withheld})", self.code),
            None => write!(f, "{}", self.code),
        }
    }
}
