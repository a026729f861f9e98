//! What the agents of the mesh can run, as they announce it. It does not affect routing.

mod roster;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use gossamer_cluster::{Cluster, View};
use gossamer_oci::Digest;
use gossamer_server_base::{debug, warn};
use gossamer_wire::{AgentAnnouncement, NodeId, PullRequest, PullResponse, Role, method};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use gossamer_node::Chain;
use roster::Roster;

/// Short, because an agent has its announcement at hand, and that is small.
const PULL_TIMEOUT: Duration = Duration::from_secs(5);

/// The last announcement of each agent that is present.
pub type Announced = BTreeMap<NodeId, Arc<AgentAnnouncement>>;

/// What the agents can run. Cheap to clone; all clones read the same.
#[derive(Clone, Debug)]
pub struct Agents(watch::Receiver<Arc<Announced>>);

/// The single task that asks agents for their announcements.
pub struct Follower {
    cluster: Cluster,
    roster: Roster,
    /// At most one for each agent.
    pulls: JoinSet<(NodeId, Digest, Option<AgentAnnouncement>)>,
    announced: watch::Sender<Arc<Announced>>,
}

// === impl Agents ===

impl Agents {
    /// Empty until the follower, which the caller runs as a task, has started.
    pub fn of(cluster: Cluster) -> (Self, Follower) {
        let (announced, known) = watch::channel(Arc::default());
        (Self(known), Follower { cluster, roster: Roster::default(), pulls: JoinSet::new(), announced })
    }

    /// Returns what is known now, without asking agents.
    pub fn announced(&self) -> Arc<Announced> {
        Arc::clone(&self.0.borrow())
    }

    /// Returns the metrics in the text format of Prometheus. They are generated on demand, so agents that are gone do
    /// not appear.
    pub fn metrics(&self) -> String {
        let name = "gossamer_agent_driver_up";
        let mut text = gossamer_node::metric::header(name);
        for (agent, announcement) in &*self.announced() {
            for driver in &announcement.drivers {
                let label = escaped(&driver.name);
                let up = u8::from(driver.is_healthy());
                // Writing to a `String` cannot fail.
                let _ = writeln!(text, "{name}{{agent=\"{agent}\",driver=\"{label}\"}} {up}");
            }
        }
        text
    }
}

/// Escapes a label value, because agents choose the names.
fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

// === impl Follower ===

impl Follower {
    /// Follows the cluster until `closing` is cancelled.
    pub async fn run(mut self, closing: CancellationToken) {
        let mut view = self.cluster.watch();
        view.mark_changed();
        loop {
            let deadline = self.roster.deadline();
            tokio::select! {
                () = closing.cancelled() => break,
                Ok(()) = view.changed() => {
                    let hints = hints(&view.borrow_and_update());
                    self.roster.hear(&hints, Instant::now().into_std());
                }
                Some(done) = self.pulls.join_next() => match done {
                    Ok((node, hint, announcement)) => {
                        self.roster.record(node, hint, announcement, Instant::now().into_std());
                    }
                    Err(error) => warn!(%error, "A task that asks an agent for its announcement failed"),
                },
                () = sleep_until(deadline.map_or_else(Instant::now, Into::into)), if deadline.is_some() => {}
            }
            for (node, hint) in self.roster.due(Instant::now().into_std()) {
                let cluster = self.cluster.clone();
                self.pulls.spawn(async move {
                    let pulled = pull(&cluster, node, hint).await;
                    let pulled = pulled
                        .inspect_err(|reason| debug!(%node, reason, "An agent's announcement was refused"));
                    (node, hint, pulled.ok())
                });
            }
            let announced = self.roster.announced();
            self.announced.send_if_modified(|known| {
                let is_changed = **known != announced;
                *known = Arc::new(announced);
                is_changed
            });
        }
    }
}

/// Returns the digests of the announcements that agents gossip.
fn hints(view: &View) -> BTreeMap<NodeId, Digest> {
    view.having(&Role::Agent)
        .filter_map(|agent| Some((agent.node, agent.record.as_ref()?.announcement?)))
        .collect()
}

/// Pulls the announcement from the node itself, which must have the certificate of an agent.
async fn pull(cluster: &Cluster, node: NodeId, hint: Digest) -> Result<AgentAnnouncement, String> {
    let request = PullRequest { digest: hint }.encode();
    let answer = timeout(PULL_TIMEOUT, cluster.call_having(node, Role::Agent, method::PULL, request)).await;
    let answer = answer.map_err(|_| "it did not answer in time".to_owned())?;
    let answer = answer.map_err(|error| Chain(&error).to_string())?;
    let answer = PullResponse::decode(&answer).map_err(|error| Chain(&error).to_string())?;
    let content = answer.announcement.ok_or("it now announces something else")?;
    if Digest::sha256(&content) != hint {
        return Err("it sent a different announcement".to_owned());
    }
    AgentAnnouncement::decode(&content).map_err(|error| Chain(&error).to_string())
}
