//! Schedules, played through without a clock.

mod loops;
mod repairs;
mod replays;
#[path = "../../../../../tests/seeds.rs"]
mod seeds;
mod simulation;
mod situations;

use gossamer_jobs::job::Spec;
use gossamer_jobs::project::Project;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use time::macros::datetime;
use time::{Duration, OffsetDateTime};

use super::{Decision, History, Job, Jobs, Series};
use crate::record::{Run, State};

const START: OffsetDateTime = datetime!(2021-05-25 00:00 UTC);

fn job(name: &str, interval: &str, behavior: &str, upstream: &[&str]) -> (String, Job) {
    let yaml = format!(
        "version: 1\nname: {name}\nowner: team\ntask: {{name: t}}\nbehavior: {{{behavior}}}\n\
         schedule: {{start_date: '2021-05-25', end_date: '2021-05-28', interval: '{interval}'}}"
    );
    let spec = Spec::read(&[&yaml], [], &Project::unnamed()).unwrap().value;
    (name.to_owned(), Job { spec, upstream: upstream.iter().map(|name| (*name).to_owned()).collect() })
}

/// Records and ends runs until nothing is left to do. Returns those that have started, in order.
fn settle(
    history: &mut History,
    jobs: &Jobs,
    now: OffsetDateTime,
    mut fails: impl FnMut(&Run) -> bool,
) -> Vec<Run> {
    let mut started = Vec::new();
    loop {
        let due = jobs.values().find_map(|job| history.due(&job.spec, now));
        let mut waiting: Vec<_> = history.waiting().collect();
        waiting.sort_by_key(|run| run.key());
        let mut decided = waiting.into_iter().map(|run| (run.clone(), history.decide(run, jobs, now)));
        let next = due.or_else(|| {
            decided.find_map(|(run, decision)| match decision {
                Decision::Start => {
                    let spec = &jobs[&run.job].spec;
                    let mut run = Run { attempts: 1, ..run };
                    super::set_window(&mut run, spec);
                    started.push(run.clone());
                    let state = if fails(&run) { State::Failed } else { State::Success };
                    Some(run.ended(state, None, now))
                }
                Decision::End(state, reason) => Some(run.ended(state, Some(reason), now)),
                Decision::Wait(_) => None,
            })
        });
        drop(decided);
        let Some(next) = next else { return started };
        history.insert(next);
    }
}

fn ids(runs: &[Run]) -> Vec<&str> {
    runs.iter().map(|run| run.id.as_str()).collect()
}

#[test]
fn whenever_the_owner_looks_each_slot_runs_once_and_only_after_its_upstream_has_succeeded() {
    let jobs = Jobs::from([
        job("raw", "0/30 * * * *", "catch_up: true", &[]),
        job("sum", "0 */6 * * *", "catch_up: true", &["raw"]),
    ]);
    for seed in 0..20 {
        let (mut random, mut history, mut now, mut started) =
            (StdRng::seed_from_u64(seed), History::default(), START, Vec::new());
        while now < START + Duration::days(5) {
            now += Duration::minutes(random.random_range(1..4000));
            started.extend(settle(&mut history, &jobs, now, |_| random.random_bool(0.03)));
        }
        let count = |name: &str| history.all().filter(|run| run.job == name && run.state.has_ended()).count();
        assert_eq!((count("raw"), count("sum")), (4 * 48, 4 * 4), "seed {seed}");
        assert_eq!(
            started.len(),
            history.all().filter(|run| run.state != State::UpstreamFailed).count(),
            "seed {seed}"
        );
        for sum in history.all().filter(|run| run.job == "sum") {
            let window = sum.scheduled_at - Duration::minutes(330)..=sum.scheduled_at;
            let mut needed =
                history.all().filter(|run| run.job == "raw" && window.contains(&run.scheduled_at));
            assert_eq!(
                needed.any(|run| run.state == State::Failed),
                sum.state == State::UpstreamFailed,
                "seed {seed}: {sum:?}"
            );
        }
    }
}

#[test]
fn without_catching_up_only_the_last_slot_runs_and_none_outside_the_dates() {
    let (jobs, mut history) = (Jobs::from([job("day", "@daily", "", &[])]), History::default());
    let mut at = |days| settle(&mut history, &jobs, START + Duration::days(days), |_| false);
    assert!(at(-1).is_empty());
    assert_eq!(ids(&at(2)), ["day.20210527T000000Z"]);
    assert!(at(2).is_empty() && at(9).is_empty());
}

#[test]
fn a_replay_frees_the_later_slots_and_the_jobs_downstream() {
    let jobs = Jobs::from([
        job("raw", "@daily", "catch_up: true, depends_on_past: true", &[]),
        job("sum", "@daily", "catch_up: true", &["raw"]),
    ]);
    let (mut history, now) = (History::default(), START + Duration::days(1));
    assert_eq!(ids(&settle(&mut history, &jobs, now, |_| true)), ["raw.20210525T000000Z"]);
    assert!(history.unblocked(&jobs, &jobs.keys().cloned().collect(), now).is_empty());
    let replayed = history.replay(&jobs["raw"].spec, (START, now + Duration::days(9)), now).unwrap();
    assert_eq!(ids(&replayed), ["raw.20210525T000000Z"]);
    replayed.into_iter().for_each(|run| history.insert(run));
    history
        .unblocked(&jobs, &jobs.keys().cloned().collect(), now)
        .into_iter()
        .for_each(|run| history.insert(run));
    let expected =
        ["raw.20210525T000000Z", "sum.20210525T000000Z", "raw.20210526T000000Z", "sum.20210526T000000Z"];
    assert_eq!(ids(&settle(&mut history, &jobs, now, |_| false)), expected);
}

#[test]
fn a_job_of_another_project_is_awaited_by_its_records() {
    let (ours, theirs) = (
        Jobs::from([job("sum", "@daily", "catch_up: true", &["other/raw"])]),
        Jobs::from([job("raw", "@daily", "", &[])]),
    );
    let (mut history, mut other, now) = (History::default(), History::default(), START + Duration::days(1));
    assert!(settle(&mut history, &ours, now, |_| false).is_empty());
    settle(&mut other, &theirs, START, |_| false);
    history.foreign.insert("other/raw".to_owned(), other.all().cloned().collect::<Series>());
    assert_eq!(ids(&settle(&mut history, &ours, now, |_| false)), ["sum.20210525T000000Z"]);
}

#[test]
fn the_oldest_ended_runs_expire_and_every_id_is_a_tag() {
    let mut history = History::default();
    for number in 0..400 {
        let slots = if number == 0 { 303 } else { 1 };
        for slot in 0..slots {
            let run = Run::new(
                &format!("{}{number}", "j".repeat(1000)),
                START + Duration::hours(slot),
                None,
                START,
            );
            assert!(
                run.id.parse::<gossamer_sdk::Tag>().is_ok() && history.find(&run.id).is_none(),
                "{}",
                run.id
            );
            history.insert(if slot == 0 { run } else { run.ended(State::Success, None, START) });
        }
    }
    let expired: Vec<_> = history.expired().iter().map(|run| run.scheduled_at.hour()).collect();
    assert_eq!(expired, [2, 1]);
}
