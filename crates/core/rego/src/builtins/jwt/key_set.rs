//! Reads the keys with which a token may be verified, in each form that OPA takes.

use crate::builtins::keys::{Algorithm, Named, der, encoded, jwk, pem};
use crate::builtins::{Budget, Outcome, Stop, require, x509};

/// A certificate or a public key in PEM, a JWK, or a set of JWKs. Keys for encryption are left out.
pub(super) fn parse(budget: &mut Budget, text: &str) -> Outcome<Vec<Named>> {
    let Some((block, rest)) = pem::first(text) else {
        let mut keys = jwk::parse(budget, text)?;
        keys.retain(|named| named.algorithm.is_empty() || Algorithm::named(&named.algorithm).is_some());
        return Ok(keys);
    };
    require(rest.is_empty())?;
    let key = match block.label {
        "CERTIFICATE" => x509::public_key(&block.bytes)?,
        "PUBLIC KEY" => encoded::public(der::only(&block.bytes)?)?,
        _ => return Err(Stop::Undefined),
    };
    Ok(vec![key.into()])
}
