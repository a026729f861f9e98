//! A policy's decision on one request.

use gossamer_oci::{Digest, MediaType, RepositoryName};
use serde::{Deserialize, Serialize};

/// Where a request goes. How it gets there is up to the gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Decision {
    /// The answer is the content of this blob in the registry.
    Blob {
        repository: RepositoryName,
        digest: Digest,
        /// The media type of the content: from the policy, else from the layer that the policy found.
        media_type: Option<MediaType>,
        /// The value of `Cache-Control`, in visible ASCII.
        cache_control: Option<String>,
    },
    /// The answer is elsewhere. The location is as the policy returned it, without control characters.
    Redirect { location: String },
    /// The plugin answers. The key, a repository, selects the replica.
    Forward { key: Option<String> },
    /// A status from 400 to 599, and a sentence for the client.
    Deny { status: u16, reason: String },
    /// There is no such content. The reason is the policy's, if it gave one.
    NotFound { reason: String },
}
