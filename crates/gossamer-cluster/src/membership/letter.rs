//! The anti-entropy exchange: a summary, what the other side lacks, and what that side asked for in return.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{digests::Scope, presence::Presence, records::Edition};

/// Up to how many members a summary lists their editions at once. A joining node knows few, and must not wait for a
/// question.
pub(super) const NAMED_AT_ONCE: usize = 32;

/// The longest letter, in bytes: the list of ten thousand members with their records.
pub const LETTER_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A message over a stream: reliable, of any length up to [`LETTER_BYTES_MAX`], sent without waiting for an answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Letter {
    /// The sender. Must be the peer that the connection proves.
    pub(super) sender: Presence,
    pub(super) body: Body,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Body {
    /// Opens an exchange. A joining node sends the same summary as every node does each second.
    Summary {
        /// A digest of the list of members.
        roll: u64,
        /// A digest of the editions of their records.
        news: u64,
        /// The sender's own record.
        record: Bytes,
        /// Left out if it would be long, since it is usually the same on both sides.
        listing: Option<Listing>,
    },
    /// Answers a summary that differs and has no listing: the digest of each bucket of members. Is answered by a summary
    /// that lists the buckets that differ.
    Buckets(Vec<u64>),
    /// Answers any other summary, and is answered once itself.
    Answer {
        delta: Delta,
        /// The buckets whose live members are all in the delta. The reader returns its own members of these.
        listed: Scope,
    },
    /// Ends the exchange.
    Return(Delta),
}

/// Which edition of which member's record the sender holds, for all its members within a scope.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) scope: Scope,
    pub(super) editions: Vec<(Presence, Edition)>,
}

/// What one side has and the other lacks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Delta {
    /// The live members within the scope, if the rolls differ, and members that the reader must learn were given up.
    pub(super) members: Vec<foca::Member<Presence>>,
    pub(super) records: Vec<Bytes>,
    /// Members of whose record the reader has a newer edition.
    pub(super) wanted: Vec<Presence>,
}

// === impl Letter ===

impl Letter {
    pub(super) fn encode(&self) -> Result<Bytes, postcard::Error> {
        postcard::to_stdvec(self).map(Bytes::from)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, postcard::Error> {
        postcard::from_bytes(bytes)
    }
}

// === impl Delta ===

impl Delta {
    pub(super) fn is_empty(&self) -> bool {
        let Self { members, records, wanted } = self;
        members.is_empty() && records.is_empty() && wanted.is_empty()
    }
}
