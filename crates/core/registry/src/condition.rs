//! Preconditions of a push on its tag or manifest: `If-Match` and `If-None-Match` (RFC 9110, section 13.1).

use gossamer_oci::Digest;

/// A condition on what the pushed reference points at when the push is committed. An empty condition always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// It must point at one of these.
    pub if_match: Option<DigestMatch>,
    /// It must point at none of these.
    pub if_none_match: Option<DigestMatch>,
}

/// What a reference may point at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DigestMatch {
    /// `*`: anything at all.
    Anything,
    OneOf(Vec<Digest>),
}

// === impl Condition ===

impl Condition {
    /// Whether there is nothing to check.
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether it holds for a reference that points at `found`.
    pub fn holds(&self, found: Option<&Digest>) -> bool {
        let matches = |expected: &DigestMatch| found.is_some_and(|digest| expected.includes(digest));
        self.if_match.as_ref().is_none_or(matches) && !self.if_none_match.as_ref().is_some_and(matches)
    }
}

// === impl DigestMatch ===

impl DigestMatch {
    fn includes(&self, digest: &Digest) -> bool {
        match self {
            Self::Anything => true,
            Self::OneOf(digests) => digests.contains(digest),
        }
    }
}

#[cfg(test)]
mod tests;
