//! What SWIM calls a member: a node at an address, in one of its lives.

#[cfg(feature = "crowd")]
mod interned;

use std::net::SocketAddr;

use gossamer_wire::{Generation, NodeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[cfg(feature = "crowd")]
use self::interned::Held;

/// How many generations or revisions others may be ahead of what a node itself has said. No node starts or speaks that
/// often, and as many numbers are left for outbidding.
pub(super) const LEAP: u64 = 1 << 32;

/// The same for renewals.
const LEAP_OF_RENEWALS: u32 = 1 << 16;

/// One life of a node. Sent twice in every packet, so it holds only what is needed there.
///
/// Two presences of one node never coexist: the later life wins wherever they meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Life", into = "Life")]
pub struct Presence(Held);

/// The contents of a presence, and the part of it that is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Life {
    #[serde(serialize_with = "write_node", deserialize_with = "read_node")]
    node: NodeId,
    address: SocketAddr,
    /// Grows with every start of the process.
    generation: u64,
    /// Grows within one life, each time the others have given the node up.
    renewal: u32,
}

/// How a life is stored: directly.
#[cfg(not(feature = "crowd"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Held(Life);

// === impl Presence ===

impl Presence {
    pub fn new(node: NodeId, address: SocketAddr, generation: u64) -> Self {
        Life { node, address, generation, renewal: 0 }.into()
    }

    pub fn node(&self) -> NodeId {
        self.0.life().node
    }

    /// The run of the node's process that this life belongs to.
    pub(super) fn generation(&self) -> Generation {
        Generation::new(self.0.life().generation)
    }

    /// Where the node claims that it can be dialled. Only a dial proves who is there.
    pub fn address(&self) -> SocketAddr {
        self.0.life().address
    }

    /// Whether this life comes after the other. Only meaningful for two presences of one node.
    pub fn outranks(&self, other: &Self) -> bool {
        self.0.life().rank() > other.0.life().rank()
    }

    /// The same node at our address, in a life that wins over `other`.
    pub fn outbidding(&self, other: &Self) -> Self {
        let (ours, theirs) = (self.0.life(), other.0.life());
        let (generation, renewal) = (ours.generation, ours.renewal).max((theirs.generation, theirs.renewal));
        Life { generation, renewal: renewal.saturating_add(1), ..*ours }.into()
    }

    /// The next life of the same run, at another address.
    pub(super) fn moved_to(&self, address: SocketAddr) -> Self {
        Life { address, ..*self.outbidding(self).0.life() }.into()
    }

    /// Whether this life is further ahead of `known`, the last one that is known for certain, than a node can have
    /// lived. A life that is less far ahead can be outbid. Without `known`, compares with the first life.
    pub(super) fn leaps_beyond(&self, known: Option<&Self>) -> bool {
        let (life, known) = (self.0.life(), known.map(|known| known.0.life()));
        let generation = known.map_or(0, |known| known.generation);
        let same = known.filter(|known| known.generation == life.generation);
        let renewal = same.map_or(0, |known| known.renewal);
        life.generation > generation.saturating_add(LEAP)
            || life.renewal > renewal.saturating_add(LEAP_OF_RENEWALS)
    }
}

impl foca::Identity for Presence {
    #[cfg(not(feature = "crowd"))]
    type Addr = NodeId;
    #[cfg(feature = "crowd")]
    type Addr = u32;

    fn renew(&self) -> Option<Self> {
        Some(self.outbidding(self))
    }

    fn addr(&self) -> Self::Addr {
        self.0.addr()
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.outranks(adversary)
    }
}

impl From<Life> for Presence {
    fn from(life: Life) -> Self {
        Self(Held::new(life))
    }
}

impl From<Presence> for Life {
    fn from(presence: Presence) -> Self {
        *presence.0.life()
    }
}

// === impl Life ===

impl Life {
    fn rank(&self) -> (u64, u32, SocketAddr) {
        (self.generation, self.renewal, self.address)
    }
}

// === impl Held ===

#[cfg(not(feature = "crowd"))]
impl Held {
    fn new(life: Life) -> Self {
        Self(life)
    }

    fn life(&self) -> &Life {
        &self.0
    }

    fn addr(&self) -> NodeId {
        self.0.node
    }
}

/// Writes sixteen bytes, where the readable form would take thirty-three.
fn write_node<S: Serializer>(node: &NodeId, serializer: S) -> Result<S::Ok, S::Error> {
    node.as_bytes().serialize(serializer)
}

fn read_node<'de, D: Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
    <[u8; 16]>::deserialize(deserializer).map(NodeId::from_bytes)
}
