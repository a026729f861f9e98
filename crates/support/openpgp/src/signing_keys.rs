//! Finds the secret key of a repository.

use std::io;
use std::path::{Path, PathBuf};

use crate::{Signed, sign};

/// One armoured secret key for all repositories, or a directory with one per repository, such as `epel/9.asc`.
#[derive(Clone, Debug)]
pub struct SigningKeys(PathBuf);

/// Why a configured key does not sign.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SigningKeyError {
    #[error("cannot read the signing key {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot use the signing key {}: {reason}", path.display())]
    Unusable { path: PathBuf, reason: String },
}

impl SigningKeys {
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Signs a document for a repository, if there is a key for it. The key is read each time, so replacing it needs no
    /// restart. Blocks.
    pub fn sign(&self, repository: &str, document: &[u8]) -> Result<Option<Signed>, SigningKeyError> {
        let Some((path, text)) = self.read(repository)? else { return Ok(None) };
        let unusable =
            |error: pgp::errors::Error| SigningKeyError::Unusable { path, reason: error.to_string() };
        sign(&text, document).map(Some).map_err(unusable)
    }

    /// The file with a repository's key, and its text. Blocks.
    #[doc(hidden)]
    pub fn read(&self, repository: &str) -> Result<Option<(PathBuf, String)>, SigningKeyError> {
        let path = if self.0.is_dir() {
            let path = self.0.join(format!("{repository}.asc"));
            if is_absent(&path) {
                return Ok(None);
            }
            path
        } else {
            self.0.clone()
        };
        let text = gossamer_disk::text::read(&path)
            .map_err(|source| SigningKeyError::Read { path: path.clone(), source })?;
        Ok(Some((path, text)))
    }
}

/// Whether there is certainly no such file. A key that cannot be reached, such as one behind a broken link or in a
/// directory without permission, must not lead to unsigned metadata.
fn is_absent(path: &Path) -> bool {
    use io::ErrorKind::{InvalidFilename, NotADirectory, NotFound};
    path.symlink_metadata()
        .is_err_and(|error| [NotFound, NotADirectory, InvalidFilename].contains(&error.kind()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repository_without_a_key_stays_unsigned() {
        let directory = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("not-mounted", directory.path().join("linked.asc")).unwrap();
        let keys = SigningKeys::new(directory.path());
        assert!(matches!(keys.sign("epel/9", b"metadata"), Ok(None)));
        assert!(matches!(keys.sign("linked", b"metadata"), Err(SigningKeyError::Read { .. })));
    }
}
