//! What the errors of an object store mean.

use std::io;
use std::time::Duration;

use http::StatusCode;
use object_store::client::{HttpError, HttpErrorKind};

use crate::Error;
use crate::outage::{Outage, Reason, describe, find};

/// How much of a store's message is kept.
const MESSAGE_CHARS_MAX: usize = 300;

/// An error response. The rest of its body is dropped, because S3 quotes the request there, session token included.
#[derive(Debug, thiserror::Error)]
#[error("{status}: {code} {message}")]
pub(super) struct ErrorResponse {
    status: StatusCode,
    code: String,
    message: String,
}

#[derive(Debug, thiserror::Error)]
#[error("no answer within {0:?}")]
pub(super) struct TimedOut(pub(super) Duration);

/// The store works, but the object is damaged.
#[derive(Debug, thiserror::Error)]
#[error("the object has {actual} bytes instead of {expected}")]
pub(super) struct WrongSize {
    pub(super) actual: u64,
    pub(super) expected: u64,
}

// === impl ErrorResponse ===

impl ErrorResponse {
    /// Reads the XML in which S3, Google and Azure all report errors, or the text of a proxy.
    pub(super) fn parse(status: StatusCode, body: &str) -> Self {
        let element = |name| body.split_once(name)?.1.split('<').next();
        let code = element("<Code>");
        let message = if code.is_some() { element("<Message>") } else { Some(body) };
        let line = |text: Option<&str>| {
            text.unwrap_or_default().chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect()
        };
        Self { status, code: line(code), message: line(message) }
    }

    /// Whether `object_store` draws the right conclusion from the status alone. It takes every 404 for a missing object
    /// and every 409 for an existing one.
    pub(super) fn is_told_by_status(&self) -> bool {
        match self.status.as_u16() {
            401 | 403 => self.code.is_empty(),
            404 => self.reason() != Reason::Missing,
            409 => self.code == "BlobAlreadyExists",
            status => status == 412,
        }
    }

    pub(super) fn is_transient(&self) -> bool {
        match self.status.as_u16() {
            400 => self.code == "RequestTimeout",
            501 | 507 => false,
            status => matches!(status, 408 | 409 | 429 | 500..),
        }
    }

    fn reason(&self) -> Reason {
        match (self.status.as_u16(), self.code.as_str()) {
            (_, "NoSuchBucket" | "ContainerNotFound" | "FilesystemNotFound") => Reason::Missing,
            (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => Reason::Full,
            (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => Reason::Denied,
            (429, _) | (_, "SlowDown" | "ServerBusy") => Reason::Overloaded,
            _ => Reason::Failing,
        }
    }
}

/// Converts an error of the store.
pub(crate) fn failed(error: object_store::Error) -> Error {
    if is_truncated(&error) {
        return Error::Io(io::Error::new(io::ErrorKind::UnexpectedEof, error));
    }
    Outage::bucket(reason(&error), describe(&error)).into()
}

pub(crate) fn is_truncated(error: &object_store::Error) -> bool {
    find::<WrongSize>(error).is_some()
}

pub(super) fn reason(error: &object_store::Error) -> Reason {
    use object_store::Error::{PermissionDenied, Unauthenticated};
    let transport = find::<HttpError>(error).map(HttpError::kind);
    if let Some(response) = find::<ErrorResponse>(error) {
        response.reason()
    } else if matches!(error, PermissionDenied { .. } | Unauthenticated { .. }) {
        Reason::Denied
    } else if find::<TimedOut>(error).is_some() || transport == Some(HttpErrorKind::Timeout) {
        Reason::Unresponsive
    } else if find::<rustls::Error>(error).is_some() {
        Reason::Tls
    } else if transport.is_some() {
        Reason::Unreachable
    } else {
        Reason::Failing
    }
}

/// Whether a different request would fail in the same way.
pub(super) fn is_away(error: &object_store::Error) -> bool {
    matches!(reason(error), Reason::Unreachable | Reason::Unresponsive)
}

/// An error that no caller takes for a missing or an existing object.
pub(super) fn generic(cause: impl Into<crate::Cause>) -> object_store::Error {
    object_store::Error::Generic { store: "bucket", source: cause.into() }
}
