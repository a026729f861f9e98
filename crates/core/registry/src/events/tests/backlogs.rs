//! The backlogs of plugin instances, and what handing events back does to their letters.

use gossamer_events::backlog::{BacklogReport, Range};
use gossamer_events::{EventLog as _, LetterCause, LetterState, Owner, Sequence};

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
        registry.clear_backlog(&plugin(), GONE, part).await.unwrap();
        assert_eq!(backlog(registry, GONE).await, Some(range(3, 7)), "{part:?}");
    }
    registry.clear_backlog(&plugin(), GONE, range(3, 7)).await.unwrap();
    assert_eq!(backlog(registry, GONE).await, None);
    assert_eq!(backlog(registry, OTHER).await, Some(range(3, 5)));

    // The instance may come back, and must not be taken for a restored one or lose its next backlog.
    assert_eq!(registry.receipt(&plugin(), GONE).await.unwrap(), 2);
    registry.keep_receipt_for(&plugin(), GONE, 3, Some(range(9, 9))).await.unwrap();
    assert_eq!(backlog(registry, GONE).await, Some(range(9, 9)));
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
