//! The body of a request that the core has stored, because a route of the plugin's policy says so.

use axum::http::HeaderMap;

use crate::beskar::ApiError;
use crate::{Digest, RepositoryName};

const HEADER: &str = "gossamer-stored";

/// A blob in place of a request's body. It belongs to no file until the plugin commits it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredBody {
    pub digest: Digest,
    /// In bytes.
    pub size: u64,
}

impl StoredBody {
    /// None if the request has its body, as it does from a core that knows no routes.
    ///
    /// Fails unless the blob is in `repository`: then the policy and the plugin mean different ones.
    pub fn of(headers: &HeaderMap, repository: &RepositoryName) -> Result<Option<Self>, ApiError> {
        let Some(value) = headers.get(HEADER) else { return Ok(None) };
        let parse = || {
            let mut words = value.to_str().ok()?.split(' ');
            let stored = Self { digest: words.next()?.parse().ok()?, size: words.next()?.parse().ok()? };
            (words.next()? == repository.as_str()).then_some(stored)
        };
        let invalid = || ApiError::InvalidArgument(format!("Gossamer-Stored names no blob of {repository}"));
        parse().map(Some).ok_or_else(invalid)
    }
}
