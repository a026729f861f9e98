//! The agent as a member of the mesh: it gets its processes admitted, says goodbye for those that could not, announces
//! what it can run, and reports what it runs.

mod joining;
mod requests;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::{CallError, Cluster, Refusal, RefusalKind};
use gossamer_drivers::Secret;
use gossamer_identity::renewal::GRACE;
use gossamer_identity::{GrantPattern, Identity, NodeKey, Peer};
use gossamer_sdk::member::Member;
use gossamer_sdk::{Chain, NodeId, farewell};
use gossamer_wire::rollout::{self, Rollouts};
use gossamer_wire::{EnrolRequest, EnrolResponse, Role, method};
use time::OffsetDateTime;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::workload::PluginClaim;
pub(crate) use requests::RequestHandler;

/// Time limit for all cores together to issue one token. A process that gets none is tried again.
const TOKEN_MAX: Duration = Duration::from_secs(5);

/// How long a process that needs a token waits for the agent to join, before it is tried again later.
const JOINING_MAX: Duration = Duration::from_secs(3);
const JOINING_PAUSE: Duration = Duration::from_millis(20);

/// How often a core is told that a process is gone. The next run of the process waits for this.
const FAREWELLS_MAX: u32 = 3;

const ROLLOUTS_MAX: Duration = Duration::from_secs(3);

/// The agent's membership, once it has joined. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mesh {
    member: watch::Sender<Option<Arc<Member>>>,
    join_file: watch::Sender<Option<PathBuf>>,
    /// Whether the agent is going to join.
    is_wanted: bool,
    /// Why the last attempt to join, or to use a new token, has failed.
    failure: watch::Sender<Option<String>>,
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

    /// What the cores say of pins and canaries. None if none answers.
    pub(crate) async fn rollouts(&self) -> Option<Rollouts> {
        let cluster = self.cluster()?;
        let view = cluster.view();
        let ask = |core| {
            timeout(ROLLOUTS_MAX, cluster.call_having(core, Role::Core, method::ROLLOUTS, Bytes::new()))
        };
        let calls: Vec<_> = view.having(&Role::Core).map(|core| ask(core.node)).collect();
        let answers = join_all(calls).await.into_iter().flatten().filter_map(|answer| match answer {
            Err(CallError::Refused(Refusal { kind: RefusalKind::UnknownMethod, .. })) => {
                Some(Rollouts::new())
            }
            answer => rollout::decode(&answer.ok()?).ok(),
        });
        // A plan takes a second to reach the other cores.
        answers.reduce(|mut all, mut more| {
            more.retain(|plugin, one| all.get(plugin).is_none_or(|known| known.generation < one.generation));
            all.extend(more);
            all
        })
    }

    /// The patterns in the agent's certificate.
    fn grant(&self) -> Vec<String> {
        let granted =
            self.member.borrow().as_ref().map(|member| member.identity.peer().grant.media_types.clone());
        granted.iter().flatten().map(ToString::to_string).collect()
    }

    pub(crate) fn cluster(&self) -> Option<Cluster> {
        self.member.borrow().as_ref().map(|member| member.cluster.clone())
    }

    /// Gets a token for a process whose node is stored in `data`. Returns `None` if the node's certificate is still
    /// valid and sufficient.
    pub(crate) async fn token(&self, claim: &PluginClaim, data: &Path) -> Result<Option<Secret>, String> {
        // Only once it has joined does the agent know whether the mesh was founded anew, as by a restore without its key.
        if self.is_wanted && self.has_token_of_other_roots(data) {
            let mut member = self.member.subscribe();
            drop(timeout(JOINING_MAX, member.wait_for(Option::is_some)).await);
        }
        if !self.is_wanted || (has_certificate(data, claim) && !self.is_left_behind(data)) {
            return Ok(None); // the process has its own token, or reports what is missing
        }
        let token = self.enrol(claim).await?;
        // A node whose token fails would go on with the certificate that does not suffice.
        Identity::forget(&data.join("identity")).map_err(|error| Chain(&error).to_string())?;
        Ok(Some(token))
    }

    fn has_token_of_other_roots(&self, data: &Path) -> bool {
        let Ok(Some(identity)) = Identity::load(&data.join("identity")) else { return false };
        let file = self.join_file.borrow().clone();
        let Ok(Some(token)) = gossamer_node::joining::token(None, file.as_deref()) else { return false };
        !token.pins().iter().any(|pin| identity.pins().contains(pin))
    }

    /// Whether the certificate in `data` is below a root that the mesh has dropped. While the agent cannot join itself,
    /// that is assumed of an expired one: the process would only fail until it is given up.
    fn is_left_behind(&self, data: &Path) -> bool {
        let Ok(Some(identity)) = Identity::load(&data.join("identity")) else { return false };
        match &*self.member.borrow() {
            Some(member) => !member.identity.pins().iter().any(|pin| identity.pins().contains(pin)),
            None => {
                self.failure.borrow().is_some() && identity.validity().not_after < OffsetDateTime::now_utc()
            }
        }
    }

    /// The first processes are launched while the agent joins, which is no reason for a warning.
    async fn until_core_is_visible(&self) {
        let is_visible = || self.cluster().is_some_and(|it| it.view().having(&Role::Core).next().is_some());
        while !is_visible() && self.failure.borrow().is_none() {
            sleep(JOINING_PAUSE).await;
        }
    }

    async fn enrol(&self, claim: &PluginClaim) -> Result<Secret, String> {
        drop(timeout(JOINING_MAX, self.until_core_is_visible()).await);
        let Some(cluster) = self.cluster() else {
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
            Ok(None) => {
                let failure =
                    self.failure.borrow().as_ref().map(|failure| format!(" ({failure})")).unwrap_or_default();
                Err(format!("no core issued a token: {last}{failure}"))
            }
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
        if let Some(member) = self.member.send_replace(None) {
            member.leave().await;
        }
    }

    fn cores(&self) -> Vec<SocketAddr> {
        let Some(cluster) = self.cluster() else { return Vec::new() };
        cluster.view().having(&Role::Core).map(|core| core.address).collect()
    }
}

/// Where others reach this machine, if the agent was told. That holds for its processes too.
pub(crate) fn advertised_host() -> Option<String> {
    Some(match gossamer_node::Options::from_environment().ok()?.advertise? {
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

#[cfg(test)]
mod tests;
