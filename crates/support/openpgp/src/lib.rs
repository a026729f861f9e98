#![doc = include_str!("../README.md")]

mod secret_keys;
mod signing_keys;

use std::io::{self, Read};

use pgp::composed::{Deserializable as _, DetachedSignature, SignedPublicKey};
use pgp::crypto::hash::HashAlgorithm;
use pgp::packet::{Packet, PacketParser, SignatureType, SignatureVersion};
use pgp::ser::Serialize as _;
use pgp::types::{KeyDetails, PublicParams, VerifyingKey};
use time::OffsetDateTime;

pub use pgp::packet::Signature;
pub use secret_keys::SecretKeys;
pub use signing_keys::{SigningKeyError, SigningKeys};

/// How an armoured public key begins. A file may contain several.
const PUBLIC_KEY: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";

/// Trusted keys.
#[derive(Clone, Debug)]
pub struct Keyring(Vec<SignedPublicKey>);

/// The text contains no usable armoured key.
#[derive(Debug, thiserror::Error)]
pub enum InvalidKey {
    #[error("no armoured public key")]
    None,
    #[error("not a valid key: {0}")]
    Unreadable(#[from] pgp::errors::Error),
}

/// Why a signature is not trusted.
#[derive(Debug, thiserror::Error)]
pub enum NotTrusted {
    #[error("not signed")]
    Unsigned,
    #[error("invalid signature: {0}")]
    Unreadable(String),
    #[error("signed with a key that is not the repository's")]
    Stranger,
    #[error("signed with MD5, which can be forged")]
    Weak,
    #[error(
        "signed with an algorithm that is not supported, such as ML-DSA; sign with RSA, ECDSA or EdDSA too"
    )]
    Unsupported,
    #[error("the signature does not match the content")]
    Wrong,
    /// The signature may be valid.
    #[error("the content was cut off during verification")]
    Interrupted(#[source] io::Error),
}

/// The signature of a document and the key that verifies it, both armoured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    pub signature: String,
    pub public_key: String,
}

// === impl Signed ===

impl Signed {
    /// The first signature without its armour.
    pub fn packet(&self) -> Result<Vec<u8>, pgp::errors::Error> {
        DetachedSignature::from_string(&self.signature)?.0.to_bytes()
    }

    /// Each signature without its armour.
    pub fn packets(&self) -> Result<Vec<Vec<u8>>, pgp::errors::Error> {
        DetachedSignature::from_string_many(&self.signature)?
            .0
            .map(|signature| signature?.to_bytes())
            .collect()
    }

    /// Whether the same keys have made `others`.
    pub fn has_issuers_of(&self, others: &[Signature]) -> bool {
        let own = signatures(self.signature.as_bytes());
        own.iter().map(Signature::issuer_key_id).eq(others.iter().map(Signature::issuer_key_id))
    }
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
    pub fn parse(text: &str) -> Result<Self, InvalidKey> {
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

    /// Reads a file of keys, armoured or not.
    pub fn read(content: &[u8]) -> Result<Self, InvalidKey> {
        if let Ok(text) = std::str::from_utf8(content) {
            return Self::parse(text);
        }
        let keys: Vec<_> = SignedPublicKey::from_bytes_many(content)?.collect::<Result<_, _>>()?;
        if keys.is_empty() { Err(InvalidKey::None) } else { Ok(Self(keys)) }
    }

    /// Verifies `content` with the key that the signature names. The key's expiry date is ignored, as in rpm: packages
    /// outlive the keys that signed them.
    pub fn verify(&self, signature: &Signature, content: impl Read) -> Result<(), NotTrusted> {
        if signature.hash_alg() == Some(HashAlgorithm::Md5) {
            return Err(NotTrusted::Weak);
        }
        for key in &self.0 {
            if names(signature, &key.primary_key) {
                return verify_with(&key.primary_key, signature, content);
            }
            let subkey = key.public_subkeys.iter().find(|subkey| names(signature, &subkey.key));
            if let Some(subkey) = subkey {
                subkey.verify_bindings(&key.primary_key).map_err(|_| NotTrusted::Stranger)?;
                return verify_with(&subkey.key, signature, content);
            }
        }
        Err(NotTrusted::Stranger)
    }

    /// Verifies a document with a detached armoured signature.
    pub fn verify_document(&self, armoured: &[u8], document: &[u8]) -> Result<(), NotTrusted> {
        let unreadable = |error: pgp::errors::Error| NotTrusted::Unreadable(error.to_string());
        let (signatures, _) = DetachedSignature::from_armor_many(armoured).map_err(unreadable)?;
        let signatures: Vec<_> = signatures.collect::<Result<_, _>>().map_err(unreadable)?;
        self.verify_any(signatures.into_iter().map(|it| Ok(it.signature)), document).map(drop)
    }

    /// The first of several signatures that one of the keys has made of `content`. Publishers sign twice while they
    /// change their key.
    pub fn verify_any(
        &self,
        signatures: impl IntoIterator<Item = Result<Signature, NotTrusted>>,
        content: &[u8],
    ) -> Result<Signature, NotTrusted> {
        let mut refused = NotTrusted::Unsigned;
        for signature in signatures {
            match signature.and_then(|signature| self.verify(&signature, content).map(|()| signature)) {
                Ok(signature) => return Ok(signature),
                Err(NotTrusted::Stranger) if !matches!(refused, NotTrusted::Unsigned) => {}
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }
}

fn verify_with(key: &impl VerifyingKey, signature: &Signature, content: impl Read) -> Result<(), NotTrusted> {
    if matches!(key.public_params(), PublicParams::Unknown { .. }) {
        return Err(NotTrusted::Unsupported);
    }
    signature.verify(key, content).map_err(NotTrusted::of)
}

fn names(signature: &Signature, key: &impl KeyDetails) -> bool {
    signature.issuer_fingerprint().contains(&&key.fingerprint())
        || signature.issuer_key_id().contains(&&key.legacy_key_id())
}

/// Parses a signature packet.
pub fn signature(packet: &[u8]) -> Result<Signature, NotTrusted> {
    match PacketParser::new(packet).next() {
        Some(Ok(Packet::Signature(signature))) => Ok(signature),
        Some(Err(error)) => Err(NotTrusted::Unreadable(error.to_string())),
        Some(Ok(_)) | None => Err(NotTrusted::Unreadable("not a signature packet".to_owned())),
    }
}

/// Whether a signature was made for other content, by the 16 bits of the hash that it shows. It needs no key, and so
/// detects only accidents.
pub fn is_stale(signature: &Signature, content: &[u8]) -> bool {
    let differs = || {
        let config = signature.config().filter(|config| {
            config.typ() == SignatureType::Binary && config.version() == SignatureVersion::V4
        })?;
        let mut hasher = config.hash_alg.new_hasher().ok()?;
        hasher.update(content);
        let length = config.hash_signature_data(&mut hasher).ok()?;
        hasher.update(&config.trailer(length).ok()?);
        Some(!hasher.finalize().starts_with(&signature.signed_hash_value()?))
    };
    differs().unwrap_or(false)
}

/// Formats a signature like `rpm -qi`.
pub fn describe(signature: &Signature) -> String {
    let algorithms = signature.config().map(|config| format!("{:?}/{:?}", config.pub_alg, config.hash_alg));
    let time = signature.created().and_then(|time| {
        let time = OffsetDateTime::from_unix_timestamp(i64::from(time.as_secs())).ok()?;
        time.format(&time::format_description::well_known::Rfc2822).ok()
    });
    let key = signature.issuer_key_id().first().map(|id| format!("Key ID {id}"));
    let parts = [algorithms, time, key].into_iter().flatten();
    parts.collect::<Vec<_>>().join(", ")
}

/// Signs a document with each valid one of these armoured secret keys, which have no passphrase.
pub fn sign(armoured_key: &str, document: &[u8]) -> Result<Signed, pgp::errors::Error> {
    let now = OffsetDateTime::now_utc();
    SecretKeys::parse(armoured_key, now)?.sign(document, now)
}

/// The text with a cleartext signature around it, which covers neither blanks at the ends of lines nor the last line break.
pub fn sign_cleartext(armoured_key: &str, text: &str) -> Result<String, pgp::errors::Error> {
    let now = OffsetDateTime::now_utc();
    SecretKeys::parse(armoured_key, now)?.sign_cleartext(text, now)
}

/// Those of an armoured block that can be read.
pub fn signatures(armoured: &[u8]) -> Vec<Signature> {
    let Ok((all, _)) = DetachedSignature::from_armor_many(armoured) else { return Vec::new() };
    all.map_while(Result::ok).map(|detached| detached.signature).collect()
}
