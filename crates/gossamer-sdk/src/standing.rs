//! Whether the cores route to this plugin: asks them for as long as it runs, and logs why one does not.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{CallError, Cluster, Refusal, RefusalKind, View};
use gossamer_node::Notifier;
use gossamer_node::readiness::Check;
use gossamer_oci::Digest;
use gossamer_wire::{AdmissionStatus, Finding, NodeId, PullRequest, Role, method};
use semver::Version;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

/// Pause between two rounds of asking: the first, the longest while a core does not route here, and the one while all do.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
const PAUSE_ROUTED: Duration = Duration::from_secs(10);

const ANSWER_MAX: Duration = Duration::from_secs(3);

/// How long to wait for a first core. Without one there is no routing at all, and nothing is gained by waiting.
const ALONE_MAX: Duration = Duration::from_secs(10);

/// The last answer of each core.
pub(crate) type Statuses = BTreeMap<NodeId, Answer>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    status: AdmissionStatus,
    /// Whether the core delivers what plugins subscribe to.
    has_subscriptions: bool,
}

/// Ready if a core in the view routes here and none refuses: one that is starting must not make every plugin unready.
pub(crate) fn check(statuses: &Statuses, view: &View) -> Check {
    let cores = cores(view);
    let answers = || cores.iter().filter_map(|core| statuses.get(core)).map(|answer| &answer.status);
    let admitted = answers().filter(|status| **status == AdmissionStatus::Admitted).count();
    match answers().find_map(refusal) {
        Some(reason) => Check::failed("cores", format!("refused: {reason}")),
        None if cores.is_empty() => Check::failed("cores", "sees no core"),
        None if admitted == 0 => {
            Check::failed("cores", "no core routes here yet; `gossamer mesh plugins` says why")
        }
        None => Check::ok("cores", format!("{admitted} of {} route here", cores.len())),
    }
}

/// For a plugin that subscribes. It stays ready while some cores are upgraded, or an upgrade would stop its requests.
pub(crate) fn check_subscription(statuses: &Statuses) -> Check {
    match older_cores(statuses).len() {
        0 => Check::ok("subscription", "no core is too old to deliver it"),
        older if older < statuses.len() => Check::ok(
            "subscription",
            format!("gets no events from {older} of {} cores, which are older than 0.3.0", statuses.len()),
        ),
        _ => Check::failed("subscription", "gets no events: the cores are older than 0.3.0; upgrade them"),
    }
}

/// For a plugin that subscribes.
pub(crate) fn finding(statuses: &Statuses) -> Option<Finding> {
    let older = older_cores(statuses).into_iter();
    let evidence: Vec<_> =
        older.map(|core| format!("it gets no subscribed events from the core {core}")).collect();
    let advice = "Upgrade that core to 0.3.0 or later.";
    // Warning `subscription-unsupported`: A plugin subscribes to events, and a core is too old to deliver them.
    (!evidence.is_empty()).then(|| Finding::new("subscription-unsupported", evidence, advice))
}

fn older_cores(statuses: &Statuses) -> Vec<NodeId> {
    statuses.iter().filter(|(_, answer)| !answer.has_subscriptions).map(|(core, _)| *core).collect()
}

/// Keeps `statuses` up to date, and tells the supervisor once every core routes here.
pub(crate) async fn follow(
    cluster: Cluster,
    announced: watch::Receiver<Bytes>,
    statuses: watch::Sender<Statuses>,
    notifier: Notifier,
    subscribes: bool,
) {
    let (mut answers, began) = (statuses.subscribe(), Instant::now());
    let notify = async {
        loop {
            let cores = cores(&cluster.view());
            if is_routed(&answers.borrow_and_update(), &cores)
                && (!cores.is_empty() || began.elapsed() >= ALONE_MAX)
            {
                info!(cores = cores.len(), "Ready");
                return notifier.notify("READY=1\nSTATUS=serving").await;
            }
            drop(answers.changed().await); // the sender is ours
        }
    };
    tokio::join!(notify, ask_all(&cluster, announced, &statuses, &notifier, subscribes));
}

async fn ask_all(
    cluster: &Cluster,
    mut announced: watch::Receiver<Bytes>,
    statuses: &watch::Sender<Statuses>,
    notifier: &Notifier,
    subscribes: bool,
) {
    let (mut views, mut pause) = (cluster.watch(), PAUSE_MIN);
    loop {
        let question = PullRequest { digest: Digest::sha256(&announced.borrow_and_update()) }.encode();
        let asked = cores(&cluster.view());
        let answers =
            futures::future::join_all(asked.iter().map(|core| ask(cluster, *core, question.clone()))).await;
        statuses.send_modify(|known| {
            known.retain(|core, _| asked.contains(core));
            // A core that could not be asked keeps its last answer for as long as it is in the view.
            for (core, answer) in
                asked.iter().zip(answers).filter_map(|(core, answer)| Some((*core, answer?)))
            {
                if subscribes && !answer.has_subscriptions && !known.contains_key(&core) {
                    warn!(%core, "A core is older than 0.3.0, so this plugin gets no subscribed events from it");
                }
                if let Some(reason) = refusal(&answer.status).filter(|_| known.get(&core) != Some(&answer)) {
                    warn!(%core, reason, "A core does not route to this plugin");
                    notifier.try_notify(&format!("STATUS=refused: {reason}"));
                }
                known.insert(core, answer);
            }
        });
        let is_routed = !asked.is_empty() && is_routed(&statuses.borrow(), &asked);
        let other_cores = async { views.wait_for(|view| cores(view) != asked).await.is_ok() };
        pause = tokio::select! {
            () = sleep(if is_routed { PAUSE_ROUTED } else { pause }) => (pause + pause / 2).min(PAUSE_MAX),
            true = other_cores => PAUSE_MIN,
            Ok(()) = announced.changed() => PAUSE_MIN,
        };
    }
}

fn is_routed(statuses: &Statuses, cores: &[NodeId]) -> bool {
    cores
        .iter()
        .all(|core| statuses.get(core).is_some_and(|answer| answer.status == AdmissionStatus::Admitted))
}

fn refusal(status: &AdmissionStatus) -> Option<&str> {
    if let AdmissionStatus::Refused { reason } = status { Some(reason) } else { None }
}

fn cores(view: &View) -> Vec<NodeId> {
    view.having(&Role::Core).filter(|core| !core.is_leaving()).map(|core| core.node).collect()
}

/// An older core that does not know the question is taken to route here.
async fn ask(cluster: &Cluster, core: NodeId, question: Bytes) -> Option<Answer> {
    match timeout(ANSWER_MAX, cluster.call(core, method::STANDING, question)).await.ok()? {
        Ok(answer) => {
            let status = advised(AdmissionStatus::decode(&answer).ok()?, &cluster.view(), core);
            Some(Answer { status, has_subscriptions: AdmissionStatus::has_subscriptions(&answer) })
        }
        Err(CallError::Refused(Refusal { kind: RefusalKind::UnknownMethod, .. })) => {
            Some(Answer { status: AdmissionStatus::Admitted, has_subscriptions: false })
        }
        Err(error) => {
            debug!(%core, %error, "A core did not report whether it routes to this plugin");
            None
        }
    }
}

/// An older core may refuse a policy only because it uses what that core lacks, and cannot say so itself.
fn advised(status: AdmissionStatus, view: &View, core: NodeId) -> AdmissionStatus {
    let record =
        view.having(&Role::Core).find(|member| member.node == core).and_then(|core| core.record.as_ref());
    let ours = Version::parse(env!("CARGO_PKG_VERSION")).ok();
    match (refusal(&status), record.and_then(|record| record.version.as_ref())) {
        (Some(reason), Some(theirs)) if Some(theirs) < ours.as_ref() => AdmissionStatus::Refused {
            reason: format!(
                "{reason}; this core is of the older release {theirs}: upgrade it if the plugin needs a newer one"
            ),
        },
        _ => status,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cores(has_subscriptions: &[bool]) -> Statuses {
        let answer = |has_subscriptions| Answer { status: AdmissionStatus::Admitted, has_subscriptions };
        (0..)
            .zip(has_subscriptions)
            .map(|(number, has)| (NodeId::from_bytes([number; 16]), answer(*has)))
            .collect()
    }

    #[test]
    fn a_subscriber_names_each_older_core_and_is_unready_if_all_are() {
        assert!(finding(&cores(&[true, true])).is_none());
        let found = finding(&cores(&[true, false])).unwrap();
        assert_eq!((found.cause(), found.evidence().len()), ("subscription-unsupported", 1));
        assert_eq!(
            check_subscription(&cores(&[true, false])),
            Check::ok("subscription", "gets no events from 1 of 2 cores, which are older than 0.3.0")
        );
        assert_eq!(
            check_subscription(&cores(&[false])),
            Check::failed("subscription", "gets no events: the cores are older than 0.3.0; upgrade them")
        );
    }

    #[test]
    fn only_a_current_core_says_that_it_has_subscriptions() {
        let status = AdmissionStatus::Refused { reason: "why".to_owned() };
        assert!(!AdmissionStatus::has_subscriptions(&status.encode()));
        assert!(AdmissionStatus::has_subscriptions(&status.encode_with_subscriptions()));
        assert_eq!(AdmissionStatus::decode(&status.encode_with_subscriptions()).unwrap(), status);
    }
}
