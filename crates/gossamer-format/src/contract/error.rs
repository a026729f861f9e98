//! Why a function has no result.

use std::fmt::{self, Display};
use std::io;

use axum::http::StatusCode;
use gossamer_sdk::{ClientError, Code};
use serde::{Deserialize, Serialize};

use super::Fetch;

/// A reason may quote the input, and is copied several times on its way to the client.
const REASON_BYTES_MAX: usize = 64 << 10;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a function has no result.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Error {
    /// The client gets the status and the reason.
    Refused { status: u16, reason: String },
    /// From a method of [`Upstream`](super::Upstream). The host supplies it, and calls the function again.
    Needs(Box<Need>),
    /// The upstream wants a pause. The client gets 429 with `Retry-After`.
    #[doc(hidden)]
    Limited { seconds: u32 },
    /// A refusal whose code says more than its status.
    #[doc(hidden)]
    Coded { status: u16, code: Code, reason: String },
}

/// What a function asks of the host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Need {
    Fetch(Fetch),
    /// Which of these packages the upstream may hear of.
    Public(Vec<String>),
    FetchAll(Vec<Fetch>),
}

impl Error {
    pub fn new(status: u16, reason: impl Display) -> Self {
        let mut reason = reason.to_string();
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        reason.shrink_to_fit();
        Self::Refused { status, reason }
    }

    /// 400.
    pub fn invalid(reason: impl Display) -> Self {
        Self::new(400, reason)
    }

    /// 404, with `… does not exist`.
    pub fn not_found(what: impl Display) -> Self {
        Self::new(404, format!("{what} does not exist"))
    }

    /// 409.
    pub fn conflict(reason: impl Display) -> Self {
        Self::new(409, reason)
    }

    pub(crate) fn internal(reason: impl Display) -> Self {
        Self::new(500, reason)
    }

    #[doc(hidden)]
    pub fn unsupported(function: &str) -> Self {
        Self::new(501, format!("the format lacks the function {function}")).with_code(Code::MissingFunction)
    }

    pub(crate) fn is_miss(&self) -> bool {
        self.status() == 404
    }

    #[doc(hidden)]
    pub fn code(&self) -> Code {
        if let Self::Coded { code, .. } = self {
            return *code;
        }
        StatusCode::from_u16(self.status()).map_or(Code::Failed, Code::of_status)
    }

    #[doc(hidden)]
    pub fn with_code(self, code: Code) -> Self {
        if code == self.code() {
            return self;
        }
        Self::Coded { status: self.status(), code, reason: self.to_string() }
    }

    pub fn status(&self) -> u16 {
        match self {
            Self::Refused { status: status @ 400..600, .. } | Self::Coded { status, .. } => *status,
            Self::Limited { .. } => 429,
            Self::Refused { .. } | Self::Needs(_) => 500,
        }
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused { reason, .. } | Self::Coded { reason, .. } => f.write_str(reason),
            Self::Limited { seconds } => {
                write!(f, "the upstream has answered 429 Too Many Requests (try again in {seconds} s)")
            }
            Self::Needs(_) => f.write_str("the format asks for the upstream in a function that has none"),
        }
    }
}

impl std::error::Error for Error {}

/// The system's errors are the server's. Those of a decoder are the content's.
impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match (error.raw_os_error(), error.kind()) {
            (Some(_), io::ErrorKind::StorageFull) => Self::new(507, "the plugin's disk is full"),
            (Some(_), _) => Self::new(500, format!("the plugin cannot use its disk: {error}")),
            (None, io::ErrorKind::FileTooLarge) => Self::invalid(error),
            (None, _) => Self::invalid(format!("the content is cut off or damaged: {error}")),
        }
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        Self::new(error.status().as_u16(), error.reason_for_user()).with_code(error.code())
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::invalid(format!("the JSON is not as expected: {error}"))
    }
}
