//! The private key of a node: made on the node, kept in its directory, never sent.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_wire::NodeId;
use rcgen::{KeyPair, PublicKeyData as _};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use sha2::{Digest as _, Sha256, Sha512};

use crate::files::{self, Readers};

/// The key file in a node's identity directory.
const FILE: &str = "node.key";

/// Keeps the QUIC keys distinct from anything else that may be derived from the node key.
const RESET_KEY_LABEL: &[u8] = b"gossamer quic stateless reset key 1";

/// Part of a stored format: the catalog's secrets depend on it.
const WRAPPING_KEY_LABEL: &[u8] = b"gossamer wrapping key 1";

/// Bytes of a node id.
const NODE_ID_BYTES: usize = 16;

/// An ECDSA P-256 key pair. Cheap to clone; never printed.
#[derive(Clone)]
pub struct NodeKey {
    pair: Arc<KeyPair>,
}

/// Why a node's key cannot be used or made. No existing key was changed.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error("cannot read or write the key {path}")]
    File { path: PathBuf, source: io::Error },
    #[error("the key {path} is not a P-256 private key in PEM")]
    Malformed { path: PathBuf, source: rcgen::Error },
    #[error("cannot make a key")]
    Generate(#[source] rcgen::Error),
    #[error("cannot make a signing request")]
    Request(#[source] rcgen::Error),
}

// === impl NodeKey ===

impl NodeKey {
    /// A new key that exists in memory only.
    pub fn generate() -> Result<Self, KeyError> {
        generate_pair().map(Self::from_pair)
    }

    /// The key in this identity directory; created at the first call, with mode 0600.
    pub fn load_or_create(directory: &Path) -> Result<Self, KeyError> {
        match Self::load(directory)? {
            Some(key) => Ok(key),
            None => create_pair(directory, FILE).map(Self::from_pair),
        }
    }

    /// The key in this identity directory, `None` if none was ever made.
    pub fn load(directory: &Path) -> Result<Option<Self>, KeyError> {
        Ok(load_pair(directory, FILE)?.map(Self::from_pair))
    }

    fn from_pair(pair: KeyPair) -> Self {
        Self { pair: Arc::new(pair) }
    }

    /// The id under which a node with this key joins.
    pub fn node(&self) -> NodeId {
        node_of(self.pair.der_bytes())
    }

    /// A PKCS #10 request, DER, that proves possession of this key and asks for nothing else: the issuer decides on
    /// names, role and grant.
    pub fn signing_request(&self) -> Result<Vec<u8>, KeyError> {
        signing_request(&self.pair)
    }

    /// 64 secret bytes, the same after every restart, for the stateless resets and connection ids of
    /// this node's QUIC endpoint.
    pub fn reset_key(&self) -> [u8; 64] {
        let hash = Sha512::new().chain_update(RESET_KEY_LABEL).chain_update(self.pair.serialized_der());
        hash.finalize().into()
    }

    /// A secret that only this node can derive, the same after every restart.
    #[doc(hidden)]
    pub fn wrapping_key(&self) -> [u8; 32] {
        wrapping_key(&self.pair)
    }

    pub(crate) fn pair(&self) -> &KeyPair {
        &self.pair
    }

    /// A copy with which rustls signs handshakes.
    pub(crate) fn to_der(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.pair.serialize_der()).into()
    }
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NodeKey({})", self.node())
    }
}

/// 32 secret bytes that only the holder of this pair can derive.
pub(crate) fn wrapping_key(pair: &KeyPair) -> [u8; 32] {
    Sha256::new().chain_update(WRAPPING_KEY_LABEL).chain_update(pair.serialized_der()).finalize().into()
}

/// The id of the node that joins with this public key, an uncompressed curve point: its truncated hash.
pub(crate) fn node_of(public_key: &[u8]) -> NodeId {
    let hash = Sha256::digest(public_key);
    let mut id = [0; NODE_ID_BYTES];
    for (byte, hashed) in id.iter_mut().zip(hash) {
        *byte = hashed;
    }
    NodeId::from_bytes(id)
}

/// A PKCS #10 request, DER, that contains only this key.
pub(crate) fn signing_request(pair: &KeyPair) -> Result<Vec<u8>, KeyError> {
    let mut request = rcgen::CertificateParams::default();
    request.distinguished_name = rcgen::DistinguishedName::new();
    let request = request.serialize_request(pair).map_err(KeyError::Request)?;
    Ok(request.der().to_vec())
}

// === key pairs in files ===

/// The P-256 pair in this file, `None` if there is no such file.
pub(crate) fn load_pair(directory: &Path, file: &str) -> Result<Option<KeyPair>, KeyError> {
    let path = directory.join(file);
    let content = match files::FORMAT.check_directory(directory).and_then(|_| files::read_private(&path)) {
        Ok(Some(content)) => content,
        Ok(None) => return Ok(None),
        Err(source) => return Err(KeyError::File { path, source }),
    };
    let pem = String::from_utf8_lossy(&content);
    match KeyPair::from_pkcs8_pem_and_sign_algo(&pem, &rcgen::PKCS_ECDSA_P256_SHA256) {
        Ok(pair) => Ok(Some(pair)),
        Err(source) => Err(KeyError::Malformed { path, source }),
    }
}

/// Makes a pair and stores it with mode 0600; creates the directory if that is missing.
pub(crate) fn create_pair(directory: &Path, file: &str) -> Result<KeyPair, KeyError> {
    let pair = generate_pair()?;
    store_pair(directory, file, &pair)?;
    Ok(pair)
}

/// Stores a pair with mode 0600, in place of the existing one.
pub(crate) fn store_pair(directory: &Path, file: &str, pair: &KeyPair) -> Result<(), KeyError> {
    let path = directory.join(file);
    files::create_directory(directory)
        .and_then(|()| files::replace(&path, pair.serialize_pem().as_bytes(), Readers::Owner))
        .map_err(|source| KeyError::File { path, source })
}

pub(crate) fn generate_pair() -> Result<KeyPair, KeyError> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(KeyError::Generate)
}

#[cfg(test)]
mod tests;
