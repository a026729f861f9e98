//! The code of a refusal. Programs branch on it, so that the words for people can change.

#[cfg(test)]
mod tests;
pub mod words;

use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use serde::{Serialize, Serializer};

/// Declares each code together with its spelling, so that [`Code::ALL`] cannot lack one.
macro_rules! codes {
    ($($(#[$doc:meta])* $code:ident = $word:literal,)*) => {
        /// Why a request was refused, or has failed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $($(#[$doc])* $code,)*
        }

        impl Code {
            pub const ALL: &[Self] = &[$(Self::$code,)*];

            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$code => $word,)*
                }
            }
        }
    };
}

codes! {
    // These say no more than the status.
    Invalid = "invalid",
    Unauthenticated = "unauthenticated",
    Forbidden = "forbidden",
    NotFound = "not_found",
    Conflict = "conflict",
    TooManyRequests = "too_many_requests",
    Unavailable = "unavailable",
    Failed = "failed",

    /// The admin API has no such path, perhaps because the core is older than its client.
    UnknownCall = "unknown_call",
    UnknownRepository = "unknown_repository",
    /// This kind of repository does not have the verb.
    Unsupported = "unsupported",
    /// A format lacks an optional function.
    MissingFunction = "missing_function",
    /// The access token does not cover the request, whatever its owner may do.
    TokenScope = "token_scope",
    TemporaryPassword = "temporary_password",
    UserDisabled = "user_disabled",
    /// No binding of a robot accepts the token that was to be exchanged.
    NoBinding = "no_binding",
    Quota = "quota",
    /// The admission policy refuses the artifact.
    Policy = "policy",
    /// Admission cannot judge the artifact.
    Undecidable = "undecidable",
    /// Too many artifacts wait for admission.
    AdmissionBusy = "admission_busy",
    Guard = "guard",
    /// A guard holds the artifact back until it has been checked.
    AwaitingVerdict = "awaiting_verdict",
    /// The repository is moving to another instance of its plugin.
    NotOwner = "not_owner",
}

impl Code {
    pub const HEADER: HeaderName = HeaderName::from_static("gossamer-code");

    /// The code of a refusal that has no more specific one.
    pub fn of_status(status: StatusCode) -> Self {
        match status.as_u16() {
            401 => Self::Unauthenticated,
            403 => Self::Forbidden,
            404 | 410 => Self::NotFound,
            409 | 412 => Self::Conflict,
            429 => Self::TooManyRequests,
            400..500 => Self::Invalid,
            502..=504 => Self::Unavailable,
            _ => Self::Failed,
        }
    }

    /// The code of a peer's refusal. It is that of the status if the peer has `sent` none, or a later release's.
    pub fn received(status: StatusCode, sent: Option<&str>) -> Self {
        let known = Self::ALL.iter().copied().find(|code| Some(code.as_str()) == sent);
        known.unwrap_or(Self::of_status(status))
    }

    /// The same, for a code in the header.
    pub fn of_answer(status: StatusCode, headers: &HeaderMap) -> Self {
        let sent = headers.get(Self::HEADER).and_then(|value| value.to_str().ok());
        Self::received(status, sent)
    }

    /// Gives a refusal this code.
    pub fn mark<B>(self, mut response: Response<B>) -> Response<B> {
        response.headers_mut().insert(Self::HEADER, HeaderValue::from_static(self.as_str()));
        response
    }

    /// Gives a refusal that has no code that of its status.
    pub fn ensure<B>(response: Response<B>) -> Response<B> {
        let status = response.status();
        if status < StatusCode::BAD_REQUEST || response.headers().contains_key(Self::HEADER) {
            return response;
        }
        Self::of_status(status).mark(response)
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}
