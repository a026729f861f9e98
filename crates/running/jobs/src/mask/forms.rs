//! The forms in which programs commonly print a secret.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;

use super::BYTES_MIN;

/// Shorter strings of a secret in JSON, such as a key file, are more likely names than keys.
const FIELD_BYTES_MIN: usize = 8;

/// What encoders of URLs leave as it is, besides letters and digits: by RFC 3986, in paths, in forms, and in JavaScript.
const UNESCAPED: [&str; 4] = ["-._~", "-._~/", "-._*", "-._~!*'()"];

pub(super) fn all(secret: &str) -> BTreeSet<String> {
    let mut wholes = vec![secret.to_owned()];
    if let Ok(document @ (Value::Object(_) | Value::Array(_))) = serde_json::from_str(secret) {
        fields(document, &mut wholes);
    }
    let texts = wholes.iter().flat_map(|whole| whole.split(['\r', '\n']).chain([whole.as_str()]));
    let texts: BTreeSet<_> = texts.map(str::trim).filter(|text| text.len() >= BYTES_MIN).collect();
    texts.into_iter().flat_map(encodings).collect()
}

/// The parser limits the depth.
fn fields(value: Value, found: &mut Vec<String>) {
    match value {
        Value::String(text) => found.extend((text.len() >= FIELD_BYTES_MIN).then_some(text)),
        Value::Array(items) => items.into_iter().for_each(|item| fields(item, found)),
        Value::Object(items) => items.into_iter().for_each(|(_, item)| fields(item, found)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn encodings(text: &str) -> Vec<String> {
    let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    let mut forms = vec![text.to_owned(), hex.to_uppercase(), hex];
    forms.extend(shell(text));
    forms.extend(literals(text));
    forms.extend(json(text));
    forms.extend(UNESCAPED.into_iter().flat_map(|unescaped| url(text, unescaped)));
    forms.extend((0..3).flat_map(|offset| base64(text, offset)));
    forms
}

/// Between single quotes in both usual ways, between double quotes, and as `printf %q` writes it.
fn shell(text: &str) -> [String; 4] {
    let escaped = |special: &str| {
        let escape = |letter| special.contains(letter).then_some('\\').into_iter().chain([letter]);
        text.chars().flat_map(escape).collect()
    };
    [
        text.replace('\'', r"'\''"),
        text.replace('\'', r#"'"'"'"#),
        escaped("\"$\\`"),
        escaped(" !\"$&'()*,;<>?[\\]^`{|}"),
    ]
}

/// As bash writes `$'…'` in the C locale, as Python writes a text and bytes, and as text in HTML.
fn literals(text: &str) -> [String; 4] {
    let quoted = text.replace('\\', r"\\").replace('\'', r"\'").replace('\t', r"\t");
    let bytewise = |escape: fn(u8) -> String| {
        let encode = |byte: u8| if byte.is_ascii() { char::from(byte).to_string() } else { escape(byte) };
        quoted.bytes().map(encode).collect::<String>()
    };
    let html = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
    [bytewise(|byte| format!("\\{byte:03o}")), bytewise(|byte| format!("\\x{byte:02x}")), html, quoted]
}

/// With the least escapes, and with those that Go, Python and PHP add.
fn json(text: &str) -> [String; 4] {
    let quoted = Value::from(text).to_string();
    let plain = quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or_default();
    let escaped = |is_escaped: fn(char) -> bool| {
        let escape = |letter: char| {
            if !is_escaped(letter) {
                return letter.to_string();
            }
            letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect()
        };
        plain.chars().map(escape).collect::<String>()
    };
    let ascii = escaped(|letter| !letter.is_ascii());
    [plain.to_owned(), escaped(|letter| "<>&".contains(letter)), ascii.replace('/', "\\/"), ascii]
}

/// With capital and small digits, and with either form of a space.
fn url(text: &str, unescaped: &str) -> [String; 4] {
    let encoded = |escape: fn(u8) -> String| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || unescaped.as_bytes().contains(&byte);
        let encode = |byte| if is_plain(byte) { char::from(byte).to_string() } else { escape(byte) };
        text.bytes().map(encode).collect::<String>()
    };
    let capital = encoded(|byte| format!("%{byte:02X}"));
    let small = encoded(|byte| format!("%{byte:02x}"));
    [capital.replace("%20", "+"), small.replace("%20", "+"), capital, small]
}

/// The characters that depend on nothing but the text when `offset` bytes precede it, in both alphabets.
fn base64(text: &str, offset: usize) -> [String; 2] {
    let shifted = [vec![0; offset].as_slice(), text.as_bytes()].concat();
    let encoded = STANDARD_NO_PAD.encode(&shifted);
    let own = encoded.get((offset * 8).div_ceil(6)..shifted.len() * 8 / 6).unwrap_or_default();
    [own.to_owned(), own.replace('+', "-").replace('/', "_")]
}
