//! Why a call for files failed, in the form of every error of a plugin's API.

use axum::Json;
use axum::response::{IntoResponse, Response};
use gossamer_sdk::ClientError;
use gossamer_sdk::beskar::ApiError;
use http::StatusCode;
use serde_json::json;

pub(super) enum Failure {
    Api(ApiError),
    /// The program's own mistake or precondition, with the core's reason.
    Refused {
        status: StatusCode,
        code: &'static str,
        error: ClientError,
    },
}

impl Failure {
    pub(super) fn invalid(reason: impl ToString) -> Self {
        ApiError::InvalidArgument(reason.to_string()).into()
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let (status, code) = match &error {
            ClientError::Conflict { .. } => (StatusCode::PRECONDITION_FAILED, "FailedPrecondition"),
            ClientError::Refused {
                status: status @ (StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE),
                ..
            } => (*status, "InvalidArgument"),
            ClientError::Refused { status: StatusCode::FORBIDDEN, .. } => {
                (StatusCode::FORBIDDEN, "PermissionDenied")
            }
            ClientError::Refused { .. }
            | ClientError::Unreachable(_)
            | ClientError::Lost(_)
            | ClientError::Fenced { .. }
            | ClientError::Nonsense(_)
            | ClientError::InvalidManifest(_)
            | ClientError::Content => return Self::Api(error.into()),
        };
        Self::Refused { status, code, error }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        match self {
            Self::Api(error) => error.into_response(),
            Self::Refused { status, code, error } => {
                let body = json!({ "code": code, "message": error.reason(), "unmet": error.unmet() });
                let response = (status, Json(json!({ "error": body }))).into_response();
                if status == error.status() {
                    error.code().mark(response)
                } else {
                    gossamer_sdk::Code::ensure(response)
                }
            }
        }
    }
}
