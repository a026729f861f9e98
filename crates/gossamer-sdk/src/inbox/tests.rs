//! What the inbox guarantees: order within a lane, nothing lost, nothing done twice.

mod subscriber;

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use gossamer_events::delivery::FailurePolicy;
use gossamer_events::{Action, Event, LogId, Occasion, Origin, Position, Sequence};
use gossamer_oci::Digest;
use gossamer_wire::batch;
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;

use super::table::{self, Outcome, Stored};
use super::{Arrivals, EnqueueError, Failures, Handler, Inbox, Lanes, WaitError};
use crate::{Database, Effect, Retry};

const SOON: Duration = Duration::from_secs(10);

fn event(sequence: u64, repository: &str) -> Event {
    Event {
        sequence: Sequence::new(sequence),
        repository: repository.parse().unwrap(),
        digest: Digest::sha256(b"{}"),
        tag: None,
        media_type: None,
        payload: Bytes::from_static(b"{}"),
        action: Action::ManifestPut,
        origin: Origin::External { principal: "tester".to_owned() },
        time: OffsetDateTime::UNIX_EPOCH,
        traceparent: None,
        occasion: Occasion::Live,
    }
}

async fn enqueue(inbox: &Inbox, event: &Event) -> Result<(), EnqueueError> {
    enqueue_of(LogId::UNNAMED, inbox, event).await
}

async fn enqueue_of(log: LogId, inbox: &Inbox, event: &Event) -> Result<(), EnqueueError> {
    inbox.enqueue(log, event, gossamer_wire::event::encode(log, event)).await
}

fn at(sequence: u64) -> Position {
    Position { log: LogId::UNNAMED, sequence: Sequence::new(sequence) }
}

async fn open(directory: &Path) -> (Database, Inbox, Arrivals) {
    let database = Database::open(&directory.join("plugin.db")).unwrap();
    let create = "CREATE TABLE IF NOT EXISTS seen (sequence INTEGER, repository TEXT) STRICT";
    database.write(move |c| c.execute_batch(create)).await.unwrap();
    let (inbox, arrivals) = Inbox::open(database.clone()).await.unwrap();
    (database, inbox, arrivals)
}

/// A policy whose failures are not reported.
fn silent() -> Failures {
    let report = Arc::new(|_| futures::future::ready(Ok(())).boxed());
    Failures { policy: FailurePolicy::default(), report }
}

/// Writes each event to `seen`, unless `before` fails.
fn recorder(before: impl Fn(&Event) -> Result<(), Retry> + Send + Sync + 'static) -> Handler {
    Arc::new(move |_, event| {
        let verdict = before(&event).map(|()| {
            Effect::new(move |c| {
                let row = (event.sequence.get().cast_signed(), event.repository.as_str());
                c.execute("INSERT INTO seen VALUES (?1, ?2)", row).map(drop)
            })
        });
        futures::future::ready(verdict).boxed()
    })
}

fn work(
    inbox: &Inbox,
    arrivals: Arrivals,
    handler: Handler,
) -> (CancellationToken, impl Future<Output = ()>) {
    let stop = CancellationToken::new();
    let lanes = tokio_util::task::TaskTracker::new();
    lanes.spawn(Lanes::new(inbox.clone(), arrivals, handler, silent()).run(stop.clone()));
    lanes.close();
    (stop, async move { lanes.wait().await })
}

async fn seen(database: &Database, repository: &str) -> Vec<i64> {
    let repository = repository.to_owned();
    let read = move |c: &rusqlite::Connection| {
        let mut select = c.prepare("SELECT sequence FROM seen WHERE repository = ?1 ORDER BY rowid")?;
        select.query_map([repository], |row| row.get(0))?.collect()
    };
    database.read(read).await.unwrap()
}

#[tokio::test]
async fn a_lane_keeps_its_order_and_a_second_delivery_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    for sequence in 1..=50 {
        for _ in 0..2 {
            enqueue(&inbox, &event(sequence, if sequence % 2 == 0 { "even" } else { "odd" })).await.unwrap();
        }
    }
    inbox.handled(at(49), SOON).await.unwrap();
    inbox.handled(at(50), SOON).await.unwrap();
    enqueue(&inbox, &event(7, "odd")).await.unwrap();
    assert_eq!(seen(&database, "odd").await, (0..25).map(|n| 2 * n + 1).collect::<Vec<_>>());
    assert_eq!(seen(&database, "even").await.len(), 25);
}

#[tokio::test]
async fn with_group_commit_a_failing_handler_or_effect_changes_neither_the_order_nor_how_often_effects_apply()
{
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    for sequence in 1..=100 {
        enqueue(&inbox, &event(sequence, "a")).await.unwrap();
    }
    let (calls, record) = (Arc::new(Mutex::new(Vec::new())), recorder(|_| Ok(())));
    let called = Arc::clone(&calls);
    let handler: Handler = Arc::new(move |log, event| {
        let (sequence, mut calls) = (event.sequence.get(), called.lock().unwrap());
        let is_first = !calls.contains(&sequence);
        calls.push(sequence);
        let failure = match sequence {
            5 if is_first => Err(Retry::after(Duration::ZERO, "not now")),
            50 if is_first => Ok(Effect::new(|c| c.execute_batch("no statement"))),
            90 => Err(Retry::never("not this one")),
            _ => return record(log, event),
        };
        futures::future::ready(failure).boxed()
    });
    let lanes = Lanes::new(inbox.clone(), arrivals, handler, silent()).with_group_commit(true);
    inbox.storing.spawn(lanes.run(CancellationToken::new()));
    inbox.handled(at(100), SOON).await.unwrap();
    assert_eq!(seen(&database, "a").await, (1..=100).filter(|n| *n != 90).collect::<Vec<_>>());
    assert!(matches!(inbox.handled(at(90), SOON).await, Err(WaitError::GivenUp(_))));
    let times = |sequence| calls.lock().unwrap().iter().filter(|call| **call == sequence).count();
    assert_eq!([times(4), times(5), times(49)], [1, 2, 2], "49 shares its commit with 50");
}

#[tokio::test]
async fn what_was_acknowledged_is_worked_off_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    for sequence in 1..=5 {
        enqueue(&inbox, &event(sequence, "a")).await.unwrap();
    }
    drop((inbox, arrivals)); // no clean shutdown: nothing was handled, nothing was closed
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    inbox.handled(at(5), SOON).await.unwrap();
    assert_eq!(seen(&database, "a").await, [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn an_effect_and_its_mark_are_one_commit() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let attempts = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&attempts);
    // The first effect writes its row and then fails, the second panics, the third succeeds.
    let handler: Handler = Arc::new(move |_, event| {
        let attempt = counted.fetch_add(1, Ordering::Relaxed);
        let effect = Effect::new(move |c| {
            c.execute("INSERT INTO seen VALUES (?1, 'a')", [event.sequence.get().cast_signed()])?;
            assert_ne!(attempt, 1, "the second attempt panics");
            if attempt == 0 { Err(rusqlite::Error::InvalidQuery) } else { Ok(()) }
        });
        futures::future::ready(Ok(effect)).boxed()
    });
    let (_stop, _done) = work(&inbox, arrivals, handler);
    enqueue(&inbox, &event(1, "a")).await.unwrap();
    inbox.handled(at(1), SOON).await.unwrap();
    assert_eq!(seen(&database, "a").await, [1]);
    assert_eq!(attempts.load(Ordering::Relaxed), 3);
}

#[tokio::test]
async fn a_lane_that_retries_holds_only_itself() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let open_gate = Arc::new(Mutex::new(false));
    let gate = Arc::clone(&open_gate);
    let handler = recorder(move |event| {
        let held = event.repository.as_str() == "held" && !*gate.lock().unwrap();
        if held { Err(Retry::after(Duration::from_millis(5), "not yet")) } else { Ok(()) }
    });
    let (_stop, _done) = work(&inbox, arrivals, handler);
    enqueue(&inbox, &event(1, "held")).await.unwrap();
    enqueue(&inbox, &event(2, "held")).await.unwrap();
    enqueue(&inbox, &event(3, "free")).await.unwrap();
    inbox.handled(at(3), SOON).await.unwrap();
    assert!(seen(&database, "held").await.is_empty());
    *open_gate.lock().unwrap() = true;
    inbox.handled(at(2), SOON).await.unwrap();
    assert_eq!(seen(&database, "held").await, [1, 2]);
}

#[tokio::test]
async fn a_handler_that_panics_is_tried_again() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let attempts = AtomicU32::new(0);
    let handler = recorder(move |_| {
        assert_ne!(attempts.fetch_add(1, Ordering::Relaxed), 0, "the first attempt panics");
        Ok(())
    });
    let (_stop, _done) = work(&inbox, arrivals, handler);
    enqueue(&inbox, &event(1, "a")).await.unwrap();
    inbox.handled(at(1), SOON).await.unwrap();
    assert_eq!(seen(&database, "a").await, [1]);
}

#[tokio::test]
async fn another_event_under_a_known_number_is_not_taken_for_the_old_one() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    enqueue(&inbox, &event(1, "before-the-restore")).await.unwrap();
    inbox.handled(at(1), SOON).await.unwrap();
    enqueue(&inbox, &event(1, "after-the-restore")).await.unwrap();
    inbox.handled(at(1), SOON).await.unwrap();
    assert_eq!(seen(&database, "after-the-restore").await, [1]);
}

#[tokio::test]
async fn stopping_leaves_the_rest_for_the_next_start() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (stop, done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    stop.cancel();
    done.await;
    enqueue(&inbox, &event(1, "a")).await.unwrap();
    let waited = inbox.handled(at(1), Duration::from_millis(20)).await;
    assert!(matches!(waited, Err(WaitError::TimedOut(_))));
    database.close().await;
    assert!(enqueue(&inbox, &event(2, "a")).await.is_err());
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    inbox.handled(at(1), SOON).await.unwrap();
    assert_eq!(seen(&database, "a").await, [1]);
}

#[tokio::test]
async fn waiting_for_an_event_ends_when_it_is_handled_here_or_is_anothers() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    let repository = "a".parse().unwrap();
    let (waiting, event) = (inbox.handled_here(&repository, at(1), SOON), event(1, "a"));
    let (handled, stored) = tokio::join!(waiting, enqueue(&inbox, &event));
    assert!(handled.unwrap() && stored.is_ok());
    assert!(
        !inbox.handled_here(&repository, at(2), SOON).await.unwrap(),
        "this instance was never told that it is the owner"
    );

    inbox.own(LogId::UNNAMED, "a", 1).await.unwrap();
    let waited = inbox.handled_here(&repository, at(2), 2 * super::OWNED_WITHIN).await;
    assert!(
        matches!(waited, Err(WaitError::TimedOut(_))),
        "this instance is the owner, and the event has not arrived"
    );
}

#[tokio::test(start_paused = true)]
async fn what_is_handed_back_is_forgotten_when_the_log_keeps_it_and_pending_again_if_not() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, _arrivals) = open(directory.path()).await;
    let log = LogId::UNNAMED;
    assert!(inbox.own(log, "a", 1).await.unwrap());
    for sequence in 1..=5 {
        enqueue(&inbox, &event(sequence, "a")).await.unwrap();
    }
    let stop = async |kept| {
        let (was_owned, back) = inbox.disown(log, "a", Sequence::new(kept)).await.unwrap();
        (was_owned, back.iter().map(|(_, sequence)| sequence.get()).collect::<Vec<_>>())
    };
    assert_eq!(stop(0).await, (true, vec![1, 2, 3, 4, 5]));
    assert_eq!(stop(0).await, (false, vec![1, 2, 3, 4, 5]), "the answer may have been lost");
    assert_eq!(stop(3).await, (false, vec![4, 5]));
    assert!(inbox.waiting().await.unwrap().is_empty());

    assert!(inbox.own(log, "a", 1).await.unwrap());
    let next = inbox.next(&"a".parse().unwrap(), 1).await.unwrap().pop();
    assert_eq!(next.map(|next| next.position), Some(at(4)));
}

#[tokio::test(start_paused = true)]
async fn handing_over_lasts_until_the_log_keeps_it_and_what_is_left_is_handled_by_the_last_fence() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, _arrivals) = open(directory.path()).await;
    let (log, repository) = (LogId::UNNAMED, "a".parse().unwrap());
    inbox.own(log, "a", 7).await.unwrap();
    assert!(!inbox.is_handing_over().await);
    for sequence in 1..=2 {
        enqueue(&inbox, &event(sequence, "a")).await.unwrap();
    }
    inbox.disown(log, "a", Sequence::ZERO).await.unwrap();
    assert!(inbox.is_handing_over().await, "it is not confirmed that the log keeps it");
    assert_eq!(inbox.tenure(&repository).await.unwrap(), None);
    inbox.disown(log, "a", Sequence::new(1)).await.unwrap();
    assert!(inbox.is_handing_over().await, "nor the rest of it");
    database.close().await;

    let (_, inbox, _arrivals) = open(directory.path()).await;
    assert!(!inbox.is_handing_over().await);
    assert_eq!(inbox.tenure(&repository).await.unwrap(), None);
    let next = inbox.next(&repository, 1).await.unwrap().remove(0);
    assert_eq!((next.position, next.fences), (at(2), format!("{log}=7")));
    inbox.disown(log, "a", Sequence::ZERO).await.unwrap();
    inbox.disown(log, "a", Sequence::new(2)).await.unwrap();
    assert!(!inbox.is_handing_over().await, "all of it is kept");
}

#[test]
fn a_second_delivery_is_known_however_far_the_log_has_gone_on() {
    let connection = rusqlite::Connection::open_in_memory().unwrap();
    table::create(&connection).unwrap();
    let deliver = |sequence, repository: &str| {
        let event = event(sequence, repository);
        let encoded = gossamer_wire::event::encode(LogId::UNNAMED, &event);
        let fingerprint = Digest::sha256(&encoded);
        table::insert(&connection, at(sequence), &event.repository, &fingerprint, &encoded).unwrap()
    };
    for (sequence, repository) in [(1, "quiet"), (70_000, "busy"), (140_000, "busy")] {
        assert_eq!(deliver(sequence, repository), Stored::New);
        table::settle(&connection, at(sequence), Outcome::Handled).unwrap();
    }
    assert_eq!(deliver(1, "quiet"), Stored::Known);

    // As if that many had been handled in the meantime.
    let later = "UPDATE inbox_events SET handled = ?1 WHERE sequence = 140000";
    connection.execute(later, [table::REMEMBERED_MAX]).unwrap();
    deliver(140_001, "busy");
    table::settle(&connection, at(140_001), Outcome::Handled).unwrap();
    assert_eq!((deliver(1, "quiet"), deliver(70_000, "busy")), (Stored::New, Stored::Known));
}

#[tokio::test]
async fn an_inbox_that_is_full_or_closing_says_so_and_not_that_an_event_failed() {
    use axum::http::{Request, StatusCode};
    use tower::ServiceExt as _;

    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, _arrivals) = open(directory.path()).await;
    let service = crate::service::router(
        inbox.clone(),
        Arc::new(|_, _| Box::pin(async {})),
        axum::Router::new(),
        || false,
    );
    let post = async || {
        let event = gossamer_wire::event::encode(LogId::UNNAMED, &event(1, "a"));
        let batch = batch::encode(&[batch::Delivery { event, fence: 1 }]);
        let request = Request::post(batch::BATCH_PATH).body(axum::body::Body::from(batch)).unwrap();
        service.clone().oneshot(request).await.unwrap().status()
    };
    assert_eq!(post().await, StatusCode::OK);
    inbox.pending.store(super::PENDING_MAX, Ordering::Relaxed);
    assert_eq!(post().await, StatusCode::SERVICE_UNAVAILABLE);
    inbox.pending.store(0, Ordering::Relaxed);
    database.close().await;
    assert_eq!(post().await, StatusCode::SERVICE_UNAVAILABLE);
}

#[tokio::test]
async fn whoever_waits_for_an_event_hears_that_its_handler_gave_it_up() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Err(Retry::never("it is bad"))));
    let (early, event) = (inbox.handled(at(1), SOON), event(1, "a"));
    let (early, stored) = tokio::join!(early, enqueue(&inbox, &event));
    stored.unwrap();
    for waited in [early, inbox.handled(at(1), SOON).await] {
        assert!(matches!(waited, Err(WaitError::GivenUp(_))), "{waited:?}");
    }
}

#[tokio::test]
async fn a_panic_after_an_effect_costs_neither_the_effect_nor_the_lane() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    let handler: Handler = Arc::new(|_, _| {
        let effect = Effect::none().then(|| panic!("as the test wants"));
        futures::future::ready(Ok(effect)).boxed()
    });
    let (_stop, _done) = work(&inbox, arrivals, handler);
    for sequence in 1..=2 {
        enqueue(&inbox, &event(sequence, "a")).await.unwrap();
        inbox.handled(at(sequence), SOON).await.unwrap();
    }
}

#[tokio::test]
async fn events_of_two_logs_with_the_same_numbers_are_all_handled_each_log_in_its_order() {
    let directory = tempfile::tempdir().unwrap();
    let (_, inbox, arrivals) = open(directory.path()).await;
    let [one, other] = [1, 2].map(|byte| LogId::from_bytes([byte; 16]));
    let of = |log: LogId, sequence| {
        let principal = format!("{log} {sequence}");
        Event { origin: Origin::External { principal }, ..event(sequence, "a") }
    };
    // Pending at the same time, handled at the same time, and delivered twice.
    for _ in 0..2 {
        for sequence in 1..=5 {
            enqueue_of(one, &inbox, &of(one, sequence)).await.unwrap();
            enqueue_of(other, &inbox, &of(other, sequence)).await.unwrap();
        }
    }
    let handled = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&handled);
    let handler: Handler = Arc::new(move |_, event| {
        recorded.lock().unwrap().push(event.origin.clone());
        futures::future::ready(Ok(Effect::none())).boxed()
    });
    let (_stop, _done) = work(&inbox, arrivals, handler);
    for log in [one, other] {
        inbox.handled(Position { log, sequence: Sequence::new(5) }, SOON).await.unwrap();
    }
    let handled = handled.lock().unwrap().clone();
    assert_eq!(handled.len(), 10);
    for log in [one, other] {
        let expected: Vec<_> = (1..=5).map(|sequence| of(log, sequence).origin).collect();
        let of_log: Vec<_> = handled.iter().filter(|origin| expected.contains(origin)).cloned().collect();
        assert_eq!(of_log, expected);
    }
}

#[tokio::test]
async fn an_inbox_from_before_logs_had_names_keeps_what_waits_in_it() {
    let directory = tempfile::tempdir().unwrap();
    let database = Database::open(&directory.path().join("plugin.db")).unwrap();
    let waiting = gossamer_wire::event::encode(LogId::UNNAMED, &event(3, "a"));
    let fill = move |c: &rusqlite::Connection| {
        c.execute_batch(
            "CREATE TABLE inbox_events (sequence INTEGER PRIMARY KEY, repository TEXT NOT NULL,
                fingerprint TEXT NOT NULL, event BLOB) STRICT;
            CREATE INDEX inbox_pending ON inbox_events (repository, sequence) WHERE event IS NOT NULL;
            INSERT INTO inbox_events VALUES (2, 'a', 'x', NULL);",
        )?;
        c.execute("INSERT INTO inbox_events VALUES (3, 'a', 'y', ?1)", [waiting.as_ref()]).map(drop)
    };
    database.write(fill).await.unwrap();
    database.close().await;
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    inbox.handled(at(3), SOON).await.unwrap();
    assert_eq!(seen(&database, "a").await, [3]);
}

#[tokio::test]
async fn an_inbox_that_forgot_by_sequence_still_knows_what_was_handled() {
    let directory = tempfile::tempdir().unwrap();
    let database = Database::open(&directory.path().join("plugin.db")).unwrap();
    let known = event(3, "a");
    let fingerprint = Digest::sha256(&gossamer_wire::event::encode(LogId::UNNAMED, &known)).to_string();
    let fill = move |c: &rusqlite::Connection| {
        c.execute_batch(
            "CREATE TABLE inbox_events (log TEXT NOT NULL, sequence INTEGER NOT NULL, repository TEXT NOT NULL,
                fingerprint TEXT NOT NULL, event BLOB, key TEXT NOT NULL DEFAULT '',
                handed_back INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (log, sequence)) STRICT, WITHOUT ROWID;",
        )?;
        let insert =
            "INSERT INTO inbox_events (log, sequence, repository, fingerprint) VALUES (?1, 3, 'a', ?2)";
        c.execute(insert, [LogId::UNNAMED.to_string(), fingerprint]).map(drop)
    };
    database.write(fill).await.unwrap();
    database.close().await;
    let (database, inbox, arrivals) = open(directory.path()).await;
    let (_stop, _done) = work(&inbox, arrivals, recorder(|_| Ok(())));
    for event in [event(70_000, "a"), known] {
        enqueue(&inbox, &event).await.unwrap();
        inbox.handled(at(event.sequence.get()), SOON).await.unwrap();
    }
    assert_eq!(seen(&database, "a").await, [70_000]);
}

#[tokio::test]
async fn a_tenure_lasts_from_start_to_stop_and_outlives_the_process() {
    let directory = tempfile::tempdir().unwrap();
    let (database, inbox, _) = open(directory.path()).await;
    let docs = "artifacts/static/docs/files".parse().unwrap();
    assert_eq!(inbox.tenure(&docs).await.unwrap(), None);
    inbox.own(LogId::UNNAMED, "artifacts/static/docs", 1).await.unwrap();
    let first = inbox.tenure(&docs).await.unwrap().unwrap();
    database.close().await;

    let (_, inbox, _) = open(directory.path()).await;
    inbox.own(LogId::UNNAMED, "artifacts/static/docs", 1).await.unwrap();
    assert_eq!(inbox.tenure(&docs).await.unwrap().as_ref(), Some(&first));
    inbox.disown(LogId::UNNAMED, "artifacts/static/docs", Sequence::ZERO).await.unwrap();
    assert_eq!(inbox.tenure(&docs).await.unwrap(), None);
    inbox.own(LogId::UNNAMED, "artifacts/static/docs", 3).await.unwrap();
    assert_ne!(inbox.tenure(&docs).await.unwrap(), Some(first));
}

#[test]
fn an_event_that_ends_the_process_is_held_and_can_be_given_up_while_its_neighbour_is_handled() {
    let directory = tempfile::tempdir().unwrap();
    let [noted, at_crash] = ["handling", "at-crash"].map(|name| directory.path().join(name));
    for run in 0..5 {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let (database, inbox, arrivals) = open(directory.path()).await;
            assert_eq!(inbox.watch_crashes(&noted).await, run > 0);
            for (sequence, repository) in [(1, "bad"), (2, "good"), (3, "bad")] {
                enqueue(&inbox, &event(sequence, repository)).await.unwrap();
            }
            let (begin, mut begun) = tokio::sync::mpsc::channel(2);
            let record = recorder(|_| Ok(()));
            // The first crash takes both events, and so counts for neither.
            let handler: Handler = Arc::new(move |log, event| {
                if run > 0 && event.sequence.get() > 1 {
                    return record(log, event);
                }
                begin.try_send(()).unwrap();
                std::future::pending().boxed()
            });
            let _lanes = work(&inbox, arrivals, handler);
            if run < 4 {
                for _ in 0..if run == 0 { 2 } else { 1 } {
                    tokio::time::timeout(SOON, begun.recv()).await.unwrap();
                }
                std::fs::copy(&noted, &at_crash).unwrap();
                return database.close().await;
            }
            inbox.handled(at(2), SOON).await.unwrap();
            while inbox.report().stuck.is_empty() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            assert!(inbox.report().stuck[0].attempts == 3 && begun.is_empty());
            assert_eq!(inbox.give_up("good".parse().unwrap()).await.unwrap(), None);
            assert_eq!(inbox.give_up("bad".parse().unwrap()).await.unwrap(), Some(at(1)));
            inbox.handled(at(3), SOON).await.unwrap();
            assert_eq!([seen(&database, "bad").await, seen(&database, "good").await], [[3], [2]]);
        });
        // A process that crashes runs no destructors.
        std::fs::copy(&at_crash, &noted).unwrap();
    }
}

/// Programs of the releases may rely on it.
const _: fn(&Inbox) -> &(dyn std::panic::UnwindSafe + std::panic::RefUnwindSafe) = |inbox| inbox;

#[tokio::test]
async fn a_handler_gets_no_more_events_at_once_than_it_takes() {
    let directory = tempfile::tempdir().unwrap();
    let (_database, inbox, arrivals) = open(directory.path()).await;
    for sequence in 1..=12 {
        enqueue(&inbox, &event(sequence, &format!("r{sequence}"))).await.unwrap();
    }
    let seats = Arc::new(tokio::sync::Semaphore::new(2));
    let pair = Arc::new(tokio::sync::Barrier::new(2));
    let handler: Handler = Arc::new(move |_, _| {
        let seat = Arc::clone(&seats).try_acquire_owned();
        let pair = Arc::clone(&pair);
        Box::pin(async move {
            let _seat = seat.map_err(Retry::never)?;
            pair.wait().await;
            tokio::time::sleep(Duration::from_millis(20)).await;
            Ok(Effect::none())
        })
    });
    let lanes = Lanes::new(inbox.clone(), arrivals, handler, silent()).with_concurrency(2);
    inbox.storing.spawn(lanes.run(CancellationToken::new()));
    for sequence in 1..=12 {
        inbox.handled(at(sequence), SOON).await.unwrap();
    }
}
