//! Patterns that select media types.

use std::fmt;
use std::str::FromStr;

use gossamer_oci::MediaType;
use serde::{Deserialize, Serialize};

/// A media type, or a prefix followed by `*`; `*` alone matches all.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct MediaPattern(String);

/// The text is not a media type pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a media type must have the form type/subtype, or be a prefix followed by '*'")]
pub struct InvalidMediaPattern;

/// The length of the longest type and subtype together.
const PATTERN_BYTES_MAX: usize = 255;

// === impl MediaPattern ===

impl MediaPattern {
    #[doc(hidden)]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn matches(&self, media_type: &MediaType) -> bool {
        match self.0.strip_suffix('*') {
            Some(start) => media_type.as_str().starts_with(start),
            None => media_type == self.0.as_str(),
        }
    }
}

impl FromStr for MediaPattern {
    type Err = InvalidMediaPattern;

    fn from_str(text: &str) -> Result<Self, InvalidMediaPattern> {
        let Some(start) = text.strip_suffix('*') else {
            let exact: MediaType = text.parse().map_err(|_| InvalidMediaPattern)?;
            return Ok(Self(exact.as_str().to_owned()));
        };
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$&-^_.+/".contains(&byte);
        let valid = start.len() <= PATTERN_BYTES_MAX
            && start.bytes().all(allowed)
            && start.bytes().filter(|byte| *byte == b'/').count() <= 1;
        if valid { Ok(Self(text.to_ascii_lowercase())) } else { Err(InvalidMediaPattern) }
    }
}

impl TryFrom<String> for MediaPattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse().map_err(|error: InvalidMediaPattern| format!("{text:?}: {error}"))
    }
}

impl fmt::Debug for MediaPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
