//! The OpenPGP keys with which trees are signed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use gossamer_openpgp::{SecretKeys, SigningKeys};
use gossamer_sdk::{Chain, Finding};
use time::OffsetDateTime;

use super::functions::blocking;
use super::store::hashed;
use crate::{Document, Error, Result};

/// More than `doctor` shows.
const NOTES_MAX: usize = 64;

pub(super) struct Signer {
    pub(super) variable: String,
    keys: Option<SigningKeys>,
    /// By repository: why its tree cannot be served, or none if it is served without a signature.
    notes: Mutex<BTreeMap<String, Option<String>>>,
}

/// What signs one repository now.
pub(super) struct Key {
    /// Changes with the file, and when one of its keys ends.
    pub(super) hash: String,
    keys: Option<SecretKeys>,
}

impl Signer {
    pub(super) fn from_environment(format: &str) -> Self {
        // Variable `GOSSAMER_APT_SIGNING_KEY`: A file with the OpenPGP secret key that signs the indexes of apt
        // repositories, armoured and without a passphrase. It may also be a directory with a key for each repository. A
        // format of your own reads the same variable with its own name in place of `APT`. Add such a key to the agent's
        // `hide`.
        let variable = format!("GOSSAMER_{}_SIGNING_KEY", format.to_uppercase().replace('-', "_"));
        let keys = std::env::var_os(&variable).filter(|path| !path.is_empty()).map(SigningKeys::new);
        Self { variable, keys, notes: Mutex::default() }
    }

    /// It is read each time, so that replacing it needs no restart.
    pub(super) async fn key(&self, repository: &str) -> Result<Option<Key>> {
        let (Some(keys), repository) = (self.keys.clone(), repository.to_owned()) else { return Ok(None) };
        blocking(move || {
            let file = keys.read(&repository).map_err(|error| Error::internal(Chain(&error)))?;
            Ok(file.map(|(_, text)| Key::parse(&text)))
        })
        .await
    }

    pub(super) async fn public_key(&self, repository: &str) -> Result<Document> {
        let none =
            || Error::new(404, format!("the repository has no key: give the plugin {}", self.variable));
        let key = self.key(repository).await?.ok_or_else(none)?;
        let signed =
            blocking(move || key.usable()?.sign(b"", OffsetDateTime::now_utc()).map_err(unusable)).await?;
        Ok(Document::text(signed.public_key))
    }

    /// Records whether a tree lacks a signature that its format asks for, or why there is no tree.
    pub(super) fn note(&self, repository: &str, is_unsigned: Result<bool, &Error>) {
        let mut notes = self.notes.lock().unwrap_or_else(PoisonError::into_inner);
        notes.remove(repository);
        if is_unsigned.unwrap_or_else(|error| error.status() == 500) && notes.len() < NOTES_MAX {
            notes.insert(repository.to_owned(), is_unsigned.err().map(ToString::to_string));
        }
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let of_keys = self.keys.as_ref().map(|keys| keys.findings(Finding::new)).unwrap_or_default();
        let notes = self.notes.lock().unwrap_or_else(PoisonError::into_inner);
        let failing = notes.iter().filter_map(|(name, note)| Some(format!("{name}: {}", note.as_ref()?)));
        let unsigned = notes.iter().filter(|(_, note)| note.is_none()).map(|(name, _)| name.clone());
        let advice =
            format!("Give every instance an armoured secret key without a passphrase in {}.", self.variable);
        // Fault `index-failing`: A plugin cannot make a signed index, such as apt's, so clients get errors. Usually the
        // signing key is missing or unusable.
        // Warning `index-unsigned`: An index that should be signed is served without a signature, because the plugin
        // has no key for the repository.
        let all = [("index-failing", failing.collect::<Vec<_>>()), ("index-unsigned", unsigned.collect())];
        let found = all.into_iter().filter(|(_, evidence)| !evidence.is_empty());
        found.map(|(cause, evidence)| Finding::new(cause, evidence, &advice)).chain(of_keys).collect()
    }
}

impl Key {
    /// The signatures that a document asks for. Blocks.
    pub(super) fn signatures(&self, document: &Document, dated: OffsetDateTime) -> Result<Vec<Document>> {
        let mut made = Vec::new();
        if let Some(name) = document.signed.clone() {
            let text = std::str::from_utf8(&document.content).map_err(Error::internal)?;
            let signed = self.usable()?.sign_cleartext(text, dated).map_err(unusable)?;
            made.push(Document { name, ..Document::text(signed) });
        }
        if let Some(name) = document.signature.clone() {
            let signed = self.usable()?.sign(&document.content, dated).map_err(unusable)?;
            made.push(Document { name, ..Document::text(signed.signature) });
        }
        Ok(made)
    }

    fn parse(text: &str) -> Self {
        let keys = SecretKeys::parse(text, OffsetDateTime::now_utc()).ok();
        // Stored indexes name this hash, so it must change only if the text or the signing subkeys do.
        let rotated = keys.as_ref().filter(|keys| keys.has_rotated());
        let signers = rotated.map(|keys| keys.fingerprints().concat()).unwrap_or_default();
        Self { hash: hashed(&format!("{text}{signers}")), keys }
    }

    fn usable(&self) -> Result<&SecretKeys> {
        self.keys.as_ref().ok_or(()).map_err(unusable)
    }
}

/// The library's message may quote the key.
fn unusable<E>(_: E) -> Error {
    Error::internal(
        "cannot use the signing key: it must be an armoured secret key of version 4 without a passphrase",
    )
}
