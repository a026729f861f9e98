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
    UnderWay { calls: calls.iter().cloned().collect(), ..UnderWay::default() }
}

fn in_turn_of(call: &Call) -> UnderWay {
    UnderWay { on_trial: Some(Arc::new(call.clone())), ..during(std::slice::from_ref(call)) }
}

fn is_refused(crashes: &Crashes, call: &Call, time: Instant) -> bool {
    matches!(crashes.standing(call, time), Standing::Refused(_))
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
fn a_crash_after_an_answer_counts_against_that_call_and_not_against_one_beside_it() {
    let time = now();
    let answered = || UnderWay { lingering: [call("bob", 1)].into(), ..UnderWay::default() };
    let mut quiet = Crashes::default();
    quiet.crashed(&answered(), time);
    assert!(is_refused(&quiet, &call("bob", 1), time));

    let mut busy = Crashes::default();
    busy.crashed(&UnderWay { calls: [call("ann", 1)].into(), ..answered() }, time);
    assert_eq!(["ann", "bob"].map(|name| busy.standing(&call(name, 1), time)), [Standing::Suspect; 2]);
    busy.crashed(&UnderWay { on_trial: Some(Arc::new(call("bob", 1))), ..answered() }, time);
    assert_eq!(["ann", "bob"].map(|name| is_refused(&busy, &call(name, 1), time)), [false, true]);
}

#[test]
fn a_suspect_is_not_blamed_for_a_clear_call_beside_it() {
    let time = now();
    let mut crashes = Crashes::default();
    crashes.crashed(&during(&[call("ann", 1), call("bob", 1)]), time);
    crashes.crashed(&during(&[call("ann", 2), call("carl", 1)]), time);
    assert!(crashes.describe(time).is_empty());
}

#[test]
fn a_long_download_does_not_shield_the_call_whose_turn_it_is() {
    let time = now();
    let mut crashes = Crashes::default();
    crashes.crashed(&during(&[call("ann", 1), call("bob", 1)]), time);
    crashes.crashed(&UnderWay { lingering: [call("ann", 1)].into(), ..in_turn_of(&call("bob", 1)) }, time);
    assert_eq!(["ann", "bob"].map(|name| is_refused(&crashes, &call(name, 1), time)), [false, true]);
}

#[test]
fn a_slow_call_gets_longer_turns_and_is_refused_in_the_end() {
    let time = now();
    let mut crashes = Crashes::default();
    for (seconds, other) in [(1_u32, "a"), (4, "b"), (8, "c")] {
        crashes.crashed(&during(&[call("bob", 1), call("bob", 2), call(other, 1)]), time);
        assert_eq!(crashes.turn(&call("bob", 1), time), seconds * SECOND);
        assert!(crashes.describe(time).is_empty());
    }
    crashes.crashed(&during(&[call("bob", 1), call("d", 1)]), time);
    assert_eq!(["bob", "d"].map(|name| is_refused(&crashes, &call(name, 1), time)), [true, false]);
}

#[test]
fn a_caller_that_varies_the_repository_is_refused_in_all() {
    let time = now();
    let upload = |number: usize| {
        let mut upload = call("bob", 1);
        upload.key.repository = number.to_string();
        upload
    };
    for (beside, crashes_max) in [(None, 3), (Some(call("ann", 1)), 6)] {
        let mut crashes = Crashes::default();
        for number in 0..crashes_max {
            let mut under_way = in_turn_of(&upload(number));
            if crashes.standing(&upload(number), time) == Standing::Clear {
                under_way.on_trial = None;
                under_way.lingering.extend(beside.clone());
            }
            crashes.crashed(&under_way, time);
            assert_eq!(is_refused(&crashes, &upload(99), time), number + 1 == crashes_max);
        }
        assert!(!is_refused(&crashes, &call("ann", 1), time));
    }
}

#[test]
fn a_program_that_crashes_for_everybody_gets_pauses_and_refusals_stay_short() {
    let mut time = now();
    let mut crashes = Crashes::default();
    let pauses_ms = [0, 500, 1000, 2000, 4000, 8000, 10_000, 10_000];
    for (pause_ms, name) in pauses_ms.into_iter().zip(["ann", "sam"].into_iter().cycle()) {
        time += REFUSED_MIN;
        crashes.crashed(&during(&[call(name, 1)]), time);
        assert_eq!(crashes.pause(), Duration::from_millis(pause_ms));
        assert_eq!(crashes.standing(&call(name, 1), time), Standing::Refused(REFUSED_MIN));
    }
    assert!(crashes.is_program_broken());
    crashes.crashed(&UnderWay { has_answered: true, ..during(&[call("bob", 1)]) }, time);
    for target in 0..5 {
        assert!(crashes.pause().is_zero() && !crashes.is_program_broken(), "one client causes no pause");
        crashes.crashed(&during(&[call("bob", target)]), time);
    }
}

#[test]
fn crashing_callers_are_stopped_soon_and_nobody_else_is_refused() {
    for seed in 0..900 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut time = now();
        let mut crashes = Crashes::default();
        let mut counts = vec![0; random.random_range(1..4_usize)];
        let targets = random.random_range(1..50_u64);
        for _ in 0..20 {
            time += SECOND;
            let bad = random.random_range(0..counts.len());
            let parallel = random.random_range(1..4_u8);
            let mut sent: Vec<_> =
                (0..parallel).map(|_| call(&format!("bad{bad}"), random.random_range(0..targets))).collect();
            sent.retain(|call| !is_refused(&crashes, call, time));
            let Some(first) = sent.first() else { continue };
            let is_on_trial = crashes.standing(first, time) == Standing::Suspect;
            let mut under_way = if is_on_trial { in_turn_of(first) } else { during(&sent) };
            let others = ["a", "b", "c", "d"].map(|name| call(name, random.random_range(0..3)));
            for other in others.clone() {
                // The shell sends a suspect's call and any other one after the other.
                if is_on_trial || crashes.standing(&other, time) == Standing::Suspect {
                    crashes.answered(&other);
                    under_way.lingering.insert(other);
                } else if random.random() {
                    under_way.calls.insert(other);
                }
            }
            crashes.crashed(&under_way, time);
            counts[bad] += 1;
            assert!(!others.iter().any(|other| is_refused(&crashes, other, time)), "seed {seed}");
        }
        let crashes_max = if targets == 1 { 2 } else { 3 };
        assert!(counts.iter().all(|count| *count <= crashes_max), "seed {seed}: {counts:?} crashes");
    }
}
