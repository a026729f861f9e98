//! Simulates many seats whose programs misbehave in every way at once, in virtual time and with a seed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::supervision::seat::GOING_MAX;
use crate::supervision::{
    End, EndKind, Home, Input, Output, Replacing, Restart, RetryPolicy, RunId, SeatName, State, StopMode,
    Supervisor, Wanted,
};

/// How long programs misbehave, and how long they then have until everything must be healthy.
const CHAOS: Duration = Duration::from_secs(600);
const CALM: Duration = Duration::from_secs(300);

/// The state of a run. Everything else that happens to it is random.
#[derive(Clone, Debug)]
struct Program {
    seat: SeatName,
    home: Home,
    revision: String,
    is_ready: bool,
    is_unwell: bool,
    stopping: bool,
}

struct World {
    supervisor: Supervisor<StdRng>,
    rng: StdRng,
    now: Instant,
    programs: BTreeMap<RunId, Program>,
    /// In chronological order. Inputs for the same moment are in the order in which they were planned.
    due: BTreeMap<(Instant, u64), Input>,
    planned: u64,
    wanted: BTreeMap<SeatName, Wanted>,
    by_hand: BTreeSet<SeatName>,
    is_calm: bool,
}

#[test]
fn seats_stay_taken_whatever_programs_do() {
    let seeds = match std::env::var("GOSSAMER_SEED") {
        Ok(seed) => vec![seed.parse().expect("GOSSAMER_SEED is a number")],
        Err(_) => (0..200).collect(),
    };
    for seed in seeds {
        let mut world = World::new(seed);
        let end = world.now + CHAOS;
        while world.now < end {
            world.disturb();
            world.pass(seed);
        }
        world.settle(seed);
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let now = super::now();
        let supervisor = Supervisor::new(RunId(0), StdRng::seed_from_u64(rng.random()));
        Self {
            supervisor,
            rng,
            now,
            programs: BTreeMap::new(),
            due: BTreeMap::new(),
            planned: 0,
            wanted: BTreeMap::new(),
            by_hand: BTreeSet::new(),
            is_calm: false,
        }
    }

    /// Makes an operator do something.
    fn disturb(&mut self) {
        let seat = SeatName { process: "p".to_owned(), instance: self.rng.random_range(1..=4) };
        match self.rng.random_range(0..12) {
            0..=2 => {
                let wanted = self.any_wanted();
                self.wanted.insert(seat, wanted);
                self.tell(Input::Want(self.wanted.clone()));
            }
            3 => {
                self.wanted.remove(&seat);
                self.by_hand.remove(&seat);
                self.tell(Input::Want(self.wanted.clone()));
            }
            4 if self.wanted.contains_key(&seat) => {
                self.by_hand.insert(seat.clone());
                self.tell(Input::Stop(seat));
            }
            5 => self.start(seat),
            6 => {
                self.by_hand.remove(&seat);
                self.tell(Input::Restart(seat));
            }
            _ => {
                // An event of a run that is unknown or over.
                let run = RunId(self.rng.random_range(0..50));
                if !self.programs.contains_key(&run) {
                    self.tell(Input::Ready(run));
                    self.tell(Input::Unwell { run, reason: "stale".to_owned() });
                }
            }
        }
    }

    fn start(&mut self, seat: SeatName) {
        self.by_hand.remove(&seat);
        self.tell(Input::Start(seat));
    }

    fn any_wanted(&mut self) -> Wanted {
        Wanted {
            revision: self.rng.random_range(0..5).to_string(),
            replacing: *[Replacing::SideBySide, Replacing::StopFirst].choose(&mut self.rng).unwrap(),
            restart: Restart::Always,
            ready_max: Duration::from_secs(10),
            retry_policy: RetryPolicy {
                pause_min: Duration::from_millis(100),
                pause_max: Duration::from_secs(5),
                failures_max: 10,
                steady_after: Duration::from_secs(20),
            },
        }
    }

    /// Advances to the next event, or by a moment.
    fn pass(&mut self, seed: u64) {
        let moment = self.now + Duration::from_millis(self.rng.random_range(1..20_000));
        let next = self.due.first_key_value().map(|((at, _), _)| *at);
        let deadline = self.supervisor.deadline();
        self.now = next.into_iter().chain(deadline).fold(moment, Instant::min).max(self.now);
        while let Some(entry) = self.due.first_entry().filter(|entry| entry.key().0 <= self.now) {
            let input = entry.remove();
            self.happen(input);
        }
        self.tell(Input::Time);
        self.check(seed);
    }

    /// Delivers what was planned for a run, if that still exists.
    fn happen(&mut self, input: Input) {
        let (Input::Ready(run) | Input::Unwell { run, .. } | Input::Ended { run, .. }) = &input else {
            return;
        };
        let Some(program) = self.programs.get_mut(run) else { return };
        program.is_ready |= matches!(input, Input::Ready(_));
        program.is_unwell |= matches!(input, Input::Unwell { .. });
        if matches!(input, Input::Ended { .. }) {
            self.programs.remove(run);
        }
        self.tell(input);
    }

    fn tell(&mut self, input: Input) {
        for output in self.supervisor.handle(input, self.now) {
            match output {
                Output::Launch { seat, run, home } => self.launch(seat, run, home),
                Output::Stop { run, mode } => self.stop(run, mode),
            }
        }
    }

    fn launch(&mut self, seat: SeatName, run: RunId, home: Home) {
        let neighbours = self.programs.values().filter(|program| program.seat == seat);
        assert!(neighbours.clone().all(|program| program.home != home), "two runs of {seat} are in {home:?}");
        assert!(neighbours.count() <= GOING_MAX + 1, "{seat} is crowded");
        assert!(!self.by_hand.contains(&seat), "{seat} was stopped by hand");
        let revision = self.wanted[&seat].revision.clone();
        let program = Program { seat, home, revision, is_ready: false, is_unwell: false, stopping: false };
        self.programs.insert(run, program);
        let fate = if self.is_calm { 9 } else { self.rng.random_range(0..10) };
        match fate {
            0 => self.plan(0..2_000, end(run)), // does not even start
            1 => {}                             // never gets ready
            2..=4 => {
                self.plan(1..5_000, Input::Ready(run));
                self.plan(5_000..60_000, end(run));
            }
            5 => {
                self.plan(1..5_000, Input::Ready(run));
                self.plan(5_000..60_000, Input::Unwell { run, reason: "unwell".to_owned() });
            }
            _ => self.plan(1..5_000, Input::Ready(run)),
        }
    }

    /// Checks that a healthy run is stopped only if another has replaced it or an operator asked for it.
    fn stop(&mut self, run: RunId, mode: StopMode) {
        let program = self.programs.get(&run).expect("only runs that are there are stopped").clone();
        assert!(!program.stopping, "{run} is stopped twice");
        let serves = program.is_ready && !program.is_unwell && mode == StopMode::Drain;
        let wanted = self.wanted.get(&program.seat).filter(|_| !self.by_hand.contains(&program.seat));
        if serves && wanted.is_some_and(|wanted| wanted.replacing == Replacing::SideBySide) {
            let mut others =
                self.programs.iter().filter(|(id, other)| other.seat == program.seat && **id > run);
            assert!(others.any(|(_, other)| other.is_ready), "{run} goes and nobody is ready");
        }
        self.programs.get_mut(&run).expect("it is there").stopping = true;
        // Some take the whole grace period, after which the shell kills them.
        self.plan(1..30_000, end(run));
    }

    fn plan(&mut self, within_ms: std::ops::Range<u64>, input: Input) {
        let at = self.now + Duration::from_millis(self.rng.random_range(within_ms));
        self.planned += 1;
        self.due.insert((at, self.planned), input);
    }

    fn check(&self, seed: u64) {
        for (name, condition) in self.supervisor.conditions() {
            if let Some((run, _)) = condition.serving {
                let program = self.programs.get(&run);
                assert!(program.is_some_and(|program| program.is_ready), "seed {seed}: {name} has a ghost");
            }
        }
    }

    /// From here on programs behave, and an operator starts what was given up or stopped.
    fn settle(&mut self, seed: u64) {
        self.is_calm = true;
        let end = self.now + CALM;
        for seat in self.wanted.keys().cloned().collect::<Vec<_>>() {
            self.start(seat);
        }
        while self.now < end {
            self.pass(seed);
            let given_up = self
                .supervisor
                .conditions()
                .filter(|(_, how)| matches!(how.state, State::GivenUp | State::Outdated));
            for seat in given_up.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
                self.start(seat);
            }
        }
        let running: BTreeMap<_, _> =
            self.programs.values().map(|program| (program.seat.clone(), program.revision.clone())).collect();
        let wanted: BTreeMap<_, _> =
            self.wanted.iter().map(|(name, wanted)| (name.clone(), wanted.revision.clone())).collect();
        assert_eq!(running, wanted, "seed {seed}");
        assert_eq!(self.programs.len(), wanted.len(), "seed {seed}: some run is left over");
    }
}

fn end(run: RunId) -> Input {
    Input::Ended { run, end: End { reason: "exited with 1".to_owned(), kind: EndKind::Failed } }
}
