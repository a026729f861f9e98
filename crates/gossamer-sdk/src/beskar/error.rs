//! Why a request failed, with the error codes that Beskar's clients know.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use tracing::error;

use super::Answer;
use crate::{ClientError, Code, DatabaseError, WaitError};

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    #[error("{0}")]
    InvalidArgument(String),
    #[error("{0}")]
    FailedPrecondition(String),
    #[error("the current content does not match If-Match or If-None-Match")]
    PreconditionFailed,
    #[error("{0} not found")]
    NotFound(String),
    #[error("{0} exists")]
    AlreadyExists(String),
    #[error("{0}")]
    Aborted(String),
    #[error("the registry does not permit this plugin to do that")]
    PermissionDenied,
    /// The disk is full, or a limit of the registry forbids it, such as a quota.
    #[error("{}", exhausted(.0))]
    ResourceExhausted(ClientError),
    #[error("{}", .0.outage().as_deref().unwrap_or("the registry cannot be reached"))]
    Unavailable(#[source] ClientError),
    /// Nothing is wrong; the work takes time.
    #[error("{0}; try again in a moment")]
    Busy(String),
    #[error("the change was made, but is not visible yet")]
    DeadlineExceeded,
    #[error("{}", .0.downcast_ref().map_or("internal error".to_owned(), Coded::to_string))]
    Internal(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// An error with a more specific code. `Internal` holds it, since plugins may match every variant of [`ApiError`].
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
struct Coded {
    code: Code,
    error: ApiError,
}

// === impl ApiError ===

impl ApiError {
    /// An error that the caller cannot fix. Only the log has the details.
    pub fn internal(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Internal(error.into())
    }

    /// For a request that only the owner of `name` can answer. A core sends it again, so that must be harmless.
    #[doc(hidden)]
    pub fn not_owner(name: impl std::fmt::Display) -> Self {
        Self::Busy(format!("the owner of {name} is changing, and this instance is not it"))
            .with_code(Code::NotOwner)
    }

    /// The same answer, with this code in place of that of its status.
    #[doc(hidden)]
    pub fn with_code(self, code: Code) -> Self {
        Self::internal(Coded { code, error: self })
    }

    /// Whether the same call may succeed in a moment.
    pub(crate) fn is_temporary(&self) -> bool {
        self.code().0 == StatusCode::SERVICE_UNAVAILABLE
    }

    fn coded(&self) -> Option<&Coded> {
        if let Self::Internal(error) = self { error.downcast_ref() } else { None }
    }

    fn refusal_code(&self, status: StatusCode) -> Code {
        if let Self::ResourceExhausted(error) = self {
            return error.code();
        }
        self.coded().map_or(Code::of_status(status), |coded| coded.code)
    }

    /// The HTTP status and the error code.
    fn code(&self) -> (StatusCode, &'static str) {
        if let Some(coded) = self.coded() {
            return coded.error.code();
        }
        match self {
            Self::InvalidArgument(_) => (StatusCode::BAD_REQUEST, "InvalidArgument"),
            Self::FailedPrecondition(_) => (StatusCode::BAD_REQUEST, "FailedPrecondition"),
            Self::PreconditionFailed => (StatusCode::PRECONDITION_FAILED, "FailedPrecondition"),
            Self::NotFound(_) => (StatusCode::NOT_FOUND, "NotFound"),
            Self::AlreadyExists(_) => (StatusCode::CONFLICT, "AlreadyExists"),
            Self::Aborted(_) => (StatusCode::CONFLICT, "Aborted"),
            Self::PermissionDenied => (StatusCode::FORBIDDEN, "PermissionDenied"),
            Self::ResourceExhausted(ClientError::Refused { status: StatusCode::FORBIDDEN, .. }) => {
                (StatusCode::FORBIDDEN, "PermissionDenied")
            }
            Self::ResourceExhausted(ClientError::Refused {
                status: StatusCode::INSUFFICIENT_STORAGE,
                ..
            }) => (StatusCode::INSUFFICIENT_STORAGE, "ResourceExhausted"),
            Self::ResourceExhausted(_) => (StatusCode::TOO_MANY_REQUESTS, "ResourceExhausted"),
            Self::Unavailable(_) | Self::Busy(_) => (StatusCode::SERVICE_UNAVAILABLE, "Unavailable"),
            Self::DeadlineExceeded => (StatusCode::GATEWAY_TIMEOUT, "DeadlineExceeded"),
            Self::Internal(_) => (StatusCode::INTERNAL_SERVER_ERROR, "Internal"),
        }
    }
}

fn exhausted(error: &ClientError) -> String {
    match error.status() {
        StatusCode::FORBIDDEN => error.reason(),
        _ => format!("the registry is out of space: {}", error.reason()),
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let (status, code) = self.code();
        let refusal = self.refusal_code(status);
        let is_misdirected = refusal == Code::NotOwner;
        if status.is_server_error() && !is_misdirected {
            error!(error = &self as &dyn std::error::Error, code, "A request failed");
        }
        let body = json!({ "error": { "code": code, "message": self.to_string() } });
        let retry = (status == StatusCode::SERVICE_UNAVAILABLE).then_some([(header::RETRY_AFTER, "1")]);
        let misdirected = is_misdirected.then_some([("gossamer-not-owner", "1")]);
        refusal.mark((status, retry, misdirected, Answer(body)).into_response())
    }
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> Self {
        match error.status() {
            StatusCode::BAD_REQUEST => Self::InvalidArgument(error.to_string()),
            StatusCode::CONFLICT => Self::Aborted(error.reason_for_user()),
            // The core itself tells the user of a missing right or a refused admission.
            StatusCode::FORBIDDEN if error.code() == Code::Quota => Self::ResourceExhausted(error),
            StatusCode::FORBIDDEN => Self::PermissionDenied,
            StatusCode::INSUFFICIENT_STORAGE => Self::ResourceExhausted(error),
            StatusCode::SERVICE_UNAVAILABLE
                if matches!(error, ClientError::Conflict { .. }) || error.unmet().is_some() =>
            {
                Self::Busy(error.reason())
            }
            StatusCode::SERVICE_UNAVAILABLE => Self::Unavailable(error),
            _ => Self::internal(error),
        }
    }
}

impl From<DatabaseError> for ApiError {
    fn from(error: DatabaseError) -> Self {
        Self::internal(error)
    }
}

impl From<WaitError> for ApiError {
    fn from(error: WaitError) -> Self {
        match error {
            WaitError::TimedOut(_) => Self::DeadlineExceeded,
            WaitError::GivenUp(_) => Self::Internal(error.into()),
            WaitError::Database(error) => error.into(),
        }
    }
}

impl From<std::io::Error> for ApiError {
    fn from(error: std::io::Error) -> Self {
        Self::internal(error)
    }
}
