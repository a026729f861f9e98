//! Tokens that cores issue: signed by the key of a core's certificate, and sent with the chain that leads to the mesh's
//! root.
//!
//! Any core can therefore verify another core's tokens without having fetched a key before. Signing and verifying
//! certificates are up to the caller; this module builds the text to be signed and reads the token.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::jws::{self, Refused, Unverified};
use crate::scope::Scope;

/// The tolerated difference between the clocks of cores, in seconds.
const LEEWAY_SECONDS: u64 = 30;

/// Maximum number of certificates in a chain: leaf, intermediate, and roots that signed each other in a rotation.
const CHAIN_MAX: usize = 6;

/// The purpose of a token. One kind is never accepted as the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// Sent as `Authorization: Bearer` with requests.
    Access,
    /// Exchanged for another access token.
    Refresh,
}

/// The claims of a token that a core issued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claims {
    pub iss: String,
    pub aud: String,
    /// The name of the principal.
    pub sub: String,
    pub iat: u64,
    pub nbf: u64,
    pub exp: u64,
    pub jti: String,
    pub kind: String,
    #[serde(default)]
    pub groups: Vec<String>,
    /// The stamp of the account when the token was issued, see [`crate::KnownUser::stamp`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stamp: Option<String>,
    #[serde(default)]
    pub access: Vec<Scope>,
}

// === impl Use ===

impl Use {
    /// The header `typ` (RFC 8725 section 3.11).
    fn typ(self) -> &'static str {
        match self {
            Self::Access => "gossamer-access+jwt",
            Self::Refresh => "gossamer-refresh+jwt",
        }
    }
}

/// Builds the text to be signed with ES256, with the key of the first certificate in `chain` (DER).
pub fn message(usage: Use, chain: &[impl AsRef<[u8]>], claims: &Claims) -> String {
    let x5c: Vec<String> = chain.iter().map(|der| STANDARD.encode(der)).collect();
    let header = json!({ "alg": "ES256", "typ": usage.typ(), "kid": kid(chain), "x5c": x5c });
    let claims = serde_json::to_vec(claims).unwrap_or_default(); // texts and numbers always serialise
    format!("{}.{}", URL_SAFE_NO_PAD.encode(header.to_string()), URL_SAFE_NO_PAD.encode(claims))
}

/// Builds the token from its message and the signature, which is two numbers of 32 bytes (RFC 7518 section 3.4).
pub fn signed(message: &str, signature: &[u8; 64]) -> String {
    format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// Whether the token claims to be issued by a core. Tokens of other issuers have other types.
pub fn is_ours(token: &Unverified<'_>) -> bool {
    token.header("typ").is_some_and(|typ| [Use::Access, Use::Refresh].iter().any(|usage| usage.typ() == typ))
}

/// Returns the token's certificate chain, leaf first, unverified.
pub fn chain(token: &Unverified<'_>) -> Result<Vec<Vec<u8>>, Refused> {
    let chain = token.x5c().ok_or(Refused::Header("x5c"))?;
    let plausible = (1..=CHAIN_MAX).contains(&chain.len()) && token.header("kid") == Some(&kid(&chain));
    if plausible { Ok(chain) } else { Err(Refused::Key) }
}

/// Returns the token's claims if it is for `usage`, from `issuer`, for `audience`, valid at `now` (in seconds since
/// 1970), and signed by `point`. This is the uncompressed P-256 key of a core whose chain the caller has verified.
pub fn verify(
    token: Unverified<'_>,
    (usage, point): (Use, &[u8]),
    issuer: &str,
    audience: &str,
    now: u64,
) -> Result<Claims, Refused> {
    if token.header("typ") != Some(usage.typ()) {
        return Err(Refused::Header("typ"));
    }
    if token.algorithm()? != Algorithm::ES256 {
        return Err(Refused::Algorithm);
    }
    let claims = token.verify(&DecodingKey::from_ec_der(point), Algorithm::ES256)?;
    jws::check_times(&claims, now, LEEWAY_SECONDS)?;
    let claims: Claims =
        serde_json::from_value(Value::Object(claims)).map_err(|_| Refused::Claim("access"))?;
    if claims.iss != issuer {
        return Err(Refused::Issuer);
    }
    if claims.aud != audience {
        return Err(Refused::Audience);
    }
    Ok(claims)
}

/// Derives the key ID from the certificate.
fn kid(chain: &[impl AsRef<[u8]>]) -> String {
    let leaf = chain.first().map(AsRef::as_ref).unwrap_or_default();
    gossamer_oci::Digest::sha256(leaf).to_string()
}

#[cfg(test)]
mod tests;
