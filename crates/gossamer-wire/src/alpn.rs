//! The protocols of the QUIC endpoint, under the names that TLS negotiates.
//!
//! The number is the version of the whole protocol: a change is additive, or gets the next number and is offered beside
//! the old one. `tests/compat` has the bytes that each stands for.

/// Membership: SWIM packets as datagrams, and letters, with which members compare what they know, as streams.
pub const GOSSIP: &[u8] = b"gossamer-gossip/1";

/// One request and one response per stream between members; see [`crate::method`].
pub const CALL: &[u8] = b"gossamer-call/1";

/// The same framing for a node that has no certificate yet. Only cores answer.
pub const JOIN: &[u8] = b"gossamer-join/1";
