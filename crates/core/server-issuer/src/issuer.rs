//! Answers nodes that need a certificate: join, confirm, renew, and come back.

pub mod delegation;
mod enrolling;
pub mod entering;
mod error;
pub mod evicting;
mod implied;
mod lifetimes;
mod migrations;
pub mod own;
mod relaying;
mod returning;
pub mod sharing;
pub mod tokens;
pub mod workloads;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use gossamer_cluster::{Cluster, Refusal, RefusalKind};
use gossamer_identity::renewal::GRACE;
use gossamer_identity::{
    Authority, Credentials, EvictionsFile, Grant, GrantPattern, INTERMEDIATE_LIFETIME, Identity, LedgerFile,
    NodeKey, OwnIdentityError, Peer, SigningRequest, SuppliedRoot, Validity,
};
use gossamer_oci::PluginName;
use gossamer_server_base::info;
use gossamer_wire::{
    JoinConfirm, JoinConfirmed, JoinRequest, JoinResponse, MeshName, NodeId, ReattestRequest, RenewRequest,
    Role, method,
};
use time::OffsetDateTime;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use error::{CertificateError, stopped};
pub use error::{OpenError, TokenError};
pub use lifetimes::{Lifetimes, OverlapTooShort};

/// Next to the CA key, in the core's identity directory.
const LEDGER_FILE: &str = "tokens.json";

/// The evicted nodes, in the same directory.
const EVICTIONS_FILE: &str = "evictions.json";

/// The longest that a token may be valid. A token is for a node that is being set up now; a longer validity would be a
/// standing invitation.
pub const TOKEN_LIFETIME_MAX: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The issuer of one mesh. Cheap to clone; all clones share the authority and the ledger.
#[derive(Clone, Debug)]
pub struct Issuer {
    state: Arc<IssuerState>,
}

/// The state behind the issuer. Used from blocking threads, because the ledger waits for the disk.
#[derive(Debug)]
struct IssuerState {
    authority: ArcSwap<Authority>,
    ledger: Mutex<LedgerFile>,
    evictions: Mutex<EvictionsFile>,
    /// The identity of this core, which refuses evicted nodes.
    identity: OnceLock<Identity>,
    /// Counts changes of roots and evictions, for the task that tells other nodes.
    news: watch::Sender<u64>,
    /// Whether another core has other roots, so that the core that holds the root has to be asked.
    differs: AtomicBool,
    /// Whether another core has shown a root that this one does not know.
    has_met_unknown_root: AtomicBool,
    /// The id of this core, derived from its key.
    node: NodeId,
    key: NodeKey,
    /// The connection to the other cores, once there is one.
    cluster: OnceLock<Cluster>,
    directory: PathBuf,
    lifetimes: Lifetimes,
    /// QUIC addresses of cores, for tokens and joining nodes.
    cores: ArcSwap<Vec<SocketAddr>>,
    settings: Settings,
    workloads: ArcSwap<workloads::Workloads>,
}

/// What an issuer knows from the configuration, besides lifetimes and workloads.
///
/// Internal to the server's crates: `gossamer_server` does not export it, so its fields may change.
#[derive(Debug, Default)]
pub struct Settings {
    /// DNS names of cores, with ports.
    pub names: Vec<String>,
    pub bundled: BTreeMap<PluginName, Vec<GrantPattern>>,
    pub root: Option<SuppliedRoot>,
}

// === impl Issuer ===

impl Issuer {
    /// Opens the authority and the token ledger in a core's identity directory. If there is no authority, and
    /// [`entering`] brought none, creates the root of a new mesh. Blocks on the disk.
    pub fn open(directory: &Path, mesh: &MeshName, lifetimes: Lifetimes) -> Result<Self, OpenError> {
        Self::open_with(directory, mesh, lifetimes, Settings::default())
    }

    pub fn open_with(
        directory: &Path,
        mesh: &MeshName,
        lifetimes: Lifetimes,
        settings: Settings,
    ) -> Result<Self, OpenError> {
        let authority = ArcSwap::from_pointee(Authority::open_or_create(directory, mesh)?);
        let ledger = Mutex::new(LedgerFile::open(&directory.join(LEDGER_FILE))?);
        let evictions = Mutex::new(EvictionsFile::open(&directory.join(EVICTIONS_FILE))?);
        let key = NodeKey::load_or_create(directory)?;
        let state = IssuerState {
            authority,
            ledger,
            evictions,
            identity: OnceLock::new(),
            news: watch::Sender::default(),
            differs: AtomicBool::default(),
            has_met_unknown_root: AtomicBool::default(),
            node: key.node(),
            key,
            cluster: OnceLock::new(),
            directory: directory.to_owned(),
            lifetimes,
            cores: ArcSwap::default(),
            settings,
            workloads: ArcSwap::default(),
        };
        state.complete_pins();
        Ok(Self { state: Arc::new(state) })
    }

    /// Secrets that this core can derive again after a restart or a restore.
    pub fn wrapping_keys(&self) -> Vec<[u8; 32]> {
        match &self.state.settings.root {
            // Such a core may have a new key of its own at each start.
            Some(root) => vec![root.wrapping_key()],
            None => self
                .state
                .authority
                .load()
                .wrapping_key()
                .into_iter()
                .chain([self.state.key.wrapping_key()])
                .collect(),
        }
    }

    /// Returns the identity of this core itself. Blocks on the disk. [`own::keep`] renews it.
    pub fn own_identity(&self) -> Result<Identity, OwnIdentityError> {
        let IssuerState { authority, directory, lifetimes, .. } = &*self.state;
        let lifetime = lifetimes.certificate;
        let identity = authority.load().own_identity(directory, lifetime, OffsetDateTime::now_utc())?;
        drop(self.state.identity.set(identity.clone())); // the first one is the one in use
        self.state.bar();
        Ok(identity)
    }

    /// Sets where cores can be reached over QUIC. The first address is asked first.
    pub fn advertise(&self, cores: Vec<SocketAddr>) {
        self.state.cores.store(Arc::new(cores));
    }

    /// The DNS names at which cores are found.
    pub fn names(&self) -> &[String] {
        &self.state.settings.names
    }

    pub fn has_supplied_root(&self) -> bool {
        self.state.settings.root.is_some()
    }

    /// Answers a node that has no certificate: [`method::JOIN`], [`method::CONFIRM`] or [`method::REATTEST`]. If
    /// another core created the token, that core decides.
    pub async fn join(&self, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        match relaying::maker(method, &request) {
            Some(maker) if maker != self.state.node => self.relay(maker, method, request).await,
            Some(_) | None => self.decide(method, request).await,
        }
    }

    async fn decide(&self, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        match method {
            method::JOIN => self.answer(move |state| state.join(&request)).await,
            method::CONFIRM => self.answer(move |state| state.confirm(&request)).await,
            method::REATTEST => self.answer(move |state| state.reattest(&request)).await,
            method::WORKLOAD => self.join_workload(&request).await,
            _ => Err(Refusal::new(
                RefusalKind::UnknownMethod,
                "cores answer join, confirm, reattest and workload",
            )),
        }
    }

    /// Answers a member's [`method::RENEW`] with its next certificate, for the same node and grant.
    pub async fn renew(&self, peer: Peer, request: Bytes) -> Result<Bytes, Refusal> {
        self.answer(move |state| state.renew(&peer, &request)).await
    }

    async fn answer(
        &self,
        act: impl FnOnce(&IssuerState) -> Result<Bytes, CertificateError> + Send + 'static,
    ) -> Result<Bytes, Refusal> {
        match self.run_blocking(act).await {
            Some(answer) => answer.map_err(CertificateError::refuse),
            None => Err(stopped()),
        }
    }

    /// Returns `None` if the process is stopping.
    async fn run_blocking<T: Send + 'static>(
        &self,
        act: impl FnOnce(&IssuerState) -> T + Send + 'static,
    ) -> Option<T> {
        let state = Arc::clone(&self.state);
        spawn_blocking(move || act(&state)).await.ok()
    }
}

// === impl IssuerState ===

impl IssuerState {
    /// Checks the token and issues. What was issued is recorded on disk before the node is answered.
    fn join(&self, request: &[u8]) -> Result<Bytes, CertificateError> {
        let JoinRequest { token_id, secret, csr, authority_csr } = JoinRequest::decode(request)?;
        let id = token_id.parse()?;
        let secret = secret.parse()?;
        let request = SigningRequest::parse(&csr)?;
        self.admit(request.node())?;
        let (issued, authority) = self.ledger(|ledger| {
            ledger.update(|ledger| {
                if ledger.is_revoked(id, &secret) {
                    return Err(CertificateError::Revoked);
                }
                let grant = ledger.attest(id, &secret, request.key_digest(), OffsetDateTime::now_utc())?;
                let authority = match (&grant.role, authority_csr) {
                    (Role::Core, Some(csr)) => {
                        self.delegate(&SigningRequest::parse(&csr)?, request.node())?
                    }
                    (Role::Core, None) => return Err(CertificateError::NoAuthorityKey),
                    (Role::Plugin(_) | Role::Agent, _) => Vec::new(),
                };
                let credentials = self.issue("join", &request, request.node(), &grant)?;
                ledger.issued(id, credentials.leaf_digest());
                Ok::<_, CertificateError>((credentials, authority))
            })
        })?;
        info!(token = %id, node = %request.node(), is_core = !authority.is_empty(), "Node joins");
        Ok(JoinResponse { authority, ..self.response(&issued) }.encode())
    }

    fn confirm(&self, request: &[u8]) -> Result<Bytes, CertificateError> {
        let JoinConfirm { token_id, secret, certificate_digest } = JoinConfirm::decode(request)?;
        let id = token_id.parse()?;
        let secret = secret.parse()?;
        self.ledger(|ledger| {
            ledger.update(|ledger| {
                ledger.confirm(id, &secret, certificate_digest).map_err(CertificateError::from)
            })
        })?;
        info!(token = %id, "Token confirmed");
        Ok(JoinConfirmed.encode())
    }

    fn reattest(&self, request: &[u8]) -> Result<Bytes, CertificateError> {
        let ReattestRequest { csr, chain, authority_csr } = ReattestRequest::decode(request)?;
        let request = SigningRequest::parse(&csr)?;
        let peer = self.authority.load().reattest(&request, &chain, OffsetDateTime::now_utc())?;
        self.admit(peer.id.node)?;
        self.recognise(&peer, request.node())?;
        let authority = match (&peer.id.role, authority_csr) {
            (Role::Core, Some(csr)) => self.delegate(&SigningRequest::parse(&csr)?, peer.id.node)?,
            (Role::Core, None) | (Role::Plugin(_) | Role::Agent, _) => Vec::new(),
        };
        let issued = self.issue("reattest", &request, peer.id.node, &peer.grant)?;
        info!(node = %peer.id.node, role = %peer.id.role, ended = %peer.not_after, "Node came back");
        Ok(JoinResponse { authority, ..self.response(&issued) }.encode())
    }

    /// The connection that the request came over may have outlived the certificate that opened it. This counts as
    /// coming back with that certificate, and is allowed for as long.
    fn renew(&self, peer: &Peer, request: &[u8]) -> Result<Bytes, CertificateError> {
        self.admit(peer.id.node)?;
        self.admit_issuers(peer)?;
        if peer.not_after.saturating_add(GRACE) < OffsetDateTime::now_utc() {
            return Err(CertificateError::Ended);
        }
        let RenewRequest { csr } = RenewRequest::decode(request)?;
        let request = SigningRequest::parse(&csr)?;
        let issued = self.issue("renew", &request, peer.id.node, &peer.grant)?;
        Ok(self.response(&issued).encode())
    }

    fn issue(
        &self,
        occasion: &'static str,
        request: &SigningRequest,
        node: NodeId,
        grant: &Grant,
    ) -> Result<Credentials, CertificateError> {
        let validity = Validity::starting(OffsetDateTime::now_utc(), self.lifetimes.certificate);
        let issued = self.authority.load().issue(request, node, grant, validity)?;
        metrics::counter!("gossamer_identity_issued_total", "occasion" => occasion).increment(1);
        Ok(issued)
    }

    /// Certifies the CA key of a core.
    fn delegate(&self, request: &SigningRequest, core: NodeId) -> Result<Vec<Bytes>, CertificateError> {
        let validity = Validity::starting(OffsetDateTime::now_utc(), INTERMEDIATE_LIFETIME);
        let certificates = match &self.settings.root {
            Some(root) => root.delegate(request, core)?,
            None => self.authority.load().delegate(request, core, validity)?,
        };
        metrics::counter!("gossamer_identity_issued_total", "occasion" => "delegate").increment(1);
        Ok(certificates.iter().map(|der| der.to_vec().into()).collect())
    }

    fn response(&self, issued: &Credentials) -> JoinResponse {
        issued.to_response(self.authority.load().mesh().clone(), self.cores.load().to_vec())
    }

    /// A panic elsewhere leaves the ledger unchanged, because `update` changes it last.
    fn ledger<T>(&self, act: impl FnOnce(&mut LedgerFile) -> T) -> T {
        act(&mut self.ledger.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests;
