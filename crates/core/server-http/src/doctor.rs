//! Asks every member what it observes, to find the cause of a problem.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use gossamer_cluster::diagnosis::{Observations, Report};
use gossamer_cluster::{Cluster, Examiner, TimedReport};
use gossamer_server_base::debug;
use gossamer_wire::{NodeId, method};
use tokio::task::JoinSet;
use tokio::time::timeout;

use gossamer_node::Chain;

/// How many members are asked, all at once; more would report the same.
const ASKED_MAX: usize = 64;

/// How long a member may take to answer. It dials others in the meantime.
const ANSWER_MAX: Duration = Duration::from_secs(8);

/// Returns what this core observes, and the reports of the members that it could ask.
pub(crate) async fn consult(cluster: &Cluster, examiner: &Examiner) -> Observations {
    let mut asked = JoinSet::new();
    for member in cluster.view().others().take(ASKED_MAX) {
        asked.spawn(ask(cluster.clone(), member.node));
    }
    let (own, answers) = tokio::join!(examiner.report(), asked.join_all());
    let asker = cluster.node();
    let mut reports = vec![own];
    let mut unheard = Vec::new();
    for (node, report) in answers {
        // A node that reports for another one counts as silent.
        match report.filter(|report| report.node == node) {
            Some(report) => reports.push(report),
            None => unheard.push(node),
        }
    }
    reports.sort_by_key(|report| report.node);
    unheard.sort_unstable();
    Observations { asker, reports, unheard }
}

async fn ask(cluster: Cluster, node: NodeId) -> (NodeId, Option<Report>) {
    let asked = SystemTime::now();
    let report = match timeout(ANSWER_MAX, cluster.call(node, method::DIAGNOSE, Bytes::new())).await {
        Ok(Ok(answer)) => TimedReport::decode(&answer, asked, SystemTime::now()),
        Ok(Err(error)) => {
            debug!(%node, error = %Chain(&error), "A member did not report what it observes");
            None
        }
        Err(_) => None,
    };
    (node, report)
}
