//! Which events a sink receives.

pub use gossamer_events::subscription::{InvalidMediaPattern, MediaPattern};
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

#[cfg(test)]
mod tests;
