//! What `oci.blob` asks for, and what it may get.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use gossamer_oci::{Digest, Reference, RepositoryName};
use serde::{Deserialize, Serialize};

use crate::{ArtifactReference, EvalError};

const BYTES_MAX: u64 = 1 << 20;

/// A blob of one repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobReference {
    pub repository: RepositoryName,
    pub digest: Digest,
}

/// `None` if the repository has no such blob. An error ends the evaluation.
pub type BlobText = Result<Option<Arc<str>>, EvalError>;

pub(crate) type Reading = Pin<Box<dyn Future<Output = BlobText> + Send>>;

pub enum BlobRead {
    Ready(BlobText),
    /// It is awaited in the task that asked for the decision, and needs a timeout of its own.
    Pending(Reading),
}

impl BlobReference {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let ArtifactReference { repository, reference } = text.parse().ok()?;
        let Reference::Digest(digest) = reference else { return None };
        Some(Self { repository, digest })
    }

    /// Fails for a blob that is too large to be read.
    pub fn check_size(&self, size: u64) -> Result<(), EvalError> {
        if size > BYTES_MAX {
            return Err(self.unreadable(&format!("it has {size} bytes, which is more than 1 MiB")));
        }
        Ok(())
    }

    /// The content as a policy gets it.
    pub fn text(&self, content: &[u8]) -> Result<Arc<str>, EvalError> {
        self.check_size(content.len() as u64)?;
        std::str::from_utf8(content).map(Arc::from).map_err(|_| self.unreadable("it is not UTF-8"))
    }

    /// Not [`EvalError::Exceeded`]: whoever can push such a blob could then have the policy quarantined.
    pub(crate) fn unreadable(&self, why: &str) -> EvalError {
        EvalError::Policy(format!("oci.blob cannot read {self}: {why}"))
    }
}

impl fmt::Display for BlobReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.repository, self.digest)
    }
}
