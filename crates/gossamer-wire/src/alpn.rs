//! The protocols of the QUIC endpoint, under the names that TLS negotiates.
//!
//! Each name ends in the mesh's one protocol number. `tests/compat` has the bytes that it stands for.

/// Only nodes with the same number work together.
pub const NUMBER: u32 = 2;

/// Membership: SWIM packets as datagrams, and letters, with which members compare what they know, as streams.
pub const GOSSIP: &[u8] = b"gossamer-gossip/2";

/// One request and one response per stream between members; see [`crate::method`].
pub const CALL: &[u8] = b"gossamer-call/2";

/// The same framing for a node that has no certificate yet. Only cores answer.
pub const JOIN: &[u8] = b"gossamer-join/2";

/// The names, and after them the same with each earlier number. A node offers these only to learn the number of the
/// node that it refuses, which a failed handshake would not tell.
pub fn with_earlier_numbers(names: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let mut all = names.to_vec();
    for number in (1..NUMBER).rev() {
        let protocols = names.iter().filter_map(|name| split(name));
        all.extend(protocols.map(|(protocol, _)| format!("{protocol}/{number}").into_bytes()));
    }
    all
}

/// None for a name that is no protocol of the mesh.
pub fn number_of(name: &[u8]) -> Option<u32> {
    split(name).map(|(_, number)| number)
}

fn split(name: &[u8]) -> Option<(&str, u32)> {
    let (protocol, number) = str::from_utf8(name).ok()?.split_once('/')?;
    Some((protocol, number.parse().ok()?))
}
