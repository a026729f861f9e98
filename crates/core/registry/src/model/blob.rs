//! A stored blob, and the upload that becomes one.

use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, io};

use gossamer_oci::RepositoryName;

use crate::Error;

/// A stored blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredBlob {
    /// Bytes.
    pub(crate) size: u64,
    /// The object that holds it, if blobs are stored as objects.
    pub(crate) location: Option<Arc<str>>,
}

/// The ID of an upload: 128 random bits, in hex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct UploadId([u8; 16]);

/// Identifies the upload of a request. All three fields must match those that it was started with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upload {
    pub id: UploadId,
    pub repository: RepositoryName,
    pub principal: String,
}

// === impl UploadId ===

impl UploadId {
    pub(crate) fn random() -> Result<Self, Error> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(io::Error::other)?;
        Ok(Self(bytes))
    }
}

impl fmt::Display for UploadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl FromStr for UploadId {
    type Err = Error;

    /// Text that is not a valid ID belongs to no upload.
    fn from_str(text: &str) -> Result<Self, Error> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| Error::UploadUnknown)?;
        Ok(Self(bytes))
    }
}
