//! The backlogs of plugin instances, and what handing events back does to their letters.

use gossamer_events::backlog::{BacklogReport, LaneStarts, Range};
use gossamer_events::{EventLog as _, Holding, LetterCause, LetterState, Owner, Sequence};

use super::{all, letter, plugin};
use crate::Registry;
use crate::testing::{Fixture, name};

const GONE: Owner = Owner::from_bytes([1; 16]);
const OTHER: Owner = Owner::from_bytes([2; 16]);

fn range(first: u64, last: u64) -> Range {
    Range { first: Sequence::new(first), last: Sequence::new(last) }
}

async fn backlog(registry: &Registry, instance: Owner) -> Option<Range> {
    registry.backlog(&plugin(), instance).await.unwrap()
}

#[tokio::test]
async fn a_backlog_is_cleared_only_if_all_of_it_was_handed_on() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    for instance in [GONE, OTHER] {
        let report = BacklogReport { log: registry.id(), instance, receipt: 1, range: Some(range(3, 5)) };
        registry.report_backlog(plugin(), report).await.unwrap();
    }
    registry.keep_receipt_for(&plugin(), GONE, 2, Some(range(6, 7))).await.unwrap();

    for part in [range(3, 5), range(4, 7)] {
        registry.clear_backlog(&plugin(), GONE, part, None).await.unwrap();
        assert_eq!(backlog(registry, GONE).await, Some(range(3, 7)), "{part:?}");
    }
    registry.clear_backlog(&plugin(), GONE, range(3, 7), None).await.unwrap();
    assert_eq!(backlog(registry, GONE).await, None);
    assert_eq!(backlog(registry, OTHER).await, Some(range(3, 5)));

    // The instance may come back, and must not be taken for a restored one or lose its next backlog.
    assert_eq!(registry.receipt(&plugin(), GONE).await.unwrap(), 2);
    registry.keep_receipt_for(&plugin(), GONE, 3, Some(range(9, 9))).await.unwrap();
    assert_eq!(backlog(registry, GONE).await, Some(range(9, 9)));
}

/// What a core of 0.2.0 stores when it has delivered a batch.
fn deliver_as_older_core(fixture: &Fixture) {
    fixture.database().execute("UPDATE receipts SET receipt = receipt + 1, first = 3, last = 20").unwrap();
}

#[tokio::test]
async fn the_starts_of_lanes_are_unknown_once_an_older_core_has_delivered() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let rest = async || registry.lane_starts(&plugin(), GONE).await.unwrap().map(|starts| starts.rest.get());
    let report = async |receipt| {
        let report = BacklogReport { log: registry.id(), instance: GONE, receipt, range: Some(range(5, 12)) };
        let starts = LaneStarts { oldest: Vec::new(), rest: Sequence::new(11) };
        registry.report_lanes(plugin(), report, Some(starts)).await.unwrap();
    };
    report(1).await;
    assert_eq!(rest().await, Some(11));
    registry.keep_receipt_for(&plugin(), GONE, 2, Some(range(9, 9))).await.unwrap();
    assert_eq!(rest().await, Some(9));

    deliver_as_older_core(&fixture);
    assert_eq!(rest().await, None);
    registry.keep_receipt_for(&plugin(), GONE, 4, Some(range(21, 21))).await.unwrap();
    assert_eq!(rest().await, None);
    report(4).await;
    assert_eq!(rest().await, Some(11));
}

#[tokio::test]
async fn a_succession_does_not_count_for_what_the_instance_stores_later() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let is_succeeded = async || registry.is_succeeded(&plugin(), GONE).await.unwrap();
    registry.keep_receipt_for(&plugin(), GONE, 1, Some(range(1, 2))).await.unwrap();
    assert!(!is_succeeded().await);
    registry.clear_backlog(&plugin(), GONE, range(1, 2), None).await.unwrap();
    assert!(is_succeeded().await);

    deliver_as_older_core(&fixture);
    assert!(!is_succeeded().await);
    registry.clear_backlog(&plugin(), GONE, range(3, 20), None).await.unwrap();
    assert!(!is_succeeded().await, "the older core may have moved repositories before the succession");
}

#[tokio::test]
async fn a_backlog_that_an_earlier_release_has_left_stranded_stays() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let holding = |key: &str| Holding { subscriber: plugin(), key: key.to_owned() };
    let succeed = async |receipt, unhandled: Range| {
        let report = BacklogReport { log: registry.id(), instance: GONE, receipt, range: Some(unhandled) };
        registry.keep_receipt_for(&plugin(), GONE, receipt, Some(unhandled)).await.unwrap();
        registry.report_backlog(plugin(), report).await.unwrap();
        registry.clear_backlog(&plugin(), GONE, unhandled, Some(unhandled.first)).await.unwrap();
        (backlog(registry, GONE).await, registry.is_succeeded(&plugin(), GONE).await.unwrap())
    };
    registry.claim(&holding("a"), GONE, 0).await.unwrap();
    registry.keep_receipt_for(&plugin(), GONE, 1, Some(range(1, 2))).await.unwrap();
    registry.claim(&holding("a"), OTHER, 1).await.unwrap();
    assert_eq!(succeed(1, range(1, 2)).await, (None, true));

    let strand = || fixture.database().execute("UPDATE receipts SET stranded = 4").unwrap();
    strand();
    assert_eq!(succeed(2, range(3, 4)).await, (Some(range(3, 4)), false));

    // The instance came back and handled those.
    assert_eq!(succeed(3, range(5, 6)).await, (None, true));
    assert_eq!(succeed(4, range(3, 3)).await, (None, true), "an event that was redriven later");

    strand();
    assert_eq!(succeed(5, range(3, 4)).await, (Some(range(3, 4)), false));
    registry.clear_backlog(&plugin(), GONE, range(3, 4), None).await.unwrap();
    assert_eq!(backlog(registry, GONE).await, None, "none of its events was of the moved repository");
}

#[tokio::test]
async fn an_instance_that_had_handled_all_that_it_answered_for_needs_no_succession() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let is_succeeded = async || registry.is_succeeded(&plugin(), GONE).await.unwrap();
    let report = |range| BacklogReport { log: registry.id(), instance: GONE, receipt: 1, range };
    registry.report_backlog(plugin(), report(Some(range(3, 5)))).await.unwrap();
    assert!(!is_succeeded().await);
    registry.report_backlog(plugin(), report(None)).await.unwrap();
    assert!(is_succeeded().await);

    deliver_as_older_core(&fixture);
    assert!(!is_succeeded().await);
}

#[tokio::test]
async fn an_empty_report_is_told_from_no_report() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    registry.keep_receipt(&plugin(), GONE, 1).await.unwrap();
    assert!(!registry.has_reported_no_backlog(&plugin(), GONE).await.unwrap());

    for (range, expected) in [(Some(range(3, 5)), false), (None, true)] {
        let report = BacklogReport { log: registry.id(), instance: GONE, receipt: 1, range };
        registry.report_backlog(plugin(), report).await.unwrap();
        assert_eq!(registry.has_reported_no_backlog(&plugin(), GONE).await.unwrap(), expected, "{range:?}");
    }
    assert!(!registry.has_reported_no_backlog(&plugin(), OTHER).await.unwrap());

    registry.keep_receipt_for(&plugin(), GONE, 2, Some(range(6, 7))).await.unwrap();
    assert!(!registry.has_reported_no_backlog(&plugin(), GONE).await.unwrap());
}

#[tokio::test]
async fn a_hand_back_leaves_a_dead_letter_parked_and_a_replay_does_not() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    registry.park(&letter("a", 1)).await.unwrap();
    let events = vec![(name("a"), Sequence::new(1)), (name("a"), Sequence::new(2))];

    registry.hand_back(&plugin(), events.clone()).await.unwrap();
    let letters = registry.letters(&all(), 9).await.unwrap().items;
    assert_eq!(letters.len(), 2);
    assert_eq!(letters[0], letter("a", 1));
    assert_eq!((letters[1].state, letters[1].cause), (LetterState::Due, LetterCause::HandedBack));

    assert_eq!(registry.make_due(&plugin(), events, LetterCause::Replay).await.unwrap(), 1);
    let letters = registry.letters(&all(), 9).await.unwrap().items;
    assert_eq!((letters[0].state, letters[0].cause), (LetterState::Due, LetterCause::Replay));
}
