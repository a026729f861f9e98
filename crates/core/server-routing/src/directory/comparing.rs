//! Asks another core how it routes, and what it remembers of plugins that are away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::Cluster;
use gossamer_node::Chain;
use gossamer_oci::{Digest, PluginName};
use gossamer_server_base::debug;
use gossamer_wire::{Announcement, LastGood, NodeId, PullRequest, PullResponse, Routes, VersionPlan, method};
use tokio::time::timeout;

use super::roster::{Claim, Kept, Part, Since};
use super::snapshot::Snapshot;

/// Short, because a core answers from memory.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// How many announcements are adopted at a time; the rest follow with the next question.
const TAKEN_MAX: usize = 64;

/// How many claims are adopted at a time: some fifty for each plugin of a large mesh.
const CLAIMS_MAX: usize = 4096;

/// Asks `core` how it routes now.
pub async fn ask(cluster: &Cluster, core: NodeId) -> Result<Routes, String> {
    let answer = timeout(ANSWER_TIMEOUT, cluster.call(core, method::ROUTES, Bytes::new())).await;
    let answer = answer.map_err(|_| "it did not answer in time".to_owned())?;
    Routes::decode(&answer.map_err(|error| Chain(&error).to_string())?)
        .map_err(|error| Chain(&error).to_string())
}

/// What another core reported.
#[derive(Debug, Default)]
pub(super) struct CoreReport {
    /// For plugins that are away here, what is later than what this core remembers.
    pub(super) kept: Vec<Kept>,
    /// The media types that it routes by.
    pub(super) claims: Vec<Claim>,
    /// The plans that operators gave it.
    pub(super) plans: Vec<VersionPlan>,
}

/// Asks `core` what it routes by and remembers, and what operators are trying out there.
pub(super) async fn learn(cluster: Cluster, core: NodeId, snapshot: Arc<Snapshot>) -> CoreReport {
    let routes = match ask(&cluster, core).await {
        Ok(routes) => routes,
        Err(reason) => {
            debug!(%core, reason, "A core that routes differently did not report its routes");
            return CoreReport::default();
        }
    };
    let claims = routes.claims.iter().map(|claim| Claim {
        plugin: claim.plugin.clone(),
        media_type: claim.media_type.clone(),
        since: Since::from_millis(claim.since_ms),
    });
    let claims = claims.take(CLAIMS_MAX).collect();
    let mut report = CoreReport { kept: Vec::new(), claims, plans: routes.plans };
    for offered in wanted(&snapshot, &routes.last_good).into_iter().take(TAKEN_MAX) {
        match fetch(&cluster, core, offered).await {
            Ok(kept) => report.kept.push(kept),
            Err(reason) => {
                debug!(%core, plugin = %offered.plugin, reason, "What a core remembers was not accepted");
            }
        }
    }
    report
}

/// Returns what is later than what this core remembers, for plugins that are away.
fn wanted<'a>(snapshot: &Snapshot, offered: &'a [LastGood]) -> Vec<&'a LastGood> {
    let here: BTreeMap<PluginName, (Since, Digest)> = snapshot.last_good().collect();
    let is_wanted = |offered: &&LastGood| {
        let known = here.get(&offered.plugin);
        let is_later =
            known.is_none_or(|known| *known < (Since::from_millis(offered.since_ms), offered.announcement));
        is_later && snapshot.instances(&offered.plugin).is_empty()
    };
    offered.iter().filter(is_wanted).collect()
}

/// Fetches the announcement itself. Only the core vouches that it was verified; its policy is judged here all the same.
async fn fetch(cluster: &Cluster, core: NodeId, offered: &LastGood) -> Result<Kept, String> {
    let request = PullRequest { digest: offered.announcement }.encode();
    let answer = timeout(ANSWER_TIMEOUT, cluster.call(core, method::PULL, request)).await;
    let answer = answer.map_err(|_| "it did not answer in time".to_owned())?;
    let answer = answer.map_err(|error| Chain(&error).to_string())?;
    let answer = PullResponse::decode(&answer).map_err(|error| Chain(&error).to_string())?;
    let content = answer.announcement.ok_or("it no longer has the announcement")?;
    if Digest::sha256(&content) != offered.announcement {
        return Err("it sent a different announcement".to_owned());
    }
    let announcement = Announcement::decode(&content).map_err(|error| Chain(&error).to_string())?;
    if announcement.plugin != offered.plugin {
        return Err(format!("the announcement is for the plugin {}", announcement.plugin));
    }
    let since = Since::from_millis(offered.since_ms);
    Ok(Kept { since, announcement: Arc::new(announcement), part: Part::LastGood })
}
