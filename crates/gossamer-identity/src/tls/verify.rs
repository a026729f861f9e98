//! Whether a certificate belongs to this mesh: it leads to a root, is currently valid, and names a node of the mesh.

use std::sync::Arc;
use std::time::Duration;

use gossamer_tls::{ClientCheck, ServerChain, ServerCheck};
use gossamer_wire::{NodeId, Role};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, OtherError, RootCertStore};
use time::OffsetDateTime;

use super::{ClientAuth, TlsError, provider};
use crate::certificate::{Certificate, InvalidCertificate};
use crate::identity::HandshakeState;
use crate::known_nodes::KnownNode;
use crate::{SpiffeId, peer};

/// The roots of a mesh, prepared for verification.
#[derive(Debug)]
pub(crate) struct Trust {
    roots: Arc<RootCertStore>,
    /// Verifies the chains of clients.
    clients: Arc<dyn ClientCertVerifier>,
}

/// Verifies both sides of a handshake against the current roots and the current mesh.
#[derive(Debug)]
pub(super) struct MeshVerifier {
    state: Arc<HandshakeState>,
    clients: ClientAuth,
}

/// The certificate is valid, but its holder must be refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unwelcome {
    #[error("the certificate is for {id}, of another mesh")]
    OtherMesh { id: SpiffeId },
    #[error("the certificate is for {id}, which was evicted")]
    Evicted { id: SpiffeId },
    #[error("the certificate of {id} was issued by the core {issuer}, which was evicted")]
    IssuerEvicted { id: SpiffeId, issuer: NodeId },
    #[error("the certificate is for {id}, which is not a core")]
    NotACore { id: SpiffeId },
    #[error(transparent)]
    Certificate(#[from] InvalidCertificate),
}

// === impl Trust ===

impl Trust {
    pub(crate) fn new(roots: &[CertificateDer<'_>]) -> Result<Self, TlsError> {
        let mut store = RootCertStore::empty();
        for root in roots {
            store.add(root.clone()).map_err(TlsError::Root)?;
        }
        let roots = Arc::new(store);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider().clone())
            .build()
            .map_err(TlsError::NoRoot)?;
        Ok(Self { roots, clients })
    }

    /// Whether `chain` would lead to a root at the time `at`.
    pub(crate) fn verify_chain(&self, chain: &[CertificateDer<'_>], at: OffsetDateTime) -> Result<(), Error> {
        let (leaf, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let seconds = u64::try_from(at.unix_timestamp()).unwrap_or_default();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        self.verify_server(leaf, intermediates, at)
    }

    pub(super) fn verify_server(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let algorithms = provider().signature_verification_algorithms.all;
        let leaf = ParsedCertificate::try_from(leaf)?;
        verify_server_cert_signed_by_trust_anchor(&leaf, &self.roots, intermediates, now, algorithms)
    }
}

// === impl MeshVerifier ===

impl MeshVerifier {
    pub(super) fn new(state: Arc<HandshakeState>, clients: ClientAuth) -> Self {
        Self { state, clients }
    }
}

impl ServerCheck for MeshVerifier {
    /// The dialled name is ignored: nodes are identified by their SPIFFE ids.
    fn check_server(&self, chain: &ServerChain<'_>) -> Result<(), Error> {
        self.state.current.load().trust.verify_server(chain.leaf, chain.intermediates, chain.now)?;
        verify_node(&self.state, chain.leaf, chain.intermediates)
    }
}

impl ClientCheck for MeshVerifier {
    fn check_client(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let clients = self.state.current.load().trust.clients.clone();
        clients.verify_client_cert(leaf, intermediates, now)?;
        verify_node(&self.state, leaf, intermediates)
    }

    fn requires_certificate(&self) -> bool {
        match self.clients {
            ClientAuth::Required => true,
            ClientAuth::Optional => false,
        }
    }
}

/// Checks every certificate that was shown, whether or not it is on the path to the root. An honest node shows no
/// others, and the path from an evicted core's certificates always includes that core's own.
pub(crate) fn verify_node(
    state: &HandshakeState,
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Result<(), Error> {
    let certificate = Certificate::parse(leaf).map_err(Unwelcome::from)?;
    let (id, issuers) = named(&certificate, intermediates)?;
    let own = state.current.load().own.id.clone();
    if id.mesh != own.mesh {
        return Err(Unwelcome::OtherMesh { id }.into());
    }
    barred(&id, &issuers, |node| state.evicted.borrow().contains(&node))?;
    if own.role == Role::Core && !issuers.is_empty() && certificate.node_of_key() == id.node {
        let grant = certificate.grant().map_err(Unwelcome::from)?;
        state.meet(id.node, KnownNode { issuers, grant });
    }
    Ok(())
}

/// The node that a leaf is for, and the cores between it and a root.
pub(super) fn named(
    leaf: &Certificate<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Result<(SpiffeId, Vec<NodeId>), Unwelcome> {
    Ok((leaf.spiffe_id()?, peer::issuers(intermediates)?))
}

/// Refuses evicted nodes, and nodes whose certificate an evicted core issued.
pub(super) fn barred(
    id: &SpiffeId,
    issuers: &[NodeId],
    is_out: impl Fn(NodeId) -> bool,
) -> Result<(), Unwelcome> {
    if is_out(id.node) {
        return Err(Unwelcome::Evicted { id: id.clone() });
    }
    match issuers.iter().find(|issuer| is_out(**issuer)) {
        Some(issuer) => Err(Unwelcome::IssuerEvicted { id: id.clone(), issuer: *issuer }),
        None => Ok(()),
    }
}

impl From<Unwelcome> for Error {
    fn from(unwelcome: Unwelcome) -> Self {
        CertificateError::Other(OtherError(Arc::new(unwelcome))).into()
    }
}
