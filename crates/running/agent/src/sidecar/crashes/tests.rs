//! Tests of whom a crash counts against, and for how long.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::restarts::now;

const SECOND: Duration = Duration::from_secs(1);

fn call(caller: &str, target: u64) -> Call {
    let key = Key { caller: caller.to_owned(), repository: "team".to_owned(), method: "PUT".to_owned() };
    Call { key, target, function: Some("inspect") }
}

fn during(calls: &[Call]) -> UnderWay {
    UnderWay { calls: calls.iter().cloned().collect(), has_event: false }
}

#[test]
fn one_target_is_refused_first_and_all_after_another_has_crashed() {
    let start = now();
    let mut crashes = Crashes::default();
    assert!(crashes.is_all_clear(start));
    crashes.crashed(&during(&[call("ann", 1)]), start);
    assert_eq!(crashes.standing(&call("ann", 1), start + SECOND), Standing::Refused(29 * SECOND));
    assert_eq!(crashes.standing(&call("ann", 2), start), Standing::Suspect);
    assert_eq!(crashes.standing(&call("sam", 1), start), Standing::Clear);

    crashes.crashed(&during(&[call("ann", 2)]), start);
    assert_eq!(crashes.standing(&call("ann", 3), start), Standing::Refused(60 * SECOND));
    let line = "PUT by ann in team: all paths refused for 60 s; crashes: 2, last in the function inspect";
    assert_eq!(crashes.describe(start + SECOND / 2), [line]);
    assert!(crashes.describe(start + 60 * SECOND).is_empty());
    assert!(crashes.is_all_clear(start + SUSPECTED_FOR));
}

#[test]
fn refusals_grow_with_each_crash_and_are_forgotten() {
    let mut time = now();
    let mut crashes = Crashes::default();
    for seconds in [30_u32, 60, 120, 240, 480, 900, 900] {
        crashes.crashed(&during(&[call("ann", 1)]), time);
        assert_eq!(crashes.standing(&call("ann", 1), time), Standing::Refused(seconds * SECOND));
        time += seconds * SECOND;
    }
    time += REMEMBERED_FOR;
    crashes.crashed(&during(&[call("ann", 1)]), time);
    assert_eq!(crashes.standing(&call("ann", 1), time), Standing::Refused(REFUSED_MIN));
}

#[test]
fn a_suspect_is_cleared_by_the_same_call_or_by_many_others() {
    let time = now();
    let mut crashes = Crashes::default();
    crashes.crashed(&during(&[call("ann", 1), call("sam", 1)]), time);
    crashes.answered(&Call { function: Some("route"), ..call("ann", 1) });
    assert_eq!(crashes.standing(&call("ann", 1), time), Standing::Suspect);
    crashes.answered(&call("ann", 1));
    assert_eq!(crashes.standing(&call("ann", 1), time), Standing::Clear);
    for _ in 0..ANSWERS_TO_CLEAR {
        assert_eq!(crashes.standing(&call("sam", 2), time), Standing::Suspect);
        crashes.answered(&call("sam", 2));
    }
    assert_eq!(crashes.standing(&call("sam", 2), time), Standing::Clear);
}

#[test]
fn no_call_is_refused_for_a_crash_during_an_event() {
    let time = now();
    let mut crashes = Crashes::default();
    for _ in 0..3 {
        crashes.crashed(&UnderWay { has_event: true, ..during(&[call("ann", 1)]) }, time);
        assert_eq!(crashes.standing(&call("ann", 1), time), Standing::Suspect);
    }
}

#[test]
fn the_tables_are_bounded_and_keep_the_latest() {
    let mut time = now();
    let mut crashes = Crashes::default();
    for number in 0..KEYS_MAX + 10 {
        time += Duration::from_millis(1);
        let culprit = call(&number.to_string(), 1);
        crashes.crashed(&during(std::slice::from_ref(&culprit)), time);
        assert_eq!(crashes.standing(&culprit, time), Standing::Refused(REFUSED_MIN));
    }
    assert_eq!([crashes.suspects.len(), crashes.refusals.len()], [KEYS_MAX; 2]);
}

#[test]
fn a_crashing_caller_is_stopped_soon_and_nobody_else_is_refused() {
    for seed in 0..300 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut time = now();
        let mut crashes = Crashes::default();
        let mut count = 0;
        let targets = random.random_range(1..50_u64);
        for _ in 0..20 {
            time += SECOND;
            let others = ["a", "b", "c", "d"].map(|name| call(name, random.random_range(0..3)));
            let is_refused = |call: &Call| matches!(crashes.standing(call, time), Standing::Refused(_));
            assert!(!others.iter().any(is_refused), "seed {seed}");
            let parallel = random.random_range(1..4_u8);
            let mut sent: Vec<_> =
                (0..parallel).map(|_| call("bad", random.random_range(0..targets))).collect();
            sent.retain(|call| !is_refused(call));
            if sent.is_empty() {
                continue;
            }
            if crashes.is_suspect(&sent[0].key, time) {
                sent.truncate(1);
            }
            // The shell sends no other suspect's call meanwhile.
            for other in others {
                if crashes.is_suspect(&other.key, time) {
                    crashes.answered(&other);
                } else if random.random() {
                    sent.push(other);
                }
            }
            crashes.crashed(&during(&sent), time);
            count += 1;
        }
        assert!(count <= if targets == 1 { 2 } else { 3 }, "seed {seed}: {count} crashes");
    }
}
