//! The keys with which generated metadata is signed.

use std::io;
use std::path::{Path, PathBuf};

use gossamer_openpgp::{Signed, sign};

use crate::repository::Repository;

/// The location of the secret keys with which metadata is signed.
#[derive(Clone, Debug)]
pub(crate) struct SigningKeys(PathBuf);

/// Why metadata cannot be signed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignError {
    #[error("cannot read the signing key {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot use the signing key {}: {reason}", path.display())]
    Unusable { path: PathBuf, reason: String },
    #[error("its metadata is signed, but GOSSAMER_YUM_SIGNING_KEY names no key for it")]
    Missing,
    #[error("signing ended unexpectedly")]
    Interrupted,
}

// === impl SigningKeys ===

impl SigningKeys {
    /// Reads `GOSSAMER_YUM_SIGNING_KEY`: one armoured secret key for all repositories, or a directory with one per
    /// repository, such as `epel/9.asc`. If unset, nothing is signed.
    pub(crate) fn from_env() -> Option<Self> {
        std::env::var_os("GOSSAMER_YUM_SIGNING_KEY").map(|path| Self(path.into()))
    }

    /// Signs a document for a repository, if there is a key for it. The key is read each time, so replacing it needs no
    /// restart. Blocks.
    pub(crate) fn sign(&self, repository: &Repository, document: &[u8]) -> Result<Option<Signed>, SignError> {
        let path = if self.0.is_dir() {
            let path = self.0.join(format!("{}.asc", repository.path()));
            if is_absent(&path) {
                return Ok(None);
            }
            path
        } else {
            self.0.clone()
        };
        let text = gossamer_sdk::text::read(&path)
            .map_err(|source| SignError::Read { path: path.clone(), source })?;
        sign(&text, document).map(Some).map_err(|error| unusable(&path, &error))
    }
}

/// Whether there is certainly no such file. A key that cannot be reached, such as one behind a broken link or in a
/// directory without permission, must not lead to unsigned metadata.
fn is_absent(path: &Path) -> bool {
    use io::ErrorKind::{InvalidFilename, NotADirectory, NotFound};
    path.symlink_metadata()
        .is_err_and(|error| [NotFound, NotADirectory, InvalidFilename].contains(&error.kind()))
}

fn unusable(path: &Path, error: &impl ToString) -> SignError {
    SignError::Unusable { path: path.to_owned(), reason: error.to_string() }
}

#[cfg(test)]
mod tests;
