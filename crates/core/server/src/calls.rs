//! How a core answers calls from other nodes.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use axum::Router;
use bytes::Bytes;
use gossamer_cluster::{Calls, ExaminerSlot, Refusal, RefusalKind};
use gossamer_identity::Peer;
use gossamer_oci::Digest;
use gossamer_server_http::http::caches::LiveCaches;
use gossamer_server_resources::resources::Resources;
use gossamer_wire::{CoreDescription, Finding, Findings, PullRequest, PullResponse, Role, method};

use crate::assignments;
use crate::directory::{Directory, Hint};
use crate::fanout::Fanout;
use crate::health::{Configuration, Health, own_findings};
use crate::http::admin::other_cores;
use crate::issuer::Issuer;

/// Less than another core waits for the findings of this one.
const PROBE_MAX: Duration = Duration::from_millis(2_500);

/// Issues certificates to the nodes that may have them, and tells other cores how this one routes.
pub(crate) struct CoreCalls {
    pub(crate) issuer: Issuer,
    /// Set once the directory exists: it needs the cluster, which needs these calls.
    pub(crate) directory: Arc<OnceLock<Directory>>,
    /// Set once events are being delivered.
    pub(crate) fanout: Arc<OnceLock<Fanout>>,
    pub(crate) examiner_slot: ExaminerSlot,
    /// The hash of the admin token, if other cores are to accept it.
    pub(crate) admin_token: Option<Digest>,
    /// Set once the core serves.
    pub(crate) admin: Arc<OnceLock<Weak<Router>>>,
    pub(crate) health: Arc<OnceLock<Weak<Health>>>,
    pub(crate) caches: Arc<OnceLock<LiveCaches>>,
    pub(crate) configuration: Arc<dyn Configuration>,
    pub(crate) resources: Arc<Resources>,
}

impl CoreCalls {
    /// What this core tells the `doctor` of another.
    async fn findings(&self, peer: &Peer) -> Result<Findings, Refusal> {
        told(peer, &self.admin)?;
        let (mut findings, of_health) =
            tokio::join!(own_findings(Arc::clone(&self.configuration)), self.of_health());
        findings.extend(of_health);
        if let Some(caches) = self.caches.get().and_then(LiveCaches::current) {
            findings.extend(caches.findings().await);
        }
        Ok(Findings::new(findings))
    }

    async fn of_health(&self) -> Vec<Finding> {
        let Some(health) = self.health.get().and_then(Weak::upgrade) else { return Vec::new() };
        tokio::time::timeout(PROBE_MAX, health.findings()).await.unwrap_or_else(|_| {
            let evidence = "its database, its bucket or its disk has not answered in time".to_owned();
            vec![Finding::new("member-unchecked", vec![evidence], "Ask that core itself, with `--address`.")]
        })
    }
}

impl Calls for CoreCalls {
    async fn call(&self, peer: Peer, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        match method {
            method::RENEW => self.issuer.renew(peer, request).await,
            method::JOIN | method::CONFIRM => self.issuer.relayed(peer, method, request).await,
            method::DELEGATE => self.issuer.delegate(peer, request).await,
            method::TRUST => self.issuer.compare(peer, request).await,
            method::ROUTES => Ok(told(&peer, &self.directory)?.snapshot().routes().encode()),
            method::UNREACHABLE => Ok(told(&peer, &self.directory)?.snapshot().unreachable_report()),
            method::DELIVERY => told(&peer, &self.fanout)?.answer(&request).await,
            method::DIAGNOSE => self.examiner_slot.answer(&peer).await,
            method::PULL => pull(told(&peer, &self.directory)?, &request),
            method::STANDING => standing(&peer, known(&self.directory)?, &request),
            method::ROLLOUTS => {
                let mut rollouts = known(&self.directory)?.rollouts();
                rollouts.retain(|plugin, _| peer.grant.covers(plugin, &[]).is_ok());
                Ok(gossamer_wire::rollout::encode(&rollouts))
            }
            method::DESCRIBE => {
                let admin_token = self.admin_token.filter(|_| peer.id.role == Role::Core);
                Ok(CoreDescription { names: self.issuer.names().to_vec(), admin_token }.encode())
            }
            method::ADMIN => other_cores::answer(told(&peer, &self.admin)?, &request).await,
            method::FINDINGS => Ok(self.findings(&peer).await?.encode()),
            method::SECRET_KEYS => require_core(&peer).map(|()| self.resources.keys().into()),
            method::ENROL => {
                let peer = assignments::for_enrolment(&self.resources, peer, &request).await;
                self.issuer.enrol(&peer, &request).await
            }
            method::ASSIGNMENTS => {
                let rollouts = known(&self.directory)?.rollouts();
                assignments::list(&self.resources, &peer, &rollouts, &request).await
            }
            method::ARCHIVE => assignments::archive(&self.resources, &peer, &request).await,
            _ => Err(Refusal::new(RefusalKind::UnknownMethod, format!("cores do not support {method:?}"))),
        }
    }

    async fn join(&self, method: &str, request: Bytes) -> Result<Bytes, Refusal> {
        self.issuer.join(method, request).await
    }
}

/// Returns what only cores may ask about, once it exists.
fn told<'a, T>(peer: &Peer, about: &'a OnceLock<T>) -> Result<&'a T, Refusal> {
    require_core(peer)?;
    known(about)
}

fn require_core(peer: &Peer) -> Result<(), Refusal> {
    if peer.id.role != Role::Core {
        return Err(Refusal::new(RefusalKind::Forbidden, "only cores may ask this"));
    }
    Ok(())
}

fn known<T>(about: &OnceLock<T>) -> Result<&T, Refusal> {
    about.get().ok_or_else(|| Refusal::new(RefusalKind::Unavailable, "this core is still starting"))
}

/// Returns how far an announcement of the peer itself has come.
fn standing(peer: &Peer, directory: &Directory, request: &[u8]) -> Result<Bytes, Refusal> {
    let PullRequest { digest } = PullRequest::decode(request)
        .map_err(|error| Refusal::new(RefusalKind::Invalid, error.to_string()))?;
    let Some(plugin) = peer.id.role.plugin().cloned() else {
        return Err(Refusal::new(RefusalKind::Forbidden, "only plugins may ask this"));
    };
    let hint = Hint { node: peer.id.node, plugin, announcement: digest };
    Ok(directory.snapshot().standing(&hint).encode())
}

/// Returns the announcement that a plugin was last routed by here.
fn pull(directory: &Directory, request: &[u8]) -> Result<Bytes, Refusal> {
    let PullRequest { digest } = PullRequest::decode(request)
        .map_err(|error| Refusal::new(RefusalKind::Invalid, error.to_string()))?;
    let announcement = directory.snapshot().announcement(digest).map(|announcement| announcement.encode());
    Ok(PullResponse { announcement }.encode())
}
