//! Why a request failed, as problem documents (RFC 9457), which uv shows, and as the reason phrase, which twine shows.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use gossamer_sdk::layout::InvalidRepository;
use gossamer_sdk::{Chain, ClientError, Code};
use serde_json::json;
use tracing::error;

use crate::index::IndexError;
use crate::names::InvalidProject;

const PROBLEM_TYPE: HeaderValue = HeaderValue::from_static("application/problem+json");

/// Cores send the value of this header in the status line.
const REASON: header::HeaderName = header::HeaderName::from_static("gossamer-reason");
const REASON_CHARS_MAX: usize = 400;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    #[error("{0}")]
    Invalid(String),
    #[error("{0} does not exist")]
    NotFound(String),
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    TooLarge(String),
    #[error("the registry is out of space: {0}")]
    Full(ClientError),
    #[error("{}", .0.outage().as_deref().unwrap_or("the registry cannot be reached"))]
    Unavailable(#[source] ClientError),
    #[error("cannot read the stored upstream, so nothing is fetched until it is set again: {0}")]
    UnreadableSetting(String),
    #[error(transparent)]
    Proxy(#[from] gossamer_format::Error),
    #[error("internal error")]
    Internal(#[source] Box<dyn std::error::Error + Send + Sync>),
}

// === impl ApiError ===

impl ApiError {
    pub(crate) fn internal(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Internal(error.into())
    }

    fn code(&self) -> Code {
        if let Self::Proxy(error) = self { error.code() } else { Code::of_status(self.status()) }
    }

    fn status(&self) -> StatusCode {
        match self {
            Self::Invalid(_) => StatusCode::BAD_REQUEST,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Conflict(_) => StatusCode::CONFLICT,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Full(_) => StatusCode::INSUFFICIENT_STORAGE,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Proxy(error) => StatusCode::from_u16(error.status()).unwrap_or(StatusCode::BAD_GATEWAY),
            Self::UnreadableSetting(_) | Self::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = self.status();
        if status.is_server_error() {
            error!(error = %Chain(&self), %status, "A request failed");
        }
        let title = status.canonical_reason().unwrap_or_default();
        let problem = json!({ "status": status.as_u16(), "title": title, "code": self.code(), "detail": self.to_string() });
        let seconds = if let Self::Proxy(gossamer_format::Error::Limited { seconds }) = self {
            Some(seconds)
        } else {
            (status == StatusCode::SERVICE_UNAVAILABLE).then_some(1)
        };
        let retry = seconds.map(|seconds| [(header::RETRY_AFTER, seconds)]);
        let mut response = (status, retry, Json(problem)).into_response();
        response.headers_mut().insert(header::CONTENT_TYPE, PROBLEM_TYPE);
        let reason: String = self
            .to_string()
            .chars()
            .map(|c| if c.is_ascii_graphic() { c } else { ' ' })
            .take(REASON_CHARS_MAX)
            .collect();
        response
            .headers_mut()
            .extend(HeaderValue::try_from(reason.trim()).ok().map(|reason| (REASON, reason)));
        self.code().mark(response)
    }
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> Self {
        match error.status() {
            StatusCode::BAD_REQUEST => Self::Invalid(error.to_string()),
            // twine may take a 409 to mean that the file is there.
            StatusCode::CONFLICT if error.lacks_content() => Self::Invalid(error.reason_for_user()),
            StatusCode::CONFLICT => Self::Conflict(error.reason()),
            StatusCode::FORBIDDEN => Self::Proxy(error.into()),
            StatusCode::INSUFFICIENT_STORAGE => Self::Full(error),
            StatusCode::SERVICE_UNAVAILABLE => Self::Unavailable(error),
            _ => Self::internal(error),
        }
    }
}

impl From<IndexError> for ApiError {
    fn from(error: IndexError) -> Self {
        match error {
            IndexError::Client(error) => error.into(),
            IndexError::MediaType(_) | IndexError::Busy | IndexError::Json(_) => Self::internal(error),
        }
    }
}

impl From<InvalidRepository> for ApiError {
    fn from(error: InvalidRepository) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<InvalidProject> for ApiError {
    fn from(error: InvalidProject) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<ApiError> for gossamer_format::Error {
    fn from(error: ApiError) -> Self {
        Self::new(error.status().as_u16(), &error).with_code(error.code())
    }
}

/// For the calls below `/api/`, which answer as those of all plugins do.
impl From<ApiError> for gossamer_sdk::beskar::ApiError {
    fn from(error: ApiError) -> Self {
        match error {
            ApiError::Invalid(reason) | ApiError::TooLarge(reason) => Self::InvalidArgument(reason),
            ApiError::NotFound(what) => Self::NotFound(what),
            ApiError::Conflict(reason) => Self::Aborted(reason),
            // The only 403 that keeps its reason.
            ApiError::Proxy(error) if error.status() == 403 => Self::ResourceExhausted(ClientError::refusal(
                StatusCode::FORBIDDEN,
                error.code(),
                &error.to_string(),
            )),
            ApiError::Full(error) | ApiError::Unavailable(error) => error.into(),
            ApiError::UnreadableSetting(_) => Self::FailedPrecondition(error.to_string()),
            ApiError::Proxy(error) => gossamer_format::embedded::in_api(error),
            ApiError::Internal(_) => Self::internal(error),
        }
    }
}
