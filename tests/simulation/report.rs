//! Tells a person what a run has found.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::play::PATIENCE;
use crate::product::{Storage, describe};
use crate::run::{self, Record};
use crate::shrink::shrink;

/// For all failed runs together, unless `GOSSAMER_SHRINK_SECONDS` says otherwise.
const SHRINK_SECONDS: u64 = 240;

/// Many attempts wait in vain, and by then nothing else runs.
const PATIENCE_WHILE_SHRINKING: Duration = Duration::from_secs(3);

/// The most steps that a report prints. The saved file has all.
const LINES_MAX: usize = 40;

pub fn progress(name: &str, record: &Record) {
    let looks = record.steps.iter().filter(|(step, _)| step.is_look()).count();
    let changes = record.steps.iter().filter(|(_, has_changed)| *has_changed).count();
    let end = record.fault.as_ref().map_or("no fault", |fault| fault.promise);
    let (actions, holds) = (record.steps.len() - looks, record.holds);
    eprintln!("{name}: {actions} actions, {changes} accepted, {holds} held, {looks} looks: {end}");
    // Shrinking begins only when all runs have ended, which can take an hour.
    if let Some(fault) = &record.fault {
        eprintln!("  {}\n  {} has all steps", fault.detail, save(name, record).display());
    }
}

fn save(name: &str, record: &Record) -> PathBuf {
    let name = name.replace("GOSSAMER_SEED=", "seed-");
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.jsonl"));
    let lines: String =
        record.steps.iter().map(|(step, _)| serde_json::to_string(step).unwrap() + "\n").collect();
    std::fs::write(&file, lines).unwrap();
    file
}

/// Shrinks a failed run, saves its steps, and describes them.
pub fn shrunk(name: &str, mut record: Record, storage: Storage) -> String {
    static END: LazyLock<Instant> = LazyLock::new(|| {
        Instant::now()
            + Duration::from_secs(crate::number("GOSSAMER_SHRINK_SECONDS").unwrap_or(SHRINK_SECONDS))
    });
    PATIENCE.set(PATIENCE_WHILE_SHRINKING);
    if !record.steps.is_empty() {
        record = shrink(record, |steps| (*END > Instant::now()).then(|| run::of_steps(steps, storage)));
    }
    let file = save(name, &record);

    let is_short = record.steps.len() <= LINES_MAX;
    let shown = record.steps.iter().filter(|(_, has_changed)| is_short || *has_changed);
    let lines: Vec<_> = shown.map(|(step, _)| format!("  {}\n", describe(*step))).collect();
    let fault = record.fault.unwrap();
    format!(
        "{name} breaks the promise \"{}\" at the last of {} steps:\n{}{}\nGOSSAMER_REPLAY={} plays them again.\n",
        fault.promise,
        record.steps.len(),
        lines[lines.len().saturating_sub(LINES_MAX)..].concat(),
        fault.detail,
        file.display(),
    )
}
