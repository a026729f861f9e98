//! The keys with which a sync verifies, and the one with which the plugin signs summaries.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use gossamer_openpgp::{Keyring, NotTrusted, Signed, SigningKeys};
use gossamer_sdk::Chain;

use crate::format::Repository;
use crate::plan::Key;
use crate::settings::Remote;
use crate::signature::{OPENPGP, Signature, packets};
use crate::summaries::{SIGNATURE, Summaries};
use crate::variant::{Dictionary, write_array};

/// Where OSTree looks for the keys that it trusts for every remote.
const TRUSTED: &str = "/usr/share/ostree/trusted.gpg.d";

#[derive(Debug)]
pub(crate) struct Trusted(Vec<Keyring>);

#[derive(Debug)]
pub(crate) struct Signer {
    pub(crate) keys: Option<SigningKeys>,
    /// The repositories that may go without a signature, separated by commas.
    pub(crate) unsigned: String,
}

// === impl Trusted ===

impl Trusted {
    /// The keys of a remote, or else those of the machine.
    pub(crate) fn of(remote: &Remote) -> Result<Self, String> {
        match remote.keys()? {
            Some(keys) => Ok(Self(vec![keys])),
            None => {
                Self::read(&std::env::var_os("OSTREE_GPG_HOME").map_or_else(|| TRUSTED.into(), PathBuf::from))
            }
        }
    }

    fn read(directory: &Path) -> Result<Self, String> {
        let unreadable = |path: &Path, error: &dyn std::error::Error| {
            format!(
                "cannot read the trusted keys in {}: {error}; repair that, or give keys with --option gpg_key",
                path.display()
            )
        };
        let entries = match directory.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>) {
            Err(error) if error.kind() == ErrorKind::NotFound && directory == Path::new(TRUSTED) => {
                Vec::new()
            }
            entries => entries.map_err(|error| unreadable(directory, &error))?,
        };
        let mut keys = Vec::new();
        for path in entries.iter().map(std::fs::DirEntry::path) {
            // A home of GnuPG has these two beside its public keys.
            let is_other = path.ends_with("trustdb.gpg") || path.ends_with("secring.gpg");
            if !is_other && path.extension().is_some_and(|ending| ending == "gpg" || ending == "asc") {
                let content = std::fs::read(&path).map_err(|error| unreadable(&path, &error))?;
                keys.push(Keyring::read(&content).map_err(|error| unreadable(&path, &error))?);
            }
        }
        if keys.is_empty() {
            return Err(format!(
                "there is no key to verify commits with, in gpg_key or in {}; set --option gpg_key=BASE64, or --option no_gpg_verify=true",
                directory.display()
            ));
        }
        Ok(Self(keys))
    }

    pub(crate) fn verify(&self, content: &[u8], detached: &[u8]) -> Result<(), NotTrusted> {
        let detached = Dictionary::read(detached).unwrap_or_default();
        let mut refused = NotTrusted::Unsigned;
        for packet in packets(&detached) {
            for keys in &self.0 {
                match gossamer_openpgp::signature(packet)
                    .and_then(|signature| keys.verify(&signature, content))
                {
                    Ok(()) => return Ok(()),
                    Err(NotTrusted::Stranger) if matches!(refused, NotTrusted::Wrong) => {}
                    Err(error) => refused = error,
                }
            }
        }
        Err(refused)
    }

    /// False if there is no signature by these keys. The error is about one that is wrong.
    pub(crate) fn verify_summaries(&self, summaries: &Summaries) -> Result<bool, String> {
        let mut is_verified = summaries.is_signed();
        for (path, signature, content) in summaries.signatures() {
            match self.verify(content, signature) {
                Ok(()) => {}
                Err(NotTrusted::Stranger | NotTrusted::Unsigned)
                    if Signature::of(signature, content) != Signature::Broken =>
                {
                    is_verified = false
                }
                Err(error) => return Err(format!("the remote's {path} is refused: {error}")),
            }
        }
        Ok(is_verified)
    }
}

// === impl Signer ===

impl Signer {
    pub(crate) fn from_env() -> Self {
        // Variable `GOSSAMER_OSTREE_SIGNING_KEY`: A file with the OpenPGP secret key that signs the summaries of OSTree
        // repositories, armoured and without a passphrase. It may also be a directory with a key for each repository.
        let path = std::env::var_os("GOSSAMER_OSTREE_SIGNING_KEY");
        // Variable `GOSSAMER_OSTREE_UNSIGNED`: The OSTree repositories that may go without a signature, separated by
        // commas.
        let unsigned = std::env::var("GOSSAMER_OSTREE_UNSIGNED").unwrap_or_default();
        Self { keys: path.map(SigningKeys::new), unsigned }
    }

    /// Tries the repository's key. The error is why a configured one is unusable.
    pub(crate) async fn key(&self, repository: &Repository, present: &Summaries) -> Result<Key, String> {
        let Some(signed) = self.sign(repository, Bytes::new()).await? else {
            return Ok(self.without_key(repository));
        };
        let own = Trusted(Keyring::parse(&signed.public_key).into_iter().collect());
        let has_signed_present = present.signatures().any(|(path, signature, content)| {
            let detached = Dictionary::read(signature).unwrap_or_default();
            let all: Vec<_> = packets(&detached).into_iter().flat_map(gossamer_openpgp::signature).collect();
            path == SIGNATURE && signed.has_issuers_of(&all) && own.verify(content, signature).is_ok()
        });
        Ok(Key::Configured { has_signed_present })
    }

    pub(crate) fn without_key(&self, repository: &Repository) -> Key {
        let is_waived = self.unsigned.split(',').any(|name| name.trim() == repository.path());
        if is_waived { Key::Waived } else { Key::Missing }
    }

    /// The `summary.sig` for a summary.
    pub(crate) async fn signature(&self, repository: &Repository, summary: Bytes) -> Result<Bytes, String> {
        let signed = self.sign(repository, summary).await?.ok_or("the signing key has been removed")?;
        let mut detached = Dictionary::default();
        detached.set(OPENPGP, "aay", &write_array(signed.packets().map_err(|error| error.to_string())?, 1));
        Ok(detached.write().into())
    }

    async fn sign(&self, repository: &Repository, document: Bytes) -> Result<Option<Signed>, String> {
        let Some(keys) = self.keys.clone() else { return Ok(None) };
        let name = repository.path().to_owned();
        let signed = tokio::task::spawn_blocking(move || keys.sign(&name, &document)).await;
        signed.map_err(|error| error.to_string())?.map_err(|error| Chain(&error).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_keys_are_named() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("vendor.gpg");
        let is_named = |given: &Path| {
            let error = Trusted::read(given).unwrap_err();
            assert!(
                error.starts_with(&format!("cannot read the trusted keys in {}", file.display())),
                "{error}"
            );
        };
        is_named(&file);
        std::os::unix::fs::symlink("target", &file).unwrap();
        is_named(directory.path());
        for content in [&b""[..], b"text", b"\x99\x01\x0d\x04", b"\xca\x03PGP", b"\0\xff"] {
            std::fs::write(&file, content).unwrap();
            is_named(directory.path());
        }
        is_named(&file);
    }
}
