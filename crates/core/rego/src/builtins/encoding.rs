//! Base64 and hexadecimal.

use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD, URL_SAFE, URL_SAFE_NO_PAD};
use base64::{Engine as _, alphabet};
use regorus::Value;

use super::types::STRING;
use super::values::utf8;
use super::{Builtin, Call, OrUndefined, Outcome, builtin, require, validity};

pub(super) const BUILTINS: &[Builtin] = &[
    builtin("base64.decode", &[STRING], |call| utf8(base64(call.text(0)?)?).map(Value::from)),
    builtin("base64.encode", &[STRING], |call| encode(call, |text| STANDARD.encode(text))),
    builtin("base64.is_valid", &[STRING], |call| validity(call.text(0).and_then(base64))),
    builtin("base64url.decode", &[STRING], |call| utf8(base64url(call.text(0)?)?).map(Value::from)),
    builtin("base64url.encode", &[STRING], |call| encode(call, |text| URL_SAFE.encode(text))),
    builtin("base64url.encode_no_pad", &[STRING], |call| encode(call, |text| URL_SAFE_NO_PAD.encode(text))),
    builtin("hex.decode", &[STRING], |call| {
        utf8(hex::decode(call.text(0)?).or_undefined()?).map(Value::from)
    }),
    builtin("hex.encode", &[STRING], |call| encode(call, |text| hex::encode(text))),
];

fn encode(call: &mut Call<'_>, encode: fn(&str) -> String) -> Outcome {
    let encoded = encode(call.text(0)?);
    call.budget.text(encoded)
}

/// Go skips line breaks, and does not mind if the unused bits at the end are set.
fn decode(alphabet: &alphabet::Alphabet, text: &str) -> Outcome<Vec<u8>> {
    let engine = GeneralPurpose::new(alphabet, PAD.with_decode_allow_trailing_bits(true));
    engine.decode(text.replace(['\r', '\n'], "")).or_undefined()
}

pub(super) fn base64(text: &str) -> Outcome<Vec<u8>> {
    decode(&alphabet::STANDARD, text)
}

/// The padding may be left out.
pub(super) fn base64url(text: &str) -> Outcome<Vec<u8>> {
    let missing = if text.ends_with('=') { 0 } else { text.len().next_multiple_of(4) - text.len() };
    require(missing < 3)?;
    decode(&alphabet::URL_SAFE, &(text.to_owned() + &"=".repeat(missing)))
}

pub(super) fn unpadded(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}
