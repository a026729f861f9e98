//! Parses `Authorization` headers (RFC 7617, RFC 6750). Credentials are never printed.

use std::fmt;
use std::string::FromUtf8Error;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

/// Longer headers are ignored. Tokens with certificate chains have about 4 KiB.
const BYTES_MAX: usize = 24 << 10;

/// The credentials of a request.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    Basic { name: String, password: String },
    Bearer(String),
}

// === impl Credentials ===

impl Credentials {
    /// Parses the value of the header. Returns `None` if it is malformed or has another scheme.
    pub fn parse(authorization: &str) -> Option<Self> {
        if authorization.len() > BYTES_MAX {
            return None;
        }
        let (scheme, rest) = authorization.split_once(' ')?;
        let rest = rest.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Self::Bearer(rest.to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        // pip and twine send Latin-1, as browsers once did.
        let latin_1 = |error: FromUtf8Error| error.as_bytes().iter().copied().map(char::from).collect();
        let pair = String::from_utf8(decode(rest)?).unwrap_or_else(latin_1);
        let (name, password) = pair.split_once(':')?;
        Some(Self::Basic { name: name.to_owned(), password: password.to_owned() })
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Basic { .. } => f.write_str("Basic(..)"),
            Self::Bearer(_) => f.write_str("Bearer(..)"),
        }
    }
}

/// Some clients leave the padding out.
pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    let config = GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true);
    GeneralPurpose::new(&base64::alphabet::STANDARD, config).decode(text).ok()
}
