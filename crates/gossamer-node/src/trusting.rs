//! Which nodes this node no longer trusts, as reported by the cores.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_identity::{Evictions, Identity, Peer, Validity};
use gossamer_wire::{Role, Trust};
use time::OffsetDateTime;

/// The list of evicted nodes, in memory: the cores send it again after every start.
#[derive(Clone, Debug)]
pub struct Trusting {
    identity: Identity,
    evictions: Arc<Mutex<Evictions>>,
}

// === impl Trusting ===

impl Trusting {
    pub fn new(identity: Identity) -> Self {
        Self { identity, evictions: Arc::default() }
    }

    /// Accepts a core's list of evicted nodes, and closes the connections to them.
    pub fn hear(&self, peer: &Peer, request: &[u8]) -> Result<Bytes, Refusal> {
        if peer.id.role != Role::Core {
            return Err(Refusal::new(RefusalKind::Forbidden, "only cores report whom to trust"));
        }
        let trust =
            Trust::decode(request).map_err(|error| Refusal::new(RefusalKind::Invalid, error.to_string()))?;
        let holders = self.identity.root_holders();
        let theirs: Vec<_> =
            trust.evictions.into_iter().filter(|eviction| !holders.contains(&eviction.node)).collect();
        // All nodes of a mesh get certificates for about the same time.
        let Validity { not_before, not_after } = self.identity.validity();
        let certificate = (not_after - not_before).unsigned_abs();
        let mut evictions = self.evictions.lock().unwrap_or_else(PoisonError::into_inner);
        if evictions.merge(&theirs, peer.id.node, certificate, OffsetDateTime::now_utc()) {
            self.identity.evict(evictions.nodes());
        }
        Ok(Bytes::new())
    }
}
