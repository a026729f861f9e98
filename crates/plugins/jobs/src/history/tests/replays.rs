//! Replays of runs whose windows an edit has changed.

use super::super::replays::TooMany;
use super::super::windows::without;
use super::situations::{CATCH_UP, hour, ran, record_due, shifted, states, windowed};
use super::*;
use crate::record::Window;

fn is_covered(history: &History, job: &str, window: Window) -> bool {
    let succeeded = history.of_job(job).filter(|run| run.state == State::Success);
    without(window, succeeded.flat_map(|run| [run.window, run.scheduling.succeeded_with]).flatten().collect())
        .is_empty()
}

fn queue(history: &mut History, runs: Vec<Run>) {
    runs.into_iter().for_each(|run| history.insert(run));
}

#[test]
fn the_replay_of_a_run_covers_its_window_after_an_edit_has_split_it() {
    let daily = Jobs::from([windowed("load", "@daily", "24h", "", &[])]);
    let split = Jobs::from([windowed("load", "0 */6 * * *", "6h", "", &[])]);
    let mut history = History::default();
    settle(&mut history, &daily, hour(48), |_| true);
    let failed = history.of_job("load").next().unwrap();
    let again = |jobs: &Jobs| history.replay_run(&jobs["load"].spec, failed, hour(49)).unwrap();
    assert_eq!(ids(&again(&daily)), [&failed.id]);
    assert_eq!(
        ids(&again(&split)),
        ["26T06", "26T12", "26T18", "27T00"].map(|time| format!("load.202105{time}0000Z"))
    );
}

#[test]
fn no_kind_of_replay_loses_a_failed_window_to_an_edit() {
    const SCHEDULES: [(&str, &str); 4] =
        [("0 2 * * *", "24h"), ("0 9 * * *", "72h"), ("0 */6 * * *", "6h"), ("@hourly", "1h")];
    for seed in super::seeds::seeds(36) {
        let mut random = StdRng::seed_from_u64(seed);
        let mut edit = || {
            let (interval, size) = SCHEDULES[random.random_range(0..SCHEDULES.len())];
            let offset = ["-24h", "-2h", "0", "0"][random.random_range(0..4)];
            let sum = shifted(windowed("sum", interval, size, CATCH_UP, &["load"]), offset);
            Jobs::from([windowed("load", "@daily", "24h", CATCH_UP, &[]), sum])
        };
        let (before, after, now) = (edit(), edit(), hour(9 * 24));
        let culprit = if seed % 3 == 0 { "load" } else { "sum" };
        let mut history = History::default();
        settle(&mut history, &before, now, |run| {
            run.job == culprit && (hour(96)..hour(120)).contains(&run.scheduled_at)
        });
        let open: Vec<_> = history.of_job("sum").filter(|run| run.state != State::Success).cloned().collect();
        assert!(!open.is_empty(), "seed {seed}");

        let spec = &after[culprit].spec;
        if seed % 3 == 1 {
            for run in &open {
                let runs = history.replay_run(spec, run, now).unwrap();
                queue(&mut history, runs);
                settle(&mut history, &after, now, |_| false);
            }
        } else {
            let runs = history.replay(spec, (hour(96), hour(119)), now).unwrap();
            queue(&mut history, runs);
        }
        let released = history.unblocked(&after, &[culprit.to_owned()].into(), now);
        queue(&mut history, released);
        ran(&mut history, &after, 12 * 24);
        assert!(history.all().all(|run| matches!(run.state, State::Success | State::Waiting)), "seed {seed}");
        for run in open {
            assert!(
                is_covered(&history, "sum", run.window.unwrap()),
                "seed {seed}: {}, {}",
                run.id,
                states(&history, "sum")
            );
        }
    }
}

#[test]
fn a_replay_after_an_edit_repeats_no_time_that_other_runs_have_written() {
    let mut history = History::default();
    settle(&mut history, &Jobs::from([windowed("load", "@hourly", "24h", CATCH_UP, &[])]), hour(50), |run| {
        run.scheduled_at == hour(29)
    });
    let (_, hours) = windowed("load", "@hourly", "1h", CATCH_UP, &[]);
    assert_eq!(
        ids(&history.replay(&hours.spec, (hour(29), hour(29)), hour(50)).unwrap()),
        ["load.20210526T050000Z"]
    );
}

#[test]
fn a_window_that_is_split_among_too_many_slots_is_replayed_in_parts() {
    let mut history = History::default();
    settle(&mut history, &Jobs::from([windowed("load", "@daily", "1200h", "", &[])]), hour(1440), |_| true);
    let failed = history.of_job("load").next().unwrap().clone();
    let jobs = Jobs::from([windowed("load", "@hourly", "1h", "", &[])]);
    let (spec, now) = (&jobs["load"].spec, hour(1440));
    let Err(TooMany::Parts { times: (from, _), .. }) = history.replay(spec, (now, now), now) else {
        panic!()
    };
    let first = history.replay(spec, (from, from + Duration::hours(300)), now).unwrap();
    first.into_iter().for_each(|run| history.insert(run.ended(State::Success, None, now)));
    let rest = history.replay_run(spec, &failed, now).unwrap();
    assert_eq!((rest.len(), rest.last().map(|run| &run.id)), (900, Some(&failed.id)));
}

#[test]
fn a_replay_brings_back_the_withdrawn_slots_of_its_window() {
    let hourly = Jobs::from([windowed("load", "@hourly", "1h", CATCH_UP, &[])]);
    let daily = Jobs::from([windowed("load", "@daily", "24h", CATCH_UP, &[])]);
    let mut history = History::default();
    ran(&mut history, &hourly, 2);
    record_due(&mut history, &hourly, hour(10));
    let failed = settle(&mut history, &daily, hour(24), |_| true).pop().unwrap();
    let runs = history.replay_run(&hourly["load"].spec, history.find(&failed.id).unwrap(), hour(24)).unwrap();
    queue(&mut history, runs);
    assert_eq!(ran(&mut history, &hourly, 24), Vec::from_iter(3..=24));
}

#[test]
fn an_upstream_releases_a_bounded_number_of_split_windows() {
    let with = |sum| Jobs::from([windowed("load", "@daily", "24h", CATCH_UP, &[]), sum]);
    let (mut history, now) = (History::default(), hour(50 * 24));
    settle(&mut history, &with(windowed("sum", "@daily", "24h", CATCH_UP, &["load"])), now, |_| true);
    let jobs = with(windowed("sum", "@hourly", "1h", CATCH_UP, &["load"]));
    let loads = history.replay(&jobs["load"].spec, (START, now), now).unwrap();
    queue(&mut history, loads);
    let (queued, held): (Vec<_>, Vec<_>) = history
        .unblocked(&jobs, &["load".to_owned()].into(), now)
        .into_iter()
        .partition(|run| run.state == State::Waiting);
    assert_eq!((queued.len(), held.len()), (1 + 41 * 24, 9));
    assert!(held.iter().all(|run| run.reason.as_ref().unwrap().contains(&format!("replay {}`", run.id))));
}
