//! The runs on disk, from which a restarted agent finds the processes of the previous one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use gossamer_disk::{Readers, ReplaceOptions};
use gossamer_drivers::Handle;
use gossamer_oci::PluginName;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::runtime::{Handle as Runtime, RuntimeFlavor};
use tokio::task::block_in_place;
use tracing::warn;

use crate::supervision::{Home, RunId, SeatName};
use crate::upgrades::Served;

/// One run, with everything needed to find it and to look after it. Contains no secrets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) run: RunId,
    pub(crate) seat: SeatName,
    pub(crate) home: Home,
    pub(crate) revision: String,
    pub(crate) handle: Handle,
    /// The plugin that the run represents, if any.
    pub(crate) plugin: Option<PluginName>,
    /// Whether it is a sidecar, whose exit code reports how its program ended.
    #[serde(default)]
    pub(crate) is_sidecar: bool,
    pub(crate) is_ready: bool,
    /// The time from SIGTERM to SIGKILL.
    pub(crate) grace: Duration,
    /// How often a plugin has to report its health.
    pub(crate) watchdog: Duration,
}

/// The directory of the records. Each is a file named after its run.
#[derive(Clone, Debug)]
pub(crate) struct Ledger {
    directory: PathBuf,
    /// The number in [`LAST`], which never decreases: a run may be recorded again after later ones.
    last: Arc<Mutex<RunId>>,
}

/// What an earlier agent has left behind.
#[derive(Debug, Default)]
pub(crate) struct SavedState {
    /// Oldest first.
    pub(crate) records: Vec<Record>,
    /// The last run number that it assigned.
    pub(crate) last: RunId,
    /// Seats that an operator has stopped.
    pub(crate) stopped: BTreeSet<SeatName>,
    /// The home of the last run that served in each seat.
    pub(crate) homes: BTreeMap<SeatName, Home>,
    pub(crate) served: BTreeMap<String, Served>,
}

/// The file that holds the highest run number, even after that run has ended.
const LAST: &str = "last";
const STOPPED: &str = "stopped";
const HOMES: &str = "homes";
const SERVED: &str = "served";

// === impl Ledger ===

impl Ledger {
    pub(crate) fn open(directory: PathBuf) -> io::Result<(Self, SavedState)> {
        let stopped = read_list(&directory.join(STOPPED), "starts the processes that were stopped")?;
        let homes: Vec<_> = read_list(&directory.join(HOMES), "may start processes without their state")?;
        let served = read_served(&directory)?;
        let last = fs::read_to_string(directory.join(LAST)).ok().and_then(|text| text.trim().parse().ok());
        let noted = last.map(RunId).unwrap_or_default();
        let mut records: Vec<Record> = Vec::new();
        for entry in fs::read_dir(&directory)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                match read(&path) {
                    Ok(record) => records.push(record),
                    Err(error) => {
                        warn!(%error, file = %path.display(), "Skipping an unreadable record")
                    }
                }
            }
        }
        records.sort_by_key(|record| record.run);
        let last = records.iter().map(|record| record.run).max().unwrap_or_default().max(noted);
        let ledger = Self { directory, last: Arc::new(Mutex::new(noted)) };
        Ok((ledger, SavedState { records, last, stopped, served, homes: homes.into_iter().collect() }))
    }

    /// Records the seats that an operator has stopped, so that they stay stopped under the next agent.
    pub(crate) fn keep_stopped(&self, seats: &BTreeSet<SeatName>) -> io::Result<()> {
        self.replace(STOPPED, &serde_json::to_vec(seats)?)
    }

    /// Records the homes, so that a process finds its state again after both it and the agent have stopped.
    pub(crate) fn keep_homes(&self, homes: &BTreeMap<SeatName, Home>) -> io::Result<()> {
        self.replace(HOMES, &serde_json::to_vec(&homes.iter().collect::<Vec<_>>())?)
    }

    pub(crate) fn keep_served(&self, served: &BTreeMap<String, Served>) -> io::Result<()> {
        self.replace(SERVED, &serde_json::to_vec(served)?)
    }

    pub(crate) fn keep_trial(&self, seat: &SeatName, revision: &str) -> io::Result<()> {
        self.replace(&format!("{seat}.trial"), revision.as_bytes())
    }

    pub(crate) fn is_trial_of(&self, seat: &SeatName, revision: &str) -> bool {
        fs::read_to_string(self.directory.join(format!("{seat}.trial"))).is_ok_and(|tried| tried == revision)
    }

    /// Writes a record atomically. It is not synced, because a crash of the machine ends the run, too.
    pub(crate) fn keep(&self, record: &Record) -> io::Result<()> {
        self.keep_last(record.run)?;
        self.replace_unsynced(&name(record.run), &serde_json::to_vec_pretty(record)?)
    }

    fn keep_last(&self, run: RunId) -> io::Result<()> {
        // Whoever holds the lock may be waiting for the disk.
        on_disk(|| {
            let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
            if *last < run {
                self.replace_unsynced(LAST, run.to_string().as_bytes())?;
                *last = run;
            }
            Ok(())
        })
    }

    pub(crate) fn forget(&self, run: RunId) -> io::Result<()> {
        on_disk(|| fs::remove_file(self.directory.join(name(run))))
    }

    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        on_disk(|| gossamer_disk::replace(&self.directory.join(name), content, Readers::ByUmask))
    }

    fn replace_unsynced(&self, name: &str, content: &[u8]) -> io::Result<()> {
        on_disk(|| {
            ReplaceOptions::new(Readers::ByUmask).unsynced().replace(&self.directory.join(name), content)
        })
    }
}

/// Runs `work`, which may have to wait while others sync the same file system. The runtime's other tasks continue: cores
/// must hear of the death of a process at once, even while many start.
#[expect(clippy::disallowed_methods, reason = "one task writes the ledger, so a spare thread is there")]
fn on_disk<T>(work: impl FnOnce() -> T) -> T {
    let is_shared =
        Runtime::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_shared { block_in_place(work) } else { work() }
}

pub(crate) fn read_served(directory: &Path) -> io::Result<BTreeMap<String, Served>> {
    read_list(&directory.join(SERVED), "may start a newer version of a plugin than is pinned")
}

fn name(run: RunId) -> String {
    format!("{run}.json")
}

/// A missing list is empty. A damaged one is an error, because taking it for empty has this `effect`.
fn read_list<T: DeserializeOwned + Default>(path: &Path, effect: &str) -> io::Result<T> {
    match read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        list => list.map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("cannot read {}: {error}; removing it {effect}", path.display()),
            )
        }),
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

#[cfg(test)]
mod tests {
    use super::{Duration, Handle, Home, Ledger, PathBuf, Record, RunId, SeatName};

    fn record(run: RunId) -> Record {
        let seat = SeatName { process: "notes".to_owned(), instance: 1 };
        Record {
            run,
            home: Home(0),
            revision: String::new(),
            handle: Handle {
                driver: "exec".to_owned(),
                task: seat.task(run).unwrap(),
                directory: PathBuf::new(),
                state: ().into(),
            },
            plugin: None,
            is_sidecar: false,
            is_ready: false,
            grace: Duration::from_secs(1),
            watchdog: Duration::from_secs(60),
            seat,
        }
    }

    #[test]
    fn no_number_is_assigned_again_after_a_run_of_a_lower_one_was_recorded_last() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Ledger::open(directory.path().to_owned()).unwrap();
        let (ledger, _) = open();
        for run in [5, 7] {
            ledger.keep(&record(RunId(run))).unwrap();
        }
        ledger.forget(RunId(7)).unwrap();
        ledger.keep(&record(RunId(5))).unwrap(); // it has become ready
        ledger.forget(RunId(5)).unwrap();
        assert_eq!(open().1.last, RunId(7));
    }
}
