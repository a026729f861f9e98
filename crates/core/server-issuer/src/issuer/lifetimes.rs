//! How long the certificates of a core are valid, and how long two roots are trusted side by side.

use std::time::Duration;

use gossamer_identity::renewal::GRACE;

/// The times that an operator may set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifetimes {
    /// How long a node's certificate is valid.
    pub certificate: Duration,
    /// From a rotation until the previous root is no longer trusted.
    pub overlap: Duration,
}

/// The overlap is too short: old certificates would be refused before their nodes have new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "root_overlap_seconds must be at least twice certificate_seconds: {} is less than {}",
    overlap.as_secs(),
    least.as_secs()
)]
pub struct OverlapTooShort {
    pub overlap: Duration,
    pub least: Duration,
}

// === impl Lifetimes ===

impl Lifetimes {
    /// Returns lifetimes whose overlap is long enough for every certificate below the old root to expire, including the
    /// last one that an unreachable core issued, and for no node to come back with one afterwards.
    pub fn of(certificate: Duration) -> Self {
        let overlap = (certificate * 2).saturating_add(GRACE.unsigned_abs());
        Self { certificate, overlap }
    }

    /// Sets another overlap. With one that is shorter than the default, nodes that were away for longer cannot come
    /// back and need a new token.
    pub fn with_overlap(self, overlap: Duration) -> Result<Self, OverlapTooShort> {
        let least = self.certificate * 2;
        if overlap < least { Err(OverlapTooShort { overlap, least }) } else { Ok(Self { overlap, ..self }) }
    }
}

#[cfg(test)]
mod tests;
