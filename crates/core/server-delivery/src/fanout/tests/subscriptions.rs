//! What subscribers get, and what they cost the log.

use std::sync::Arc;
use std::time::Duration;

use gossamer_events::subscription::EventsFrom;
use gossamer_events::{Occasion, Origin};
use gossamer_wire::NodeId;
use tokio::time::sleep;

use super::name;
use super::world::{World, settle};

const SCAN: &str = "scan";

/// Time for the handshakes. The dispatcher's next report, which reads events for their age, is four seconds later.
const STARTING: Duration = Duration::from_secs(1);

fn subscribe_and_join(world: &World, plugin: &str, pattern: &str) -> NodeId {
    world.subscribe(plugin, &[pattern]);
    world.join(plugin)
}

#[tokio::test(start_paused = true)]
async fn each_subscriber_gets_what_it_selects_and_a_dead_one_delays_no_other() {
    let world = World::new();
    let all = subscribe_and_join(&world, "all", "**");
    let team = subscribe_and_join(&world, "team", "team/**");
    let dead = subscribe_and_join(&world, "dead", "**");
    let core = world.start_core();
    sleep(STARTING).await;
    world.kill(dead);

    world.push(&["team/a", "other", "team/a"]);
    sleep(Duration::from_millis(100)).await;
    assert_eq!(world.received_of(all, "team/a"), [1, 3]);
    assert_eq!(world.received_of(all, "other"), [2]);
    assert_eq!(world.received(team), [1, 3]);

    let successor = world.join("dead");
    settle().await;
    assert_eq!(world.received_of(successor, "team/a"), [1, 3]);
    assert_eq!(world.received_of(successor, "other"), [2]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn ten_subscribers_read_an_event_once_and_write_few_cursors() {
    const EVENTS: usize = 50;
    let world = World::new();
    let plugins: Vec<_> = (0..10).map(|number| format!("s{number}")).collect();
    let nodes: Vec<_> = plugins.iter().map(|plugin| subscribe_and_join(&world, plugin, "**")).collect();
    let core = world.start_core();
    sleep(STARTING).await;
    world.log.0.lock().unwrap().cursor_writes = 0;

    for number in 0..EVENTS {
        let repository = format!("r{}", number % 25);
        world.push(&[repository.as_str()]);
        sleep(Duration::from_millis(10)).await;
    }
    sleep(Duration::from_secs(3)).await;

    for (plugin, node) in plugins.iter().zip(&nodes) {
        assert_eq!(world.received(*node).len(), EVENTS, "{plugin}");
        assert_eq!(world.log.low(plugin), EVENTS as u64, "{plugin}");
    }
    let event_reads = world.log.0.lock().unwrap().event_reads;
    assert_eq!(event_reads, EVENTS);
    let cursor_writes = world.log.0.lock().unwrap().cursor_writes;
    let deliveries = EVENTS * nodes.len();
    assert!(cursor_writes <= deliveries / 4, "{cursor_writes} writes for {deliveries} deliveries");
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_busy_lane_does_not_wait_for_its_delayed_cursor() {
    let world = World::new();
    let node = subscribe_and_join(&world, SCAN, "**");
    let core = world.start_core();
    sleep(STARTING).await;
    world.push(&["a"]);
    sleep(Duration::from_millis(50)).await;
    assert_eq!(world.received(node), [1]);
    assert_eq!(world.log.low(SCAN), 0, "the cursor is delayed");

    // Twenty times what a lane may be ahead of its cursor, in less time than that cursor has yet to wait.
    world.push(&["a"; 160]);
    sleep(Duration::from_millis(100)).await;
    assert_eq!(world.received(node), Vec::from_iter(1..=161_u64));
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_core_that_stops_writes_the_delayed_cursors() {
    let world = World::new();
    let node = subscribe_and_join(&world, SCAN, "**");
    let core = world.start_core();
    sleep(STARTING).await;
    // The first lane keeps the low-water mark from standing in for the cursor of the second.
    world.postpone(node, &[1]);
    world.push(&["stuck", "a"]);
    sleep(Duration::from_millis(50)).await;
    assert_eq!(world.received(node), [2]);
    core.stop().await;

    world.postpone(node, &[]);
    let core = world.start_core();
    settle().await;
    assert_eq!(world.received(node), [2, 1]);
    core.stop().await;
}

#[tokio::test(start_paused = true)]
async fn events_that_a_subscriber_does_not_take_are_passed_without_being_sent() {
    let world = World::new();
    let node = subscribe_and_join(&world, SCAN, "**");
    let other = subscribe_and_join(&world, "other", "**");
    let core = world.start_core();
    let own = Origin::Plugin { name: name(SCAN) };

    // They are the first, one in the middle and the last of a run, and then one is alone.
    for _ in 0..2 {
        world.push_by(own.clone(), "a");
        world.push(&["a"]);
    }
    world.push_by(own.clone(), "a");
    settle().await;
    world.push_by(own, "a");
    settle().await;

    assert_eq!(world.received(node), [2, 4]);
    assert_eq!(world.log.low(SCAN), 6);
    assert_eq!(world.log.0.lock().unwrap().letters, []);
    assert_eq!(world.received(other), [1, 2, 3, 4, 5, 6]);
    core.stop().await;
}

/// What a subscriber of `a` gets of `b` after it has added that repository.
async fn received_after_widening(backfill: bool) -> Vec<(u64, Occasion)> {
    let world = World::new();
    world.directory.send_modify(|directory| Arc::make_mut(directory).backfill = backfill);
    let node = subscribe_and_join(&world, SCAN, "a");
    let core = world.start_core();
    sleep(STARTING).await;
    world.push(&["a", "b", "a", "c"]);
    settle().await;
    assert_eq!(world.received(node), [1, 3]);

    world.subscribe(SCAN, &["a", "b"]);
    world.push(&["b"]);
    settle().await;
    core.stop().await;

    // The next core must find that the wider subscription has had its backfill.
    let core = world.start_core();
    settle().await;
    core.stop().await;
    world.inboxes.with(node, |inbox| {
        let later = inbox.received.iter().skip(2);
        later.map(|event| (event.sequence.get(), event.occasion)).collect()
    })
}

#[tokio::test(start_paused = true)]
async fn a_widened_subscription_is_backfilled_once_with_what_it_adds() {
    assert_eq!(received_after_widening(true).await, [(2, Occasion::Backfill), (5, Occasion::Live)]);
}

#[tokio::test(start_paused = true)]
async fn a_widened_subscription_without_backfill_gets_only_new_events() {
    assert_eq!(received_after_widening(false).await, [(5, Occasion::Live)]);
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_from_now_misses_nothing_after_it_has_joined_and_can_still_have_a_backfill() {
    let world = World::new();
    world.directory.send_modify(|directory| Arc::make_mut(directory).events_from = EventsFrom::Now);
    let core = world.start_core();
    world.push(&["a", "a"]);
    settle().await;
    // The dispatcher learns of the plugin and of the push at once.
    let node = subscribe_and_join(&world, SCAN, "**");
    world.push(&["a"]);
    settle().await;
    assert_eq!(world.received(node), [3]);

    core.stop().await;
    world.push(&["a"]);
    let core = world.start_core();
    settle().await;
    assert_eq!(world.received(node), [3, 4]);

    world.directory.send_modify(|directory| Arc::make_mut(directory).backfill = true);
    settle().await;
    assert_eq!(world.received(node), [3, 4, 1, 2]);
    core.stop().await;
}
