//! What the next owner gets when the last one cannot be told to stop.

use gossamer_events::{DeadLetter, EventLog as _, Lane, LetterCause, LetterState, Sequence, SubscriberName};
use gossamer_wire::NodeId;

use super::world::{World, owner, settle};
use super::{Running, name};

const SCAN: &str = "scan";

/// A core, and the only instance of a plugin that subscribes to everything.
fn start() -> (World, Running, NodeId) {
    let world = World::new();
    world.subscribe(SCAN, &["**"]);
    let first = world.join(SCAN);
    let core = world.start_core();
    (world, core, first)
}

/// Like [`start`]. The instance has stored the events 1 to 5 of the repository `a`, and handled the first two.
async fn start_with_backlog() -> (World, Running, NodeId) {
    let (world, core, first) = start();
    world.push(&["a"; 5]);
    settle().await;
    world.handle(first, 2);
    (world, core, first)
}

fn subscriber() -> SubscriberName {
    name(SCAN).into()
}

/// The first and the last event of what the log takes for the instance's backlog.
async fn backlog(world: &World, node: NodeId) -> Option<[u64; 2]> {
    let range = world.log.backlog(&subscriber(), owner(node)).await.unwrap()?;
    Some([range.first.get(), range.last.get()])
}

fn letters(world: &World) -> Vec<DeadLetter> {
    world.log.0.lock().unwrap().letters.clone()
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_begins_with_what_a_killed_one_had_not_handled() {
    let (world, core, first) = start_with_backlog().await;
    world.kill(first);
    world.push(&["a", "a"]);
    settle().await;

    let second = world.join(SCAN);
    settle().await;
    assert_eq!(world.received(second), [3, 4, 5, 6, 7]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_begins_with_what_an_unreachable_one_has_not_handled() {
    let (world, core, first) = start_with_backlog().await;
    world.set_reachable(first, false);
    world.push(&["a"]);
    let second = world.join(SCAN);
    settle().await;
    assert_eq!(world.received(second), [3, 4, 5, 6]);

    // The former owner has gone on by itself, and takes over again when the other one dies.
    world.handle(first, 3);
    world.handle(second, 2);
    world.kill(second);
    world.set_reachable(first, true);
    world.notice();
    world.push(&["a"]);
    settle().await;
    assert_eq!(world.received(first), [1, 2, 3, 4, 5, 5, 6, 7]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_report_the_next_owner_gets_all_that_was_delivered() {
    let (world, core, first) = start();
    world.push(&["a"; 3]);
    settle().await;
    world.kill(first);

    let second = world.join(SCAN);
    settle().await;
    assert_eq!(world.received(second), [1, 2, 3]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_had_handled_everything_leaves_nothing_to_repeat() {
    let (world, core, first) = start_with_backlog().await;
    world.handle(first, 3);
    world.kill(first);
    world.push(&["a"]);

    let second = world.join(SCAN);
    settle().await;
    assert_eq!(world.received(second), [6]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_core_that_has_never_met_the_killed_owner_hands_its_events_on_without_a_push() {
    let (world, core, first) = start_with_backlog().await;
    core.stop().await;
    world.kill(first);

    let second = world.join(SCAN);
    let core = world.start_core();
    settle().await;
    assert_eq!(world.received(second), [3, 4, 5]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_backlog_stays_until_there_is_a_next_owner_and_is_cleared_then() {
    let (world, core, first) = start_with_backlog().await;
    world.kill(first);
    world.notice();
    settle().await;
    assert_eq!(backlog(&world, first).await, Some([3, 5]));

    let second = world.join(SCAN);
    settle().await;
    assert_eq!(backlog(&world, first).await, None);
    assert_eq!(backlog(&world, second).await, Some([3, 5]));
    assert_eq!(letters(&world), []);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_events_of_other_owners_in_the_range_are_not_repeated() {
    let (world, core, first) = start();
    let second = world.join(SCAN);
    let repositories = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"];
    world.push(&repositories);
    world.push(&repositories);
    settle().await;
    assert!(!world.received(first).is_empty() && !world.received(second).is_empty(), "both own some");

    world.kill(first);
    world.notice();
    settle().await;
    let mut received = world.received(second);
    received.sort_unstable();
    assert_eq!(received, Vec::from_iter(1..=32_u64));
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_lane_that_had_not_reached_the_backlog_keeps_its_order() {
    let (world, core, first) = start();
    world.postpone(first, &[2, 4]);
    world.push(&["behind", "behind", "ahead", "behind", "ahead"]);
    settle().await;
    world.handle(first, 1);
    assert_eq!(backlog(&world, first).await, Some([3, 5]));
    world.kill(first);

    let second = world.join(SCAN);
    settle().await;
    assert_eq!(world.received_of(second, "ahead"), [3, 5]);
    assert_eq!(world.received_of(second, "behind"), [2, 4]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_second_owner_that_dies_halfway_through_the_backlog_lets_no_event_overtake() {
    let (world, core, first) = start();
    // The backlog is 1 to 6, although the lane of `a` has not come beyond 1.
    world.postpone(first, &[2, 3, 4, 5]);
    world.push(&["a", "a", "a", "a", "a", "b"]);
    settle().await;
    world.kill(first);

    let second = world.join(SCAN);
    world.postpone(second, &[4, 5]);
    settle().await;
    world.handle(second, 2);
    world.kill(second);

    let third = world.join(SCAN);
    settle().await;
    let mut unhandled = world.received_of(third, "a");
    unhandled.retain(|sequence| *sequence > 2);
    assert!(unhandled.starts_with(&[3, 4, 5]), "{unhandled:?}");
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_in_the_backlog_stays_parked() {
    let (world, core, first) = start_with_backlog().await;
    let given_up = DeadLetter {
        lane: Lane { subscriber: subscriber(), repository: "a".parse().unwrap() },
        sequence: Sequence::new(4),
        state: LetterState::Parked,
        cause: LetterCause::Handler,
        attempts: 3,
        reason: "it is bad".into(),
        since: time::OffsetDateTime::UNIX_EPOCH,
    };
    world.log.park(&given_up).await.unwrap();
    world.kill(first);

    let second = world.join(SCAN);
    settle().await;
    assert_eq!(world.received(second), [3, 5]);
    assert_eq!(letters(&world), [given_up]);
    core.stop().await;
}
