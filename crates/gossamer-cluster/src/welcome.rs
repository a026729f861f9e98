//! How long a connection may live: no longer than the certificates that opened it, and not beyond an eviction.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use gossamer_identity::{Identity, Peer};
use gossamer_wire::NodeId;
use tokio::time::{sleep, timeout};

/// How long requests in progress may continue with a node that was not evicted itself, but whose certificate an evicted
/// core issued. It gets another certificate in the meantime, and the eviction still takes effect within a second.
const ORPHANED_MAX: Duration = Duration::from_millis(500);

/// Why a peer may not stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unwelcome {
    /// The certificate that it showed has expired.
    Expired,
    /// It was evicted, or the core that issued its certificate was.
    Evicted,
}

/// Which of the nodes behind a certificate was evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Evicted {
    Holder,
    Issuer,
}

/// Completes once the peer may not stay, whatever it is doing. The connection must be closed then.
pub async fn until_unwelcome(identity: &Identity, peer: &Peer) -> Unwelcome {
    let barred = async {
        match until_evicted(identity, peer).await {
            Evicted::Holder => {}
            Evicted::Issuer => sleep(ORPHANED_MAX).await,
        }
    };
    match timeout(rest(peer.not_after.into()), barred).await {
        Ok(()) => Unwelcome::Evicted,
        Err(_) => Unwelcome::Expired,
    }
}

/// Like [`until_unwelcome`], but allows no time for requests in progress: gossip and calls are repeated, and a node
/// whose issuer was evicted learns from this that it needs another certificate.
pub(crate) async fn until_barred(identity: &Identity, peer: &Peer) -> Unwelcome {
    match timeout(rest(peer.not_after.into()), until_evicted(identity, peer)).await {
        Ok(_) => Unwelcome::Evicted,
        Err(_) => Unwelcome::Expired,
    }
}

async fn until_evicted(identity: &Identity, peer: &Peer) -> Evicted {
    let mut evicted = identity.evicted();
    let is_out = |nodes: &BTreeSet<NodeId>| {
        nodes.contains(&peer.id.node) || peer.issuers.iter().any(|issuer| nodes.contains(issuer))
    };
    match evicted.wait_for(|nodes| is_out(nodes)).await {
        Ok(nodes) if !nodes.contains(&peer.id.node) => Evicted::Issuer,
        Ok(_) | Err(_) => Evicted::Holder,
    }
}

/// For how long new requests may use a connection that was just made. The dialling side stops using it before the other
/// end asks for that, so that no request meets a connection that is being closed.
pub fn fresh_for(identity: &Identity, peer: &Peer) -> Duration {
    rest(peer.not_after.min(identity.validity().not_after).into()) / 2
}

/// Completes once requests should use a new connection, which shows newer certificates: after three quarters of the
/// time until either certificate expires, or when the issuer of one is evicted. Requests in progress then have the last
/// quarter to finish.
pub async fn until_stale(identity: &Identity, peer: &Peer) {
    let ends = peer.not_after.min(identity.validity().not_after);
    tokio::select! {
        () = sleep(rest(ends.into()) * 3 / 4) => {}
        _ = until_evicted(identity, peer) => {}
    }
}

fn rest(end: SystemTime) -> Duration {
    end.duration_since(SystemTime::now()).unwrap_or_default()
}
