//! A seeded simulation of the registry as users see it. `README.md` beside this file explains it.

mod coverage;
mod generate;
mod model;
mod names;
mod play;
mod possible;
mod product;
mod report;
mod run;
mod shrink;
mod step;

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use gossamer_test_stores::Postgres;

use crate::product::Storage;
use crate::run::Record;
use crate::step::Step;

/// The actions of one run. Longer runs would find little more, and take longer to shrink.
const ACTIONS: usize = 250;

/// A run also waits for restarts and outages, so this many keep one processor busy.
const RUNS_PER_PROCESSOR: usize = 2;

/// With the files in `found`, these meet every rule. After a change of the model or the generator, the next test names others.
const USUAL_SEEDS: &[u64] = &[2, 27, 28, 96];

#[test]
fn the_short_run_meets_every_rule() {
    let met_by = |seed| coverage::met(&generate::steps(seed, ACTIONS));
    let open = &coverage::all() - &found().iter().flat_map(|file| coverage::met(&read(file))).collect();
    let missed = &open - &USUAL_SEEDS.iter().copied().flat_map(met_by).collect();
    assert!(missed.is_empty(), "it misses {missed:?}; {}", coverage::choice(open, met_by));
}

#[test]
fn the_registry_agrees_with_the_model() {
    simulate(Storage::Local);
}

#[test]
#[ignore = "`.ci/full simulation` runs it"]
fn two_cores_with_postgresql_agree_with_the_model() {
    Postgres::shared().expect("PostgreSQL is installed");
    simulate(Storage::Shared);
}

/// Each file in `found` has the steps of a fault that is mended, or of rules that few seeds meet.
#[test]
fn no_fault_that_the_simulation_has_found_comes_back() {
    let files = std::env::var_os("GOSSAMER_REPLAY").map_or_else(found, |file| vec![file.into()]);
    let storage =
        if std::env::var_os("GOSSAMER_SHARED").is_some() { Storage::Shared } else { Storage::Local };
    each(files, storage, |file| {
        (file.file_stem().unwrap().display().to_string(), run::of_steps(&read(&file), storage))
    });
}

fn found() -> Vec<PathBuf> {
    let files = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("simulation/found"));
    files.unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn read(file: &Path) -> Vec<Step> {
    let text = std::fs::read_to_string(file).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn simulate(storage: Storage) {
    let seeds = match (number("GOSSAMER_SEED"), number("GOSSAMER_STEPS")) {
        (None, None) => USUAL_SEEDS.to_vec(),
        (first, steps) => {
            (first.unwrap_or(0)..).take((steps.unwrap_or(1) as usize).div_ceil(ACTIONS)).collect()
        }
    };
    each(seeds, storage, |seed| {
        (format!("GOSSAMER_SEED={seed}"), run::of_steps(&generate::steps(seed, ACTIONS), storage))
    });
}

/// Makes all runs, and then fails if any has found a fault.
fn each<T: Send>(all: Vec<T>, storage: Storage, run: impl Fn(T) -> (String, Record) + Sync) {
    let (count, waiting, failed) = (all.len(), Mutex::new(all.into_iter()), Mutex::new(Vec::new()));
    let next = || waiting.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().unwrap().get() * RUNS_PER_PROCESSOR {
            scope.spawn(|| {
                while let Some((name, record)) = next().map(&run) {
                    report::progress(&name, &record);
                    failed.lock().unwrap().extend(record.fault.is_some().then_some((name, record)));
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    let reports: Vec<_> =
        failed.into_iter().map(|(name, record)| report::shrunk(&name, record, storage)).collect();
    assert!(
        reports.is_empty(),
        "{} of {count} runs have found a fault\n\n{}",
        reports.len(),
        reports.join("\n")
    );
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable} is a number")))
}
