//! Tells every member whom to trust: at once when that changes, and once whenever a member starts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use gossamer_cluster::{Cluster, Member};
use gossamer_oci::Digest;
use gossamer_server_base::debug;
use gossamer_wire::{NodeId, Role, Trust, method};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Issuer;

/// How often a member that was not reached is retried, while it is in view.
const RETRY: Duration = Duration::from_millis(500);

/// When the core that holds the root is asked again, if it did not answer. There is half a certificate's life for it.
const FOLLOW_AGAIN: Duration = Duration::from_secs(30);

/// A call to a member that vanished must not delay news for it when it is back.
const CALL_MAX: Duration = Duration::from_secs(2);

/// What each member was told: in which of its runs, and which state.
type SentStates = BTreeMap<NodeId, (Instant, Digest)>;

/// A member's answer: the member, its run and the state it was told, and what it replied.
struct Answer {
    member: NodeId,
    told: (Instant, Digest),
    said: Option<Option<Trust>>,
}

/// Tells members until `stop` is cancelled. Follows the root at the same time, so that neither has to wait for nodes
/// that do not answer the other.
pub async fn keep(issuer: Issuer, cluster: Cluster, stop: CancellationToken) {
    let kept = async {
        tokio::join!(
            tell_all(&issuer, &cluster),
            follow(&issuer, &cluster),
            issuer.watch_for_missed_rotation(&cluster)
        )
    };
    stop.run_until_cancelled(kept).await;
}

async fn follow(issuer: &Issuer, cluster: &Cluster) {
    let mut news = issuer.news();
    loop {
        let mut pause = RETRY;
        if issuer.is_due() {
            issuer.follow_root(cluster).await;
            pause = FOLLOW_AGAIN;
        }
        issuer.retire().await;
        tokio::select! {
            Ok(()) = news.changed() => {}
            () = sleep(pause) => {}
        }
    }
}

async fn tell_all(issuer: &Issuer, cluster: &Cluster) {
    let mut news = issuer.news();
    let mut views = cluster.watch();
    let mut told = SentStates::new();
    let mut calls = FuturesUnordered::new();
    let mut calling = BTreeSet::new();
    loop {
        let trust = issuer.trust();
        let digest = Digest::sha256(&trust.encode());
        for member in due(cluster, &trust, &told, digest) {
            if calling.insert(member.node) {
                calls.push(tell(cluster, member, trust.encode(), digest));
            }
        }
        let answered = tokio::select! {
            Some(answer) = calls.next() => answer,
            Ok(()) = news.changed() => continue,
            Ok(()) = views.changed() => continue,
            () = sleep(RETRY) => continue,
        };
        let Answer { member, told: state, said } = answered;
        calling.remove(&member);
        if let Some(said) = said {
            told.insert(member, state);
            let view = cluster.view();
            told.retain(|node, _| view.get(*node).is_some());
            if let Some(theirs) = said {
                issuer.merge(theirs, member).await;
            }
        }
    }
}

/// Returns the members that have not been told this state. Without evictions only cores are told, because of the roots.
fn due(cluster: &Cluster, trust: &Trust, told: &SentStates, digest: Digest) -> Vec<std::sync::Arc<Member>> {
    let view = cluster.view();
    let has_heard = |member: &Member| told.get(&member.node) == Some(&(member.since, digest));
    let is_concerned = |member: &Member| !trust.evictions.is_empty() || member.role() == Some(&Role::Core);
    view.others().filter(|member| is_concerned(member) && !has_heard(member)).cloned().collect()
}

async fn tell(
    cluster: &Cluster,
    member: std::sync::Arc<Member>,
    trust: bytes::Bytes,
    digest: Digest,
) -> Answer {
    let called = timeout(CALL_MAX, cluster.call(member.node, method::TRUST, trust)).await;
    let said = match called {
        Ok(Ok(answer)) => Some(Trust::decode(&answer).ok()),
        Ok(Err(error)) => {
            debug!(member = %member.node, %error, "Cannot tell a member whom to trust");
            sleep(RETRY).await;
            None
        }
        Err(_) => None,
    };
    Answer { member: member.node, told: (member.since, digest), said }
}
