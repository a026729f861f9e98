//! Jobs that push, and users who push while jobs run.

use gossamer_sdk::Digest;
use gossamer_sdk::feed::Push;

use super::*;

const TICK: Duration = Duration::milliseconds(200);

/// A job's name, the repository that it follows, the ticks that a run takes, and where it pushes.
type Pusher = (&'static str, &'static str, i32, &'static [&'static str]);

fn following(name: &str, repository: &str, upstream: &[&str]) -> (String, Job) {
    // The job whose runs double would take many ticks otherwise.
    let concurrency = if name == "twice" { 32 } else { 4 };
    let yaml = format!(
        "version: 1\nname: {name}\nowner: team\ntask: {{name: t}}\non: {{repositories: {repository}}}\nbehavior: {{concurrency: {concurrency}}}"
    );
    let spec = Spec::read(&[&yaml], [], &Project::unnamed()).unwrap().value;
    (name.to_owned(), Job { spec, upstream: upstream.iter().map(|name| (*name).to_owned()).collect() })
}

fn push(sequence: u64, repository: &str, time: OffsetDateTime) -> Push {
    let time = time.format(&super::super::Rfc3339).unwrap();
    let push = serde_json::json!({ "sequence": sequence, "time": time, "repository": repository, "digest": Digest::sha256(b"") });
    serde_json::from_value(push).unwrap()
}

/// `user_pushes` says at which ticks a user pushes to the repository `a`.
fn play(pushers: &[Pusher], ticks: i32, mut user_pushes: impl FnMut(i32) -> bool) -> (History, Jobs) {
    let jobs: Jobs = pushers.iter().map(|(name, repository, ..)| following(name, repository, &[])).collect();
    let mut history = History::default();
    let mut sequences = 1..;
    for tick in 0..ticks {
        let now = START + TICK * tick;
        let mut pushed = if user_pushes(tick) { vec!["a"] } else { Vec::new() };
        for run in history.running().cloned().collect::<Vec<_>>() {
            let (.., length, targets) = pushers.iter().find(|pusher| pusher.0 == run.job).unwrap();
            if now >= run.started_at.unwrap() + TICK * *length {
                pushed.extend(*targets);
                history.insert(run.ended(State::Success, None, now));
            }
        }
        for (repository, sequence) in pushed.into_iter().zip(&mut sequences) {
            let push = push(sequence, repository, now - TICK / 2);
            history.pushed(&push, &jobs, now).into_iter().for_each(|run| history.insert(run));
        }
        history.waited_enough(&jobs, now).into_iter().for_each(|run| history.insert(run));
        while let Some((run, _)) = history.next(&jobs, now, true) {
            history.insert(Run { state: State::Running, started_at: Some(now), ..run.clone() });
        }
        if history.running().next().is_none() && history.loop_problem(&jobs).is_some() {
            break;
        }
    }
    (history, jobs)
}

#[test]
fn loops_are_held_until_they_are_resumed() {
    let loops: [(&[Pusher], usize); 5] = [
        (&[("quick", "a", 1, &["a"])], 11),
        (&[("slow", "a", 30, &["a"])], 11),
        (&[("ping", "a", 1, &["b"]), ("pong", "b", 4, &["a"])], 12),
        (&[("label", "a", 1, &["a"]), ("scan", "a", 20, &[])], 24),
        (&[("twice", "a", 1, &["a", "a"])], 2047),
    ];
    for (pushers, runs_max) in loops {
        let (mut history, jobs) = play(pushers, 600, |tick| tick == 0);
        assert!(
            history.all().count() <= runs_max && history.running().count() == 0,
            "{pushers:?}: {}",
            history.all().count()
        );
        assert!(history.loop_problem(&jobs).unwrap().contains("gossamer job resume"), "{pushers:?}");
        for job in jobs.keys() {
            history.resumed(job, &jobs).into_iter().for_each(|run| history.insert(run));
        }
        assert!(history.loop_problem(&jobs).is_none() && history.next(&jobs, START, true).is_some());
    }
}

#[test]
fn users_who_keep_a_job_busy_are_no_loop() {
    for seed in super::seeds::seeds(15) {
        let mut random = StdRng::seed_from_u64(seed);
        let length = random.random_range(2..30);
        let rate = (random.random_range(0.2..4.0) / f64::from(length)).min(1.0);
        let pushers: [Pusher; 2] = [("scan", "a", length, &[]), ("sign", "a", 1, &[])];
        let (history, _) = play(&pushers, 1500, |tick| tick < 800 && random.random_bool(rate));
        assert_eq!(history.all().find(|run| run.state != State::Success), None, "seed {seed}");
    }
}

#[test]
fn a_run_waits_for_the_upstream_run_of_its_own_push() {
    let jobs = Jobs::from([following("attest", "a", &["scan"]), following("scan", "a", &[])]);
    let mut history = History::default();
    history.pushed(&push(1, "a", START), &jobs, START).into_iter().for_each(|run| history.insert(run));
    assert_eq!(settle(&mut history, &jobs, START, |_| false).len(), 2);
    // The plugin ends between the two records.
    let [attest, scan] = history.pushed(&push(2, "a", START), &jobs, START).try_into().unwrap();
    history.insert(attest.clone());
    assert!(settle(&mut history, &jobs, START, |_| false).is_empty());
    history.insert(scan);
    settle(&mut history, &jobs, START, |_| true);
    assert_eq!(history.find(&attest.id).unwrap().state, State::UpstreamFailed);
}

#[test]
fn a_busy_job_does_not_hold_back_the_job_that_it_pushes_for() {
    let (history, _) = play(&[("build", "a", 9, &["b"]), ("sign", "b", 1, &[])], 400, |tick| tick % 5 == 0);
    assert_eq!(history.waiting().find(|run| run.queued_at < START + TICK * 350), None);
}

#[test]
fn a_job_without_a_limit_leaves_the_last_run_of_its_project() {
    let mut jobs = Jobs::from([following("scan", "a", &[]), following("sign", "b", &[])]);
    for job in jobs.values_mut() {
        (job.spec.concurrency, job.spec.project_concurrency) = (None, std::num::NonZeroU16::new(3));
    }
    let mut history = History::default();
    for (repository, sequence) in ["a", "a", "a", "b"].into_iter().zip(1..) {
        history
            .pushed(&push(sequence, repository, START), &jobs, START)
            .into_iter()
            .for_each(|run| history.insert(run));
        if let Some((run, _)) = history.next(&jobs, START, true) {
            history.insert(Run { state: State::Running, ..run.clone() });
        }
    }
    assert_eq!(history.running().map(|run| &run.job).collect::<Vec<_>>(), ["scan", "scan", "sign"]);
}
