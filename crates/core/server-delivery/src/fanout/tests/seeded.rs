//! Twenty subscribers among kills, lost disks, restarts of the core and a partition.
//!
//! `GOSSAMER_SEED` repeats the pushes and faults of one seed. The dispatcher's own pauses between attempts stay random.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_events::{Event, Origin, Sequence};
use gossamer_oci::RepositoryName;
use gossamer_wire::NodeId;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::world::World;
use super::{Running, name};

/// Without `GOSSAMER_ALL_SEEDS`, every eleventh of these runs.
const SEEDS: u64 = 176;

const SUBSCRIBERS: usize = 20;
const REPOSITORIES: [&str; 6] = ["team/a", "team/b", "team/c", "lib/a", "lib/b", "other"];

/// Patterns that the subscribers take in turn, each with the repositories that it selects.
const SUBSCRIPTIONS: [(&str, &[&str]); 5] = [
    ("**", &REPOSITORIES),
    ("team/**", &["team/a", "team/b", "team/c"]),
    ("lib/*", &["lib/a", "lib/b"]),
    ("*/a", &["team/a", "lib/a"]),
    ("other", &["other"]),
];

/// Pushes and faults happen at the first `TICKS` of these intervals.
const TICK: Duration = Duration::from_millis(100);
const TICKS: usize = 150;
const PARTITION_TICKS: usize = 40;

/// How many seconds the subscribers may take after the last fault: several of the longest pauses between attempts.
const RECOVERY_SECONDS: usize = 600;

/// The sequences of each repository.
type Lanes = BTreeMap<RepositoryName, Vec<u64>>;

struct Simulation {
    world: World,
    core: Option<Running>,
    subscribers: Vec<Subscriber>,
    processes: Vec<Process>,
    rng: SmallRng,
    /// The faults so far, for the message of a failure.
    faults: Vec<String>,
    /// How many disks were lost with unhandled events on them.
    lost_backlogs: usize,
}

struct Subscriber {
    name: String,
    selects: &'static [&'static str],
    /// Each event at the first time that any instance has handled it.
    handled: Lanes,
}

/// A place for one instance of a subscriber. An instance that loses its disk is followed by another node.
#[derive(Clone, Copy)]
struct Process {
    subscriber: usize,
    node: NodeId,
    /// How likely it handles an event in one tick.
    speed: f64,
    is_running: bool,
    has_disk: bool,
    is_cut_off: bool,
}

#[tokio::test(start_paused = true)]
async fn twenty_subscribers_handle_every_event_in_order_despite_kills_and_a_partition() {
    if let Ok(seed) = std::env::var("GOSSAMER_SEED") {
        simulate(seed.parse().unwrap()).await;
        return;
    }
    let step = if std::env::var_os("GOSSAMER_ALL_SEEDS").is_some() { 1 } else { 11 };
    let mut lost_backlogs = 0;
    for seed in (0..SEEDS).step_by(step) {
        lost_backlogs += simulate(seed).await;
    }
    assert!(lost_backlogs > 0, "no seed has lost a disk with unhandled events");
}

/// Returns how many disks were lost with unhandled events.
async fn simulate(seed: u64) -> usize {
    let mut simulation = Simulation::new(seed);
    let partition_begins = simulation.rng.random_range(20..80_usize);
    for tick in 0..TICKS {
        if tick == partition_begins {
            simulation.partition(tick);
        } else if tick == partition_begins + PARTITION_TICKS {
            simulation.heal();
        }
        simulation.push();
        simulation.work();
        simulation.kill_and_restart_instances(tick);
        simulation.kill_and_restart_core(tick).await;
        // Ticks vary in length, so that faults interrupt requests at any stage.
        sleep(TICK + Duration::from_millis(simulation.rng.random_range(0..10))).await;
    }
    simulation.recover().await;

    for subscriber in &simulation.subscribers {
        assert_eq!(
            subscriber.handled,
            simulation.expected(subscriber),
            "GOSSAMER_SEED={seed}: {} after {:#?}",
            subscriber.name,
            simulation.faults
        );
    }
    simulation.core.take().unwrap().stop().await;
    simulation.lost_backlogs
}

// === impl Simulation ===

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let world = World::with_latency(Duration::from_millis(rng.random_range(1..=15)));
        let mut subscribers = Vec::new();
        let mut processes = Vec::new();
        for subscriber in 0..SUBSCRIBERS {
            let (pattern, selects) = SUBSCRIPTIONS[subscriber % SUBSCRIPTIONS.len()];
            let name = format!("s{subscriber}");
            world.subscribe(&name, &[pattern]);
            for _ in 0..=subscriber % 3 {
                let node = world.start_instance(&name);
                let speed = if rng.random_bool(0.5) { 0.05 } else { 0.9 };
                processes.push(Process {
                    subscriber,
                    node,
                    speed,
                    is_running: true,
                    has_disk: true,
                    is_cut_off: false,
                });
            }
            subscribers.push(Subscriber { name, selects, handled: Lanes::new() });
        }
        world.notice();
        let core = Some(world.start_core());
        Self { world, core, subscribers, processes, rng, faults: Vec::new(), lost_backlogs: 0 }
    }

    /// Some pushes are a subscriber's own, which it does not get.
    fn push(&mut self) {
        if !self.rng.random_bool(0.4) {
            return;
        }
        let repository = REPOSITORIES[self.rng.random_range(0..REPOSITORIES.len())];
        if self.rng.random_bool(0.1) {
            let author = &self.subscribers[self.rng.random_range(0..SUBSCRIBERS)];
            self.world.push_by(Origin::Plugin { name: name(&author.name) }, repository);
        } else {
            self.world.push(&[repository]);
        }
    }

    /// An instance that is cut off handles its events too, but cannot report that.
    fn work(&mut self) {
        for process in self.processes.clone() {
            if process.is_running && self.rng.random_bool(process.speed) {
                self.handle_next(process);
            }
            if process.is_running && !process.is_cut_off && self.rng.random_bool(0.4) {
                self.world.report(process.node);
            }
        }
    }

    /// Returns whether an event was waiting.
    fn handle_next(&mut self, process: Process) -> bool {
        let Some(sequence) = self.world.inboxes.with(process.node, |inbox| inbox.handle_next()) else {
            return false;
        };
        let repository = self.repository_of(sequence);
        let lane = self.subscribers[process.subscriber].handled.entry(repository).or_default();
        if !lane.contains(&sequence.get()) {
            lane.push(sequence.get());
        }
        true
    }

    fn repository_of(&self, sequence: Sequence) -> RepositoryName {
        let kept = self.world.log.0.lock().unwrap();
        kept.events.iter().find(|event| event.sequence == sequence).unwrap().repository.clone()
    }

    /// The core notices a change only some ticks later, so an instance may be back before it is missed.
    fn kill_and_restart_instances(&mut self, tick: usize) {
        for place in 0..self.processes.len() {
            let is_running = self.processes[place].is_running;
            if is_running && self.rng.random_bool(0.005) {
                self.kill(place, tick);
            } else if !is_running && self.rng.random_bool(0.04) {
                self.restart(place);
            }
        }
        if self.rng.random_bool(0.15) {
            self.world.notice();
        }
    }

    fn kill(&mut self, place: usize, tick: usize) {
        let process = &mut self.processes[place];
        process.is_running = false;
        process.has_disk = self.rng.random_bool(0.5);
        let Process { subscriber, node, has_disk, .. } = *process;
        self.world.kill(node);
        let backlog = self.world.inboxes.with(node, |inbox| inbox.backlog());
        self.lost_backlogs += usize::from(!has_disk && backlog.is_some());
        let disk = if has_disk { "keeps" } else { "loses" };
        self.faults
            .push(format!("{tick}: {node} of s{subscriber} dies and {disk} its disk, with {backlog:?}"));
    }

    fn restart(&mut self, place: usize) {
        let process = &mut self.processes[place];
        if process.has_disk {
            self.world.inboxes.with(process.node, |inbox| inbox.restart());
        } else {
            process.node = self.world.start_instance(&self.subscribers[process.subscriber].name);
            self.world.set_reachable(process.node, !process.is_cut_off);
        }
        process.is_running = true;
    }

    async fn kill_and_restart_core(&mut self, tick: usize) {
        let Some(core) = self.core.take() else {
            self.core = self.rng.random_bool(0.3).then(|| self.world.start_core());
            return;
        };
        if self.rng.random_bool(0.015) {
            self.faults.push(format!("{tick}: the core dies"));
            core.task.abort();
        } else if self.rng.random_bool(0.005) {
            self.faults.push(format!("{tick}: the core stops"));
            core.stop().await;
        } else {
            self.core = Some(core);
        }
    }

    fn partition(&mut self, tick: usize) {
        self.faults.push(format!("{tick}: half of the instances are cut off for {PARTITION_TICKS} ticks"));
        for process in &mut self.processes {
            process.is_cut_off = self.rng.random_bool(0.5);
            self.world.set_reachable(process.node, !process.is_cut_off);
        }
    }

    fn heal(&mut self) {
        for process in &mut self.processes {
            process.is_cut_off = false;
            self.world.set_reachable(process.node, true);
        }
    }

    /// Starts all that is down, and lets the instances work until every event is handled or the time is over.
    async fn recover(&mut self) {
        for place in 0..self.processes.len() {
            if !self.processes[place].is_running {
                self.restart(place);
            }
        }
        self.world.notice();
        if self.core.is_none() {
            self.core = Some(self.world.start_core());
        }
        for _ in 0..RECOVERY_SECONDS {
            sleep(Duration::from_secs(1)).await;
            for process in self.processes.clone() {
                while self.handle_next(process) {}
            }
            if self.is_complete() {
                return;
            }
        }
    }

    fn is_complete(&self) -> bool {
        self.subscribers.iter().all(|one| count(&one.handled) >= count(&self.expected(one)))
    }

    fn expected(&self, subscriber: &Subscriber) -> Lanes {
        let own = Origin::Plugin { name: name(&subscriber.name) };
        let kept = self.world.log.0.lock().unwrap();
        let mut lanes = Lanes::new();
        for Event { sequence, repository, origin, .. } in &kept.events {
            if subscriber.selects.contains(&repository.as_str()) && *origin != own {
                lanes.entry(repository.clone()).or_default().push(sequence.get());
            }
        }
        lanes
    }
}

fn count(lanes: &Lanes) -> usize {
    lanes.values().map(Vec::len).sum()
}
