//! Tells the guard of a canary how events are handled. Only the instances know: to a core, a stored event is delivered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::Cluster;
use gossamer_events::Sequence;
use gossamer_policy::rollout::Attempts;
use gossamer_wire::rollout::EventTally;
use gossamer_wire::{InboxReport, NodeId, method};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{Instance, Snapshot};
use crate::plans::Plans;

const ASK_EVERY: Duration = Duration::from_secs(1);
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Of one instance in one round, so that no answer overflows a sum.
const ATTEMPTS_MAX: u64 = 1 << 24;

/// What the instances of one plugin have said.
struct Seen {
    /// The last tally of each run. None if it ran before the canary began, and has not answered yet.
    runs: BTreeMap<(NodeId, u64), Option<EventTally>>,
    /// These say nothing about either version.
    stuck_before: BTreeSet<Sequence>,
}

type Answer = (EventTally, BTreeSet<Sequence>);

/// Never returns.
pub(super) async fn count(cluster: Cluster, snapshots: watch::Receiver<Arc<Snapshot>>, plans: Plans) {
    let (mut tables, mut seen) = (plans.watch(), BTreeMap::new());
    loop {
        let (table, snapshot) = (Arc::clone(&tables.borrow_and_update()), Arc::clone(&snapshots.borrow()));
        let mut before = std::mem::take(&mut seen);
        for (plugin, _) in table.iter().filter(|(_, plan)| plan.canary.is_some()) {
            let instances = snapshot.instances(plugin);
            let unasked = || instances.iter().map(|instance| (run(instance), None)).collect();
            let mut known: Seen = before
                .remove(plugin)
                .unwrap_or_else(|| Seen { runs: unasked(), stuck_before: BTreeSet::new() });
            let asking: Vec<_> = instances.iter().map(|instance| ask(&cluster, instance.node)).collect();
            let counted = instances.iter().zip(join_all(asking).await).map(|(instance, answer)| {
                (
                    instance.version.clone(),
                    answer.map(|answer| known.news(run(instance), answer)).unwrap_or_default(),
                )
            });
            plans.count_events(plugin, &counted.collect::<Vec<_>>());
            // Without instances, this core may only just have started.
            if !known.runs.is_empty() {
                seen.insert(plugin.clone(), known);
            }
        }
        drop(timeout(ASK_EVERY, tables.changed()).await);
    }
}

fn run(instance: &Instance) -> (NodeId, u64) {
    (instance.node, instance.generation.get())
}

impl Seen {
    /// A stuck event fails in every round, since it holds up all that follow it.
    fn news(&mut self, run: (NodeId, u64), (tally, stuck): Answer) -> Attempts {
        let Some(last) = self.runs.insert(run, Some(tally)).unwrap_or(Some(EventTally::default())) else {
            self.stuck_before.extend(stuck);
            return Attempts::default();
        };
        let stuck = stuck.difference(&self.stuck_before).count() as u64;
        let all = tally.attempts.saturating_sub(last.attempts).min(ATTEMPTS_MAX);
        Attempts { all: all + stuck, failed: tally.failures.saturating_sub(last.failures).min(all) + stuck }
    }
}

async fn ask(cluster: &Cluster, node: NodeId) -> Option<Answer> {
    let report = timeout(ANSWER_MAX, cluster.call(node, method::INBOX, Bytes::new())).await.ok()?.ok()?;
    let stuck = InboxReport::decode(&report).ok()?.stuck;
    Some((EventTally::of_report(&report).ok()?, stuck.iter().map(|event| event.sequence).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_happens_during_the_trial_counts() {
        let [old, new] = [1, 2].map(|generation| (NodeId::from_bytes([1; 16]), generation));
        let mut seen = Seen { runs: [(old, None)].into(), stuck_before: BTreeSet::new() };
        for (run, (attempts, failures), stuck, (all, failed)) in
            [(old, (50, 9), &[7][..], (0, 0)), (old, (53, 10), &[7], (3, 1)), (new, (2, 0), &[7, 60], (3, 1))]
        {
            let stuck = stuck.iter().copied().map(Sequence::new).collect();
            assert_eq!(seen.news(run, (EventTally { attempts, failures }, stuck)), Attempts { all, failed });
        }
    }
}
