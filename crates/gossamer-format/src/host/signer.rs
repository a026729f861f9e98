//! The OpenPGP keys with which trees are signed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use gossamer_openpgp::{SigningKeys, sign, sign_cleartext};
use gossamer_sdk::{Chain, Finding};

use super::functions::blocking;
use crate::{Document, Error, Result};

/// More than `doctor` shows.
const NOTES_MAX: usize = 64;

pub(super) struct Signer {
    pub(super) variable: String,
    keys: Option<SigningKeys>,
    /// By repository: why its tree cannot be served, or none if it is served without a signature.
    notes: Mutex<BTreeMap<String, Option<String>>>,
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
    pub(super) async fn key(&self, repository: &str) -> Result<Option<String>> {
        let (Some(keys), repository) = (self.keys.clone(), repository.to_owned()) else { return Ok(None) };
        let key =
            blocking(move || keys.read(&repository).map_err(|error| Error::internal(Chain(&error)))).await?;
        Ok(key.map(|(_, text)| text))
    }

    pub(super) async fn public_key(&self, repository: &str) -> Result<Document> {
        let none =
            || Error::new(404, format!("the repository has no key: give the plugin {}", self.variable));
        let key = self.key(repository).await?.ok_or_else(none)?;
        blocking(move || Ok(Document::text(sign(&key, b"").map_err(unusable)?.public_key))).await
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
        found.map(|(cause, evidence)| Finding::new(cause, evidence, &advice)).collect()
    }
}

/// The signatures that a document asks for. Blocks.
pub(super) fn signatures(key: &str, document: &Document) -> Result<Vec<Document>> {
    let mut made = Vec::new();
    if let Some(name) = document.signed.clone() {
        let text = std::str::from_utf8(&document.content).map_err(Error::internal)?;
        made.push(Document { name, ..Document::text(sign_cleartext(key, text).map_err(unusable)?) });
    }
    if let Some(name) = document.signature.clone() {
        made.push(Document {
            name,
            ..Document::text(sign(key, &document.content).map_err(unusable)?.signature)
        });
    }
    Ok(made)
}

/// The library's message may quote the key.
fn unusable<E>(_: E) -> Error {
    Error::internal(
        "cannot use the signing key: it must be an armoured secret key of version 4 without a passphrase",
    )
}
