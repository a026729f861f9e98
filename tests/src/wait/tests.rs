//! A wait returns what it found or what it saw last, and pauses by the cost of its looks.

use std::time::Duration;

use super::{blocking, equal, pause, until, within};

#[tokio::test]
async fn a_wait_returns_the_first_value_that_a_look_finds() {
    let mut looks = [None, None, Some(1), None, Some(2), Some(3)].into_iter();
    assert_eq!(blocking("a number", || looks.next().unwrap()), 1);
    assert_eq!(until("a number", async || looks.next().unwrap()).await, 2);
}

#[test]
fn a_wait_that_times_out_tells_what_it_saw_last() {
    let mut looks = 0;
    let result = within(Duration::from_millis(30), || {
        looks += 1;
        equal(looks, 0)
    });
    assert_eq!(result, Err(format!("{looks} instead of 0")));
}

#[test]
fn pauses_grow_with_the_cost_of_a_look_and_with_the_wait() {
    for (waited_ms, look_ms, pause_ms) in
        [(0, 0, 10), (60_000, 2, 40), (100, 50, 150), (4_000, 50, 500), (60_000, 5_000, 1_000)]
    {
        let found = pause(Duration::from_millis(waited_ms), Duration::from_millis(look_ms));
        assert_eq!(found, Duration::from_millis(pause_ms), "after {waited_ms} ms and a look of {look_ms} ms");
    }
}
