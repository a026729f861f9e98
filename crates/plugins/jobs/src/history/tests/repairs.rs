//! Replays beside live slots, their dependents, and the rows of skipped slots.

use super::situations::{CATCH_UP, hour, ran, record_due, windowed};
use super::*;

fn queue(history: &mut History, runs: Vec<Run>) {
    runs.into_iter().for_each(|run| history.insert(Run { batch: Some("replay-1".to_owned()), ..run }));
}

#[test]
fn no_live_slot_is_lost_to_replays_of_any_length() {
    for seed in super::seeds::seeds(20) {
        let mut random = StdRng::seed_from_u64(seed);
        let jobs = Jobs::from([
            windowed("load", "@hourly", "1h", "", &[]),
            windowed("sum", "@hourly", "1h", "", &["load"]),
        ]);
        let mut history = History::default();
        (0..=10).for_each(|hours| drop(ran(&mut history, &jobs, hours)));
        let replayed = history.replay(&jobs["load"].spec, (hour(6), hour(10)), hour(10)).unwrap();
        queue(&mut history, replayed);
        let mut ends: Vec<(OffsetDateTime, Run)> = Vec::new();
        for now in (60..80 * 6).map(|tens| START + Duration::minutes(10 * tens)) {
            for (_, run) in ends.extract_if(.., |(end, _)| *end <= now) {
                history.insert(run.ended(State::Success, None, now));
            }
            record_due(&mut history, &jobs, now);
            while let Some((run, decision)) = history.next(&jobs, now, true) {
                assert_eq!(decision, Decision::Start, "seed {seed}: {run:?}");
                let is_first =
                    run.is_live() || history.waiting().all(|other| other.job != run.job || !other.is_live());
                assert!(is_first, "seed {seed}: {run:?}");
                let minutes = random.random_range(1..if run.is_live() { 30 } else { 300 });
                let run = Run { state: State::Running, attempts: 1, started_at: Some(now), ..run.clone() };
                ends.push((now + Duration::minutes(minutes), run.clone()));
                history.insert(run);
            }
        }
        assert_eq!(
            history.of_job("load").filter(|run| run.state == State::Success).count(),
            80,
            "seed {seed}"
        );
        assert_eq!(history.of_job("sum").count(), 80, "seed {seed}");
        assert_eq!(
            history.next_slot(&jobs["load"].spec, hour(200)),
            Some(hour(200)),
            "seed {seed}: it skips again"
        );
    }
}

#[test]
fn a_success_stands_for_live_runs_until_its_replay_starts_and_comes_back_if_that_is_cancelled() {
    let jobs = Jobs::from([
        windowed("load", "@daily", "24h", CATCH_UP, &[]),
        windowed("sum", "0 3 * * *", "24h", CATCH_UP, &["load"]),
    ]);
    let mut history = History::default();
    ran(&mut history, &jobs, 1);
    let first = history.of_job("load").next().unwrap().clone();
    let again = first.replayed(hour(2));
    assert_eq!(again.cancelled(hour(2)), first);
    assert_eq!(
        again.clone().not_started(State::UpstreamFailed, String::new(), hour(2)).state,
        State::Success
    );
    history.insert(again.clone());
    record_due(&mut history, &jobs, hour(3));
    let sum = history.of_job("sum").next().unwrap().clone();
    assert_eq!(history.decide(&sum, &jobs, hour(3)), Decision::Start);
    assert!(matches!(history.decide(&sum.replayed(hour(3)), &jobs, hour(3)), Decision::Wait(_)));
    assert_eq!(again.made_stale_by("other").unwrap().cancelled(hour(3)).stale_after.unwrap(), "other");
    history.insert(first.made_stale_by("other").unwrap());
    assert_eq!(history.stale_input(&sum.replayed(hour(3)), &jobs).unwrap(), "other");
    history.insert(Run { state: State::Running, attempts: 1, ..again });
    assert!(matches!(history.decide(&sum, &jobs, hour(3)), Decision::Wait(_)));
}

#[test]
fn the_dependents_of_a_run_are_those_that_would_wait_for_it() {
    const SCHEDULES: [(&str, &str); 5] = [
        ("0 2 * * *", "24h"),
        ("0 5 * * *", "24h"),
        ("0 9 * * *", "72h"),
        ("0 */6 * * *", "6h"),
        ("@hourly", "1h"),
    ];
    for (up, down) in SCHEDULES.into_iter().flat_map(|up| SCHEDULES.map(|down| (up, down))) {
        let jobs = Jobs::from([
            windowed("load", up.0, up.1, CATCH_UP, &[]),
            windowed("sum", down.0, down.1, CATCH_UP, &["load"]),
        ]);
        let mut history = History::default();
        let now = hour(10 * 24);
        ran(&mut history, &jobs, 10 * 24);
        let started: Vec<_> = history.all().map(|run| Run { started_at: Some(now), ..run.clone() }).collect();
        started.into_iter().for_each(|run| history.insert(run));
        let load = history.of_job("load").find(|run| run.scheduled_at > hour(96)).unwrap().replayed(now);
        history.insert(load.clone());
        let found: Vec<_> = history.dependents(std::slice::from_ref(&load), &jobs).collect();
        let waits = |run: &&Run| {
            history.decide(&run.replayed(now), &jobs, now) == Decision::Wait(format!("waits for {}", load.id))
        };
        assert!(history.of_job("sum").filter(waits).all(|run| found.contains(&run)), "{up:?} {down:?}");
        let is_near = |run: &&Run| (run.scheduled_at - load.scheduled_at).abs() < Duration::days(4);
        assert!(!found.is_empty() && found.iter().all(is_near), "{up:?} {down:?}");
    }
}

#[test]
fn each_skipped_slot_gets_one_row_and_can_be_replayed() {
    let jobs = Jobs::from([job("day", "0/30 * * * *", "", &[])]);
    let spec = &jobs["day"].spec;
    let mut history = History::default();
    let mut rows_at = |hours| {
        let rows = history.skipped(spec, history.due(spec, hour(hours)).as_ref(), hour(hours));
        rows.iter().for_each(|row| history.insert(row.clone()));
        ran(&mut history, &jobs, hours);
        rows
    };
    assert_eq!([5, 7, 7].map(|hours| rows_at(hours).len()), [0, 3, 0]);
    let long = rows_at(90);
    assert!(long.len() == 100 && long[0].reason.as_ref().unwrap().contains("--to 2021-05-28T17:59:59Z"));
    assert_eq!([200, 201].map(|hours| rows_at(hours).len()), [11, 0], "after its end_date");
    assert_eq!(ids(&history.replay(spec, (hour(6), hour(6)), hour(201)).unwrap()), ["day.20210525T060000Z"]);
}

#[test]
fn slots_that_were_missed_before_a_replay_began_stay_skipped() {
    let jobs = Jobs::from([windowed("load", "@hourly", "1h", "behavior: {depends_on_past: true}", &[])]);
    let mut history = History::default();
    settle(&mut history, &jobs, hour(0), |_| true);
    record_due(&mut history, &jobs, hour(1));
    let again = history.of_job("load").next().unwrap().replayed(hour(50));
    history.insert(Run { state: State::Running, attempts: 1, started_at: Some(hour(50)), ..again.clone() });
    record_due(&mut history, &jobs, hour(50));
    history.insert(again.ended(State::Success, None, hour(50)));
    assert_eq!(ran(&mut history, &jobs, 50), [1, 50]);
}

#[test]
fn the_records_of_a_cache_start_no_job() {
    let (_, job) = windowed("scan", "@daily", "24h", "on: {repositories: 'hub/**'}", &[]);
    let on = job.spec.on.unwrap();
    assert_eq!(
        ["hub/app", "hub/gossamer.cache"].map(|name| on.matches(&name.parse().unwrap(), None)),
        [true, false]
    );
}
