//! A load and a report of three days, through random edits, clock jumps, restarts, pauses and failures.

use std::collections::BTreeMap;

use super::situations::{CATCH_UP, windowed};
use super::*;
use crate::record::Window;

const DAYS: i64 = 20;

struct World {
    seed: u64,
    random: StdRng,
    jobs: Jobs,
    history: History,
    /// For each job, the days on which the windows end that have succeeded.
    succeeded: BTreeMap<String, Vec<i64>>,
    /// The same, of the last window that has begun without a replay.
    reached: BTreeMap<String, i64>,
}

fn day(run: &Run) -> i64 {
    (run.window.unwrap().end - START).whole_days()
}

impl World {
    fn edit(&mut self) {
        let [load, report] = [(); 2].map(|()| self.random.random_range(0..24));
        self.jobs = Jobs::from([
            windowed("load", &format!("0 {load} * * *"), "24h", CATCH_UP, &[]),
            windowed("report", &format!("0 {report} * * *"), "72h", CATCH_UP, &["load"]),
        ]);
    }

    fn restart(&mut self) {
        let stored = serde_json::to_string(&self.history.all().collect::<Vec<_>>()).unwrap();
        self.history = History::default();
        for run in serde_json::from_str::<Vec<Run>>(&stored).unwrap() {
            let state = if run.state == State::Running { State::Waiting } else { run.state };
            self.history.insert(Run { state, ..run });
        }
    }

    fn replay_failures(&mut self, now: OffsetDateTime) {
        let failed: Vec<_> = self.history.all().filter(|run| run.state == State::Failed).cloned().collect();
        failed.iter().for_each(|run| self.history.insert(run.replayed(now)));
        let changed = failed.into_iter().map(|run| run.job).collect();
        self.history
            .unblocked(&self.jobs, &changed, now)
            .into_iter()
            .for_each(|run| self.history.insert(run));
    }

    /// Writes one record, so that anything can happen between two. False if there is nothing to do.
    fn step(&mut self, now: OffsetDateTime, failure_rate: f64) -> bool {
        let due = self.jobs.values().find_map(|job| self.history.due(&job.spec, now));
        let Some(run) = due.or_else(|| self.start(now)).or_else(|| self.finish(now, failure_rate)) else {
            return false;
        };
        self.history.insert(run);
        true
    }

    fn start(&mut self, now: OffsetDateTime) -> Option<Run> {
        let (run, decision) = self.history.next(&self.jobs, now, true)?;
        if let Decision::End(state, reason) = decision {
            return Some(run.clone().ended(state, Some(reason), now));
        }
        let window = Window::of(&self.jobs[&run.job].spec, run.scheduled_at);
        let run = Run { state: State::Running, attempts: run.attempts + 1, window, ..run.clone() };
        let is_loaded = |day| self.succeeded.get("load").is_some_and(|days| days.contains(&day));
        assert!(
            run.job == "load" || ((day(&run) - 2).max(0)..=day(&run)).all(is_loaded),
            "seed {}: {run:?}",
            self.seed
        );
        assert!(self.history.running().all(|other| other.job != run.job), "seed {}: {run:?}", self.seed);
        if run.replays == 0 && run.attempts == 1 {
            let previous = self.reached.insert(run.job.clone(), day(&run));
            assert!(previous < Some(day(&run)) && run.scheduled_at <= now, "seed {}: {run:?}", self.seed);
        }
        Some(run)
    }

    fn finish(&mut self, now: OffsetDateTime, failure_rate: f64) -> Option<Run> {
        let running: Vec<_> = self.history.running().collect();
        let run = (*running.get(self.random.random_range(0..running.len().max(1)))?).clone();
        if self.random.random_bool(failure_rate) {
            return Some(run.ended(State::Failed, None, now));
        }
        self.succeeded.entry(run.job.clone()).or_default().push(day(&run));
        Some(run.ended(State::Success, None, now))
    }
}

#[test]
fn every_window_succeeds_once_and_after_all_that_it_needs() {
    let end = START + Duration::days(DAYS) - Duration::SECOND;
    for seed in super::seeds::seeds(40) {
        let mut world = World {
            seed,
            random: StdRng::seed_from_u64(seed),
            jobs: Jobs::new(),
            history: History::default(),
            succeeded: BTreeMap::new(),
            reached: BTreeMap::new(),
        };
        world.edit();
        let mut error = Duration::ZERO;
        for hours in 0..DAYS * 24 {
            let now = (START + Duration::hours(hours) + error).min(end);
            match world.random.random_range(0..40) {
                0..=2 => world.edit(),
                3..=4 => world.restart(),
                5 => error = Duration::hours(world.random.random_range(-100..100)),
                6..=8 => error = Duration::ZERO,
                9 => world.replay_failures(now),
                10 => world.history.paused = ["load".to_owned()].into(),
                _ => _ = world.step(now, 0.1),
            }
        }
        world.restart();
        world.replay_failures(end);
        while world.step(end, 0.0) {}
        for job in ["load", "report"] {
            let days = world.succeeded.get_mut(job).unwrap();
            days.sort_unstable();
            assert_eq!(*days, (0..DAYS).collect::<Vec<_>>(), "seed {seed}: {job}");
        }
    }
}
