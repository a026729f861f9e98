//! The dispatcher with a log in memory, scripted plugins and time that only runs while nothing else does.

mod directory;
mod inboxes;
mod log;
mod seeded;
mod subscriptions;
mod successions;
mod webhooks;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_events::delivery::{self, Failure, FailurePolicy};
use gossamer_events::recovery::Status;
use gossamer_events::{
    Action, Event, Head, LetterCause, LetterState, LogId, Occasion, Origin, Sequence, SubscriberName,
};
use gossamer_oci::{Digest, PluginName, RepositoryName};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::batch::{Delivery, HandedBack, OwnershipChange, Verdict};
use gossamer_wire::handshake::{Answer, Step};
use gossamer_wire::{EventsWanted, Generation, NodeId};
use http::StatusCode;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use self::log::Log;
use super::transport::judge;
use super::{Config, Destinations, Fanout, Subscriber, Transport};

const STATIC: &str = "static";
const YUM: &str = "yum";
/// Wants a backfill.
const FRESH: &str = "fresh";

// === Scripted plugins ===

/// Plugins by name, with the nodes of their instances; events are routed by their path.
#[derive(Clone, Default)]
struct Mesh(BTreeMap<PluginName, Vec<NodeId>>);

impl Destinations for Mesh {
    fn plugins(&self) -> Vec<PluginName> {
        self.0.keys().cloned().collect()
    }

    fn instances(&self, plugin: &PluginName) -> Vec<Instance> {
        let nodes = self.0.get(plugin).cloned().unwrap_or_default();
        nodes.into_iter().map(|node| instance(plugin, node)).collect()
    }

    fn plugin_of(&self, head: &Head) -> Option<PluginName> {
        head.repository.plugin().filter(|plugin| self.0.contains_key(plugin))
    }

    fn wanted(&self, plugin: &PluginName) -> EventsWanted {
        EventsWanted { backfill: *plugin == name(FRESH), ..EventsWanted::default() }
    }

    fn owner(&self, plugin: &PluginName, _: &str) -> Option<Instance> {
        self.instances(plugin).into_iter().next()
    }
}

fn instance(plugin: &PluginName, node: NodeId) -> Instance {
    Instance {
        node,
        generation: Generation::new(1),
        plugin: plugin.clone(),
        version: semver::Version::new(1, 0, 0),
        service: "127.0.0.1:1".parse().unwrap(),
        announcement: Digest::sha256(plugin.as_str().as_bytes()),
    }
}

/// What arrived where, and how each plugin responds next; it accepts everything once the script ends.
#[derive(Clone, Default)]
struct Wire(Arc<Mutex<Script>>);

#[derive(Default)]
struct Script {
    arrived: Vec<(PluginName, u64)>,
    says: BTreeMap<PluginName, Vec<Said>>,
    /// The fence with which each node owns; one holding is enough for these tests.
    owned: BTreeMap<NodeId, u64>,
    receipts: BTreeMap<NodeId, u64>,
    /// START and STOP, in order.
    told: Vec<String>,
    /// What a former owner has not handled; it hands back two at a time.
    unhandled: Vec<(RepositoryName, Sequence)>,
    /// How many of the next responses to START and STOP get lost.
    answers_lost: u32,
}

#[derive(Clone)]
enum Said {
    No(Failure),
    Panic,
    Nothing,
}

impl Wire {
    async fn verdict(&self, to: &Instance, event: Bytes) -> Result<Verdict, Failure> {
        match self.post(to, event).await {
            Ok(()) => Ok(Verdict::Stored),
            Err(Failure::Refused { reason }) => Ok(Verdict::Refused { reason }),
            Err(Failure::Retry { reason }) => Ok(Verdict::Retry { reason }),
            Err(other) => Err(other),
        }
    }

    async fn post(&self, to: &Instance, event: Bytes) -> Result<(), Failure> {
        let (_, event) = gossamer_wire::event::decode(&event).unwrap();
        let said = {
            let mut script = self.0.lock().unwrap();
            let said = script.says.get_mut(&to.plugin).and_then(Vec::pop);
            if said.is_none() {
                script.arrived.push((to.plugin.clone(), event.sequence.get()));
            }
            said
        };
        match said {
            None => Ok(()),
            Some(Said::No(failure)) => Err(failure),
            Some(Said::Panic) => panic!("as scripted"),
            Some(Said::Nothing) => std::future::pending().await,
        }
    }
}

impl Transport for Wire {
    async fn post_batch(&self, to: &Instance, batch: Vec<Delivery>) -> Result<Vec<Verdict>, Failure> {
        let mut verdicts = Vec::new();
        // Nothing overtakes an event that is not stored.
        let mut held = BTreeSet::new();
        for Delivery { event, fence } in batch {
            let repository = gossamer_wire::event::decode(&event).unwrap().1.repository;
            let owned = self.0.lock().unwrap().owned.get(&to.node).copied();
            let is_taken = owned == Some(fence) && !held.contains(&repository);
            let verdict = if is_taken { self.verdict(to, event).await? } else { Verdict::Disowned };
            if verdict != Verdict::Stored {
                held.insert(repository);
            }
            verdicts.push(verdict);
        }
        Ok(verdicts)
    }

    async fn handshake(&self, to: &Instance, _: LogId, step: Step) -> Result<Option<Answer>, Failure> {
        let mut script = self.0.lock().unwrap();
        let receipt = script.receipts.entry(to.node).or_default();
        Ok(Some(match step {
            Step::Status => {
                let mut status = Status::default();
                status.receipt = *receipt;
                Answer::Status(status)
            }
            Step::Confirm(finding) => {
                *receipt = finding.receipt;
                Answer::Done
            }
            Step::Holdings { .. } => Answer::Unstarted(Vec::new()),
            Step::Offer(_) | Step::Finish => Answer::Done,
            _ => Answer::Done,
        }))
    }

    async fn change_ownership(&self, to: &Instance, change: OwnershipChange) -> Result<HandedBack, Failure> {
        let mut script = self.0.lock().unwrap();
        for (key, fence) in change.stop {
            script.told.push(format!("stop {key} {fence}"));
            script.owned.remove(&to.node);
        }
        for (key, fence) in change.start {
            script.told.push(format!("start {key} {fence}"));
            script.owned.insert(to.node, fence);
        }
        if let Some(left) = script.answers_lost.checked_sub(1) {
            script.answers_lost = left;
            return Err(Failure::Retry { reason: "no answer in time".into() });
        }
        script.unhandled.retain(|(_, sequence)| *sequence > change.kept);
        Ok(HandedBack { events: script.unhandled.iter().take(2).cloned().collect() })
    }
}

// === The bench ===

struct Bench {
    log: Log,
    wire: Wire,
    head: watch::Sender<Sequence>,
    mesh: watch::Sender<Arc<Mesh>>,
    sinks: Vec<Arc<dyn Subscriber>>,
    delivery: delivery::Config,
}

struct Running {
    fanout: Fanout,
    closing: CancellationToken,
    task: JoinHandle<()>,
}

impl Bench {
    fn new() -> Self {
        let (head, _) = watch::channel(Sequence::ZERO);
        let (mesh, _) = watch::channel(Arc::default());
        let log = Log::default();
        let wire = Wire::default();
        let delivery = delivery::Config::default();
        Self { log, wire, head, mesh, sinks: Vec::new(), delivery }
    }

    fn start(&self) -> Running {
        self.start_over(self.log.clone())
    }

    /// One of several cores that deliver from the log.
    fn start_core(&self, number: u8) -> Running {
        self.start_over(Log(Arc::clone(&self.log.0), Some(number)))
    }

    fn start_over(&self, log: Log) -> Running {
        let config = Config {
            log,
            head: self.head.subscribe(),
            destinations: self.mesh.subscribe(),
            transport: self.wire.clone(),
            sinks: self.sinks.clone(),
            delivery: self.delivery.clone(),
            grace: Duration::from_secs(10),
        };
        Running::start(config)
    }

    fn join(&self, plugin: &str) {
        self.mesh.send_modify(|mesh| {
            let nodes = vec![NodeId::random()];
            Arc::make_mut(mesh).0.insert(name(plugin), nodes);
        });
    }

    fn push(&self, repository: &str) {
        let mut kept = self.log.0.lock().unwrap();
        let sequence = Sequence::new(kept.events.len() as u64 + 1);
        kept.events.push(event(sequence, repository));
        drop(kept);
        self.head.send_replace(sequence);
    }

    /// The script is read from its end.
    fn script(&self, plugin: &str, says: Vec<Said>) {
        self.wire.0.lock().unwrap().says.insert(name(plugin), says);
    }

    fn arrived(&self, plugin: &str) -> Vec<u64> {
        let script = self.wire.0.lock().unwrap();
        let here = script.arrived.iter().filter(|(to, _)| *to == name(plugin));
        here.map(|(_, sequence)| *sequence).collect()
    }
}

impl Running {
    fn start<D: Destinations, T: Transport>(config: Config<Log, D, T>) -> Self {
        let (fanout, dispatcher) = config.open();
        let closing = CancellationToken::new();
        let run = dispatcher.run(closing.clone());
        #[expect(clippy::disallowed_methods, reason = "the test waits for it by its handle")]
        let task = tokio::spawn(run);
        Self { fanout, closing, task }
    }

    async fn stop(self) {
        self.closing.cancel();
        self.task.await.unwrap();
    }
}

fn name(plugin: &str) -> PluginName {
    plugin.parse().unwrap()
}

fn event(sequence: Sequence, repository: &str) -> Event {
    Event {
        sequence,
        repository: repository.parse().unwrap(),
        digest: Digest::sha256(b"{}"),
        tag: None,
        media_type: Some("application/x".parse().unwrap()),
        payload: Bytes::from_static(b"{}"),
        action: Action::ManifestPut,
        origin: Origin::External { principal: "ann".into() },
        time: time::OffsetDateTime::UNIX_EPOCH,
        traceparent: None,
        occasion: Occasion::Live,
    }
}

fn busy() -> Said {
    Said::No(Failure::Retry { reason: "busy".into() })
}

/// Longer than the pauses after a few failures, shorter than the longest.
async fn a_while() {
    sleep(Duration::from_secs(20)).await;
}

/// Unlike `sleep`, it does not wait for the timer's next millisecond if there is no latency.
async fn delay(latency: Duration) {
    if !latency.is_zero() {
        sleep(latency).await;
    }
}

// === Tests ===

#[tokio::test(start_paused = true)]
async fn events_reach_the_plugin_of_their_path_in_order() {
    let bench = Bench::new();
    bench.join(STATIC);
    let running = bench.start();
    for repository in ["artifacts/static/a", "library/x", "artifacts/static/a", "artifacts/yum/a"] {
        bench.push(repository);
    }
    a_while().await;
    assert_eq!(bench.arrived(STATIC), [1, 3]);
    assert_eq!(bench.log.low(STATIC), 4);
    let state = running.fanout.state();
    assert_eq!(state.progress.iter().map(|one| one.lag).collect::<Vec<_>>(), [0]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn one_lane_keeps_up_with_a_thousand_events_a_second_although_the_log_is_slow() {
    let bench = Bench::new();
    bench.log.0.lock().unwrap().latency = Duration::from_millis(3);
    bench.join("yum");
    let running = bench.start();
    for _ in 0..3000 {
        bench.push("artifacts/yum/a/packages");
        sleep(Duration::from_millis(1)).await;
    }
    let arrived = bench.arrived("yum");
    assert!(arrived.len() > 2800 && arrived.is_sorted(), "{} have arrived", arrived.len());
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_failing_plugin_gets_its_events_later_and_delays_no_other() {
    let bench = Bench::new();
    bench.join(STATIC);
    bench.join(YUM);
    bench.script(YUM, vec![busy(), Said::Panic, Said::No(Failure::Unreachable), busy()]);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    bench.push("artifacts/static/a");
    bench.push("artifacts/yum/a");
    sleep(Duration::from_millis(1)).await;
    assert_eq!((bench.arrived(STATIC), bench.arrived(YUM)), (vec![2], vec![]));
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 3]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_plugin_that_comes_later_gets_what_it_missed() {
    let bench = Bench::new();
    let running = bench.start();
    bench.push("artifacts/yum/a");
    a_while().await;
    bench.join(YUM);
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_instance_is_tried_at_once() {
    let bench = Bench::new();
    bench.join(YUM);
    bench.script(YUM, vec![Said::No(Failure::Unreachable); 12]);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    a_while().await;
    assert!(bench.arrived(YUM).is_empty());
    bench.script(YUM, Vec::new());
    bench.join(YUM);
    sleep(Duration::from_millis(1)).await;
    assert_eq!(bench.arrived(YUM), [1]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn what_a_plugin_refuses_is_kept_as_a_dead_letter() {
    let bench = Bench::new();
    bench.join(YUM);
    bench.script(YUM, vec![Said::No(Failure::Refused { reason: "no such thing".into() })]);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    bench.push("artifacts/yum/a");
    a_while().await;
    assert_eq!(bench.arrived(YUM), [2]);
    let dead: Vec<_> =
        bench.log.0.lock().unwrap().letters.iter().map(|letter| letter.sequence.get()).collect();
    assert_eq!(dead, [1]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_plugin_whose_inbox_is_full_gets_everything_once_it_has_room() {
    let delivery = delivery::Config { attempts_max: NonZeroU32::new(2), ..delivery::Config::default() };
    let bench = Bench { delivery, ..Bench::new() };
    bench.join(YUM);
    let full = judge(StatusCode::SERVICE_UNAVAILABLE, b"100000 events are waiting already").unwrap_err();
    bench.script(YUM, vec![Said::No(full); 10]);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    bench.push("artifacts/yum/a");
    sleep(Duration::from_secs(600)).await;
    assert_eq!(bench.arrived(YUM), [1, 2]);
    assert_eq!(bench.log.0.lock().unwrap().letters, []);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_could_not_be_told_to_stop_is_told_again_without_another_push() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start();
    let repository = "artifacts/yum/a";
    bench.push(repository);
    a_while().await;
    bench.wire.0.lock().unwrap().unhandled = vec![(repository.parse().unwrap(), Sequence::new(1))];
    bench.wire.0.lock().unwrap().answers_lost = 3;
    let first = bench.mesh.borrow().0[&name(YUM)][0];
    bench.mesh.send_modify(|mesh| {
        Arc::make_mut(mesh).0.insert(name(YUM), vec![NodeId::random(), first]);
    });
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 1]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_log_that_fails_is_asked_again() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start();
    bench.log.0.lock().unwrap().broken = true;
    bench.push("artifacts/yum/a");
    a_while().await;
    assert!(bench.arrived(YUM).is_empty());
    bench.log.0.lock().unwrap().broken = false;
    a_while().await;
    assert_eq!((bench.arrived(YUM), bench.log.low(YUM)), (vec![1], 1));
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_courier_that_stopped_in_order_leaves_nothing_to_do_again() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    sleep(Duration::from_millis(1)).await;
    running.stop().await;
    assert_eq!((bench.arrived(YUM), bench.log.low(YUM)), (vec![1], 1));
    let running = bench.start();
    bench.push("artifacts/yum/a");
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 2]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_plugin_that_never_answers_does_not_keep_the_courier_from_stopping() {
    let bench = Bench::new();
    bench.join(YUM);
    bench.script(YUM, vec![Said::Nothing]);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    sleep(Duration::from_millis(1)).await;
    running.stop().await;
    assert_eq!((bench.arrived(YUM), bench.log.low(YUM)), (vec![], 0));
}

/// A sink that keeps what it gets.
struct RecordingSink(Mutex<Vec<u64>>);

impl Subscriber for RecordingSink {
    fn name(&self) -> SubscriberName {
        "sink:keeper".parse().unwrap()
    }

    fn policy(&self) -> FailurePolicy {
        FailurePolicy::default()
    }

    fn wants(&self, head: &Head) -> bool {
        head.repository.as_str().starts_with("library/")
    }

    fn deliver(&self, _: LogId, event: Arc<Event>) -> BoxFuture<'static, Result<(), Failure>> {
        self.0.lock().unwrap().push(event.sequence.get());
        Box::pin(async { Ok(()) })
    }
}

#[tokio::test(start_paused = true)]
async fn a_sink_has_lanes_and_cursors_as_plugins_have() {
    let sink = Arc::new(RecordingSink(Mutex::default()));
    let bench = Bench { sinks: vec![sink.clone()], ..Bench::new() };
    let running = bench.start();
    for repository in ["library/a", "artifacts/yum/a", "library/b", "library/a"] {
        bench.push(repository);
    }
    a_while().await;
    let mut got = sink.0.lock().unwrap().clone();
    got.sort_unstable();
    assert_eq!((got, bench.log.low("yum")), (vec![1, 3, 4], 0));
    let low = bench.log.0.lock().unwrap().cursors[&sink.name()].low;
    assert_eq!(low, Sequence::new(4));
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_is_started_before_its_first_event_and_stopped_before_the_next_one() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    bench.push("artifacts/yum/a");
    a_while().await;
    let first = bench.mesh.borrow().0[&name(YUM)].clone();
    let second = NodeId::random();
    bench.mesh.send_modify(|mesh| {
        Arc::make_mut(mesh).0.insert(name(YUM), vec![second, first[0]]);
    });
    bench.push("artifacts/yum/a");
    a_while().await;
    let key = "artifacts/yum/a";
    let told = bench.wire.0.lock().unwrap().told.clone();
    assert_eq!(told, [format!("start {key} 1"), format!("stop {key} 1"), format!("start {key} 2")]);
    assert_eq!(bench.arrived(YUM), [1, 2, 3]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn everything_that_a_former_owner_has_not_handled_goes_to_the_next_one() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start();
    let repository = "artifacts/yum/a";
    for _ in 0..5 {
        bench.push(repository);
    }
    a_while().await;
    let events = (1..=5).map(|sequence| (repository.parse().unwrap(), Sequence::new(sequence)));
    bench.wire.0.lock().unwrap().unhandled = events.collect();
    bench.join(YUM);
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 2, 3, 4, 5, 1, 2, 3, 4, 5]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_forgot_is_told_again() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    a_while().await;
    bench.wire.0.lock().unwrap().owned.clear();
    bench.push("artifacts/yum/a");
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 2]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_plugin_gets_the_backfill_first() {
    let bench = Bench::new();
    let running = bench.start();
    for _ in 0..3 {
        bench.push("artifacts/fresh/a");
    }
    bench.join(FRESH);
    a_while().await;
    bench.push("artifacts/fresh/a");
    a_while().await;
    assert_eq!(bench.arrived(FRESH), [1, 2, 3, 4]);
    assert_eq!(bench.log.0.lock().unwrap().letters, []);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn one_of_the_cores_that_share_a_log_delivers_and_another_takes_over_when_it_stops_or_dies() {
    let bench = Bench::new();
    bench.join(YUM);
    let one = bench.start_core(1);
    a_while().await;
    let two = bench.start_core(2);
    let push = || bench.push("artifacts/yum/a");
    push();
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1], "once");
    let shown = |running: &Running| running.fanout.state().progress.len();
    assert_eq!((shown(&one), shown(&two)), (1, 0));

    one.stop().await;
    push();
    sleep(Duration::from_secs(2)).await;
    assert_eq!(bench.arrived(YUM), [1, 2], "at once: the turn was ended");

    let one = bench.start_core(1);
    two.task.abort();
    sleep(Duration::from_secs(1)).await;
    push();
    sleep(Duration::from_secs(1)).await;
    assert_eq!(bench.arrived(YUM), [1, 2], "no core delivers until the turn is over");
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 2, 3]);
    one.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_core_that_cannot_ask_for_its_turn_stops_delivering_and_goes_on_when_it_can() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start_core(1);
    a_while().await;
    bench.log.0.lock().unwrap().broken = true;
    a_while().await;
    let state = running.fanout.state();
    assert!(state.progress.is_empty(), "{state:?}");
    bench.log.0.lock().unwrap().broken = false;
    bench.push("artifacts/yum/a");
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn letters_that_another_core_makes_due_are_found() {
    let bench = Bench::new();
    bench.join(YUM);
    let running = bench.start_core(1);
    bench.push("artifacts/yum/a");
    a_while().await;
    let again = vec![("artifacts/yum/a".parse().unwrap(), Sequence::new(1))];
    let subscriber = (&name(YUM)).into();
    bench.log.0.lock().unwrap().make_due(&subscriber, again, LetterCause::Replay);
    a_while().await;
    assert_eq!(bench.arrived(YUM), [1, 1]);
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_kept_for_a_forgotten_plugin_and_it_is_new_when_it_comes_back() {
    let bench = Bench::new();
    bench.join(FRESH);
    let running = bench.start();
    bench.push("artifacts/fresh/a");
    a_while().await;
    bench.mesh.send_modify(|mesh| Arc::make_mut(mesh).0.insert(name(FRESH), Vec::new()).map(drop).unwrap());
    a_while().await;
    let subscriber = SubscriberName::from(&name(FRESH));
    let is_known = |bench: &Bench| bench.log.0.lock().unwrap().cursors.contains_key(&subscriber);
    assert!(is_known(&bench));
    running.fanout.forget(subscriber.clone()).await;
    bench.log.0.lock().unwrap().cursors.remove(&subscriber);
    bench.push("artifacts/fresh/a");
    a_while().await;
    running.stop().await;
    let running = bench.start();
    a_while().await;
    assert!(!is_known(&bench), "neither this core nor the next one keeps events for it");

    bench.join(FRESH);
    a_while().await;
    assert_eq!(bench.arrived(FRESH), [1, 1, 2], "the backfill");
    running.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_that_is_redriven_arrives_and_is_gone() {
    let bench = Bench::new();
    bench.join(YUM);
    bench.script(YUM, vec![Said::No(Failure::Refused { reason: "no such thing".into() })]);
    let running = bench.start();
    bench.push("artifacts/yum/a");
    bench.push("artifacts/yum/a");
    a_while().await;
    bench.log.0.lock().unwrap().letters.iter_mut().for_each(|letter| letter.state = LetterState::Due);
    running.fanout.redriven((&name(YUM)).into()).await;
    a_while().await;
    assert_eq!(bench.arrived(YUM), [2, 1]);
    assert_eq!(bench.log.0.lock().unwrap().letters, []);
    running.stop().await;
}

#[test]
fn only_a_status_about_the_event_itself_refuses_it() {
    assert_eq!(judge(StatusCode::OK, b""), Ok(()));
    for status in [400, 413, 415, 422] {
        let status = StatusCode::from_u16(status).unwrap();
        let refused = judge(status, b"no\n\xff");
        assert!(matches!(refused, Err(Failure::Refused { reason }) if !reason.contains('\n')));
    }
    assert_eq!(judge(StatusCode::SERVICE_UNAVAILABLE, b"full"), Err(Failure::Unreachable));
    for status in [301, 401, 403, 404, 408, 429, 500, 501] {
        let status = StatusCode::from_u16(status).unwrap();
        assert!(matches!(judge(status, b""), Err(Failure::Retry { .. })), "{status}");
    }
}
