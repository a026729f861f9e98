//! Which instances the cores can reach over TCP. Gossip goes over UDP, and says nothing of that.
//!
//! Each core probes every instance, and tells the other cores which ones it cannot reach. All cores then avoid the same
//! instances, for requests and for events. A core passes on only what it has seen itself, so that no verdict outlives
//! its cause.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::Cluster;
use gossamer_oci::Digest;
use gossamer_server_base::{info, warn};
use gossamer_wire::{NodeId, Role, method};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{Instance, Snapshot};
use crate::proxy::Pool;

/// The pause between two rounds of probes, and the shorter one while any instance fails them.
const PAUSE: Duration = Duration::from_secs(3);
const PAUSE_IN_DOUBT: Duration = Duration::from_secs(1);

/// A verdict changes when this many probes in a row contradict it, so that a poor link moves no repositories to and fro.
pub(super) const PROBES_TO_CHANGE: u32 = 3;

/// A core answers from memory.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// The instances that cannot be reached, each by the digest of its announcement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Unreachable {
    pub(super) from_here: BTreeSet<Digest>,
    pub(super) from_elsewhere: BTreeSet<Digest>,
}

/// What the probes say of one instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Verdict {
    is_unreachable: bool,
    contradictions: u32,
}

/// Never returns.
pub(super) async fn follow(
    cluster: Cluster,
    proxy: Pool,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    unreachable: watch::Sender<Unreachable>,
) {
    let mut verdicts = BTreeMap::new();
    let mut reports = BTreeMap::new();
    loop {
        let is_in_doubt = verdicts.values().any(|verdict| *verdict != Verdict::default());
        sleep(if is_in_doubt { PAUSE_IN_DOUBT } else { PAUSE }).await;
        let snapshot = Arc::clone(&snapshots.borrow());
        (verdicts, reports) =
            tokio::join!(probe(&proxy, snapshot.admitted(), &verdicts), ask_cores(&cluster, &reports));
        let from_here =
            verdicts.iter().filter(|(_, verdict)| verdict.is_unreachable).map(|(digest, _)| *digest);
        let from_elsewhere = reports.values().flatten().copied();
        let found = Unreachable { from_here: from_here.collect(), from_elsewhere: from_elsewhere.collect() };
        if *unreachable.borrow() != found {
            unreachable.send_replace(found);
        }
    }
}

async fn probe(
    proxy: &Pool,
    instances: &[Instance],
    before: &BTreeMap<Digest, Verdict>,
) -> BTreeMap<Digest, Verdict> {
    let probes: Vec<_> = instances.iter().map(|instance| proxy.reaches(instance)).collect();
    let mut verdicts = BTreeMap::new();
    for (instance, is_reached) in instances.iter().zip(join_all(probes).await) {
        let Instance { plugin, node, service, announcement, .. } = instance;
        let earlier = before.get(announcement).copied().unwrap_or_default();
        let verdict = earlier.after(is_reached);
        match (earlier.is_unreachable, verdict.is_unreachable) {
            (false, true) => {
                warn!(%plugin, %node, %service, "An instance gossips, but cannot be reached over TCP")
            }
            (true, false) => info!(%plugin, %node, %service, "An instance can be reached again"),
            (false, false) | (true, true) => {}
        }
        verdicts.insert(*announcement, verdict);
    }
    verdicts
}

/// A core that does not answer keeps its last report for as long as it is a member.
async fn ask_cores(
    cluster: &Cluster,
    before: &BTreeMap<NodeId, BTreeSet<Digest>>,
) -> BTreeMap<NodeId, BTreeSet<Digest>> {
    let view = cluster.view();
    let others = view.having(&Role::Core).filter(|core| core.node != view.me() && !core.is_leaving());
    let cores: Vec<_> = others.map(|core| core.node).collect();
    let asking: Vec<_> = cores.iter().map(|core| ask(cluster, *core)).collect();
    let mut reports = BTreeMap::new();
    for (core, report) in cores.iter().zip(join_all(asking).await) {
        reports.insert(*core, report.or_else(|| before.get(core).cloned()).unwrap_or_default());
    }
    reports
}

async fn ask(cluster: &Cluster, core: NodeId) -> Option<BTreeSet<Digest>> {
    let answer =
        timeout(ANSWER_MAX, cluster.call(core, method::UNREACHABLE, Bytes::new())).await.ok()?.ok()?;
    Some(String::from_utf8_lossy(&answer).lines().flat_map(str::parse).collect())
}

// === impl Unreachable ===

impl Unreachable {
    /// The instances of one plugin that get its requests and events: those that this core reaches, or all if it reaches
    /// none. What another core cannot reach is left out too, but never a version's last instance: that would override
    /// pins and canaries.
    pub(super) fn usable(&self, instances: &[Instance]) -> Vec<Instance> {
        let is_reached = |instance: &&Instance| !self.from_here.contains(&instance.announcement);
        let is_reached_by_all = |instance: &Instance| {
            is_reached(&instance) && !self.from_elsewhere.contains(&instance.announcement)
        };
        let has_substitute = |instance: &Instance| {
            instances.iter().any(|other| other.version == instance.version && is_reached_by_all(other))
        };
        let reached = instances.iter().filter(is_reached);
        let usable: Vec<_> = reached
            .filter(|instance| is_reached_by_all(instance) || !has_substitute(instance))
            .cloned()
            .collect();
        if usable.is_empty() { instances.to_vec() } else { usable }
    }
}

// === impl Verdict ===

impl Verdict {
    fn after(self, is_reached: bool) -> Self {
        let contradictions = if is_reached == self.is_unreachable { self.contradictions + 1 } else { 0 };
        if contradictions >= PROBES_TO_CHANGE {
            return Self { is_unreachable: !is_reached, contradictions: 0 };
        }
        Self { contradictions, ..self }
    }
}

#[cfg(test)]
mod tests {
    use gossamer_wire::Generation;

    use super::*;

    fn instance(number: u8) -> Instance {
        Instance {
            node: NodeId::from_bytes([number; 16]),
            generation: Generation::new(1),
            plugin: "notes".parse().unwrap(),
            version: "1.0.0".parse().unwrap(),
            service: "127.0.0.1:1".parse().unwrap(),
            announcement: Digest::sha256(&[number]),
        }
    }

    fn unreachable(from_here: &[u8], from_elsewhere: &[u8]) -> Unreachable {
        let digests = |numbers: &[u8]| numbers.iter().map(|number| instance(*number).announcement).collect();
        Unreachable { from_here: digests(from_here), from_elsewhere: digests(from_elsewhere) }
    }

    #[test]
    fn a_verdict_changes_only_after_three_probes_in_a_row() {
        let verdicts = |probes: &str| -> String {
            let mut verdict = Verdict::default();
            let shown = probes.chars().map(|probe| {
                verdict = verdict.after(probe == '+');
                if verdict.is_unreachable { '-' } else { '+' }
            });
            shown.collect()
        };
        assert_eq!(verdicts("--+--+--+"), "+++++++++");
        assert_eq!(verdicts("---++-+++"), "++------+");
    }

    #[test]
    fn cores_that_disagree_avoid_the_same_instance() {
        let all = [instance(1), instance(2), instance(3)];
        assert_eq!(unreachable(&[1], &[]).usable(&all), all[1..]);
        assert_eq!(unreachable(&[], &[1]).usable(&all), all[1..]);
    }

    #[test]
    fn another_core_never_takes_the_last_instance_away() {
        let all = [instance(1), instance(2)];
        assert_eq!(unreachable(&[], &[1, 2]).usable(&all), all);
        assert_eq!(unreachable(&[1], &[2]).usable(&all), all[1..]);
        assert_eq!(unreachable(&[1, 2], &[1]).usable(&all), all);
    }

    #[test]
    fn another_core_never_takes_the_last_instance_of_a_version_away() {
        let canary = Instance { version: "2.0.0".parse().unwrap(), ..instance(2) };
        let all = [instance(1), canary];
        assert_eq!(unreachable(&[], &[1]).usable(&all), all);
        assert_eq!(unreachable(&[1], &[]).usable(&all), all[1..]);
    }
}
