//! Single pushes are published at once, bursts in groups, and failures are retried.

use std::time::{Duration, Instant};

use super::{PAUSE_MAX, Schedule};
use crate::repository::Repository;

fn epel() -> Repository {
    "artifacts/yum/epel/9".parse().unwrap()
}

#[expect(clippy::disallowed_methods, reason = "some instant to count from")]
fn start() -> Instant {
    Instant::now()
}

const TOOK: Duration = Duration::from_millis(30);

#[test]
fn one_push_after_the_other_never_waits() {
    let (mut schedule, mut now) = (Schedule::default(), start());
    for _ in 0..100 {
        schedule.changed(epel(), 1, now);
        assert_eq!(schedule.next(now), Some(epel()));
        assert_eq!(schedule.next(now), None);
        now += TOOK;
        schedule.finished(&epel(), true, now);
        assert_eq!(schedule.deadline(), None);
    }
}

#[test]
fn a_burst_is_published_in_groups() {
    let (mut schedule, start) = (Schedule::default(), start());
    let mut published = 0;
    let mut busy_until = None;
    // A push every millisecond for ten seconds.
    for millisecond in 0..10_000 {
        let now = start + Duration::from_millis(millisecond);
        if busy_until.is_some_and(|until| until <= now) {
            schedule.finished(&epel(), true, now);
            busy_until = None;
        }
        schedule.changed(epel(), 1, now);
        if schedule.next(now).is_some() {
            published += 1;
            busy_until = Some(now + TOOK);
        }
    }
    // 30 ms of work, 120 ms of pause.
    assert!((60..=70).contains(&published), "{published}");
}

#[test]
fn what_came_last_is_published_soon() {
    let (mut schedule, now) = (Schedule::default(), start());
    schedule.changed(epel(), 1, now);
    schedule.next(now).unwrap();
    schedule.changed(epel(), 100, now);
    let end = now + Duration::from_secs(60);
    schedule.finished(&epel(), true, end);
    assert_eq!(schedule.deadline(), Some(end + PAUSE_MAX));
    assert_eq!(schedule.next(end), None);
    assert_eq!(schedule.next(end + PAUSE_MAX), Some(epel()));
}

#[test]
fn a_failure_is_tried_again_ever_later_and_forgotten_by_success() {
    let (mut schedule, mut now) = (Schedule::default(), start());
    schedule.changed(epel(), 1, now);
    let mut waits = Vec::new();
    for _ in 0..12 {
        schedule.next(now).unwrap();
        schedule.finished(&epel(), false, now);
        let due = schedule.deadline().unwrap();
        waits.push((due - now).as_millis());
        now = due;
    }
    assert_eq!(waits[..3], [200, 400, 800]);
    assert_eq!(waits[11], 60_000);
    schedule.next(now).unwrap();
    schedule.finished(&epel(), true, now);
    assert_eq!(schedule.deadline(), None);
}

#[test]
fn hurrying_ends_a_pause_but_starts_no_second_publication() {
    let (mut schedule, now) = (Schedule::default(), start());
    schedule.changed(epel(), 1, now);
    assert_eq!(schedule.next(now), Some(epel()));
    schedule.hurry(&epel(), now);
    assert_eq!(schedule.next(now), None);
    schedule.finished(&epel(), false, now);
    assert_eq!(schedule.next(now), None);
    schedule.hurry(&epel(), now);
    assert_eq!(schedule.next(now), Some(epel()));
}
