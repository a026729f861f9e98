//! Which events a sink receives.

use std::fmt;
use std::str::FromStr;

use gossamer_events::{Head, RepositoryPattern};
use gossamer_oci::MediaType;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// Selects events by repository and media type. An empty list matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    pub repositories: Vec<RepositoryPattern>,
    pub media_types: Vec<MediaPattern>,
}

/// A media type, or a prefix followed by `*`; `*` alone matches all.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct MediaPattern(String);

/// The text is not a media type pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a media type must have the form type/subtype, or be a prefix followed by '*'")]
pub struct InvalidMediaPattern;

/// The length of the longest type and subtype together.
const PATTERN_BYTES_MAX: usize = 255;

// === impl Filter ===

impl Filter {
    /// Whether this sink receives the event. The deletion of a repository has no media type, so only the repository
    /// decides.
    pub fn wants(&self, head: &Head) -> bool {
        let repository = || self.repositories.iter().any(|pattern| pattern.matches(&head.repository));
        let media_type = |known: &MediaType| self.media_types.iter().any(|pattern| pattern.matches(known));
        (self.repositories.is_empty() || repository())
            && (self.media_types.is_empty() || head.media_type.as_ref().is_none_or(media_type))
    }
}

/// Deserializes patterns from a list of strings.
pub(crate) fn patterns<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<RepositoryPattern>, D::Error> {
    let texts = Vec::<String>::deserialize(from)?;
    let parse = |text: String| text.parse().map_err(|error| D::Error::custom(format!("{text:?}: {error}")));
    texts.into_iter().map(parse).collect()
}

// === impl MediaPattern ===

impl MediaPattern {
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

#[cfg(test)]
mod tests;
