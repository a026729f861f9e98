//! What counts, and what clears it.

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

fn hour(hours: i64) -> OffsetDateTime {
    OffsetDateTime::UNIX_EPOCH + Duration::hours(hours)
}

/// Of a job that is due every two hours.
fn slot(at: i64, state: State) -> Run {
    let ended_at = state.has_ended().then(|| hour(at));
    Run { state, ended_at, next_slot: Some(hour(at + 2)), ..Run::new("job", hour(at), None, hour(at)) }
}

#[test]
fn a_failure_counts_for_a_day_and_while_it_is_the_last_result() {
    let failed = |runs: &[Run], now| Health::of(runs.iter(), None, false, hour(now)).failed;
    let runs = [slot(0, State::Failed), slot(2, State::UpstreamFailed), slot(4, State::Success)];
    assert_eq!([5, 25, 27].map(|now| failed(&runs, now)), [2, 1, 0]);
    assert_eq!([5, 25, 999].map(|now| failed(&runs[..2], now)), [2, 1, 1]);
    assert_eq!(failed(&[slot(0, State::Failed), slot(998, State::Running)], 999), 1);
    assert_eq!(failed(&[slot(0, State::Cancelled)], 1), 0);
}

#[test]
fn a_run_is_overdue_after_its_sla_or_else_its_interval() {
    let on_time = slot(0, State::Running);
    let sla = Some(std::time::Duration::from_secs(5 * 3600));
    assert_eq!([deadline(&on_time, None), deadline(&on_time, sla)], [hour(2), hour(5)]);
    let backfill = Run { queued_at: hour(100), ..on_time.clone() };
    assert_eq!((sla_deadline(&backfill, sla), deadline(&backfill, sla)), (None, hour(102)));
    assert_eq!(deadline(&Run { started_at: Some(hour(101)), ..backfill }, sla), hour(106));
    assert_eq!([1, 3].map(|now| Health::of([&on_time].into_iter(), None, false, hour(now)).overdue), [0, 1]);
}

#[test]
fn mending_the_runs_that_are_named_clears_any_history() {
    let mut random = rand::rngs::StdRng::seed_from_u64(1);
    let states = [State::Waiting, State::Running, State::Success, State::Failed, State::UpstreamFailed];
    for _ in 0..200 {
        let mut runs: Vec<_> = (0..20).map(|at| slot(2 * at, *states.choose(&mut random).unwrap())).collect();
        let now = hour(random.random_range(38..80));
        assert_eq!(Health::of(runs.iter(), None, true, now).overdue, 0);
        for _ in 0..runs.len() {
            let health = Health::of(runs.iter(), None, false, now);
            let Some(named) = health.newest_failed.or(health.oldest_overdue).cloned() else { break };
            let state = if named.state.has_ended() { State::Success } else { State::Cancelled };
            let place = runs.iter().position(|run| *run == named).unwrap();
            runs[place] = named.ended(state, None, now);
        }
        let health = Health::of(runs.iter(), None, false, now);
        assert_eq!((health.failed, health.overdue), (0, 0));
    }
}
