//! Finds the cores wherever their names lead now, and asks each for the names at which it is found.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{CallError, Cluster, Member, Refusal, RefusalKind};
use gossamer_wire::{CoreDescription, NodeId, Role, method};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::address::{Address, resolve_all};
use crate::joining::Notes;
use crate::log::Chain;

/// How often a node that sees no core looks for one, and how soon a core that did not answer is asked again.
const SEARCH_EVERY: Duration = Duration::from_secs(1);

/// How often the others resolve the names, to join the parts of a mesh that have never met. Cores are few.
const CORE_RESOLVES_EVERY: Duration = Duration::from_secs(2);
const MEMBER_RESOLVES_EVERY: Duration = Duration::from_secs(60);

const ANSWER_MAX: Duration = Duration::from_secs(3);

/// What the other cores in the view have said of themselves.
pub type Descriptions = BTreeMap<NodeId, CoreDescription>;

/// Looks for cores at `seeds` and at what the notes have. Never returns.
pub(crate) async fn search(cluster: &Cluster, seeds: &[Address], notes: &Notes, is_core: bool) {
    let (mut views, mut moves) = (cluster.watch(), cluster.watch_address());
    loop {
        let is_cut_off = !is_core && others(cluster).is_empty();
        let mut addresses = [seeds, &notes.cores().unwrap_or_default()].concat();
        // Membership itself looks for missing addresses, at a pace that suits a node which is served.
        addresses.retain(|address| is_cut_off || address.is_name());
        cluster.greet(resolve_all(&addresses).await);
        let (pause, is_served) = match (is_core, others(cluster).is_empty()) {
            (true, _) => (CORE_RESOLVES_EVERY, false),
            (false, true) => (SEARCH_EVERY, false),
            (false, false) => (MEMBER_RESOLVES_EVERY, true),
        };
        let lost = async { views.wait_for(|view| view.having(&Role::Core).next().is_none()).await.is_ok() };
        tokio::select! {
            () = sleep(pause) => {}
            Ok(()) = moves.changed() => {}
            true = lost, if is_served => {}
        }
    }
}

/// Asks every run of a core once, and notes for the next start where cores are. Returns when the cluster ends.
pub(crate) async fn learn(cluster: &Cluster, notes: &Notes, descriptions: &watch::Sender<Descriptions>) {
    let (mut views, mut asked) = (cluster.watch(), BTreeMap::new());
    loop {
        let cores = others(cluster);
        asked.retain(|node, run| {
            cores.iter().any(|core| core.node == *node && (core.since, core.address) == *run)
        });
        descriptions.send_if_modified(|known| {
            known.retain(|node, _| asked.contains_key(node));
            false
        });
        for core in &cores {
            if !asked.contains_key(&core.node)
                && let Some(description) = describe(cluster, core.node).await
            {
                asked.insert(core.node, (core.since, core.address));
                note(notes, &cores, &description).await;
                descriptions.send_modify(|known| drop(known.insert(core.node, description)));
            }
        }
        if asked.len() < cores.len() {
            sleep(SEARCH_EVERY).await;
        } else if views.changed().await.is_err() {
            return;
        }
    }
}

async fn describe(cluster: &Cluster, core: NodeId) -> Option<CoreDescription> {
    match timeout(ANSWER_MAX, cluster.call_having(core, Role::Core, method::DESCRIBE, Bytes::new()))
        .await
        .ok()?
    {
        Ok(answer) => CoreDescription::decode(&answer).ok(),
        Err(CallError::Refused(Refusal { kind: RefusalKind::UnknownMethod, .. })) => {
            Some(CoreDescription::default())
        }
        Err(error) => {
            debug!(%core, error = %Chain(&error), "A core did not describe itself");
            None
        }
    }
}

async fn note(notes: &Notes, cores: &[Arc<Member>], description: &CoreDescription) {
    let addresses: Vec<_> = cores.iter().map(|core| core.address).collect();
    let (notes, names) = (notes.clone(), description.names.clone());
    let noted =
        tokio::task::spawn_blocking(move || notes.note_issuers(&addresses).and(notes.note_names(&names)));
    if let Ok(Err(error)) = noted.await {
        warn!(error = %Chain(&error), "Cannot store where the cores are");
    }
}

fn others(cluster: &Cluster) -> Vec<Arc<Member>> {
    let view = cluster.view();
    view.having(&Role::Core).filter(|core| core.node != view.me()).cloned().collect()
}
