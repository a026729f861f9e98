//! Hashes and message authentication codes, in lower-case hex.

use aws_lc_rs::{constant_time, digest, hmac};
use gossamer_oci::Digest;
use md5::{Digest as _, Md5};

use super::types::{STRING, Type};
use super::{Builtin, Call, Outcome, builtin};

const TWO: &[Type] = &[STRING, STRING];

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("crypto.hmac.equal", TWO, |call| {
        Ok(equal(call.text(0)?.as_bytes(), call.text(1)?.as_bytes()).into())
    }),
    builtin("crypto.hmac.md5", TWO, hmac_md5),
    builtin("crypto.hmac.sha1", TWO, |call| code(call, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY)),
    builtin("crypto.hmac.sha256", TWO, |call| code(call, hmac::HMAC_SHA256)),
    builtin("crypto.hmac.sha512", TWO, |call| code(call, hmac::HMAC_SHA512)),
    builtin("crypto.md5", &[STRING], |call| Ok(hex::encode(Md5::digest(call.text(0)?)).into())),
    builtin("crypto.sha1", &[STRING], |call| {
        Ok(hex::encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, call.text(0)?.as_bytes())).into())
    }),
    builtin("crypto.sha256", &[STRING], |call| Ok(sha256(call.text(0)?).into())),
];

/// The size of a block of MD5, in bytes.
const BLOCK_BYTES: usize = 64;

pub(super) fn sha256(text: &str) -> String {
    Digest::sha256(text.as_bytes()).hex()
}

/// Takes a time that does not depend on where the two differ.
pub(super) fn equal(left: &[u8], right: &[u8]) -> bool {
    constant_time::verify_slices_are_equal(left, right).is_ok()
}

pub(super) fn mac(algorithm: hmac::Algorithm, key: &[u8], message: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithm, key), message.as_bytes()).as_ref().to_vec()
}

fn code(call: &Call<'_>, algorithm: hmac::Algorithm) -> Outcome {
    Ok(hex::encode(mac(algorithm, call.text(1)?.as_bytes(), call.text(0)?)).into())
}

/// By RFC 2104, because the crypto provider has no MD5.
fn hmac_md5(call: &mut Call<'_>) -> Outcome {
    let (message, key) = (call.text(0)?, call.text(1)?);
    let mut key = if key.len() > BLOCK_BYTES { Md5::digest(key).to_vec() } else { key.as_bytes().to_vec() };
    key.resize(BLOCK_BYTES, 0);
    let keyed = |pad: u8| Md5::new_with_prefix(key.iter().map(|byte| byte ^ pad).collect::<Vec<_>>());
    Ok(hex::encode(keyed(0x5c).chain_update(keyed(0x36).chain_update(message).finalize()).finalize()).into())
}
