//! OpenPGP signatures: verifying those of packages and upstream metadata, and signing our own metadata.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use pgp::composed::{ArmorOptions, Deserializable as _, DetachedSignature, SignedPublicKey, SignedSecretKey};
use pgp::crypto::hash::HashAlgorithm;
use pgp::packet::{
    Packet, PacketParser, Signature, SignatureConfig, SignatureType, Subpacket, SubpacketData,
};
use pgp::types::{KeyDetails, KeyVersion, Password, SigningKey, Timestamp};
use time::OffsetDateTime;

use crate::repository::Repository;

/// How an armoured public key begins. A file may contain several.
const PUBLIC_KEY: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";

/// Trusted keys.
#[derive(Clone, Debug)]
pub(crate) struct Keyring(Vec<SignedPublicKey>);

/// The text contains no usable armoured key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidKey {
    #[error("no armoured public key")]
    None,
    #[error("not a valid key: {0}")]
    Unreadable(#[from] pgp::errors::Error),
}

/// Why a signature is not trusted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotTrusted {
    #[error("not signed")]
    Unsigned,
    #[error("invalid signature: {0}")]
    Unreadable(String),
    #[error("signed with a key that is not the repository's")]
    Stranger,
    #[error("signed with MD5, which can be forged")]
    Weak,
    #[error("the signature does not match the content")]
    Wrong,
    /// The signature may be valid.
    #[error("the content was cut off during verification")]
    Interrupted(#[source] io::Error),
}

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
}

/// The signature of a document and the key that verifies it, both armoured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Signed {
    pub(crate) signature: String,
    pub(crate) public_key: String,
}

// === impl NotTrusted ===

impl NotTrusted {
    fn of(error: pgp::errors::Error) -> Self {
        if let pgp::errors::Error::IO { source, .. } = error {
            Self::Interrupted(source)
        } else {
            Self::Wrong
        }
    }
}

// === impl Keyring ===

impl Keyring {
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidKey> {
        let mut keys = Vec::new();
        for block in text.split(PUBLIC_KEY).skip(1) {
            let block = format!("{PUBLIC_KEY}{block}");
            let (found, _) = SignedPublicKey::from_string_many(&block)?;
            for key in found {
                keys.push(key?);
            }
        }
        if keys.is_empty() { Err(InvalidKey::None) } else { Ok(Self(keys)) }
    }

    /// Verifies `content` with the key that the signature names. The key's expiry date is ignored, as in rpm: packages
    /// outlive the keys that signed them.
    pub(crate) fn verify(&self, signature: &Signature, content: impl Read) -> Result<(), NotTrusted> {
        if signature.hash_alg() == Some(HashAlgorithm::Md5) {
            return Err(NotTrusted::Weak);
        }
        for key in &self.0 {
            if names(signature, &key.primary_key) {
                return signature.verify(&key.primary_key, content).map_err(NotTrusted::of);
            }
            let subkey = key.public_subkeys.iter().find(|subkey| names(signature, &subkey.key));
            if let Some(subkey) = subkey {
                subkey.verify_bindings(&key.primary_key).map_err(|_| NotTrusted::Stranger)?;
                return signature.verify(&subkey.key, content).map_err(NotTrusted::of);
            }
        }
        Err(NotTrusted::Stranger)
    }

    /// Verifies a document with a detached armoured signature.
    pub(crate) fn verify_document(&self, armoured: &[u8], document: &[u8]) -> Result<(), NotTrusted> {
        let unreadable = |error: pgp::errors::Error| NotTrusted::Unreadable(error.to_string());
        let (signatures, _) = DetachedSignature::from_armor_many(armoured).map_err(unreadable)?;
        let mut refused = NotTrusted::Unsigned;
        for signature in signatures {
            match self.verify(&signature.map_err(unreadable)?.signature, document) {
                Ok(()) => return Ok(()),
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }
}

fn names(signature: &Signature, key: &impl KeyDetails) -> bool {
    signature.issuer_fingerprint().contains(&&key.fingerprint())
        || signature.issuer_key_id().contains(&&key.legacy_key_id())
}

/// Parses the signature packet of a package.
pub(crate) fn signature(packet: &[u8]) -> Result<Signature, NotTrusted> {
    match PacketParser::new(packet).next() {
        Some(Ok(Packet::Signature(signature))) => Ok(signature),
        Some(Err(error)) => Err(NotTrusted::Unreadable(error.to_string())),
        Some(Ok(_)) | None => Err(NotTrusted::Unreadable("not a signature packet".to_owned())),
    }
}

/// Formats a signature like `rpm -qi`.
pub(crate) fn describe(signature: &Signature) -> String {
    let algorithms = signature.config().map(|config| format!("{:?}/{:?}", config.pub_alg, config.hash_alg));
    let time = signature.created().and_then(|time| {
        let time = OffsetDateTime::from_unix_timestamp(i64::from(time.as_secs())).ok()?;
        time.format(&time::format_description::well_known::Rfc2822).ok()
    });
    let key = signature.issuer_key_id().first().map(|id| format!("Key ID {id}"));
    let parts = [algorithms, time, key].into_iter().flatten();
    parts.collect::<Vec<_>>().join(", ")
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
            if !path.exists() {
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

fn unusable(path: &Path, error: &pgp::errors::Error) -> SignError {
    SignError::Unusable { path: path.to_owned(), reason: error.to_string() }
}

fn sign(armoured_key: &str, document: &[u8]) -> Result<Signed, pgp::errors::Error> {
    let (key, _) = SignedSecretKey::from_string(armoured_key)?;
    let may_sign = |signatures: &[Signature]| signatures.iter().any(|signature| signature.key_flags().sign());
    let subkey = key.secret_subkeys.iter().find(|subkey| may_sign(&subkey.signatures));
    let signature = match subkey {
        Some(subkey) => sign_by(&subkey.key, document)?,
        None => sign_by(&key.primary_key, document)?,
    };
    let signature = DetachedSignature::new(signature).to_armored_string(ArmorOptions::default())?;
    Ok(Signed { signature, public_key: key.to_public_key().to_armored_string(ArmorOptions::default())? })
}

/// Creates a version 4 signature, which every rpm and dnf supports.
fn sign_by(key: &impl SigningKey, document: &[u8]) -> Result<Signature, pgp::errors::Error> {
    if key.version() != KeyVersion::V4 {
        return Err(io::Error::other("clients support only signatures of version 4 keys").into());
    }
    let mut config = SignatureConfig::v4(SignatureType::Binary, key.algorithm(), key.hash_alg());
    config.hashed_subpackets = vec![
        Subpacket::regular(SubpacketData::SignatureCreationTime(Timestamp::now()))?,
        Subpacket::regular(SubpacketData::IssuerFingerprint(key.fingerprint()))?,
        Subpacket::regular(SubpacketData::IssuerKeyId(key.legacy_key_id()))?,
    ];
    config.sign(key, &Password::empty(), document)
}
