//! Whether the cores route to this plugin: asks them for as long as it runs, and logs why one does not.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::{Cluster, View};
use gossamer_node::Notifier;
use gossamer_node::readiness::Check;
use gossamer_oci::Digest;
use gossamer_wire::{AdmissionStatus, NodeId, PullRequest, Role, method};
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
pub(crate) type Statuses = BTreeMap<NodeId, AdmissionStatus>;

/// Ready if a core in the view routes here and none refuses: one that is starting must not make every plugin unready.
pub(crate) fn check(statuses: &Statuses, view: &View) -> Check {
    let cores = cores(view);
    let answers = || cores.iter().filter_map(|core| statuses.get(core));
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

/// Keeps `statuses` up to date, and tells the supervisor once every core routes here.
pub(crate) async fn follow(
    cluster: Cluster,
    announced: watch::Receiver<Bytes>,
    statuses: watch::Sender<Statuses>,
    notifier: Notifier,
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
    tokio::join!(notify, ask_all(&cluster, announced, &statuses, &notifier));
}

async fn ask_all(
    cluster: &Cluster,
    mut announced: watch::Receiver<Bytes>,
    statuses: &watch::Sender<Statuses>,
    notifier: &Notifier,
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
                if let Some(reason) = refusal(&answer).filter(|_| known.get(&core) != Some(&answer)) {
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
    cores.iter().all(|core| statuses.get(core) == Some(&AdmissionStatus::Admitted))
}

fn refusal(status: &AdmissionStatus) -> Option<&str> {
    if let AdmissionStatus::Refused { reason } = status { Some(reason) } else { None }
}

fn cores(view: &View) -> Vec<NodeId> {
    view.having(&Role::Core).filter(|core| !core.is_leaving()).map(|core| core.node).collect()
}

async fn ask(cluster: &Cluster, core: NodeId, question: Bytes) -> Option<AdmissionStatus> {
    match timeout(ANSWER_MAX, cluster.call(core, method::STANDING, question)).await.ok()? {
        Ok(answer) => Some(advised(AdmissionStatus::decode(&answer).ok()?, &cluster.view(), core)),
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
