//! What an inbox does with the events, tenures and handlers of a timeline that is lost.

use std::sync::Arc;

use bytes::Bytes;
use gossamer_events::{Action, Event, EventId, History, Occasion, Origin, Owner};
use gossamer_oci::Digest;
use gossamer_wire::batch::Verdict;
use gossamer_wire::handshake::with_timeline;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::inbox::table::Outcome;
use crate::inbox::{Arrivals, Failures, Handler, Incoming, Lanes, Reporter};
use crate::{Database, Effect, RegistryClient};

const LOG: LogId = LogId::from_bytes([1; 16]);
const FIRST: TimelineId = TimelineId::first_of(LOG);
const SECOND: TimelineId = TimelineId::from_bytes([2; 16]);

fn name() -> RepositoryName {
    "a".parse().unwrap()
}

fn at(sequence: u64) -> Position {
    Position { log: LOG, sequence: Sequence::new(sequence) }
}

async fn open() -> (tempfile::TempDir, Inbox, Arrivals) {
    let directory = tempfile::tempdir().unwrap();
    let database = Database::open(&directory.path().join("plugin.db")).unwrap();
    let (inbox, arrivals) = Inbox::open(database).await.unwrap();
    (directory, inbox, arrivals)
}

/// A handshake with a log that has this many events, and a START. Returns whether that was a new one.
async fn meet(inbox: &Inbox, head: u64) -> bool {
    let history = History::of_log(LOG, &[], Sequence::new(head));
    inbox.confirm(LOG, inbox.status(LOG).await.unwrap().compare(&history, 0)).await.unwrap();
    inbox.finish_recovery(LOG).await.unwrap();
    inbox.own(LOG, "a", 1).await.unwrap()
}

async fn deliver(inbox: &Inbox, timeline: TimelineId, sequence: u64) -> Verdict {
    let event = Event {
        sequence: Sequence::new(sequence),
        repository: name(),
        digest: Digest::sha256(b""),
        tag: None,
        media_type: None,
        payload: Bytes::new(),
        action: Action::RepositoryDelete,
        origin: Origin::External { principal: "admin".to_owned() },
        time: std::time::UNIX_EPOCH.into(),
        traceparent: None,
        occasion: Occasion::Live,
    };
    let encoded = with_timeline(&gossamer_wire::event::encode(LOG, &event), timeline);
    let incoming = Incoming {
        position: at(sequence),
        repository: name(),
        fence: 1,
        encoded,
        summary: bytes::Bytes::new(),
    };
    inbox.enqueue_batch(vec![incoming]).await.unwrap().0.remove(0)
}

#[tokio::test]
async fn a_run_that_has_had_no_handshake_refuses_a_core_that_assumes_one() {
    let (_directory, inbox, _arrivals) = open().await;
    inbox.own(LOG, "a", 1).await.unwrap();
    assert_eq!(deliver(&inbox, FIRST, 1).await, Verdict::Disowned);
    assert_eq!(inbox.status(LOG).await.unwrap().receipt, 0);
    assert!(!meet(&inbox, 1).await);
    assert_eq!(deliver(&inbox, FIRST, 1).await, Verdict::Stored);
}

#[tokio::test]
async fn lost_events_are_dropped_and_a_late_handler_does_not_settle_their_successor() {
    let (_directory, inbox, _arrivals) = open().await;
    meet(&inbox, 0).await;
    deliver(&inbox, FIRST, 1).await;
    deliver(&inbox, FIRST, 2).await;
    let (tenure, recoveries) = (inbox.tenure(&name()).await.unwrap(), inbox.recoveries());

    assert!(meet(&inbox, 0).await, "the same fence begins a new tenure");
    assert_ne!(inbox.tenure(&name()).await.unwrap(), tenure);
    deliver(&inbox, SECOND, 1).await;
    let handled =
        crate::inbox::Handled { position: at(1), outcome: Outcome::Handled, effect: Effect::none() };
    inbox.settle(vec![handled], recoveries, crate::database::Commit::Now).await.unwrap();

    assert_eq!(inbox.timeline(at(1)).await.unwrap(), Some(SECOND));
    assert_eq!(inbox.timeline(at(2)).await.unwrap(), None);
    assert_eq!(inbox.pending.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_fence_that_the_log_has_lost_and_gives_again_is_another_tenure() {
    let (_directory, inbox, _arrivals) = open().await;
    meet(&inbox, 0).await;
    let tenure = inbox.tenure(&name()).await.unwrap();
    let compare = |owned| inbox.compare_owned(LOG, (String::new(), None), owned);
    assert_eq!(compare(vec![("a".to_owned(), 1)]).await.unwrap(), owned::Differences::default());
    assert_eq!(inbox.tenure(&name()).await.unwrap(), tenure);

    compare(Vec::new()).await.unwrap();
    assert_eq!(
        inbox.fences("a").await.unwrap(),
        format!("{LOG}={}", i64::MAX),
        "another instance may get fence 1"
    );
    assert!(inbox.own(LOG, "a", 1).await.unwrap());
    assert_ne!(inbox.tenure(&name()).await.unwrap(), tenure);
}

#[tokio::test]
async fn a_handler_whose_write_is_lost_runs_again_and_its_effect_does_not() {
    let (_directory, inbox, arrivals) = open().await;
    let [runs, effects] = [0, 0].map(|zero| Arc::new(AtomicU64::new(zero)));
    let (ran, applied, seen) = (Arc::clone(&runs), Arc::clone(&effects), inbox.database.seen());
    let handler: Handler = Arc::new(move |_, _| {
        ran.fetch_add(1, Ordering::Relaxed);
        seen.add(LOG, EventId::new(FIRST, Sequence::new(2)), true);
        let applied = Arc::clone(&applied);
        Box::pin(std::future::ready(Ok(Effect::new(move |_| {
            applied.fetch_add(1, Ordering::Relaxed);
            Ok(())
        }))))
    });
    let failures = Failures { policy: Default::default(), report: Arc::new(|_| Box::pin(async { Ok(()) })) };
    inbox.storing.spawn(Lanes::new(inbox.clone(), arrivals, handler, failures).run(CancellationToken::new()));
    let offered = vec![(name(), Sequence::new(1))];
    for _ in 0..2 {
        meet(&inbox, 1).await;
        assert_eq!(inbox.missing(LOG, offered.clone()).await.unwrap(), offered);
        deliver(&inbox, FIRST, 1).await;
        inbox.handled(at(1), Duration::from_secs(60)).await.unwrap();
        assert_eq!(inbox.missing(LOG, offered.clone()).await.unwrap(), []);
    }
    assert_eq!([runs, effects].map(|count| count.load(Ordering::Relaxed)), [2, 1]);
}

#[tokio::test]
async fn unhandled_events_are_dropped_only_if_their_key_is_lost_and_the_next_owner_got_them() {
    for (is_lost, is_succeeded, pending) in [(true, true, 0), (true, false, 1), (false, true, 1)] {
        let (_directory, inbox, _arrivals) = open().await;
        meet(&inbox, 1).await;
        assert_eq!(deliver(&inbox, FIRST, 1).await, Verdict::Stored);
        let owned = if is_lost { Vec::new() } else { vec![("a".to_owned(), 1)] };
        inbox.compare_owned(LOG, (String::new(), None), owned).await.unwrap();

        inbox.resume(LOG, is_succeeded).await.unwrap();
        assert_eq!(inbox.next(&name(), 1).await.unwrap().len(), pending, "{is_lost} {is_succeeded}");
        assert_eq!(inbox.report().pending, pending as u64);
    }
}

#[tokio::test]
async fn a_dropped_event_that_returns_keeps_its_crashes() {
    let (_directory, inbox, _arrivals) = open().await;
    meet(&inbox, 1).await;
    deliver(&inbox, FIRST, 1).await;
    let _handling = inbox.crashes.begin(at(1));
    inbox.abort().await;
    inbox.compare_owned(LOG, (String::new(), None), Vec::new()).await.unwrap();
    inbox.resume(LOG, true).await.unwrap();
    assert_eq!(inbox.report().pending, 0);

    inbox.own(LOG, "a", 1).await.unwrap();
    assert_eq!(deliver(&inbox, FIRST, 1).await, Verdict::Stored);
    assert_eq!(inbox.next(&name(), 1).await.unwrap()[0].failed.crashes, 1);
}

/// The next run of an inbox that has left one event, and the reports that a core gets from it.
async fn reopened(directory: &tempfile::TempDir) -> (Reporter, Arrivals, UnboundedReceiver<Bytes>) {
    let database = Database::open(&directory.path().join("plugin.db")).unwrap();
    let (inbox, _arrivals) = Inbox::open(database.clone()).await.unwrap();
    meet(&inbox, 1).await;
    assert_eq!(deliver(&inbox, FIRST, 1).await, Verdict::Stored);
    let (inbox, arrivals) = Inbox::open(database).await.unwrap();
    let (tell, reports) = unbounded_channel();
    let core = axum::Router::new().fallback(async move |report: Bytes| tell.send(report).unwrap());
    let registry = RegistryClient::in_process(core);
    (Reporter { inbox, registry, instance: Owner::from_bytes([3; 16]) }, arrivals, reports)
}

#[tokio::test]
async fn what_the_last_run_has_left_is_not_reported_before_the_handshake_ends() {
    let directory = tempfile::tempdir().unwrap();
    let (reporter, _arrivals, mut reports) = reopened(&directory).await;
    let early = tokio::time::timeout(Duration::from_millis(200), reporter.report()).await;
    assert!(early.is_err(), "{early:?}");

    reporter.inbox.compare_owned(LOG, (String::new(), None), Vec::new()).await.unwrap();
    reporter.inbox.resume(LOG, true).await.unwrap();
    assert!(reporter.report().await);
    let report = gossamer_wire::backlog::decode(&reports.try_recv().unwrap()).unwrap();
    assert_eq!((report.receipt, report.range), (2, None));
}

#[tokio::test]
async fn what_the_last_run_has_left_is_reported_before_it_is_handled() {
    let directory = tempfile::tempdir().unwrap();
    let (reporter, arrivals, mut reports) = reopened(&directory).await;
    let inbox = reporter.inbox.clone();
    let (tell, mut calls) = unbounded_channel();
    let handler: Handler = Arc::new(move |_, _| {
        tell.send(()).unwrap();
        Box::pin(std::future::pending())
    });
    let failures = Failures { policy: Default::default(), report: Arc::new(|_| Box::pin(async { Ok(()) })) };
    let lanes = Lanes::new(inbox.clone(), arrivals, handler, failures);
    inbox.storing.spawn(lanes.resume(reporter, CancellationToken::new()));

    inbox.resume(LOG, false).await.unwrap();
    calls.recv().await.unwrap();
    let report = gossamer_wire::backlog::decode(&reports.try_recv().unwrap()).unwrap();
    assert_eq!(report.range.map(|range| range.first), Some(Sequence::new(1)));
}
