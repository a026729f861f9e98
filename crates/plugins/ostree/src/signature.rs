//! What can be told of a detached signature without a key. Pure.

use crate::variant::{Dictionary, array};

/// The OpenPGP signatures in a `.sig`, or in the detached metadata of a commit.
pub(crate) const OPENPGP: &str = "ostree.gpgsigs";

/// A greater one can stand in for a lesser one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Signature {
    #[default]
    Missing,
    /// Malformed, or made for other content.
    Broken,
    /// Only Ed25519 or the like.
    Other,
    OpenPgp,
}

impl Signature {
    pub(crate) fn of(detached: &[u8], content: &[u8]) -> Self {
        let detached = Dictionary::read(detached).unwrap_or_default();
        let mut signatures = packets(&detached).into_iter().flat_map(gossamer_openpgp::signature);
        if signatures.any(|signature| !gossamer_openpgp::is_stale(&signature, content)) {
            Self::OpenPgp
        } else if !detached.has(OPENPGP) && detached.keys().any(|kind| kind.starts_with("ostree.sign.")) {
            Self::Other
        } else {
            Self::Broken
        }
    }
}

pub(crate) fn packets(detached: &Dictionary) -> Vec<&[u8]> {
    detached.get(OPENPGP, "aay").and_then(|list| array(list, 1)).unwrap_or_default()
}
