//! Packages in the form that the API returns, and its errors.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use gossamer_sdk::Digest;
use gossamer_sdk::beskar::{Answer, ApiError, written};
use serde::Serialize;
use time::OffsetDateTime;

use crate::intake::IntakeError;
use crate::package::{About, Package};
use crate::repository::InvalidFileName;

/// A package in the form that the API returns.
#[derive(Debug, Serialize)]
pub(crate) struct RepositoryPackage {
    tag: String,
    /// SHA-256 of the file, in hex.
    id: String,
    name: String,
    upload_time: String,
    build_time: String,
    /// Total size of the installed files, in bytes.
    size: u64,
    architecture: String,
    source_rpm: String,
    version: String,
    release: String,
    groups: String,
    license: String,
    vendor: String,
    summary: String,
    description: String,
    verified: bool,
    gpg_signature: String,
}

// === impl RepositoryPackage ===

impl From<Package> for RepositoryPackage {
    fn from(package: Package) -> Self {
        let Package { pushed, about } = package;
        let About {
            name,
            version,
            release,
            architecture,
            built,
            installed_size,
            source_rpm,
            group,
            license,
            vendor,
            summary,
            description,
            verified,
            signature,
        } = about;
        let built = OffsetDateTime::from_unix_timestamp(built).unwrap_or(OffsetDateTime::UNIX_EPOCH);
        Self {
            tag: pushed.tag.to_string(),
            id: pushed.id.hex(),
            name,
            upload_time: written(pushed.time),
            build_time: written(built),
            size: installed_size,
            architecture,
            source_rpm,
            version,
            release,
            groups: group,
            license,
            vendor,
            summary,
            description,
            verified,
            gpg_signature: signature,
        }
    }
}

// === errors ===

impl From<IntakeError> for ApiError {
    fn from(error: IntakeError) -> Self {
        match error {
            IntakeError::Registry(error) => error.into(),
            IntakeError::Refused(_)
            | IntakeError::NotTrusted(_)
            | IntakeError::Gone
            | IntakeError::Read(_) => {
                if error.is_final() {
                    Self::InvalidArgument(error.to_string())
                } else {
                    Self::internal(error)
                }
            }
        }
    }
}

impl From<InvalidFileName> for ApiError {
    fn from(error: InvalidFileName) -> Self {
        Self::InvalidArgument(error.to_string())
    }
}

/// 201 only for what clients can find.
pub(crate) fn stored(is_listed: bool, id: Digest, answer: serde_json::Value) -> Response {
    let status = if is_listed { StatusCode::CREATED } else { StatusCode::ACCEPTED };
    (status, [(header::ETAG, format!("\"{id}\""))], Answer(answer)).into_response()
}
