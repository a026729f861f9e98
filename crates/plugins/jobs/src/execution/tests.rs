//! Runs at a provider that forgets, which are interrupted at any call and any write.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use gossamer_compute::{
    self as compute, Cursor, Error, Kind, Parameters, Provider, Registration, Sink, Status, Stream,
};
use gossamer_drivers::{Config, Drivers, Manifest, Secret, Secrets, exec};
use gossamer_jobs::job::Spec;
use gossamer_jobs::plugin::Plugins;
use gossamer_jobs::project::Project;
use gossamer_jobs::run::{self, Extras, Log};
use gossamer_jobs::runtime::Runtime;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use time::OffsetDateTime;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::journal::{Conclusion, Journal};
use crate::attempt::{Attempt, Checkpoint, Live, Signals, Snapshot};
use crate::progress::{Progress, StepOutcome};
use crate::provider::Steps;
use crate::record::{Run, State};

const STEPS: [&str; 3] = ["before", "task", "after"];

/// The provider and the registry.
struct World {
    random: StdRng,
    started: Vec<Started>,
    run: Run,
    log: Vec<u8>,
    signals: Signals,
    crash: CancellationToken,
    is_late: bool,
    /// Nothing interrupts the run, and no step ends by itself.
    is_calm: bool,
}

#[derive(Debug)]
struct Started {
    key: String,
    name: String,
    state: compute::State,
    is_forgotten: bool,
}

struct Fake(Mutex<World>);

impl World {
    fn new(seed: u64) -> Self {
        let now = OffsetDateTime::now_utc();
        Self {
            random: StdRng::seed_from_u64(seed),
            started: Vec::new(),
            run: Run::new("load", now, None, now),
            log: Vec::new(),
            signals: Signals::below(&CancellationToken::new()),
            crash: CancellationToken::new(),
            is_late: false,
            is_calm: false,
        }
    }

    fn known(&mut self, key: &str) -> Result<&mut Started, Error> {
        let known = self.started.iter_mut().find(|step| step.key == key && !step.is_forgotten);
        known.ok_or_else(|| Error::NotFound(key.to_owned()))
    }

    fn store(&mut self, snapshot: Snapshot) {
        let (run, log) = snapshot.applied_to(self.run.clone());
        self.run = run;
        if let Some(log) = log {
            self.log = log.into();
        }
    }

    fn end_step(&mut self) {
        let state =
            if self.random.random_bool(0.9) { compute::State::Succeeded } else { compute::State::Failed };
        self.started.iter_mut().filter(|step| !step.state.has_ended()).for_each(|step| step.state = state);
    }

    /// Between two attempts.
    fn let_hours_pass(&mut self) {
        self.started.iter_mut().for_each(|step| step.is_forgotten = step.state.has_ended());
        self.is_late |= self.random.random_bool(0.1);
        if let Some(submitted) = self.run.progress.as_mut().and_then(|progress| progress.submitted.as_mut()) {
            submitted.at -= time::Duration::hours(5);
        }
    }

    /// Returns whether the plugin has crashed.
    fn disturb(&mut self) -> bool {
        match self.random.random_range(0..400) {
            _ if self.is_calm => {}
            0..12 => self.crash.cancel(),
            12..20 => self.signals.shutdown.cancel(),
            20 => {
                self.run.is_cancelling = true;
                self.signals.cancel();
            }
            21..100 => self.end_step(),
            _ => {}
        }
        self.crash.is_cancelled()
    }
}

impl Fake {
    async fn disturb(&self) {
        if self.0.lock().unwrap().disturb() {
            std::future::pending::<()>().await;
        }
        tokio::task::yield_now().await;
    }

    /// The request or the answer may be lost.
    async fn call<T>(&self, effect: impl FnOnce(&mut World) -> Result<T, Error>) -> Result<T, Error> {
        let transmit = || {
            let arrives = self.0.lock().unwrap().random.random_bool(0.95);
            arrives.then_some(()).ok_or_else(|| Error::Unavailable("no answer".to_owned()))
        };
        self.disturb().await;
        transmit()?;
        let answer = effect(&mut self.0.lock().unwrap());
        self.disturb().await;
        transmit().and(answer)
    }

    async fn record(&self, mut checkpoints: mpsc::Receiver<Checkpoint>) {
        while let Some(Checkpoint { snapshot, recorded }) = checkpoints.recv().await {
            self.disturb().await;
            self.0.lock().unwrap().store(snapshot);
            self.disturb().await;
            let _ = recorded.send(());
        }
    }
}

#[async_trait]
impl Provider for Fake {
    async fn register(&self, _: &Manifest) -> Result<Registration, Error> {
        panic!("steps are not registered")
    }

    async fn submit(&self, _: &Manifest, _: &Parameters) -> Result<String, Error> {
        panic!("steps are started once")
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        let start = |world: &mut World| {
            if world.known(key).is_err() {
                assert_eq!(world.run.steps.len(), world.started.len(), "all earlier steps are recorded");
                assert!(world.started.iter().all(|step| step.state == compute::State::Succeeded));
                let name = manifest.name.to_string();
                world.started.push(Started {
                    key: key.to_owned(),
                    name,
                    state: compute::State::Running,
                    is_forgotten: false,
                });
            }
            Ok(key.to_owned())
        };
        self.call(start).await
    }

    async fn find(&self, _: &Manifest, key: &str) -> Result<Option<String>, Error> {
        self.call(|world| Ok(world.known(key).ok().map(|step| step.key.clone()))).await
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        let mut status = Status::default();
        // `follow` would wait out an outage by itself, in real time.
        let answer = self.call(|world| Ok(world.known(run).map(|step| step.state))).await;
        status.state = answer.map_err(|error| Error::Denied(error.to_string()))??;
        Ok(status)
    }

    async fn logs(&self, run: &str, _: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        self.disturb().await;
        let line = format!("<{}>\n", self.0.lock().unwrap().known(run)?.name);
        sink(Stream::Stdout, line.as_bytes());
        Ok(())
    }

    async fn changed(&self, _: &str) {}

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        let cancel = |step: &mut Started| {
            if !step.state.has_ended() {
                step.state = compute::State::Cancelled;
            }
        };
        self.call(|world| world.known(run).map(cancel)).await
    }
}

fn runtime(directory: &Path) -> Runtime {
    for (name, kind) in STEPS.into_iter().zip(["hook, hooktype: pre", "task", "hook, hooktype: post"]) {
        let plugin = format!(
            "{{ name: {name}, plugintype: {kind}, manifest: {{ command: [work], execution_timeout: 1 }} }}"
        );
        std::fs::write(directory.join(format!("optimus-plugin-{name}.yaml")), plugin).unwrap();
    }
    let job =
        "{ version: 1, name: load, owner: team, schedule: { start_date: '2020-01-01', interval: '@daily' },
        behavior: { timeout: 24h }, task: { name: task }, hooks: [{ name: after }, { name: before }] }";
    let spec = Spec::read(&[job], [], &Project::unnamed()).unwrap().value;
    Runtime::of(spec, Plugins::find(&[directory.to_owned()], []))
}

async fn drivers(directory: &Path) -> Drivers {
    let config: Config = toml::from_str(&format!("container.socket = {:?}", directory.join("none"))).unwrap();
    let (drivers, _) =
        Drivers::open_on_demand(&config, exec::Config { executor: "false".into(), arguments: Vec::new() })
            .await;
    drivers
}

/// Knows only what the registry has. None after a crash.
async fn attempt(fake: &Fake, runtime: &Runtime, drivers: &Drivers, directory: &Path) -> Option<Conclusion> {
    let (sender, checkpoints) = mpsc::channel(1);
    let crash = CancellationToken::new();
    let mut extras = Extras::default();
    let attempt = &{
        let mut world = fake.0.lock().unwrap();
        world.signals = Signals::below(&CancellationToken::new());
        world.crash = crash.clone();
        if world.is_late {
            extras.elapsed = Duration::MAX;
        }
        let live = Live { log: Log::continuing(&world.log), ..Live::default() };
        Attempt::new(&world.run, world.signals.clone(), live, sender)
    };
    let secrets = &Secrets::default();
    let password = &Secret::new("");
    let remote = Some(Steps {
        kind: Kind::Nomad,
        provider: fake,
        key: "run",
        attempt,
        secrets,
        password,
        retry_after: Duration::ZERO,
    });
    let journal = Journal { attempt, remote, directory, mark: String::new(), is_shared_lost: false };
    let run = run::Run {
        runtime,
        address: ([127, 0, 0, 1], 1).into(),
        scheduled_at: time::UtcDateTime::now(),
        drivers,
        secrets,
        manifests: &BTreeMap::new(),
        directory: directory.to_owned(),
        is_loud: false,
        tell: &|_| (),
        stop: attempt.signals.stop.clone(),
    };
    let work = async {
        let conclusion = journal.conclude(Ok(journal.run(&run, extras).await.unwrap())).await;
        fake.disturb().await;
        conclusion
    };
    tokio::select! {
        biased;
        () = crash.cancelled() => None,
        () = fake.record(checkpoints) => None,
        conclusion = work => Some(conclusion),
    }
}

/// Returns the kind of the end.
fn check(world: &World, state: State, reason: &str, seed: u64) -> &'static str {
    let World { started, run, .. } = world;
    let case = format!("seed {seed}: {state}: {reason}: {started:?}");
    let names: Vec<_> = started.iter().map(|step| step.name.as_str()).collect();
    assert!(STEPS.starts_with(&names) && started.iter().all(|step| step.state.has_ended()), "{case}");
    let succeeded = run.steps.iter().filter(|step| step.outcome == StepOutcome::Succeeded).count();
    let log = String::from_utf8_lossy(&world.log);
    for step in &started[..succeeded] {
        assert!(
            step.state == compute::State::Succeeded && log.contains(&format!("<{}>", step.name)),
            "{case}"
        );
    }
    assert_eq!(state == State::Success, succeeded == STEPS.len(), "{case}");
    let causes = [
        ("success", state == State::Success),
        ("cancel", state == State::Cancelled && run.is_cancelling),
        ("timeout", reason.contains("timeout") && world.is_late),
        (
            "forgotten",
            reason.contains("forgotten run/") && started.last().is_some_and(|step| step.is_forgotten),
        ),
        ("in doubt", reason.contains("never got it")),
        ("failure", started.iter().any(|step| step.state == compute::State::Failed)),
    ];
    causes.into_iter().find(|(_, holds)| *holds).expect(&case).0
}

#[tokio::test]
async fn each_step_runs_at_most_once_and_in_order_whatever_interrupts_the_run() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = runtime(directory.path());
    let drivers = drivers(directory.path()).await;
    let mut ends = BTreeMap::<_, u32>::new();
    for seed in 0..500 {
        let fake = Fake(Mutex::new(World::new(seed)));
        let end = loop {
            let conclusion = Box::pin(attempt(&fake, &runtime, &drivers, directory.path())).await;
            let mut world = fake.0.lock().unwrap();
            if let Some(Conclusion { snapshot, end }) = conclusion {
                world.store(snapshot);
                if let Some((state, reason)) = end {
                    break check(&world, state, &reason.unwrap_or_default(), seed);
                }
            }
            if world.random.random_bool(0.3) {
                world.let_hours_pass();
            }
        };
        *ends.entry(end).or_default() += 1;
    }
    assert!(ends.len() == 6 && ends["success"] > 100, "{ends:?}");
}

#[tokio::test]
async fn a_run_without_recorded_steps_repeats_none_and_keeps_their_timeout() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = runtime(directory.path());
    let drivers = drivers(directory.path()).await;
    for is_task_forgotten in [false, true] {
        let mut world = World { is_calm: true, ..World::new(0) };
        let unrecorded_since = Some(OffsetDateTime::now_utc() - time::Duration::hours(5));
        world.run.progress = Some(Box::new(Progress { unrecorded_since, ..Progress::default() }));
        let state = compute::State::Running;
        world.started.push(Started {
            key: "run/1".to_owned(),
            name: "task".to_owned(),
            state,
            is_forgotten: is_task_forgotten,
        });
        let fake = Fake(Mutex::new(world));
        let steps =
            Box::pin(attempt(&fake, &runtime, &drivers, directory.path())).await.unwrap().snapshot.steps;
        assert_eq!(fake.0.lock().unwrap().started.len(), 1);
        if is_task_forgotten {
            assert!(steps[0].failure().unwrap().contains("unknown"), "{steps:?}");
        } else {
            assert!(
                steps[0].outcome == StepOutcome::Succeeded && steps[1].exit.unwrap().timed_out,
                "{steps:?}"
            );
        }
    }
}
