//! Keys, and the signatures that are made and checked with them.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair, KeyPairComponents, PublicKeyComponents};
use aws_lc_rs::signature::{self as lc, EcdsaVerificationAlgorithm, Ed25519KeyPair, UnparsedPublicKey};
use aws_lc_rs::{digest, hmac};
use num_bigint::BigUint;

use super::{Budget, OrUndefined, Outcome, Stop, hashes, require};

pub(super) mod der;
pub(super) mod encoded;
pub(super) mod jwk;
pub(super) mod pem;
mod pss;

/// What checking one signature costs of the budget: about 500 fit into one evaluation.
const SIGNATURE_STEPS: usize = 1 << 20;

#[derive(Clone, PartialEq)]
pub(super) enum Key {
    Secret(Vec<u8>),
    /// The private numbers are `d`, `p`, `q`, `dp`, `dq` and `qi`.
    Rsa {
        n: BigUint,
        e: BigUint,
        private: Option<Box<[BigUint; 6]>>,
    },
    /// The point is `04 x y`.
    Ecdsa {
        curve: Curve,
        point: Vec<u8>,
        private: Option<Vec<u8>>,
    },
    Ed25519 {
        public: Vec<u8>,
        seed: Option<Vec<u8>>,
    },
    /// Of a kind that signs no tokens.
    Other,
}

/// A key with what a JWK says about it, or with empty texts.
pub(super) struct Named {
    pub(super) key: Key,
    pub(super) id: String,
    pub(super) algorithm: String,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Clone, Copy)]
pub(super) enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Clone, Copy)]
pub(super) enum Algorithm {
    Hmac(Hash),
    Pkcs1(Hash),
    Pss(Hash),
    Ecdsa(Hash),
    Ed25519,
}

/// Whether one of the keys has made the signature.
pub(super) fn verify(
    budget: &mut Budget,
    keys: &[&Key],
    algorithm: Algorithm,
    message: &str,
    signature: &[u8],
) -> Outcome<bool> {
    for key in keys {
        budget.steps(1, message.len() + if let Key::Secret(_) = key { 0 } else { SIGNATURE_STEPS })?;
        let verified = match (algorithm, key) {
            (Algorithm::Hmac(hash), Key::Secret(secret)) => {
                hashes::equal(&hashes::mac(hash.hmac(), secret, message), signature)
            }
            (Algorithm::Pkcs1(hash), Key::Rsa { n, e, .. }) if is_usable(n, e)? => {
                verify_pkcs1(n, e, hash, message, signature)?
            }
            (Algorithm::Pss(hash), Key::Rsa { n, e, .. }) if is_usable(n, e)? => {
                pss::verify(n, e, hash.digest(), message, signature)
            }
            (Algorithm::Ecdsa(hash), Key::Ecdsa { curve, point, .. }) => {
                let (r, s) = signature.split_at(signature.len() / 2);
                UnparsedPublicKey::new(curve.verification(hash), point)
                    .verify(message.as_bytes(), &der::integers([r, s]))
                    .is_ok()
            }
            (Algorithm::Ed25519, Key::Ed25519 { public, .. }) => {
                UnparsedPublicKey::new(&lc::ED25519, public).verify(message.as_bytes(), signature).is_ok()
            }
            _ => false,
        };
        if verified {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether Go would use the RSA key.
fn is_usable(n: &BigUint, e: &BigUint) -> Outcome<bool> {
    if n.bits() > 8192 {
        return Err(Stop::Unsupported("an RSA key of more than 8192 bits"));
    }
    Ok(n.bits() >= 1024 && n.bit(0) && e.bit(0) && (2..32).contains(&e.bits()))
}

fn verify_pkcs1(n: &BigUint, e: &BigUint, hash: Hash, message: &str, signature: &[u8]) -> Outcome<bool> {
    let parameters = match hash {
        Hash::Sha256 => &lc::RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
        Hash::Sha384 if n.bits() < 2048 => {
            return Err(Stop::Unsupported("RS384 with a key of less than 2048 bits"));
        }
        Hash::Sha384 => &lc::RSA_PKCS1_2048_8192_SHA384,
        Hash::Sha512 => &lc::RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
    };
    Ok(PublicKeyComponents { n: n.to_bytes_be(), e: e.to_bytes_be() }
        .verify(parameters, message.as_bytes(), signature)
        .is_ok())
}

/// Only the algorithms whose signatures are the same every time.
pub(super) fn sign(budget: &mut Budget, key: &Key, algorithm: Algorithm, message: &str) -> Outcome<Vec<u8>> {
    match (algorithm, key) {
        (Algorithm::Hmac(hash), Key::Secret(secret)) => Ok(hashes::mac(hash.hmac(), secret, message)),
        (Algorithm::Ed25519, Key::Ed25519 { seed: Some(seed), .. }) => {
            budget.steps(1, SIGNATURE_STEPS)?;
            Ok(Ed25519KeyPair::from_seed_unchecked(seed)
                .or_undefined()?
                .sign(message.as_bytes())
                .as_ref()
                .to_vec())
        }
        (Algorithm::Pkcs1(hash), Key::Rsa { n, e, private: Some(private) }) => {
            budget.steps(16, SIGNATURE_STEPS)?;
            let [d, p, q, d_p, d_q, q_inverse] = private.each_ref().map(BigUint::to_bytes_be);
            let public_key = PublicKeyComponents { n: n.to_bytes_be(), e: e.to_bytes_be() };
            let pair = KeyPair::from_components(&KeyPairComponents {
                public_key,
                d,
                p,
                q,
                dP: d_p,
                dQ: d_q,
                qInv: q_inverse,
            });
            let pair = pair.map_err(|_| {
                Stop::Unsupported("an RSA key that is incomplete, or has less than 2048 bits")
            })?;
            let padding = match hash {
                Hash::Sha256 => &lc::RSA_PKCS1_SHA256,
                Hash::Sha384 => &lc::RSA_PKCS1_SHA384,
                Hash::Sha512 => &lc::RSA_PKCS1_SHA512,
            };
            let mut signature = vec![0; pair.public_modulus_len()];
            // This padding takes nothing from the generator.
            pair.sign(padding, &SystemRandom::new(), message.as_bytes(), &mut signature).or_undefined()?;
            Ok(signature)
        }
        (Algorithm::Pss(_), Key::Rsa { private: Some(_), .. })
        | (Algorithm::Ecdsa(_), Key::Ecdsa { private: Some(_), .. }) => {
            Err(Stop::Unsupported("the PS and ES algorithms, whose signatures are random"))
        }
        _ => Err(Stop::Undefined),
    }
}

// === impl Key ===

impl Key {
    /// Undefined unless the point is on the curve.
    fn ecdsa(curve: Curve, point: Vec<u8>, private: Option<Vec<u8>>) -> Outcome<Self> {
        require(point.len() == 1 + 2 * curve.bytes() && point.first() == Some(&4))?;
        lc::ParsedPublicKey::new(curve.verification(Hash::Sha256), &point).or_undefined()?;
        Ok(Self::Ecdsa { curve, point, private })
    }

    pub(super) fn is_private(&self) -> bool {
        matches!(
            self,
            Self::Rsa { private: Some(_), .. }
                | Self::Ecdsa { private: Some(_), .. }
                | Self::Ed25519 { seed: Some(_), .. }
        )
    }

    /// Whether an ECDSA signature has the length that the curve gives it.
    pub(super) fn fits_signature(&self, signature: &[u8]) -> bool {
        if let Self::Ecdsa { curve, .. } = self { signature.len() == 2 * curve.bytes() } else { true }
    }

    pub(super) fn public(mut self) -> Self {
        match &mut self {
            Self::Rsa { private, .. } => *private = None,
            Self::Ecdsa { private, .. } | Self::Ed25519 { seed: private, .. } => *private = None,
            Self::Secret(_) | Self::Other => {}
        }
        self
    }
}

impl From<Key> for Named {
    fn from(key: Key) -> Self {
        Self { key, id: String::new(), algorithm: String::new() }
    }
}

// === impl Curve ===

impl Curve {
    const ALL: [Self; 3] = [Self::P256, Self::P384, Self::P521];

    fn name(self) -> &'static str {
        match self {
            Self::P256 => "P-256",
            Self::P384 => "P-384",
            Self::P521 => "P-521",
        }
    }

    /// The size of a coordinate.
    pub(super) fn bytes(self) -> usize {
        match self {
            Self::P256 => 32,
            Self::P384 => 48,
            Self::P521 => 66,
        }
    }

    fn verification(self, hash: Hash) -> &'static EcdsaVerificationAlgorithm {
        match (self, hash) {
            (Self::P256, Hash::Sha256) => &lc::ECDSA_P256_SHA256_ASN1,
            (Self::P256, Hash::Sha384) => &lc::ECDSA_P256_SHA384_ASN1,
            (Self::P256, Hash::Sha512) => &lc::ECDSA_P256_SHA512_ASN1,
            (Self::P384, Hash::Sha256) => &lc::ECDSA_P384_SHA256_ASN1,
            (Self::P384, Hash::Sha384) => &lc::ECDSA_P384_SHA384_ASN1,
            (Self::P384, Hash::Sha512) => &lc::ECDSA_P384_SHA512_ASN1,
            (Self::P521, Hash::Sha256) => &lc::ECDSA_P521_SHA256_ASN1,
            (Self::P521, Hash::Sha384) => &lc::ECDSA_P521_SHA384_ASN1,
            (Self::P521, Hash::Sha512) => &lc::ECDSA_P521_SHA512_ASN1,
        }
    }
}

// === impl Hash ===

impl Hash {
    fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha384 => hmac::HMAC_SHA384,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn digest(self) -> &'static digest::Algorithm {
        self.hmac().digest_algorithm()
    }
}

// === impl Algorithm ===

impl Algorithm {
    /// By its name in RFC 7518.
    pub(super) fn named(name: &str) -> Option<Self> {
        let (family, hash) = match name.split_at_checked(2)? {
            ("Ed", "DSA") => return Some(Self::Ed25519),
            (family, "256") => (family, Hash::Sha256),
            (family, "384") => (family, Hash::Sha384),
            (family, "512") => (family, Hash::Sha512),
            _ => return None,
        };
        let families = [
            ("HS", Self::Hmac(hash)),
            ("RS", Self::Pkcs1(hash)),
            ("PS", Self::Pss(hash)),
            ("ES", Self::Ecdsa(hash)),
        ];
        families.into_iter().find(|(known, _)| *known == family).map(|(_, algorithm)| algorithm)
    }

    /// A token with an unknown algorithm is not verified. But OPA's library has further names for the known ones.
    pub(super) fn unknown(name: &str) -> Outcome<()> {
        let internal =
            ["HMAC_WITH_", "RSA_PKCS1v15_WITH_", "RSA_PSS_WITH_", "ECDSA_WITH_", "EDDSA", "Ed25519"];
        if internal.iter().any(|prefix| name.starts_with(prefix)) {
            Err(Stop::Unsupported("names of algorithms beyond those of RFC 7518 and EdDSA"))
        } else {
            Ok(())
        }
    }
}
