//! Strict parser for JSON web signatures in compact form (RFC 7515, RFC 8725). It does not trust their contents.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::{Map, Value};

use crate::strict;

/// Maximum length of a token. The mesh's own tokens, which include certificate chains, have about 3 KiB.
pub const TOKEN_BYTES_MAX: usize = 16 << 10;

/// Header fields that name a key or change what is signed. Keys come from where the configuration says, never from the
/// token. The exception is `x5c` in a core's own tokens, which leads to the mesh's root.
const FOREIGN: [&str; 7] = ["jwk", "jku", "x5u", "crit", "b64", "zip", "enc"];

/// Why a token is refused. For logs and metrics; the sender is not told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error("it is not a signed token")]
    Malformed,
    #[error("its header contains {0}")]
    Header(&'static str),
    #[error("its algorithm is not accepted")]
    Algorithm,
    #[error("its issuer is not trusted")]
    Issuer,
    #[error("it is for another audience")]
    Audience,
    #[error("its key is unknown")]
    Key,
    #[error("its signature is wrong")]
    Signature,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    Early,
    #[error("its claim {0} is missing or malformed")]
    Claim(&'static str),
    #[error("the keys of its issuer are not available")]
    NoKeys,
    #[error("the login that it was issued for is no longer valid")]
    Revoked,
}

/// A token whose signature has not been verified.
#[derive(Clone, Debug)]
pub struct Unverified<'a> {
    header: Map<String, Value>,
    claims: Map<String, Value>,
    message: &'a str,
    signature: &'a str,
}

// === impl Refused ===

impl Refused {
    /// One word for the reason, as a label for metrics.
    pub fn word(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Header(_) => "header",
            Self::Algorithm => "algorithm",
            Self::Issuer => "issuer",
            Self::Audience => "audience",
            Self::Key => "key",
            Self::Signature => "signature",
            Self::Expired => "expired",
            Self::Early => "early",
            Self::Claim(_) => "claim",
            Self::NoKeys => "no_keys",
            Self::Revoked => "revoked",
        }
    }
}

// === impl Unverified ===

impl<'a> Unverified<'a> {
    /// Splits `token` into three parts in base64url. The header and the claims must be objects without repeated names.
    pub fn parse(token: &'a str) -> Result<Self, Refused> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Refused::Malformed);
        }
        let (message, signature) = token.rsplit_once('.').ok_or(Refused::Malformed)?;
        let (header, claims) = message.split_once('.').ok_or(Refused::Malformed)?;
        if claims.contains('.') || signature.is_empty() {
            return Err(Refused::Malformed);
        }
        let (header, claims) = (object(header)?, object(claims)?);
        for foreign in FOREIGN {
            if header.contains_key(foreign) {
                return Err(Refused::Header(foreign));
            }
        }
        Ok(Self { header, claims, message, signature })
    }

    /// The algorithm, if it is an asymmetric one that is supported here.
    pub fn algorithm(&self) -> Result<Algorithm, Refused> {
        let name = self.header.get("alg").and_then(Value::as_str).ok_or(Refused::Algorithm)?;
        algorithm(name).ok_or(Refused::Algorithm)
    }

    /// A header field that is a text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.header.get(name).and_then(Value::as_str)
    }

    /// The chain in `x5c`: standard base64 of DER, leaf first (RFC 7515 section 4.1.6).
    pub fn x5c(&self) -> Option<Vec<Vec<u8>>> {
        let chain = self.header.get("x5c")?.as_array()?;
        let decode = |text: &Value| base64::engine::general_purpose::STANDARD.decode(text.as_str()?).ok();
        chain.iter().map(decode).collect()
    }

    /// Whether the header has this field, whatever its type.
    pub(crate) fn has_header(&self, name: &str) -> bool {
        self.header.contains_key(name)
    }

    /// The claims, which cannot be trusted before [`verify`](Self::verify) succeeds.
    pub fn claims(&self) -> &Map<String, Value> {
        &self.claims
    }

    /// Returns the claims if the signature was made by `key` with `algorithm`, which the caller has chosen.
    pub fn verify(self, key: &DecodingKey, algorithm: Algorithm) -> Result<Map<String, Value>, Refused> {
        let signed = jsonwebtoken::crypto::verify(self.signature, self.message.as_bytes(), key, algorithm);
        if signed.unwrap_or(false) { Ok(self.claims) } else { Err(Refused::Signature) }
    }
}

/// The asymmetric algorithm with this name (RFC 7518 section 3.1).
pub(crate) fn algorithm(name: &str) -> Option<Algorithm> {
    match name {
        "RS256" => Some(Algorithm::RS256),
        "RS384" => Some(Algorithm::RS384),
        "RS512" => Some(Algorithm::RS512),
        "PS256" => Some(Algorithm::PS256),
        "PS384" => Some(Algorithm::PS384),
        "PS512" => Some(Algorithm::PS512),
        "ES256" => Some(Algorithm::ES256),
        "ES384" => Some(Algorithm::ES384),
        "EdDSA" => Some(Algorithm::EdDSA),
        _ => None,
    }
}

fn object(part: &str) -> Result<Map<String, Value>, Refused> {
    let json = URL_SAFE_NO_PAD.decode(part).map_err(|_| Refused::Malformed)?;
    strict::object(&json).ok_or(Refused::Malformed)
}

// === claims ===

/// Checks `exp` and `nbf` against `now`, all in seconds since 1970. `exp` is required (RFC 7519 section 4.1).
pub(crate) fn check_times(claims: &Map<String, Value>, now: u64, leeway: u64) -> Result<u64, Refused> {
    let expires = seconds(claims, "exp")?.ok_or(Refused::Claim("exp"))?;
    if now >= expires.saturating_add(leeway) {
        return Err(Refused::Expired);
    }
    for claim in ["nbf", "iat"] {
        if seconds(claims, claim)?.is_some_and(|begins| begins > now.saturating_add(leeway)) {
            return Err(Refused::Early);
        }
    }
    Ok(expires)
}

/// A numeric date. Some issuers write fractions of seconds.
fn seconds(claims: &Map<String, Value>, claim: &'static str) -> Result<Option<u64>, Refused> {
    let Some(value) = claims.get(claim) else { return Ok(None) };
    let whole = value.as_u64().or_else(|| {
        let float = value.as_f64().filter(|seconds| (0.0..1e15).contains(seconds))?;
        format!("{float:.0}").parse().ok()
    });
    whole.map(Some).ok_or(Refused::Claim(claim))
}

/// Whether `aud`, a text or a list of texts, names one of `audiences`.
pub fn check_audience(claims: &Map<String, Value>, audiences: &[String]) -> Result<(), Refused> {
    let is_ours =
        |value: &Value| value.as_str().is_some_and(|text| audiences.iter().any(|ours| ours == text));
    let meant = match claims.get("aud") {
        Some(Value::Array(values)) => values.iter().any(is_ours),
        Some(value) => is_ours(value),
        None => return Err(Refused::Claim("aud")),
    };
    if meant { Ok(()) } else { Err(Refused::Audience) }
}

#[cfg(test)]
mod tests;
