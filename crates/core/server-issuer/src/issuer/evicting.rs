//! Evicts nodes from the mesh before their certificates expire, and learns of nodes that other cores evicted.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use gossamer_cluster::Refusal;
use gossamer_identity::{Evictions, EvictionsFile, EvictionsFileError, KnownNodes, Peer};
use gossamer_server_base::warn;
use gossamer_wire::{Eviction, NodeId, Role, Trust};
use time::OffsetDateTime;
use tokio::sync::watch;

use super::error::CertificateError;
use super::{Issuer, IssuerState};

/// Why a node was not evicted.
#[derive(Debug, thiserror::Error)]
pub enum EvictError {
    #[error("a core cannot evict itself; ask another one")]
    Myself,
    /// What it certifies would be trusted as before.
    #[error(
        "the node holds the root of the mesh, and could certify itself again with its key; \
         to get rid of it, create a new mesh and join its nodes with new tokens"
    )]
    HoldsTheRoot,
    #[error(transparent)]
    File(#[from] EvictionsFileError),
    #[error("the core is stopping")]
    Stopped,
}

// === impl Issuer ===

impl Issuer {
    /// Evicts a node. When this returns, the eviction is on disk, and the node's connections to this core are closed.
    /// The other cores are told at once.
    pub async fn evict(&self, node: NodeId) -> Result<Eviction, EvictError> {
        self.run_blocking(move |state| state.evict(node)).await.ok_or(EvictError::Stopped)?
    }

    /// Returns the nodes that are currently evicted.
    pub fn evictions(&self) -> Vec<Eviction> {
        self.state.evictions(|evictions| evictions.iter().collect())
    }

    /// Returns which roots this core trusts, and which nodes it does not.
    pub fn trust(&self) -> Trust {
        Trust { roots: self.state.authority.load().roots_digest(), evictions: self.evictions() }
    }

    /// Answers a core that reports whom it trusts with the same. Only cores may ask.
    pub async fn compare(&self, peer: Peer, request: Bytes) -> Result<Bytes, Refusal> {
        self.answer(move |state| {
            if peer.id.role != Role::Core {
                return Err(CertificateError::NotACore);
            }
            state.admit(peer.id.node)?;
            state.merge(&Trust::decode(&request)?, peer.id.node)?;
            Ok(Bytes::new())
        })
        .await?;
        Ok(self.trust().encode())
    }

    /// Adopts what the core `from` knows of evicted nodes.
    pub(super) async fn merge(&self, theirs: Trust, from: NodeId) {
        let merged = self.run_blocking(move |state| state.merge(&theirs, from)).await;
        if let Some(Err(error)) = merged {
            warn!(%error, "Cannot store the evicted nodes");
        }
    }

    /// Returns a receiver that is notified of changes of roots and evictions.
    pub fn news(&self) -> watch::Receiver<u64> {
        self.state.news.subscribe()
    }
}

// === impl IssuerState ===

impl IssuerState {
    /// Refuses an evicted node, whatever it presents.
    pub(super) fn admit(&self, node: NodeId) -> Result<(), CertificateError> {
        if self.evictions(|evictions| evictions.contains(node)) {
            Err(CertificateError::Evicted(node))
        } else {
            Ok(())
        }
    }

    /// Refuses a node whose certificate was issued by an evicted core: it gets no new certificate for it.
    pub(super) fn admit_issuers(&self, peer: &Peer) -> Result<(), CertificateError> {
        let evicted = |issuer: &&NodeId| self.evictions(|evictions| evictions.contains(**issuer));
        match peer.issuers.iter().find(evicted) {
            Some(issuer) => Err(CertificateError::IssuerEvicted(*issuer)),
            None => Ok(()),
        }
    }

    /// Recognises a node whose certificate was issued by an evicted core, if this core had met it before that with the
    /// same grant: it may come back if its id is that of its key. Anything new that an evicted core certified is not
    /// trusted.
    pub(super) fn recognise(&self, peer: &Peer, of_key: NodeId) -> Result<(), CertificateError> {
        let Err(CertificateError::IssuerEvicted(issuer)) = self.admit_issuers(peer) else { return Ok(()) };
        let known = self.evictions_file(|file| file.orphans().knows(peer.id.node, &peer.grant));
        if known && peer.id.node == of_key { Ok(()) } else { Err(CertificateError::Unmet(issuer)) }
    }

    fn evict(&self, node: NodeId) -> Result<Eviction, EvictError> {
        if self.authority.load().root_holders().contains(&node) {
            return Err(EvictError::HoldsTheRoot);
        }
        if self.node == node {
            return Err(EvictError::Myself);
        }
        let now = OffsetDateTime::now_utc();
        let eviction = Eviction { node, until: Evictions::useless_from(self.lifetimes.certificate, now) };
        self.update(|evictions| Ok::<_, EvictError>(evictions.evict(eviction, now)))?;
        warn!(%node, "Evicted a node");
        Ok(eviction)
    }

    fn merge(&self, theirs: &Trust, from: NodeId) -> Result<(), EvictionsFileError> {
        let now = OffsetDateTime::now_utc();
        if theirs.roots != self.authority.load().roots_digest() {
            self.differs.store(true, Ordering::Relaxed);
            self.news.send_modify(|news| *news = news.wrapping_add(1));
        }
        // A core that is about to be evicted must not first evict the core that holds the root.
        let holders = self.authority.load().root_holders();
        let theirs = theirs.evictions.iter().filter(|eviction| !holders.contains(&eviction.node));
        let theirs: Vec<_> = theirs.copied().collect();
        self.update(|evictions| Ok(evictions.merge(&theirs, from, self.lifetimes.certificate, now)))
    }

    fn update<E: From<EvictionsFileError>>(
        &self,
        change: impl FnOnce(&mut Evictions) -> Result<bool, E>,
    ) -> Result<(), E> {
        let mut file = self.evictions.lock().unwrap_or_else(PoisonError::into_inner);
        let met = |out: &BTreeSet<NodeId>| self.identity.get().map(|own| own.met_below(out));
        let changed = file.update(change, |out| met(out).unwrap_or_else(KnownNodes::default))?;
        drop(file);
        if changed {
            self.bar();
            self.news.send_modify(|news| *news = news.wrapping_add(1));
        }
        Ok(())
    }

    /// Makes every handshake and every open connection of this core refuse the evicted nodes.
    pub(super) fn bar(&self) {
        let nodes = self.evictions(Evictions::nodes);
        #[expect(clippy::cast_precision_loss, reason = "a gauge is a float; the list is short")]
        metrics::gauge!("gossamer_identity_evicted").set(nodes.len() as f64);
        if let Some(identity) = self.identity.get() {
            identity.evict(nodes);
        }
    }

    fn evictions<T>(&self, look: impl FnOnce(&Evictions) -> T) -> T {
        self.evictions_file(|file| look(file.evictions()))
    }

    fn evictions_file<T>(&self, look: impl FnOnce(&EvictionsFile) -> T) -> T {
        look(&self.evictions.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
