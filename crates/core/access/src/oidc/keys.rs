//! The keys that an issuer publishes (RFC 7517): those that can verify, each with the algorithms that it may be used
//! with.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::Value;

use crate::jws;

/// Maximum number of keys of one issuer; further ones are ignored.
const KEYS_MAX: usize = 64;

/// The keys of one issuer.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    keys: Vec<Key>,
}

#[derive(Clone, Debug)]
struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    key: DecodingKey,
}

// === impl Keys ===

impl Keys {
    /// Parses a JWK set. Keys for other purposes, of unknown kinds and symmetric ones are left out. Returns `None` if
    /// it is not a set.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let set: Value = serde_json::from_str(&gossamer_disk::text::lossy(json)).ok()?;
        let keys = set.get("keys")?.as_array()?;
        Some(Self { keys: keys.iter().take(KEYS_MAX).filter_map(Key::parse).collect() })
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether there is a key with this ID. A token without a key ID may be signed with any key.
    pub(super) fn have(&self, id: Option<&str>) -> bool {
        id.is_none() || self.keys.iter().any(|key| key.id.as_deref() == id)
    }

    /// Returns the keys for `algorithm` that have this ID, or all of them if `id` is `None`.
    pub(super) fn find(&self, id: Option<&str>, algorithm: Algorithm) -> Vec<&DecodingKey> {
        let fits =
            |key: &&Key| (id.is_none() || key.id.as_deref() == id) && key.algorithms.contains(&algorithm);
        self.keys.iter().filter(fits).map(|key| &key.key).collect()
    }
}

// === impl Key ===

impl Key {
    fn parse(value: &Value) -> Option<Self> {
        let stated = value.get("alg").and_then(Value::as_str);
        let jwk: Jwk = serde_json::from_value(canonical(value.clone())?).ok()?;
        if !matches!(jwk.common.public_key_use, None | Some(PublicKeyUse::Signature)) {
            return None;
        }
        let mut algorithms = algorithms(&jwk.algorithm);
        if let Some(stated) = stated {
            let stated = jws::algorithm(stated)?;
            algorithms.retain(|algorithm| *algorithm == stated);
        }
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        (!algorithms.is_empty()).then_some(Self { id: jwk.common.key_id, algorithms, key })
    }
}

/// Writes the numbers of a key as RFC 7518 requires. Real issuers also publish them with `=`, in the standard alphabet
/// of base64, with a zero byte for the sign, or without the leading zeros of a coordinate.
fn canonical(mut key: Value) -> Option<Value> {
    let width = match key.get("crv").and_then(Value::as_str) {
        Some("P-256") => Some(32),
        Some("P-384") => Some(48),
        Some(_) => None, // a string of bytes, not a number
        None => Some(0),
    };
    for name in ["n", "e", "x", "y"] {
        let Some(Value::String(text)) = key.get_mut(name) else { continue };
        let plain = text.trim_end_matches('=').replace('+', "-").replace('/', "_");
        let mut bytes = URL_SAFE_NO_PAD.decode(plain).ok()?;
        if let Some(width) = width {
            let digits: Vec<u8> = bytes.into_iter().skip_while(|byte| *byte == 0).collect();
            bytes = [vec![0; usize::saturating_sub(width, digits.len())], digits].concat();
        }
        *text = URL_SAFE_NO_PAD.encode(bytes);
    }
    Some(key)
}

/// The algorithms that a key of this kind may be used with, so that a token cannot choose another one.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "kinds and curves that were added to the library later verify nothing"
)]
fn algorithms(parameters: &AlgorithmParameters) -> Vec<Algorithm> {
    match parameters {
        AlgorithmParameters::RSA(_) => vec![
            Algorithm::RS256,
            Algorithm::RS384,
            Algorithm::RS512,
            Algorithm::PS256,
            Algorithm::PS384,
            Algorithm::PS512,
        ],
        AlgorithmParameters::EllipticCurve(curve) => match curve.curve {
            EllipticCurve::P256 => vec![Algorithm::ES256],
            EllipticCurve::P384 => vec![Algorithm::ES384],
            _ => Vec::new(),
        },
        AlgorithmParameters::OctetKeyPair(pair) => match pair.curve {
            EllipticCurve::Ed25519 => vec![Algorithm::EdDSA],
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}
