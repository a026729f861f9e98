//! The public keys that the operator trusts.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use aws_lc_rs::signature::{self, ParsedPublicKey, VerificationAlgorithm};
use ed25519_dalek::{Digest as _, Sha512, Signature, VerifyingKey};
use gossamer_server_access::access::AuthzError;

/// cosign hashes with SHA-256 in its older format, and with the curve's own hash in bundles.
const ALGORITHMS: [&dyn VerificationAlgorithm; 7] = [
    &signature::ECDSA_P256_SHA256_ASN1,
    &signature::ECDSA_P384_SHA256_ASN1,
    &signature::ECDSA_P384_SHA384_ASN1,
    &signature::ECDSA_P521_SHA256_ASN1,
    &signature::ECDSA_P521_SHA512_ASN1,
    &signature::RSA_PKCS1_2048_8192_SHA256,
    &signature::ED25519,
];

/// Keys by their name. A name has several while one replaces another.
#[derive(Default)]
pub(crate) struct Keys(BTreeMap<String, Vec<Key>>);

/// A key with one of its algorithms.
enum Key {
    Plain(ParsedPublicKey),
    /// Ed25519ph, which cosign uses in bundles.
    Prehashed(VerifyingKey),
}

impl Key {
    fn parse(der: &[u8]) -> Vec<Self> {
        let parse = |algorithm| ParsedPublicKey::new(algorithm, der).ok().map(Self::Plain);
        // The point ends the encoding (RFC 8410).
        let point = der.last_chunk().filter(|_| ParsedPublicKey::new(&signature::ED25519, der).is_ok());
        let prehashed = point.and_then(|point| VerifyingKey::from_bytes(point).ok()).map(Self::Prehashed);
        ALGORITHMS.into_iter().filter_map(parse).chain(prehashed).collect()
    }

    fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Plain(key) => key.verify_sig(message, signature).is_ok(),
            Self::Prehashed(key) => Signature::from_slice(signature)
                .and_then(|signature| {
                    key.verify_prehashed_strict(Sha512::new_with_prefix(message), None, &signature)
                })
                .is_ok(),
        }
    }
}

impl Keys {
    pub(super) fn read(files: &BTreeMap<String, PathBuf>) -> Result<Self, AuthzError> {
        let mut keys = Self::default();
        for (name, path) in files {
            gossamer_disk::text::read(path)
                .and_then(|text| keys.add(name, &text).map_err(io::Error::other))
                .map_err(|source| AuthzError::Read { path: path.clone(), source })?;
        }
        Ok(keys)
    }

    pub(crate) fn add(&mut self, name: &str, text: &str) -> Result<(), String> {
        let advice = "`cosign public-key --key KEY` prints what is needed";
        let blocks = pem::parse_many(text).map_err(|error| format!("it is not PEM ({error}); {advice}"))?;
        // The parser passes over a block without a beginning or an end.
        if blocks.is_empty()
            || ["-----BEGIN ", "-----END "].iter().any(|mark| text.matches(mark).count() != blocks.len())
        {
            return Err(format!("a PUBLIC KEY in PEM is missing or cut off; {advice}"));
        }
        for block in blocks {
            if block.tag() != "PUBLIC KEY" {
                return Err(format!("it has {:?} in place of a PUBLIC KEY; {advice}", block.tag()));
            }
            let parsed = Key::parse(block.contents());
            let rsa = aws_lc_rs::rsa::PublicKey::from_der(block.contents());
            if parsed.is_empty() || rsa.is_ok_and(|rsa| !is_strong(rsa.as_ref())) {
                return Err(
                    "a key must be ECDSA on P-256, P-384 or P-521, Ed25519, or RSA of 2048 to 8192 bits"
                        .to_owned(),
                );
            }
            self.0.entry(name.to_owned()).or_default().extend(parsed);
        }
        Ok(())
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The names of the keys that have made any of the signatures.
    pub(super) fn signers(&self, message: &[u8], signatures: &[Vec<u8>]) -> Vec<&str> {
        let has_signed = |key: &Key| signatures.iter().any(|one| key.has_signed(message, one));
        self.0.iter().filter(|(_, keys)| keys.iter().any(has_signed)).map(|(name, _)| name.as_str()).collect()
    }
}

/// A key of another length is parsed, and then verifies nothing.
fn is_strong(rsa: &[u8]) -> bool {
    signature::RsaParameters::public_modulus_len(rsa).is_ok_and(|bits| (2048..=8192).contains(&bits))
}
