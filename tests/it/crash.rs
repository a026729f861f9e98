//! A core that dies at any instruction loses nothing that it acknowledged, and shows nothing that is incomplete.
//!
//! It dies at every failpoint of the registry (before and after each write, sync, rename and commit) and at random
//! times, while several clients push, upload in chunks and delete. After each death, the next core is asked for
//! everything. `GOSSAMER_CRASHES` sets the number of deaths, and `GOSSAMER_SEED` replays the random choices.

use std::time::Duration;

use gossamer_tests::standalone::{OPEN, StandaloneCore};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::PROGRAMS;

mod checks;
mod power;
mod pushers;
mod storage;

use pushers::Ledger;

/// Default number of deaths: one at each failpoint, and some at random times.
const CRASHES: usize = 40;

/// Every failpoint of the registry's `failpoint` module.
const PLACES: [&str; 17] = [
    "upload.open",
    "upload.write",
    "upload.written",
    "upload.sync",
    "upload.sync-folder",
    "upload.advance",
    "publish.rename",
    "publish.folder",
    "publish.sync-folder",
    "publish.link",
    "discard.remove",
    "sweep.remove",
    "commit.begin",
    "commit.change",
    "commit.commit",
    "commit.committed",
    "commit.answer",
];

/// Longer than it takes to reach any failpoint once more, even on a busy machine.
const PUSHING_MAX: Duration = Duration::from_secs(5);

/// Every death leaves uploads behind.
fn settings() -> String {
    format!("{OPEN}registry.limits.uploads_per_principal_max = 10000\n")
}

fn from_env(name: &str, otherwise: usize) -> usize {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(otherwise)
}

#[test]
fn a_core_that_dies_anywhere_keeps_what_it_acknowledged() {
    let (crashes, seed) = (from_env("GOSSAMER_CRASHES", CRASHES), from_env("GOSSAMER_SEED", 7));
    println!("{crashes} crashes with seed {seed}");
    let mut chance = SmallRng::seed_from_u64(seed as u64);
    let mut core = StandaloneCore::new(PROGRAMS.gossamer, &settings());
    let (mut ledger, mut reached) = (Ledger::default(), vec![0_usize; PLACES.len()]);
    for crash in 0..crashes {
        // Alternately at the nth visit of a failpoint, and at a random time.
        let place = crash % (PLACES.len() + PLACES.len() / 3);
        let visit = 1 + crash / PLACES.len() % 4 * 3 + chance.random_range(0..3);
        let plan = PLACES.get(place).map(|place| format!("{place}:{visit}:kill"));
        if !core.start_with_failpoint(plan.as_deref()) {
            // It died while opening the data that the previous one had left.
            reached[place] += 1;
            continue;
        }
        checks::everything_acknowledged_is_there(&core, &mut ledger);
        let pushing = pushers::start(core.address(), crash);
        match &plan {
            Some(_) if core.dies_within(PUSHING_MAX) => reached[place] += 1,
            Some(_) => {}
            None => std::thread::sleep(Duration::from_millis(chance.random_range(0..150))),
        }
        core.kill();
        ledger.add(pushing.end());
    }
    core.start();
    checks::everything_acknowledged_is_there(&core, &mut ledger);
    checks::uploads_go_on(&core, &ledger);
    checks::the_log_tells_what_happened(&core, &ledger);
    println!("acknowledged: {ledger}");
    let missed: Vec<_> = PLACES.iter().zip(&reached).filter(|(_, times)| **times == 0).collect();
    assert!(crashes < PLACES.len() * 2 || missed.is_empty(), "never died at {missed:?}");
}
