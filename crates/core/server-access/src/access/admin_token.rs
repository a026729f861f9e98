//! The administrator's token: created at the first start, and kept in a file that only its owner can read.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use gossamer_disk::Readers;
use gossamer_oci::Digest;

/// Random bytes in a new token: as hard to guess as a 256-bit key.
const TOKEN_BYTES: usize = 32;

/// If `admin.token` is shorter than this, it is a mistake and not a password.
pub(super) const TOKEN_CHARACTERS_MIN: usize = 16;

/// The administrator's token. Only its hash is kept, so neither a log nor a comparison can leak it.
#[derive(Clone)]
pub struct AdminToken(pub(super) Digest);

/// Why the token file could not be used.
#[derive(Debug, thiserror::Error)]
pub enum AdminTokenError {
    #[error("cannot read {0}")]
    Read(PathBuf, #[source] io::Error),
    #[error("cannot write {0}")]
    Write(PathBuf, #[source] io::Error),
    #[error("{0} has fewer than {TOKEN_CHARACTERS_MIN} characters")]
    TooShort(PathBuf),
    #[error("the system returned no random bytes")]
    NoRandomness,
}

// === impl AdminToken ===

impl AdminToken {
    /// Reads the token in `path`. Creates the file first (mode 0600) if it does not exist.
    pub fn load_or_create(path: &Path) -> Result<Self, AdminTokenError> {
        match gossamer_disk::text::read(path) {
            Ok(text) if text.trim().len() < TOKEN_CHARACTERS_MIN => {
                Err(AdminTokenError::TooShort(path.to_owned()))
            }
            Ok(text) => Ok(Self::of(text.trim())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::create(path),
            Err(error) => Err(AdminTokenError::Read(path.to_owned(), error)),
        }
    }

    /// The token with this text.
    pub fn of(text: &str) -> Self {
        Self(Digest::sha256(text.as_bytes()))
    }

    /// Compares complete hashes, so that the time taken reveals nothing about the token.
    pub(super) fn is(&self, presented: &str) -> bool {
        let presented = Digest::sha256(presented.as_bytes());
        let pairs = self.0.as_bytes().iter().zip(presented.as_bytes());
        pairs.fold(0, |difference, (ours, theirs)| difference | (ours ^ theirs)) == 0
    }

    fn create(path: &Path) -> Result<Self, AdminTokenError> {
        let text = gossamer_server_base::random::hex(TOKEN_BYTES).ok_or(AdminTokenError::NoRandomness)?;
        gossamer_disk::replace(path, format!("{text}\n").as_bytes(), Readers::Owner)
            .map_err(|error| AdminTokenError::Write(path.to_owned(), error))?;
        Ok(Self::of(&text))
    }
}

impl fmt::Debug for AdminToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdminToken(..)")
    }
}
