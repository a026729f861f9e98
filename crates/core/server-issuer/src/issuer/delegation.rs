//! Roots and intermediates: rotation of the root, and certificates for the cores that issue below it.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use gossamer_cluster::{Cluster, Refusal};
use gossamer_identity::renewal::{self, Renewal, Step};
use gossamer_identity::{Authority, AuthorityError, Identity, OwnIdentityError, Peer, Pin, RotateError};
use gossamer_identity::{SigningRequest, Validity};
use gossamer_node::Chain;
use gossamer_server_base::{info, warn};
use gossamer_wire::{InvalidMessage, JoinResponse, RenewRequest, Role, method};
use time::OffsetDateTime;

use super::error::CertificateError;
use super::{Issuer, IssuerState, Lifetimes};

/// This core's state as an authority, and the roots that the mesh trusts.
#[derive(Clone, Debug)]
pub struct AuthorityStatus {
    /// Whether it holds the root.
    pub is_root: bool,
    /// The pin of the root that its certificates lead to.
    pub pin: Pin,
    /// The validity of its own CA certificate.
    pub validity: Validity,
    /// The pin of each root that it trusts, newest first.
    pub roots: Vec<Pin>,
    /// When the roots before the newest one are no longer trusted; only known to the core that holds the root.
    pub retires: Option<OffsetDateTime>,
}

/// Why the root was not rotated.
#[derive(Debug, thiserror::Error)]
pub enum RotationError {
    #[error(transparent)]
    Rotate(#[from] RotateError),
    #[error("the root was rotated, but this core's own certificate was not renewed")]
    Own(#[from] OwnIdentityError),
    #[error("the core is stopping")]
    Stopped,
}

/// Why an additional core continues with its current authority.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotDelegated {
    #[error("the answer is malformed")]
    Answer(#[from] InvalidMessage),
    #[error("the answer cannot be used")]
    Authority(#[from] AuthorityError),
    #[error("this core's own certificate cannot be renewed")]
    Own(#[from] OwnIdentityError),
}

// === impl Issuer ===

impl Issuer {
    /// Returns this core's state as an authority. `None` if its certificate cannot be read.
    pub fn standing(&self) -> Option<AuthorityStatus> {
        let authority = self.state.authority.load();
        let validity = authority.validity().ok()?;
        let roots: Vec<_> = authority.roots().iter().filter_map(|root| Pin::of(root).ok()).collect();
        let retires = authority.retires(self.state.lifetimes.overlap);
        Some(AuthorityStatus { is_root: authority.is_root(), pin: authority.pin(), validity, roots, retires })
    }

    /// Returns the authorities that this core's certificates depend on, by name, each with its validity if that can be
    /// read.
    pub fn authorities(&self) -> [(&'static str, Option<Validity>); 2] {
        let authority = self.state.authority.load();
        [("authority", authority.validity().ok()), ("root", authority.root_validity().ok())]
    }

    /// When the root before the newest one is retired, if the core that holds the root has the overlap of this one.
    pub fn expected_retirement(&self) -> Option<OffsetDateTime> {
        let rotated = self.state.authority.load().root_validity().ok()?.issued();
        let overlap = time::Duration::try_from(self.state.lifetimes.overlap).ok()?;
        Some(rotated.saturating_add(overlap))
    }

    /// Returns how long certificates from this core are valid.
    pub fn lifetimes(&self) -> Lifetimes {
        self.state.lifetimes
    }

    /// Creates the next root of the mesh. Both roots are trusted until every certificate of the old one has expired.
    pub async fn rotate(&self) -> Result<(), RotationError> {
        self.run_blocking(IssuerState::rotate).await.ok_or(RotationError::Stopped)?
    }

    /// Answers a core's [`method::DELEGATE`] with the next certificate of its CA key.
    pub async fn delegate(&self, peer: Peer, request: Bytes) -> Result<Bytes, Refusal> {
        self.answer(move |state| {
            if peer.id.role != Role::Core {
                return Err(CertificateError::NotACore);
            }
            state.admit(peer.id.node)?;
            let RenewRequest { csr } = RenewRequest::decode(&request)?;
            Ok(state.delegated(state.delegate(&SigningRequest::parse(&csr)?, peer.id.node)?))
        })
        .await
    }

    /// Whether the CA certificate itself is due for renewal, or the roots have changed.
    pub(super) fn is_due(&self) -> bool {
        if self.state.differs.swap(false, Ordering::Relaxed) {
            return true;
        }
        let authority = self.state.authority.load();
        let validity = authority.validity().ok().filter(|_| !authority.is_root());
        // A core whose own clock is behind would ask again and again.
        let step = |validity: Validity| {
            Renewal::stored(validity, 0.0).next(OffsetDateTime::now_utc().max(validity.not_before))
        };
        validity.is_some_and(|validity| !matches!(step(validity), Step::Wait(_)))
    }

    /// Asks the core that holds the root for the next certificate and the current roots.
    pub(super) async fn follow_root(&self, cluster: &Cluster) {
        let authority = self.state.authority.load_full();
        if authority.is_root() {
            return;
        }
        let Ok(csr) = authority.signing_request() else { return };
        if self.has_supplied_root() {
            let certified = self.run_blocking(move |state| state.follow_supplied(&csr)).await;
            if let Some(Err(error)) = certified {
                warn!(error = %Chain(&*error), "Cannot certify this core's authority with the supplied root");
            }
            return;
        }
        if authority.validity().is_ok_and(|own| own.not_after <= OffsetDateTime::now_utc()) {
            return self.come_back(cluster, csr.into()).await;
        }
        let request = RenewRequest { csr: csr.into() }.encode();
        let view = cluster.view();
        let holders = authority.root_holders();
        // Without the holder, any core may have been supplied with the root.
        let mut cores: Vec<_> = view.having(&Role::Core).filter(|core| core.node != view.me()).collect();
        cores.retain(|core| {
            holders.contains(&core.node) || !holders.iter().any(|holder| view.get(*holder).is_some())
        });
        for core in cores {
            if let Ok(answer) = cluster.call(core.node, method::DELEGATE, request.clone()).await {
                let followed = self.run_blocking(move |state| state.follow(&answer)).await;
                if let Some(Err(error)) = followed {
                    warn!(error = %Chain(&error), "Cannot adopt the next CA certificate and roots");
                }
                return;
            }
        }
        self.state.differs.store(true, Ordering::Relaxed); // nobody answered: ask again
    }

    /// Drops the roots that are no longer needed.
    pub(super) async fn retire(&self) {
        let retired = self.run_blocking(|state| {
            let authority = state.authority.load();
            let overlap = state.lifetimes.overlap;
            let next = authority.retire(&state.directory, overlap, OffsetDateTime::now_utc())?;
            if let Some(next) = next {
                info!(pin = %next.pin(), "The previous root is no longer trusted");
                state.put(next);
                if let Some(identity) = state.identity.get() {
                    state.renew_own(identity)?;
                }
            }
            Ok::<_, NotDelegated>(())
        });
        if let Some(Err(error)) = retired.await {
            warn!(error = %Chain(&error), "Cannot retire the old root");
        }
    }
}

// === impl IssuerState ===

impl IssuerState {
    fn rotate(&self) -> Result<(), RotationError> {
        // One rotation at a time, and no token is created between two roots.
        let _ledger = self.ledger.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let next = self.authority.load().rotate(&self.directory, OffsetDateTime::now_utc())?;
        info!(pin = %next.pin(), "Created the next root");
        self.put(next);
        if let Some(identity) = self.identity.get() {
            self.renew_own(identity)?;
        }
        Ok(())
    }

    fn follow_supplied(&self, csr: &[u8]) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let authority = self.delegate(&SigningRequest::parse(csr)?, self.node)?;
        Ok(self.follow(&self.delegated(authority))?)
    }

    /// The answer to a core whose CA key has been certified.
    fn delegated(&self, authority: Vec<Bytes>) -> Bytes {
        let loaded = self.authority.load();
        let roots = loaded.roots().iter().map(|root| root.to_vec().into()).collect();
        let mesh = loaded.mesh().clone();
        let cores = self.cores.load().to_vec();
        JoinResponse { chain: Vec::new(), roots, mesh, cores, authority }.encode()
    }

    pub(super) fn follow(&self, answer: &[u8]) -> Result<(), NotDelegated> {
        let JoinResponse { roots, authority, .. } = JoinResponse::decode(answer)?;
        let certificates = |list: &[Bytes]| list.iter().map(|der| der.to_vec().into()).collect();
        let present = self.authority.load();
        let next = present.succeed(&self.directory, certificates(&authority), certificates(&roots))?;
        let is_new = next.roots_digest() != present.roots_digest();
        self.put(next);
        if is_new {
            info!("The mesh has other roots, adopting them");
        }
        let now = OffsetDateTime::now_utc();
        let is_wanted = |own: &&Identity| is_new || renewal::overdue(own.validity(), now).is_some();
        if let Some(identity) = self.identity.get().filter(is_wanted) {
            self.renew_own(identity)?;
        }
        Ok(())
    }

    pub(super) fn renew_own(&self, identity: &Identity) -> Result<(), OwnIdentityError> {
        let now = OffsetDateTime::now_utc();
        self.authority.load().renew_own(identity, &self.directory, self.lifetimes.certificate, now)
    }

    fn put(&self, authority: Authority) {
        self.authority.store(authority.into());
        self.news.send_modify(|news| *news = news.wrapping_add(1));
    }
}
