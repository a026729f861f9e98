//! Tests of the event log: no gaps, in order, and read concurrently.

mod backlogs;
mod users;

use gossamer_events::{
    Action, Backfill, Cursors, DeadLetter, EventLog, Found, Head, Holding, Lane, LetterCause, LetterState,
    Origin, Owner, Sequence, SubscriberName,
};
use time::OffsetDateTime;

use crate::testing::{Fixture, IMAGE, author, image, name, put};
use crate::{Author, Error, EventsFilter, LettersFilter, PutManifest, Retention};

fn lane(repository: &str) -> Lane {
    Lane { subscriber: plugin(), repository: name(repository) }
}

fn plugin() -> SubscriberName {
    "yum".parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sequences_have_no_gaps_even_if_pushes_collide_and_fail() {
    let fixture = Fixture::new().await;
    for repository in ["a", "b"] {
        fixture.blob(repository, b"{}").await;
        fixture.blob(repository, b"layer").await;
    }
    let mut head = fixture.registry.events_head();
    let pushes = (0..60).map(|number| {
        let repository = if number % 2 == 0 { "a" } else { "b" };
        // Every third push references a missing layer; the others move the tag each time.
        let layer: &[u8] = if number % 3 == 0 { b"missing" } else { b"layer" };
        let mut content = image(layer);
        content["annotations"] = serde_json::json!({ "number": number.to_string() });
        let fixture = &fixture;
        async move { fixture.put(repository, "latest", IMAGE, &content).await }
    });
    let pushed = futures::future::join_all(pushes).await;
    let mut acknowledged: Vec<_> =
        pushed.iter().flatten().map(|stored| stored.sequence.unwrap().get()).collect();
    acknowledged.sort_unstable();
    assert_eq!(acknowledged, (1..=40).collect::<Vec<_>>());

    let events = fixture.events().await;
    assert!(events.iter().map(|event| event.sequence.get()).eq(1..=40));
    assert_eq!(*head.borrow_and_update(), Sequence::new(40));
    let reference = "latest".parse().unwrap();
    for repository in ["a", "b"] {
        let last = events.iter().rfind(|event| event.repository == repository).unwrap();
        let found = fixture.registry.manifest(&name(repository), &reference).await.unwrap();
        assert_eq!(found.digest, last.digest, "the last event of a tag matches its current state");
    }

    let fixture = fixture.reopen().await;
    assert_eq!(*fixture.registry.events_head().borrow(), Sequence::new(40));
    fixture.image("c", "v1", b"layer").await;
    assert_eq!(fixture.events().await.last().unwrap().sequence, Sequence::new(41));
}

#[tokio::test]
async fn stored_media_types_are_listed_once_unless_there_are_too_many_manifests() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    assert_eq!(registry.stored_media_types(2).await.unwrap(), Some(Vec::new()));
    fixture.image("a", "v1", b"one").await;
    fixture.image("b", "v1", b"two").await;

    let media_type = fixture.events().await[0].media_type.clone().unwrap();
    assert_eq!(registry.stored_media_types(2).await.unwrap(), Some(vec![media_type]));
    assert_eq!(registry.stored_media_types(1).await.unwrap(), None);
}

#[tokio::test]
async fn reads_continue_after_the_given_position() {
    let fixture = Fixture::new().await;
    for (number, repository) in ["a", "b", "a", "b", "a"].iter().enumerate() {
        fixture.image(repository, "v1", format!("layer {number}").as_bytes()).await;
    }
    let registry = &fixture.registry;
    let sequences = |heads: Vec<Head>| heads.iter().map(|head| head.sequence.get()).collect::<Vec<_>>();
    assert_eq!(sequences(registry.heads(Sequence::new(1), 3).await.unwrap()), [2, 3, 4]);
    assert_eq!(sequences(registry.lane_heads(&name("a"), Sequence::new(1), 9).await.unwrap()), [3, 5]);
    assert!(registry.lane_heads(&name("c"), Sequence::ZERO, 9).await.unwrap().is_empty());
    assert!(registry.heads(Sequence::ZERO, 0).await.unwrap().is_empty());
    let heads = registry.heads(Sequence::ZERO, 9).await.unwrap();
    let events = fixture.events().await;
    assert_eq!(heads, events.iter().map(gossamer_events::Event::head).collect::<Vec<_>>());
}

#[tokio::test]
async fn cursors_only_go_forward_and_survive() {
    let fixture = Fixture::new().await;
    assert_eq!(fixture.registry.cursors(&plugin()).await.unwrap(), None);
    fixture.registry.commit(&lane("a"), Sequence::new(5)).await.unwrap();
    fixture.registry.commit(&lane("a"), Sequence::new(3)).await.unwrap();
    fixture.registry.commit(&lane("b"), Sequence::new(9)).await.unwrap();
    fixture.registry.commit_low(&plugin(), Sequence::new(5)).await.unwrap();
    fixture.registry.commit_low(&plugin(), Sequence::new(4)).await.unwrap();
    fixture.registry.commit(&lane("a"), Sequence::new(4)).await.unwrap();
    let fixture = fixture.reopen().await;
    let cursors = fixture.registry.cursors(&plugin()).await.unwrap();
    let expected = Cursors { low: Sequence::new(5), lanes: vec![(name("b"), Sequence::new(9))] };
    assert_eq!(cursors, Some(expected));
    let other = fixture.registry.cursors(&"apt".parse().unwrap()).await.unwrap();
    assert_eq!(other, None);
}

fn letter(repository: &str, sequence: u64) -> DeadLetter {
    DeadLetter {
        lane: lane(repository),
        sequence: Sequence::new(sequence),
        state: LetterState::Parked,
        cause: LetterCause::Handler,
        attempts: 3,
        reason: "500".into(),
        since: OffsetDateTime::from_unix_timestamp(7).unwrap(),
    }
}

fn all() -> LettersFilter {
    LettersFilter { subscriber: Some(plugin()), ..LettersFilter::default() }
}

#[tokio::test]
async fn parking_an_event_moves_its_lane_past_it() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let mut letter = DeadLetter { cause: LetterCause::Delivery, ..letter("a", 7) };
    registry.park(&letter).await.unwrap();
    letter.attempts = 4;
    registry.park(&letter).await.unwrap();
    let cursors = registry.cursors(&plugin()).await.unwrap().unwrap();
    assert_eq!(cursors.lanes, [(name("a"), Sequence::new(7))]);
    assert_eq!(registry.letters(&all(), 9).await.unwrap().items, [letter]);
    let after = LettersFilter { after: Some((plugin(), Sequence::new(7))), ..all() };
    assert!(registry.letters(&after, 9).await.unwrap().items.is_empty());
}

#[tokio::test]
async fn parking_an_event_out_of_turn_or_by_its_handler_does_not_move_the_cursor() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    registry.commit(&lane("a"), Sequence::new(5)).await.unwrap();
    let again = vec![(name("a"), Sequence::new(9))];
    registry.make_due(&plugin(), again, LetterCause::Replay).await.unwrap();
    registry.park(&DeadLetter { cause: LetterCause::Delivery, ..letter("a", 9) }).await.unwrap();
    registry.park(&letter("a", 10)).await.unwrap();
    let cursors = registry.cursors(&plugin()).await.unwrap().unwrap();
    assert_eq!(cursors.lanes, [(name("a"), Sequence::new(5))]);
}

#[tokio::test]
async fn a_letter_that_is_given_up_while_its_delivery_is_acknowledged_stays() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let again = vec![(name("a"), Sequence::new(1))];
    registry.make_due(&plugin(), again, LetterCause::Replay).await.unwrap();
    registry.park(&letter("a", 1)).await.unwrap();
    registry.settle(&lane("a"), Sequence::new(1)).await.unwrap();
    assert_eq!(registry.letters(&all(), 9).await.unwrap().items, [letter("a", 1)]);
}

#[tokio::test]
async fn letters_are_redriven_dropped_and_settled() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    for (repository, sequence) in [("a", 1), ("a", 2), ("b", 3), ("c", 4)] {
        registry.park(&letter(repository, sequence)).await.unwrap();
    }
    let only = |repository| LettersFilter { repository: Some(name(repository)), ..all() };
    assert_eq!(registry.drop_letters(&only("c")).await.unwrap(), 1);
    assert_eq!(registry.redrive(&only("a")).await.unwrap(), 2);
    assert_eq!(registry.redrive(&only("a")).await.unwrap(), 0, "due letters are not redriven");
    assert_eq!(registry.due_lanes(&plugin(), None, 9).await.unwrap(), [name("a")]);
    let due = registry.due(&lane("a"), Sequence::new(1), 9).await.unwrap();
    let found: Vec<_> = due.iter().map(|one| (one.sequence.get(), one.cause, one.state)).collect();
    assert_eq!(found, [(2, LetterCause::Replay, LetterState::Due)]);
    registry.settle(&lane("a"), Sequence::new(1)).await.unwrap();
    let counts = registry.letter_counts().await.unwrap();
    assert_eq!((counts[0].parked, counts[0].due), (1, 1));
}

#[tokio::test]
async fn a_backfill_covers_what_exists_in_order_and_only_for_new_subscribers() {
    let fixture = Fixture::new().await;
    for (repository, tag) in [("b", "v1"), ("a", "v1"), ("a", "v2"), ("a", "v1")] {
        fixture
            .image(repository, tag, format!("{repository} {tag} {}", fixture.events().await.len()).as_bytes())
            .await;
    }
    let registry = &fixture.registry;
    let backfill = registry.begin_backfill(&plugin()).await.unwrap().unwrap();
    assert_eq!(backfill.through, Sequence::new(4));
    fixture.image("a", "v9", b"later").await;
    let found = registry.backfill_heads(&backfill, 9).await.unwrap();
    let heads: Vec<_> = found.iter().map(|head| (head.repository.as_str(), head.sequence.get())).collect();
    // The manifest that v1 first pointed at still exists, without a tag.
    assert_eq!(heads, [("a", 2), ("a", 3), ("a", 4), ("b", 1)]);
    let page = registry.backfill_heads(&backfill, 2).await.unwrap();
    let reached = Backfill { reached: Some((page[1].repository.clone(), page[1].sequence)), ..backfill };
    let due = page.into_iter().map(|head| (head.repository, head.sequence)).collect();
    registry.advance_backfill(&plugin(), due, Some(&reached)).await.unwrap();
    assert_eq!(registry.begin_backfill(&plugin()).await.unwrap(), Some(reached.clone()), "it continues");
    let rest = registry.backfill_heads(&reached, 9).await.unwrap();
    assert_eq!(rest.len(), 2);
    registry.advance_backfill(&plugin(), Vec::new(), None).await.unwrap();
    assert_eq!(registry.begin_backfill(&plugin()).await.unwrap(), None);
    assert_eq!(registry.cursors(&plugin()).await.unwrap().unwrap().low, Sequence::new(4));
}

#[tokio::test]
async fn trimmed_events_are_reconstructed_while_their_content_exists() {
    let fixture = Fixture::new().await;
    fixture.image("a", "v1", b"one").await;
    fixture.image("a", "v2", b"two").await;
    let registry = &fixture.registry;
    let before = registry.event(&name("a"), Sequence::new(2)).await.unwrap();
    let retention = Retention { since: None, bytes: None, events: Some(0) };
    assert_eq!(registry.trimmable(retention).await.unwrap(), Some(Sequence::new(1)..=Sequence::new(2)));
    assert_eq!(registry.trim(Sequence::new(2), Vec::new()).await.unwrap(), 2);
    let extent = registry.log_extent().await.unwrap();
    assert_eq!((extent.events, extent.bytes, extent.oldest), (0, 0, None));
    let (Found::Whole(before), Found::Whole(after)) =
        (before, registry.event(&name("a"), Sequence::new(2)).await.unwrap())
    else {
        panic!("both exist")
    };
    assert_eq!((before.action, before.tag, before.payload), (after.action, after.tag, after.payload));
    let digest = before.digest;
    registry.delete_manifest(&name("a"), &digest, author()).await.unwrap();
    assert_eq!(registry.event(&name("a"), Sequence::new(2)).await.unwrap(), Found::Gone);
}

#[tokio::test]
async fn trimming_keeps_events_that_have_a_letter() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    fixture.image("a", "v1", b"one").await;
    registry.delete_tag(&name("a"), &"v1".parse().unwrap(), author()).await.unwrap();
    fixture.image("a", "v2", b"two").await;
    registry.park(&letter("a", 2)).await.unwrap();
    let trimmable = async |keep: u64| {
        let retention = Retention { since: None, bytes: None, events: Some(keep) };
        let found = registry.trimmable(retention).await.unwrap();
        found.map(|found| (found.start().get(), found.end().get()))
    };
    assert_eq!(trimmable(1).await, Some((1, 1)), "an event that stays does not count");
    assert_eq!(trimmable(0).await, Some((1, 3)));
    assert_eq!(registry.trim(Sequence::new(3), Vec::new()).await.unwrap(), 2);
    assert_eq!(trimmable(0).await, None);

    assert_eq!(registry.redrive(&all()).await.unwrap(), 1);
    let found = registry.event(&name("a"), Sequence::new(2)).await.unwrap();
    let Found::Whole(event) = found else { panic!("{found:?}") };
    assert_eq!((event.action, event.tag), (Action::TagDelete, Some("v1".parse().unwrap())));
    registry.settle(&lane("a"), Sequence::new(2)).await.unwrap();
    assert_eq!(trimmable(0).await, Some((2, 2)));
}

#[tokio::test]
async fn the_content_of_a_manifest_is_deleted_with_the_last_reference_to_it() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let contents = || fixture.database().integer("SELECT count(*) FROM contents").unwrap();
    let trim = async || {
        let head = *registry.events_head().borrow();
        registry.trim(head, Vec::new()).await.unwrap();
    };
    let collect = async || {
        let at_once = crate::CollectionOptions { grace_seconds: Some(0), ..Default::default() };
        registry.collect_with(at_once).await.unwrap();
    };
    let digest = fixture.image("a", "v1", b"one").await.digest;
    fixture.image("b", "v1", b"one").await;
    registry.delete_manifest(&name("a"), &digest, author()).await.unwrap();
    collect().await;
    trim().await;
    assert_eq!(contents(), 1, "the other repository still has it");
    registry.delete_manifest(&name("b"), &digest, author()).await.unwrap();
    collect().await;
    assert_eq!(contents(), 1, "it is the payload of an event");
    trim().await;
    assert_eq!(contents(), 0);

    fixture.image("a", "v1", b"two").await;
    trim().await;
    registry.delete_repository(&name("a"), author()).await.unwrap();
    registry.collect(false).await.unwrap();
    assert_eq!(contents(), 1, "an undo needs it");
    collect().await;
    assert_eq!(contents(), 0);
}

#[tokio::test]
async fn damage_is_found_on_reading_and_recorded() {
    let fixture = Fixture::new().await;
    for number in 0..3 {
        fixture.image("a", "v1", format!("{number}").as_bytes()).await;
    }
    let database = rusqlite::Connection::open(fixture.directory.path().join("catalog.db")).unwrap();
    database.execute("UPDATE events SET tag = 'v7' WHERE sequence = 1", []).unwrap();
    database.execute("UPDATE events SET repository = 'NO' WHERE sequence = 2", []).unwrap();
    database
        .execute(
            "UPDATE contents SET bytes = x'00' WHERE digest = (SELECT digest FROM events WHERE sequence = 3)",
            [],
        )
        .unwrap();
    let registry = &fixture.registry;
    assert_eq!(registry.heads(Sequence::ZERO, 9).await.unwrap().len(), 3, "none is skipped");
    for sequence in [1, 2, 3] {
        let found = registry.event(&name("a"), Sequence::new(sequence)).await.unwrap();
        assert!(matches!(found, Found::Damaged { .. }), "{sequence}: {found:?}");
    }
    let listed = registry.list_events(&EventsFilter::default(), 9).await.unwrap().items;
    let damaged: Vec<_> = listed.iter().map(|one| one.damage.is_some()).collect();
    assert_eq!(damaged, [true, true, false], "the payload is not read here");
    let kept = registry.damaged_events().await.unwrap();
    assert_eq!(kept.iter().map(|one| one.sequence.get()).collect::<Vec<_>>(), [1, 2, 3]);
}

#[tokio::test]
async fn events_are_listed_by_repository_time_and_from_either_end() {
    let fixture = Fixture::new().await;
    for repository in ["x/a", "x/b", "xy", "x/a"] {
        fixture.image(repository, "v1", repository.as_bytes()).await;
        fixture.image(repository, "v2", format!("{repository} more").as_bytes()).await;
    }
    let registry = &fixture.registry;
    let list = async |filter: EventsFilter, limit| {
        let listing = registry.list_events(&filter, limit).await.unwrap();
        listing.items.iter().map(|one| one.sequence.get()).collect::<Vec<_>>()
    };
    let all = EventsFilter::default;
    assert_eq!(list(all(), 3).await, [1, 2, 3]);
    assert_eq!(list(EventsFilter { newest_first: true, ..all() }, 2).await, [6, 5]);
    let from = Some(Sequence::new(3));
    assert_eq!(list(EventsFilter { newest_first: true, from, ..all() }, 9).await, [2, 1]);
    assert_eq!(list(EventsFilter { below: Some(name("x")), ..all() }, 9).await, [1, 2, 3, 4]);
    assert_eq!(list(EventsFilter { repository: Some(name("xy")), from, ..all() }, 9).await, [5, 6]);
    let now = Some(OffsetDateTime::now_utc());
    assert_eq!(list(EventsFilter { since: now, ..all() }, 9).await, [0; 0]);
    assert_eq!(list(EventsFilter { until: now, ..all() }, 9).await.len(), 6);
}

#[tokio::test]
async fn a_former_owner_cannot_write() {
    let fixture = Fixture::new().await;
    let registry = &fixture.registry;
    let holding = Holding { subscriber: plugin(), key: "artifacts/yum/epel".into() };
    let (first, second) = (Owner::from_bytes([1; 16]), Owner::from_bytes([2; 16]));
    assert_eq!(registry.claim(&holding, first, 0).await.unwrap().fence, 1);
    assert_eq!(registry.claim(&holding, second, 0).await.unwrap().owner, first, "the first claim wins");
    assert_eq!(registry.claim(&holding, second, 1).await.unwrap().fence, 2);
    let repository = "artifacts/yum/epel/packages";
    fixture.blob(repository, b"{}").await;
    fixture.blob(repository, b"layer").await;
    let put = async |fence| {
        let origin = Origin::Plugin { name: "yum".parse().unwrap() };
        let author = Author { origin, traceparent: None, fence };
        let put = PutManifest { author, ..put(repository, "v1", IMAGE, &image(b"layer")) };
        registry.put_manifest(put).await
    };
    assert!(matches!(put(Some(1)).await, Err(Error::Fenced { fence: 1, present: 2, .. })));
    assert!(fixture.events().await.is_empty());
    put(Some(2)).await.unwrap();
    put(None).await.unwrap();
}
