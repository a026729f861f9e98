//! Passes tokens on to the core that created them, which decides, so that a token is valid at any core, and only once.

use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{CallError, Cluster, Refusal};
use gossamer_identity::{Peer, TokenId};
use gossamer_node::Chain;
use gossamer_server_base::{info, warn};
use gossamer_wire::{JoinConfirm, JoinRequest, NodeId, Role, method};
use tokio::time::timeout;

use super::Issuer;
use super::error::CertificateError;

/// Shorter than the joining node waits for its answer, so that it receives the reason.
const RELAY_MAX: Duration = Duration::from_secs(8);

/// Returns the core that created the token in this request, if there is a token in it.
pub(super) fn maker(method: &str, request: &[u8]) -> Option<NodeId> {
    let token = match method {
        method::JOIN => JoinRequest::decode(request).ok()?.token_id,
        method::CONFIRM => JoinConfirm::decode(request).ok()?.token_id,
        _ => return None,
    };
    token.parse::<TokenId>().ok().map(|token| token.maker())
}

// === impl Issuer ===

impl Issuer {
    /// Sets the connection to the other cores. Before that, this core only knows its own tokens.
    pub fn relay_over(&self, cluster: Cluster) {
        drop(self.state.cluster.set(cluster)); // set only once, when the cluster is joined
    }

    /// Answers a core that received a token of this one. The request is not passed on further.
    pub async fn relayed(&self, peer: Peer, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        self.answer(move |state| {
            if peer.id.role != Role::Core {
                return Err(CertificateError::NotACore);
            }
            state.admit(peer.id.node).map(|()| Bytes::new())
        })
        .await?;
        self.decide(method, request).await
    }

    /// Asks the core that created a token.
    pub(super) async fn relay(&self, maker: NodeId, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        if self.state.admit(maker).is_err() {
            return Err(CertificateError::MakerEvicted(maker).refuse());
        }
        let away = || CertificateError::MakerAway(maker).refuse();
        let Some(cluster) = self.state.cluster.get() else { return Err(away()) };
        let is_core = cluster.view().get(maker).is_some_and(|member| member.role() == Some(&Role::Core));
        if !is_core {
            return Err(away());
        }
        match timeout(RELAY_MAX, cluster.call(maker, method, request)).await {
            Ok(Ok(answer)) => {
                info!(%maker, method, "Passed a request on to the core that created the token");
                Ok(answer)
            }
            Ok(Err(CallError::Refused(refusal))) => Err(refusal),
            Ok(Err(error)) => {
                warn!(%maker, error = %Chain(&error), "Cannot ask the core that created a token");
                Err(away())
            }
            Err(_) => Err(away()),
        }
    }
}
