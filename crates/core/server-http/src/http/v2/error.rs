//! Converts failures to OCI error JSON, in one exhaustive match. Internal errors are logged once in full, and not
//! revealed to the client.

use std::error::Error as _;
use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse, Response};
use gossamer_node::Chain;
use gossamer_oci::files::{Name, Unmet};
use gossamer_oci::refusal::Code;
use gossamer_oci::{
    ErrorBody, ErrorCode, InvalidDigest, InvalidManifest, InvalidReference, InvalidRepositoryName, InvalidTag,
};
use gossamer_registry::Error;
use gossamer_server_access::access::deferred::InvalidRequirement;
use gossamer_server_access::access::{Missing, Principal};
use gossamer_server_base::headers::{REFUSAL, escape};
use gossamer_server_gateway::admission::Refusal;
use gossamer_server_routing::decisions::DecisionId;
use http::header::{ALLOW, RANGE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderName, HeaderValue, StatusCode};

use super::headers;
use super::manifests::TAGS_MAX;
use super::uploads::received;
use crate::http::problem::{CHALLENGE, DECISION, Problem};

/// `Retry-After` of a 429, in seconds: uploads take minutes, not moments.
const RETRY_AFTER_SECONDS: HeaderValue = HeaderValue::from_static("30");

/// `Retry-After` in an outage and while the registry is being moved, in seconds.
const SOON_SECONDS: HeaderValue = HeaderValue::from_static("5");

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(in crate::http) enum Failure {
    #[error("not found")]
    NotFound,
    #[error("method not allowed; allowed: {allow}")]
    MethodNotAllowed { allow: &'static str },
    #[error("credentials are required{}", .0.as_ref().map(|missing| format!(": {missing}")).unwrap_or_default())]
    Unauthorized(Option<Box<Missing>>),
    /// `is_for_user` if it is not the client that lacks the right, but the user for whom it acts.
    #[error("{missing}")]
    Denied { missing: Box<Missing>, is_for_user: bool },
    #[error(transparent)]
    Requirement(#[from] InvalidRequirement),
    /// Clients show the message and no header, so the message has the id, too.
    #[error("{}{}{}", file.as_ref().map(|name| format!("{name:?}: ")).unwrap_or_default(), refusal.problem.detail(), id.map(|id| format!(" (decision {id})")).unwrap_or_default())]
    NotAdmitted { refusal: Arc<Refusal>, id: Option<DecisionId>, is_for_user: bool, file: Option<Name> },
    #[error(transparent)]
    Name(#[from] InvalidRepositoryName),
    #[error(transparent)]
    Digest(#[from] InvalidDigest),
    #[error(transparent)]
    Tag(#[from] InvalidTag),
    #[error("there is no such tag: {0}")]
    NoSuchTag(InvalidTag),
    #[error("a repository name can have at most {limit} bytes")]
    NameTooLong { limit: usize },
    #[error("the digest parameter is missing")]
    NoDigest,
    #[error("invalid parameter {0}")]
    Parameter(&'static str),
    #[error("a push can set at most {TAGS_MAX} tags")]
    TooManyTags,
    #[error("a manifest can have at most {limit} bytes")]
    ManifestTooLarge { limit: usize },
    #[error("the Content-Type is not a media type")]
    ContentType,
    /// A snapshot or a cache.
    #[error("{0}")]
    ReadOnly(String),
    /// A refusal that no right of the client's own would lift, or that must not say which would.
    #[error("{0}")]
    Forbidden(String),
    /// What a promotion or a snapshot names does not exist, or no member of a group has a name.
    #[error("{0}")]
    Unknown(String),
    /// What a repository holds keeps a promotion or a snapshot from going on.
    #[error("{0}")]
    Conflict(String),
    /// A call for files that can never succeed.
    #[error("{0}")]
    Invalid(String),
    /// A file of a commit lacks its content.
    #[error("{0}")]
    NoContent(String),
    /// A precondition of a commit.
    #[error("{1}")]
    Unmet(Unmet, String),
    /// Worth repeating, such as the request for a list of files that is still being filled.
    #[error("{0}")]
    NotYet(String),
    #[error("{reason}")]
    Upstream { status: StatusCode, code: Option<ErrorCode>, reason: String, retry_after: Option<u32> },
    #[error(transparent)]
    Registry(Box<Error>),
}

/// The response for the client.
struct ErrorResponse {
    status: StatusCode,
    /// `None` for internal errors, which are not revealed.
    code: Option<ErrorCode>,
    header: Option<(HeaderName, HeaderValue)>,
}

// === impl Failure ===

impl Failure {
    /// Whether it is about the request, and no fault of the core or its stores.
    pub(in crate::http) fn is_refusal(&self) -> bool {
        self.response().status.is_client_error()
    }

    #[cfg(test)]
    pub(super) fn status(&self) -> StatusCode {
        self.response().status
    }

    /// For an error of the registry that several requests have waited for.
    pub(super) fn shared(error: &Error) -> Self {
        let ErrorResponse { status, code, .. } = of_registry(error);
        if let Error::QuotaExceeded { what, limit, below } = error {
            return Error::QuotaExceeded { what, limit: *limit, below: below.clone() }.into();
        }
        match error.outage() {
            Some(outage) => Self::NotYet(outage.to_string()),
            None => Self::Upstream { status, code, reason: Chain(error).to_string(), retry_after: None },
        }
    }

    /// The same error for a user of the gateway, for whom the core has made the request.
    pub(in crate::http) fn into_problem(self, user: &Principal) -> Problem {
        if let Self::Denied { missing, is_for_user: true } = &self {
            let problem = Problem::lacking(user, missing);
            let code = self.code(problem.status());
            return problem.with_code(code);
        }
        let ErrorResponse { status, code, .. } = self.response();
        if status.is_server_error() {
            gossamer_server_base::error!(error = %Chain(&self), %status, "Cannot store an upload");
        }
        if let Self::NotYet(reason) = self {
            return Problem::new(status, reason);
        }
        let unavailable = if let Self::Registry(error) = &self { Problem::unavailable(error) } else { None };
        unavailable.unwrap_or_else(|| match code {
            Some(_) => Problem::new(status, self.message()).with_code(self.code(status)),
            None => Problem::new(status, "cannot store the upload; the core's log has the cause"),
        })
    }

    /// Our own code, which tells apart what the specification's codes do not.
    fn code(&self, status: StatusCode) -> Code {
        if let Self::NotAdmitted { refusal, .. } = self {
            refusal.problem.code()
        } else if matches!(self, Self::Denied { missing, .. } if missing.is_beyond_token()) {
            Code::TokenScope
        } else if let Self::Registry(error) = self {
            code_of_registry(error, status)
        } else {
            Code::of_status(status)
        }
    }

    fn response(&self) -> ErrorResponse {
        match self {
            Self::NotFound | Self::Unknown(_) => response(StatusCode::NOT_FOUND, ErrorCode::NameUnknown),
            Self::MethodNotAllowed { allow } => {
                response(StatusCode::METHOD_NOT_ALLOWED, ErrorCode::Unsupported)
                    .with(ALLOW, HeaderValue::from_static(allow))
            }
            Self::Unauthorized(_) => {
                response(StatusCode::UNAUTHORIZED, ErrorCode::Unauthorized).with(WWW_AUTHENTICATE, CHALLENGE)
            }
            Self::Denied { is_for_user: false, .. } | Self::Forbidden(_) => {
                response(StatusCode::FORBIDDEN, ErrorCode::Denied)
            }
            Self::Denied { missing, is_for_user: true } => {
                response(StatusCode::FORBIDDEN, ErrorCode::Denied).with(REFUSAL, escape(missing))
            }
            // After 503, a plugin would blame the cores. The gateway gives that status to its user.
            Self::NotAdmitted { refusal, is_for_user: true, .. }
                if refusal.problem.code() == Code::AwaitingVerdict =>
            {
                response(StatusCode::FORBIDDEN, ErrorCode::Denied)
            }
            Self::NotAdmitted { refusal, id, .. } => ErrorResponse {
                header: id.map(|id| (DECISION, headers::value(id))),
                ..response(refusal.problem.status(), ErrorCode::Denied)
            },
            Self::Name(_) | Self::NameTooLong { .. } => {
                response(StatusCode::BAD_REQUEST, ErrorCode::NameInvalid)
            }
            Self::Digest(_) | Self::NoDigest => response(StatusCode::BAD_REQUEST, ErrorCode::DigestInvalid),
            Self::Tag(_) | Self::ContentType | Self::Requirement(_) => {
                response(StatusCode::BAD_REQUEST, ErrorCode::ManifestInvalid)
            }
            Self::NoSuchTag(_) => response(StatusCode::NOT_FOUND, ErrorCode::ManifestUnknown),
            Self::Parameter(_) => response(StatusCode::BAD_REQUEST, ErrorCode::Unsupported),
            Self::TooManyTags => response(StatusCode::URI_TOO_LONG, ErrorCode::ManifestInvalid),
            Self::ManifestTooLarge { .. } => {
                response(StatusCode::PAYLOAD_TOO_LARGE, ErrorCode::ManifestInvalid)
            }
            Self::ReadOnly(_) | Self::Conflict(_) => response(StatusCode::CONFLICT, ErrorCode::Denied),
            Self::Invalid(_) => response(StatusCode::BAD_REQUEST, ErrorCode::Unsupported),
            Self::NoContent(_) => response(StatusCode::BAD_REQUEST, ErrorCode::ManifestBlobUnknown),
            Self::Unmet(..) => response(StatusCode::PRECONDITION_FAILED, ErrorCode::Denied),
            Self::NotYet(_) => our_fault(StatusCode::SERVICE_UNAVAILABLE),
            Self::Upstream { status, code, retry_after, .. } => {
                let header = retry_after.map(|seconds| (http::header::RETRY_AFTER, seconds.into()));
                ErrorResponse { status: *status, code: *code, header }
            }
            Self::Registry(error) => of_registry(error),
        }
    }

    /// The message for people. For a wrapped error, this is the innermost reason, which is the most useful one.
    fn message(&self) -> String {
        match self {
            Self::Registry(error) => match (&**error, error.source()) {
                (Error::ManifestInvalid(reason), _) => reason.to_string(),
                (error, Some(source)) => format!("{error}: {source}"),
                (error, None) => error.to_string(),
            },
            Self::NotFound
            | Self::MethodNotAllowed { .. }
            | Self::Unauthorized(_)
            | Self::Denied { .. }
            | Self::Requirement(_)
            | Self::NotAdmitted { .. }
            | Self::Name(_)
            | Self::Digest(_)
            | Self::Tag(_)
            | Self::NoSuchTag(_)
            | Self::NameTooLong { .. }
            | Self::NoDigest
            | Self::Parameter(_)
            | Self::TooManyTags
            | Self::ManifestTooLarge { .. }
            | Self::ReadOnly(_)
            | Self::Forbidden(_)
            | Self::Unknown(_)
            | Self::Conflict(_)
            | Self::Invalid(_)
            | Self::NoContent(_)
            | Self::Unmet(..)
            | Self::NotYet(_)
            | Self::Upstream { .. }
            | Self::ContentType => self.to_string(),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        // The same answers as if a guard had found it before the transaction.
        if let Error::Immutable(reason) = error {
            Self::Forbidden(reason)
        } else if let Error::Snapshot(_) | Error::Deleted(_) = error {
            Self::ReadOnly(error.to_string())
        } else {
            Self::Registry(Box::new(error))
        }
    }
}

impl From<InvalidReference> for Failure {
    fn from(error: InvalidReference) -> Self {
        match error {
            InvalidReference::Tag(error) => Self::Tag(error),
            InvalidReference::Digest(error) => Self::Digest(error),
        }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        if let Self::Registry(error) = &self
            && let Some(outage) = error.outage()
        {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            gossamer_server_base::error!(error = %Chain(outage), %status, "Registry request failed");
            return unavailable(&outage.to_string());
        }
        if let Self::NotYet(reason) = &self {
            return unavailable(reason);
        }
        let ErrorResponse { status, code, header } = self.response();
        if status.is_server_error() {
            gossamer_server_base::error!(error = %Chain(&self), %status, "Registry request failed");
        }
        if let Self::Unmet(unmet, message) = &self {
            let body =
                serde_json::json!({ "errors": [{ "code": code, "message": message, "detail": unmet }] });
            return (status, Json(body)).into_response();
        }
        let response = match code {
            Some(code) => (status, Json(ErrorBody::new(code, self.message()))).into_response(),
            None => (status, Json(ErrorBody { errors: Vec::new() })).into_response(),
        };
        let mut response = self.code(status).mark(response);
        response.headers_mut().extend(header);
        if matches!(self, Self::NotAdmitted { is_for_user: true, .. }) && status.is_client_error() {
            response.headers_mut().insert(REFUSAL, escape(&self));
        }
        if let Self::NotAdmitted { refusal, id: None, .. } = self {
            response.extensions_mut().insert(refusal); // for `explain`
        }
        response
    }
}

// === impl ErrorResponse ===

impl ErrorResponse {
    fn with(self, name: HeaderName, value: HeaderValue) -> Self {
        Self { header: Some((name, value)), ..self }
    }
}

fn response(status: StatusCode, code: ErrorCode) -> ErrorResponse {
    ErrorResponse { status, code: Some(code), header: None }
}

/// The specification has no code for an outage. Docker's registry uses this one, so clients know it and retry.
fn unavailable(reason: &str) -> Response {
    let body = serde_json::json!({ "errors": [{ "code": "UNAVAILABLE", "message": reason }] });
    (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, SOON_SECONDS)], Json(body)).into_response()
}

fn our_fault(status: StatusCode) -> ErrorResponse {
    ErrorResponse { status, code: None, header: None }
}

fn code_of_registry(error: &Error, status: StatusCode) -> Code {
    if matches!(error, Error::QuotaExceeded { .. }) {
        Code::Quota
    } else if matches!(error, Error::NameUnknown(_) | Error::Deleted(_)) {
        Code::UnknownRepository
    } else {
        Code::of_status(status)
    }
}

fn of_registry(error: &Error) -> ErrorResponse {
    match error {
        Error::NameUnknown(_) => response(StatusCode::NOT_FOUND, ErrorCode::NameUnknown),
        Error::BlobUnknown(_) => response(StatusCode::NOT_FOUND, ErrorCode::BlobUnknown),
        Error::ManifestUnknown(_) => response(StatusCode::NOT_FOUND, ErrorCode::ManifestUnknown),
        Error::ManifestInvalid(InvalidManifest::TooLarge { .. }) => {
            response(StatusCode::PAYLOAD_TOO_LARGE, ErrorCode::ManifestInvalid)
        }
        Error::ManifestInvalid(_) | Error::ManifestBlobSize { .. } => {
            response(StatusCode::BAD_REQUEST, ErrorCode::ManifestInvalid)
        }
        Error::ManifestBlobUnknown(_) => response(StatusCode::BAD_REQUEST, ErrorCode::ManifestBlobUnknown),
        Error::DigestMismatch { .. } => response(StatusCode::BAD_REQUEST, ErrorCode::DigestInvalid),
        Error::UploadUnknown => response(StatusCode::NOT_FOUND, ErrorCode::BlobUploadUnknown),
        Error::UploadBusy => response(StatusCode::CONFLICT, ErrorCode::BlobUploadInvalid),
        Error::TooManyUploads { .. } => response(StatusCode::TOO_MANY_REQUESTS, ErrorCode::TooManyRequests)
            .with(RETRY_AFTER, RETRY_AFTER_SECONDS),
        Error::RangeInvalid { offset } => {
            response(StatusCode::RANGE_NOT_SATISFIABLE, ErrorCode::BlobUploadInvalid)
                .with(RANGE, headers::value(received(*offset)))
        }
        Error::TooLarge { .. } => response(StatusCode::PAYLOAD_TOO_LARGE, ErrorCode::SizeInvalid),
        Error::Body(_) => response(StatusCode::BAD_REQUEST, ErrorCode::BlobUploadInvalid),
        Error::QuotaExceeded { .. } => response(StatusCode::FORBIDDEN, ErrorCode::Denied),
        Error::Unchecked(_) | Error::Snapshot(_) | Error::Deleted(_) | Error::Used(_) => {
            response(StatusCode::CONFLICT, ErrorCode::Denied)
        }
        Error::Rival(_) => response(StatusCode::CONFLICT, ErrorCode::Denied)
            .with(HeaderName::from_static(gossamer_registry::premises::RIVAL_HEADER), headers::value(1)),
        Error::TagKept(_) | Error::Immutable(_) => response(StatusCode::FORBIDDEN, ErrorCode::Denied),
        Error::NameTaken(_) => response(StatusCode::CONFLICT, ErrorCode::Denied),
        Error::Conflict(_) => response(StatusCode::PRECONDITION_FAILED, ErrorCode::Denied),
        Error::Fenced { present, .. } => response(StatusCode::PRECONDITION_FAILED, ErrorCode::Denied)
            .with(headers::GOSSAMER_FENCE, headers::value(present)),
        Error::StorageFull => response(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::Denied),
        Error::ReadOnly | Error::Busy | Error::Moved(_) => {
            response(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::Denied).with(RETRY_AFTER, SOON_SECONDS)
        }
        Error::Closed => our_fault(StatusCode::SERVICE_UNAVAILABLE),
        Error::Damaged(_)
        | Error::Io(_)
        | Error::Catalog(_)
        | Error::CatalogVersion { .. }
        | Error::OlderCore
        | Error::Arriving
        | Error::Locked => our_fault(StatusCode::INTERNAL_SERVER_ERROR),
    }
}
