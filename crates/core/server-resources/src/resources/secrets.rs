//! Seals secrets with AES-256-GCM, so that a copy of the catalog alone reveals none.
//!
//! A random *data key* seals the secrets. The catalog has it only wrapped, once with each *wrapping key*. A core derives
//! those from its private keys, so a backup or a supplied root opens the secrets, and a new root needs only a new wrapping.

use std::collections::BTreeMap;
use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, Nonce, RandomizedNonceKey};
use aws_lc_rs::digest::{SHA256, digest};
use gossamer_registry::management::ResourceWrite;
use gossamer_server_api::api::Secret;
use serde::{Deserialize, Serialize};

use super::Error;

/// The kind of the catalog's rows with wrapped keys. They are no resources.
pub(super) const KIND: &str = "key";

/// A private key of RSA with 8 192 bits fits twice.
const BYTES_MAX: usize = 16 << 10;

const KEY_BYTES: usize = 32;
const ID_BYTES: usize = 8;

pub(super) type Key = [u8; KEY_BYTES];

/// A stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Sealed {
    /// The id of the key that opens it.
    key: String,
    nonce: String,
    text: String,
}

/// Keys by their ids.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Keyring(BTreeMap<String, Key>);

/// The catalog's wrapped data keys, by `DATA KEY/WRAPPING KEY`.
#[derive(Clone, Debug, Default)]
pub(super) struct Wrapped(pub(super) BTreeMap<String, Sealed>);

// === impl Keyring ===

impl Keyring {
    pub(super) fn of(keys: impl IntoIterator<Item = Key>) -> Self {
        let id = |key: &Key| hex::encode(digest(&SHA256, key).as_ref().get(..ID_BYTES).unwrap_or_default());
        Self(keys.into_iter().map(|key| (id(&key), key)).collect())
    }

    pub(super) fn generate() -> Result<Self, Error> {
        let mut key = Key::default();
        aws_lc_rs::rand::fill(&mut key).map_err(|_| Error::Sealing)?;
        Ok(Self::of([key]))
    }

    /// As one core sends it to another.
    pub(super) fn encode(&self) -> Vec<u8> {
        self.0.values().flatten().copied().collect()
    }

    pub(super) fn decode(bytes: &[u8]) -> Self {
        Self::of(bytes.as_chunks::<KEY_BYTES>().0.iter().copied())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// It opens only for the same `purpose`, which names the resource and the origin that the secret may be sent to.
    pub(super) fn seal(&self, purpose: &str, Secret(secret): &Secret) -> Result<Sealed, Error> {
        if secret.is_empty() || secret.len() > BYTES_MAX {
            return Err(Error::invalid(format!("a secret has between 1 and {BYTES_MAX} bytes")));
        }
        let (id, key) = self.0.first_key_value().ok_or(Error::Sealing)?;
        seal(id, key, purpose, secret.as_bytes())
    }

    pub(super) fn open(&self, purpose: &str, sealed: &Sealed) -> Option<Secret> {
        String::from_utf8(self.open_bytes(purpose, sealed)?).ok().map(Secret)
    }

    fn open_bytes(&self, purpose: &str, Sealed { key, nonce, text }: &Sealed) -> Option<Vec<u8>> {
        let key = RandomizedNonceKey::new(&AES_256_GCM, self.0.get(key)?).ok()?;
        let nonce = Nonce::try_assume_unique_for_key(&hex::decode(nonce).ok()?).ok()?;
        let mut text = hex::decode(text).ok()?;
        Some(key.open_in_place(nonce, Aad::from(purpose), &mut text).ok()?.to_vec())
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

fn seal(id: &str, key: &Key, purpose: &str, secret: &[u8]) -> Result<Sealed, Error> {
    let key = RandomizedNonceKey::new(&AES_256_GCM, key).map_err(|_| Error::Sealing)?;
    let mut text = secret.to_vec();
    let nonce = key.seal_in_place_append_tag(Aad::from(purpose), &mut text).map_err(|_| Error::Sealing)?;
    Ok(Sealed { key: id.to_owned(), nonce: hex::encode(nonce.as_ref()), text: hex::encode(text) })
}

// === impl Wrapped ===

impl Wrapped {
    fn data_key_ids(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|name| Some(name.split_once('/')?.0))
    }

    /// The catalog's data keys that `wrapping` opens, or that are among the `known` ones. Any other key must seal nothing,
    /// because it would be gone after a restart.
    pub(super) fn open(&self, wrapping: &Keyring, known: &[&Keyring]) -> Keyring {
        let opened = self.0.values().filter_map(|sealed| wrapping.open_bytes(KIND, sealed)?.try_into().ok());
        let find = |id| known.iter().find_map(|keys| keys.0.get(id).copied());
        Keyring::of(opened.chain(self.data_key_ids().filter_map(find)))
    }

    pub(super) fn has_more_than(&self, keys: &Keyring) -> bool {
        self.data_key_ids().any(|id| !keys.0.contains_key(id))
    }

    /// The rows that the catalog lacks for each of `wrapping` to open all `keys`.
    pub(super) fn missing(&self, keys: &Keyring, wrapping: &Keyring) -> Result<Vec<ResourceWrite>, Error> {
        let mut writes = Vec::new();
        for (id, key) in &keys.0 {
            for (wrapping_id, wrapping_key) in &wrapping.0 {
                let name = format!("{id}/{wrapping_id}");
                if !self.0.contains_key(&name) {
                    let record = serde_json::json!(seal(wrapping_id, wrapping_key, KIND, key)?).to_string();
                    writes.push(ResourceWrite { kind: KIND, name, record: Some(record) });
                }
            }
        }
        Ok(writes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(wrapped: &mut Wrapped, keys: &Keyring, wrapping: &Keyring) {
        for write in wrapped.missing(keys, wrapping).unwrap() {
            wrapped.0.insert(write.name, serde_json::from_str(&write.record.unwrap()).unwrap());
        }
    }

    #[test]
    fn a_secret_opens_only_with_its_key_and_for_its_purpose() {
        let keys = Keyring::generate().unwrap();
        let secret = Secret("hunter2".to_owned());
        let sealed = keys.seal("hub https://a", &secret).unwrap();
        assert_eq!(Keyring::decode(&keys.encode()).open("hub https://a", &sealed), Some(secret));
        assert_eq!(keys.open("hub https://b", &sealed), None);
        assert_eq!(Keyring::generate().unwrap().open("hub https://a", &sealed), None);
    }

    #[test]
    fn the_data_key_passes_from_root_to_root_and_from_core_to_core() {
        let [node, old_root, new_root, other_node] = [1, 2, 3, 4].map(|byte| [byte; KEY_BYTES]);
        let keys = Keyring::generate().unwrap();
        let mut wrapped = Wrapped::default();
        store(&mut wrapped, &keys, &Keyring::of([node, old_root]));

        let rotated = Keyring::of([node, new_root]);
        assert_eq!(wrapped.open(&rotated, &[]), keys);
        store(&mut wrapped, &keys, &rotated);
        assert_eq!(wrapped.open(&Keyring::of([new_root]), &[]), keys);
        assert!(wrapped.missing(&keys, &rotated).unwrap().is_empty());

        let joined = Keyring::of([other_node]);
        assert!(wrapped.has_more_than(&wrapped.open(&joined, &[])));
        let of_another_catalog = Keyring::generate().unwrap();
        assert_eq!(wrapped.open(&joined, &[&keys, &of_another_catalog]), keys);
    }
}
