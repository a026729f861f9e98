//! Finds the secret key of a repository.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::{Path, PathBuf};

use time::{Duration, OffsetDateTime};

use crate::{SecretKeys, Signed, sign};

/// Clients need time to get a new public key.
const NOTICE: Duration = Duration::days(30);

/// How deep a directory of keys is searched. Its links may form a circle.
const DEPTH_MAX: usize = 8;

const RENEW: &str = "Extend the key or add a new one to the file, and give clients the new public key. \
    Then remove the key that it replaces.";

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

    /// Changes when a file does, and when a key ends. Blocks.
    pub fn revision(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (path, text, keys) in self.usable(OffsetDateTime::now_utc()) {
            (path, text, keys.fingerprints()).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// What `gossamer doctor` says of the keys, each made by `finding` of a cause, evidence and advice. A file that
    /// cannot sign at all is left to the plugin, which knows what that prevents. Blocks.
    pub fn findings<T>(&self, finding: impl Fn(&str, Vec<String>, &str) -> T) -> Vec<T> {
        let now = OffsetDateTime::now_utc();
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for (path, _, keys) in self.usable(now) {
            let mut add =
                |kind, text| found.entry(kind).or_default().push(format!("{}: {text}", path.display()));
            for (name, end) in keys.ends() {
                if end <= now {
                    // Fault `signing-key-expired`: All keys in a file of signing keys have expired or were revoked. The
                    // plugin still signs, but most clients refuse the signature.
                    add(("signing-key-expired", RENEW), format!("{name} ended on {}", end.date()));
                } else if end - now < NOTICE {
                    // Warning `signing-key-expiring`: A key that signs expires within 30 days. Clients that know no
                    // other will then refuse the repository.
                    add(("signing-key-expiring", RENEW), format!("{name} expires on {}", end.date()));
                }
            }
            for reason in keys.left_out {
                // Warning `signing-key-unused`: One of several keys in a file cannot sign, usually because it has a
                // passphrase. The others sign.
                add(
                    ("signing-key-unused", "Export that key again without a passphrase, or remove it."),
                    reason,
                );
            }
        }
        found.into_iter().map(|((cause, advice), evidence)| finding(cause, evidence, advice)).collect()
    }

    /// Each file that can sign, with its text.
    fn usable(&self, now: OffsetDateTime) -> impl Iterator<Item = (PathBuf, String, SecretKeys)> {
        let paths = if self.0.is_dir() { files_below(&self.0, DEPTH_MAX) } else { vec![self.0.clone()] };
        paths.into_iter().filter_map(move |path| {
            let text = gossamer_disk::text::read(&path).ok()?;
            let keys = SecretKeys::parse(&text, now).ok()?;
            Some((path, text, keys))
        })
    }
}

/// Hidden names are left out: a mounted secret has a second copy of each file below them.
fn files_below(directory: &Path, depth: usize) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let entries = directory.read_dir().into_iter().flatten().flatten();
    for entry in entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b".")) {
        let path = entry.path();
        if path.is_dir() && depth > 0 {
            files.extend(files_below(&path, depth - 1));
        } else if path.extension().is_some_and(|ending| ending == "asc") {
            files.push(path);
        }
    }
    files.sort();
    files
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
