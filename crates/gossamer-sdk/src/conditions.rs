//! Conditional requests: `If-Match` and `If-None-Match` against the current file (RFC 9110, section 13).

use axum::http::{HeaderMap, HeaderName, header};
use gossamer_oci::{Digest, Manifest, RepositoryName, Tag};

use crate::beskar::ApiError;
use crate::{Precondition, RegistryClient};

/// The conditions that a request sets for the file that it changes.
#[derive(Debug, Default)]
pub struct Conditions {
    matches: Option<Etags>,
    matches_none: Option<Etags>,
}

/// Entity tags as sent by a client. A file's entity tag is the digest of its content.
#[derive(Debug, PartialEq, Eq)]
enum Etags {
    Any,
    These(Vec<Digest>),
}

// === impl Conditions ===

impl Conditions {
    /// The conditions in a request's headers.
    pub fn of(headers: &HeaderMap) -> Self {
        Self {
            matches: Etags::of(headers, &header::IF_MATCH),
            matches_none: Etags::of(headers, &header::IF_NONE_MATCH),
        }
    }

    /// What the tag must still point at when the request is carried out, if the conditions hold now. `content` finds the
    /// digest of the file in its manifest.
    pub async fn present(
        &self,
        registry: &RegistryClient,
        (repository, tag): (&RepositoryName, &Tag),
        content: impl FnOnce(&Manifest) -> Option<Digest>,
    ) -> Result<Precondition, ApiError> {
        if self.are_none() {
            return Ok(Precondition::Anything);
        }
        let found = registry.manifest(repository, &tag.clone().into()).await?;
        if !self.hold(found.as_ref().and_then(|(_, manifest)| content(manifest))) {
            return Err(ApiError::PreconditionFailed);
        }
        Ok(found.map_or(Precondition::Nothing, |(manifest, _)| Precondition::Only(manifest)))
    }

    fn are_none(&self) -> bool {
        self.matches.is_none() && self.matches_none.is_none()
    }

    /// Whether the conditions hold for the current content, if any.
    fn hold(&self, content: Option<Digest>) -> bool {
        self.matches.as_ref().is_none_or(|etags| etags.include(content))
            && self.matches_none.as_ref().is_none_or(|etags| !etags.include(content))
    }
}

// === impl Etags ===

impl Etags {
    /// Tags that cannot be ours match nothing. Neither do weak ones: files are compared byte for byte.
    fn of(headers: &HeaderMap, name: &HeaderName) -> Option<Self> {
        let mut lines = headers.get_all(name).iter().peekable();
        lines.peek()?;
        let tags: Vec<&str> = lines
            .filter_map(|line| line.to_str().ok())
            .flat_map(|line| line.split(','))
            .map(str::trim)
            .collect();
        if tags.contains(&"*") {
            return Some(Self::Any);
        }
        let digest = |tag: &str| tag.strip_prefix('"')?.strip_suffix('"')?.parse().ok();
        Some(Self::These(tags.into_iter().filter_map(digest).collect()))
    }

    fn include(&self, content: Option<Digest>) -> bool {
        match self {
            Self::Any => content.is_some(),
            Self::These(digests) => content.is_some_and(|content| digests.contains(&content)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_speak_of_the_content_that_is_there() {
        let [old, new] = [b"old", b"new"].map(|content| Digest::sha256(content));
        let hold = |name: HeaderName, value: &str, content| {
            let headers = HeaderMap::from_iter([(name, value.parse().unwrap())]);
            Conditions::of(&headers).hold(content)
        };
        for (value, absent, at_old, at_new) in [
            ("*".to_owned(), false, true, true),
            (format!("\"{old}\""), false, true, false),
            (format!("W/\"x\", \"{old}\",\"{new}\""), false, true, true),
            ("\"not ours\"".to_owned(), false, false, false),
        ] {
            for (content, expected) in [(None, absent), (Some(old), at_old), (Some(new), at_new)] {
                assert_eq!(hold(header::IF_MATCH, &value, content), expected, "If-Match: {value}");
                assert_eq!(hold(header::IF_NONE_MATCH, &value, content), !expected, "If-None-Match: {value}");
            }
        }
        assert!(Conditions::of(&HeaderMap::new()).are_none());
    }
}
