//! The order in which lanes get their turns.

use std::time::{Duration, Instant};

use gossamer_oci::RepositoryName;

use super::{RETRY_FIRST, RETRY_MAX, Schedule, Turn, backoff};

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

fn name(text: &str) -> RepositoryName {
    text.parse().unwrap()
}

#[test]
fn a_lane_runs_once_at_a_time_and_again_if_woken_meanwhile() {
    let (mut schedule, now) = (Schedule::default(), now());
    schedule.wake(name("a"));
    schedule.wake(name("a"));
    assert_eq!(schedule.start_next(8).map(|(lane, _)| lane), Some(name("a")));
    assert_eq!(schedule.start_next(8), None);
    schedule.wake(name("a"));
    assert_eq!(schedule.start_next(8), None);
    schedule.finished(name("a"), Turn::Done, now);
    assert_eq!(schedule.start_next(8).map(|(lane, _)| lane), Some(name("a")));
    schedule.finished(name("a"), Turn::Done, now);
    assert_eq!(schedule.start_next(8), None);
    assert!(schedule.lanes.is_empty());
}

#[test]
fn a_busy_lane_goes_to_the_back_and_the_limit_holds() {
    let (mut schedule, now) = (Schedule::default(), now());
    for repository in ["a", "b", "c"] {
        schedule.wake(name(repository));
    }
    assert_eq!(schedule.start_next(2).map(|(lane, _)| lane), Some(name("a")));
    assert_eq!(schedule.start_next(2).map(|(lane, _)| lane), Some(name("b")));
    assert_eq!(schedule.start_next(2), None);
    schedule.finished(name("a"), Turn::More, now);
    assert_eq!(schedule.start_next(2).map(|(lane, _)| lane), Some(name("c")));
    schedule.finished(name("b"), Turn::Done, now);
    assert_eq!(schedule.start_next(2).map(|(lane, _)| lane), Some(name("a")));
}

#[test]
fn a_lane_that_retries_sleeps_while_others_run() {
    let (mut schedule, now) = (Schedule::default(), now());
    schedule.wake(name("a"));
    schedule.start_next(1);
    schedule.finished(name("a"), Turn::Retry { after: None, progress: false }, now);
    schedule.wake(name("a"));
    schedule.wake(name("b"));
    assert_eq!(schedule.start_next(1).map(|(lane, _)| lane), Some(name("b")));
    schedule.finished(name("b"), Turn::Done, now);
    schedule.expire(now);
    assert_eq!(schedule.start_next(1), None);
    assert_eq!(schedule.deadline(), Some(now + RETRY_FIRST));
    schedule.expire(now + RETRY_FIRST);
    assert_eq!(schedule.start_next(1).map(|(lane, _)| lane), Some(name("a")));
}

#[test]
fn waits_double_up_to_a_bound() {
    assert_eq!(backoff(1), RETRY_FIRST);
    assert_eq!(backoff(3), RETRY_FIRST * 4);
    assert_eq!(backoff(u32::MAX), RETRY_MAX);
    assert!(RETRY_FIRST < Duration::from_secs(1));
}

#[tokio::test]
async fn a_failing_lane_and_a_backlog_take_turns() {
    let now = tokio::time::Instant::now().into_std();
    let mut schedule = Schedule::default();
    for name in ["failing", "a", "b"] {
        schedule.wake(name.parse().unwrap());
    }
    let mut order = Vec::new();
    for _ in 0..5 {
        let (repository, _) = schedule.start_next(1).unwrap();
        order.push(repository.to_string());
        let retry = Turn::Retry { after: Some(Duration::ZERO), progress: false };
        let turn = if repository.as_str() == "failing" { retry } else { Turn::Done };
        schedule.finished(repository, turn, now);
        schedule.expire(now);
    }
    assert_eq!(order, ["failing", "failing", "a", "failing", "b"]);
}

#[test]
fn a_lane_that_waits_for_its_commit_makes_room_but_does_not_start_again() {
    let (mut schedule, now) = (Schedule::default(), now());
    schedule.wake(name("a"));
    assert_eq!(schedule.start_next(1), Some((name("a"), 0)));
    schedule.wake(name("a"));
    schedule.wake(name("b"));
    assert!(schedule.release(&name("a")));
    assert_eq!(schedule.start_next(1), Some((name("b"), 0)));
    assert_eq!(schedule.start_next(8), None);
    schedule.end_turn(name("a"), Turn::Done, now);
    assert_eq!(schedule.start_next(1), None);
    schedule.finished(name("b"), Turn::Done, now);
    assert_eq!(schedule.start_next(1), Some((name("a"), 0)));
}
