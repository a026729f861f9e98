//! The agent as a member of the mesh: it gets its processes admitted, says goodbye for those that could not, announces
//! what it can run, and reports what it runs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Refusal, RefusalKind};
use gossamer_drivers::{Drivers, Secret};
use gossamer_identity::renewal::GRACE;
use gossamer_identity::{GrantPattern, Identity, NodeKey, Peer};
use gossamer_sdk::member::{Answers, Member};
use gossamer_sdk::{Chain, NodeId, Options, RunError, farewell};
use gossamer_wire::{EnrolRequest, EnrolResponse, Findings, Role, method};
use time::OffsetDateTime;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::agent::Command;
use crate::announcing;
use crate::confinement::Confining;
use crate::workload::PluginClaim;

/// Time limit for all cores together to issue one token. A process that gets none is tried again.
const TOKEN_MAX: Duration = Duration::from_secs(5);

/// How often a core is told that a process is gone. The next run of the process waits for this.
const FAREWELLS_MAX: u32 = 3;

/// When an agent that could not join tries again, and how often it looks for a new token meanwhile.
const JOIN_AGAIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The agent's membership, once it has joined. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mesh {
    member: Arc<OnceLock<Member>>,
    /// Whether the agent is going to join.
    is_wanted: bool,
    /// Why the last attempt to join has failed.
    failure: watch::Sender<Option<String>>,
}

/// Answers the requests that cores make to an agent.
#[derive(Clone)]
pub(crate) struct RequestHandler {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) confining: Confining,
}

// === impl Mesh ===

impl Mesh {
    /// `is_wanted` is true if the agent has joined before, has a token, or is a workload.
    pub(crate) fn new(is_wanted: bool) -> Self {
        Self { is_wanted, ..Self::default() }
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.is_wanted
    }

    /// Joins, however long that takes, and then announces `drivers`. Processes are looked after in the meantime.
    pub(crate) async fn join(
        self,
        data: PathBuf,
        join_file: Option<PathBuf>,
        handler: RequestHandler,
        drivers: Drivers,
    ) {
        let Options { bind, health, .. } = Options::from_environment().unwrap_or_default(); // checked at the start
        let options = Options { join_file, bind, health, ..Options::default() };
        // Held across the attempts, so that /readyz can say what is missing. An attempt reports a failure to listen.
        let health = gossamer_node::Health::hold(health).await.ok();
        let member = loop {
            let tried = token_text(&options).await;
            let error = match Member::join(&data, &options, handler.clone()).await {
                Ok(member) => break member,
                // Its own text speaks of a plugin.
                Err(RunError::Identity(error)) => Chain(&error).to_string(),
                Err(error) => Chain(&error).to_string(),
            };
            warn!(error, "The agent cannot join the mesh, so its processes get no tokens");
            let failure = format!("the agent cannot join the mesh: {error}");
            health.iter().for_each(|health| health.not_serving(&failure));
            gossamer_node::tell_status(&failure);
            self.failure.send_replace(Some(failure));
            let replaced = async {
                while token_text(&options).await == tried {
                    sleep(LOOK_EVERY).await;
                }
            };
            let _ = timeout(JOIN_AGAIN, replaced).await;
        };
        info!(node = %member.identity.node(), "The agent has joined the mesh");
        if self.failure.borrow().is_some() {
            gossamer_node::tell_status("has joined the mesh");
        }
        let ended = announcing::keep(self.member.get_or_init(|| member), &drivers).await;
        debug!(error = %Chain(&ended), "The agent no longer announces its drivers");
    }

    /// Gets a token for a process whose node is stored in `data`. Returns `None` if the node's certificate is still
    /// valid and sufficient.
    pub(crate) async fn token(&self, claim: &PluginClaim, data: &Path) -> Result<Option<Secret>, String> {
        if !self.is_wanted || (has_certificate(data, claim) && !self.is_left_behind(data)) {
            return Ok(None); // the process has its own token, or reports what is missing
        }
        let token = self.enrol(claim).await?;
        // A node of 0.1.0 that has a certificate ignores its token.
        Identity::forget(&data.join("identity")).map_err(|error| Chain(&error).to_string())?;
        Ok(Some(token))
    }

    /// Whether the certificate in `data` is below a root that the mesh has dropped. While the agent cannot join itself,
    /// that is assumed of an expired one: the process would only fail until it is given up.
    fn is_left_behind(&self, data: &Path) -> bool {
        let Ok(Some(identity)) = Identity::load(&data.join("identity")) else { return false };
        match self.member.get() {
            Some(member) => !member.identity.pins().iter().any(|pin| identity.pins().contains(pin)),
            None => {
                self.failure.borrow().is_some() && identity.validity().not_after < OffsetDateTime::now_utc()
            }
        }
    }

    async fn enrol(&self, claim: &PluginClaim) -> Result<Secret, String> {
        let Some(Member { cluster, .. }) = self.member.get() else {
            let failure = self.failure.borrow().clone();
            return Err(failure.unwrap_or_else(|| "waits for the agent to join the mesh".to_owned()));
        };
        let PluginClaim { plugin, media_types } = claim.clone();
        let request = EnrolRequest { plugin, media_types }.encode();
        let mut last = "no core of the mesh is visible".to_owned();
        let asked = async {
            for core in cluster.view().having(&Role::Core) {
                match cluster.call(core.node, method::ENROL, request.clone()).await {
                    Ok(answer) => match EnrolResponse::decode(&answer) {
                        Ok(EnrolResponse { token }) => return Some(token),
                        Err(error) => last = error.to_string(),
                    },
                    Err(error) => last = Chain(&error).to_string(),
                }
            }
            None
        };
        match timeout(TOKEN_MAX, asked).await {
            Ok(Some(token)) => Ok(Secret::new(token)),
            Ok(None) => Err(format!("no core issued a token: {last}")),
            Err(_) => Err("no core issued a token in time".to_owned()),
        }
    }

    /// Says goodbye for a process that ended without doing so, so that requests stop going there immediately. Each core
    /// is told directly, since one that has just heard from the process does not believe others about it. Cores that
    /// are alive and did not confirm are told again.
    pub(crate) async fn farewell(&self, data: &Path) {
        // A process could link to the key of another node, to have the agent say goodbye for that one.
        if data.join("identity").is_symlink() {
            return warn!(data = %data.display(), "No goodbye is said for a process whose identity is a link");
        }
        let mut cores = self.cores();
        for attempt in 1..=FAREWELLS_MAX {
            let unheard = match farewell(data, &cores).await {
                Ok(unheard) => unheard,
                Err(error) => return warn!(error = %Chain(&error), "Cannot say goodbye for a process"),
            };
            let live = self.cores();
            cores = unheard.iter().filter(|core| live.contains(core)).copied().collect();
            if unheard.is_empty() {
                return debug!(attempt, "Said goodbye for a process");
            }
            if cores.is_empty() || attempt == FAREWELLS_MAX {
                return warn!(?unheard, attempt, "Some cores did not confirm the goodbye of a process");
            }
        }
    }

    pub(crate) async fn leave(&self) {
        if let Some(member) = self.member.get() {
            member.leave().await;
        }
    }

    fn cores(&self) -> Vec<SocketAddr> {
        let Some(Member { cluster, .. }) = self.member.get() else { return Vec::new() };
        cluster.view().having(&Role::Core).map(|core| core.address).collect()
    }
}

async fn token_text(options: &Options) -> Option<Vec<u8>> {
    tokio::fs::read(options.join_file.as_ref()?).await.ok()
}

/// Where others reach this machine, if the agent was told. That holds for its processes too.
pub(crate) fn advertised_host() -> Option<String> {
    Some(match gossamer_node::Deployment::from_environment().ok()?.advertise? {
        gossamer_node::Address::Ip(address) => address.ip().to_string(),
        gossamer_node::Address::Name { host, .. } => host,
    })
}

/// The ID of the node that is stored in `data`.
pub(crate) fn node(data: &Path) -> Option<NodeId> {
    Some(NodeKey::load(&data.join("identity")).ok()??.node())
}

/// Whether the node has a certificate that it can still renew and that covers `claim`.
fn has_certificate(data: &Path, claim: &PluginClaim) -> bool {
    let identity = Identity::load(&data.join("identity")).ok().flatten();
    identity.is_some_and(|identity| {
        identity.validity().not_after.saturating_add(GRACE) > OffsetDateTime::now_utc()
            && is_granted(&identity.peer(), claim)
    })
}

/// Whether cores accept `peer` as the plugin in `claim`. An earlier revision may have been granted fewer media types.
fn is_granted(peer: &Peer, PluginClaim { plugin, media_types }: &PluginClaim) -> bool {
    let granted = &peer.grant.media_types;
    let is_covered = |wanted: &String| {
        let wanted = wanted.parse::<GrantPattern>();
        wanted.is_ok_and(|wanted| granted.iter().any(|pattern| pattern.covers(&wanted)))
    };
    peer.id.role == Role::Plugin(plugin.clone()) && media_types.iter().all(is_covered)
}

// === impl RequestHandler ===

impl Answers for RequestHandler {
    async fn answer(&self, peer: Peer, method: &str, _request: Bytes) -> Result<Bytes, Refusal> {
        if ![method::PROCESSES, method::FINDINGS].contains(&method) {
            return Err(Refusal::new(RefusalKind::UnknownMethod, method));
        }
        if peer.id.role != Role::Core {
            return Err(Refusal::new(RefusalKind::Forbidden, "only cores may ask an agent for this"));
        }
        if method == method::FINDINGS {
            return Ok(Findings::new(self.confining.findings().await).encode());
        }
        let (answer, answered) = oneshot::channel();
        let stopping = || Refusal::new(RefusalKind::Unavailable, "the agent is stopping");
        self.commands.send(Command::Report(answer)).await.map_err(|_| stopping())?;
        Ok(answered.await.map_err(|_| stopping())?.processes().encode())
    }
}

#[cfg(test)]
mod tests;
