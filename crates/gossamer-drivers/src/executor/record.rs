//! The messages and files that driver and executor exchange.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_disk::{Format, Readers, ReplaceOptions};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::Config;
use super::groups::Group;
use super::user::User;
use crate::confinement::Enforced;
use crate::{Error, Exit, PrivatePort, Survival};

/// What to run. It is sent through a pipe, because it contains the task's secrets.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) surroundings: Surroundings,
    /// If this is a terminal, it becomes the program's controlling terminal.
    pub(crate) stdin: PathBuf,
    pub(crate) stdout: PathBuf,
    pub(crate) stderr: PathBuf,
    /// The directory for the record.
    pub(crate) state: PathBuf,
    pub(crate) timeout: Option<Duration>,
    pub(crate) survival: Survival,
    pub(crate) epilogue: Option<Epilogue>,
    pub(crate) private_port: Option<PrivatePort>,
}

/// A program that stops what the task has started elsewhere, and prints an [`Exit`] that tells how that ended. It runs
/// after the task, however the task ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Epilogue {
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: Vec<(String, String)>,
}

/// Where a program runs. Commands that run alongside a task later share it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Surroundings {
    pub(crate) working_directory: PathBuf,
    pub(crate) user: Option<User>,
    pub(crate) files: Files,
    pub(crate) groups: Vec<Group>,
    /// The most bytes of memory for each process, where no group limits all of them together.
    pub(crate) data_max: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) confinement: Option<Enforced>,
}

/// Which of the machine's files a program sees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Files {
    All,
    Confined {
        /// The task's own directories, which stay writable whatever else is read-only.
        writable: Vec<PathBuf>,
        read_only: Vec<PathBuf>,
        /// The directory that the program sees as /tmp.
        private_tmp: Option<PathBuf>,
    },
    /// The same files as the process with this id.
    As(i32),
}

/// The executor's answer to an order.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    Started(Box<Record>),
    /// Nothing runs. The text says why.
    Failed(String),
    /// Nothing runs, because this machine allows no private port.
    NoPrivatePort(String),
}

/// Identifies a process until the machine is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessIdentity {
    pub(crate) pid: i32,
    /// In clock ticks since the machine was started.
    pub(crate) started: u64,
}

/// `task.json`: the task's processes and surroundings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The kernel's boot id: process ids have no meaning after a restart of the machine.
    pub(crate) boot: String,
    pub(crate) executor: ProcessIdentity,
    pub(crate) task: ProcessIdentity,
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) started_at: OffsetDateTime,
    pub(crate) surroundings: Surroundings,
}

/// `exit.json`: how the task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ending {
    pub(crate) exit: Exit,
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) at: OffsetDateTime,
}

const FORMAT: Format = Format::new("the task's directory", 1);

pub(crate) const RECORD: &str = "task.json";
pub(crate) const ENDING: &str = "exit.json";
/// The process that manages the task. Each process that recovers the task overwrites it.
pub(crate) const OWNER: &str = "owner.json";

/// An input without data, and an output that discards it.
pub(crate) const NOTHING: &str = "/dev/null";

/// Returns the directory for the driver's own records of the task in `directory`.
pub(crate) fn state(directory: &Path) -> PathBuf {
    directory.join("driver")
}

/// Refuses a task that a newer program started. It is not reported as unknown, because it may well be running.
pub(crate) fn check_format(directory: &Path) -> Result<(), Error> {
    FORMAT.check_directory(&state(directory)).map(drop).map_err(Error::failed("recover the task"))
}

// === impl Order ===

impl Order {
    /// Creates an order that runs this program again as the task. The environment tells it what to do: `variable` is
    /// `during`, and for the epilogue `after`.
    pub(crate) fn ours(
        config: &Config,
        variable: &str,
        (during, after): (&impl Serialize, &impl Serialize),
        state: PathBuf,
    ) -> Result<Self, Error> {
        let failed = "start this program again";
        let Config { executor, arguments } = config;
        let word = |text: &OsStr| {
            text.to_str().map(str::to_owned).ok_or_else(|| Error::failed(failed)("its name is not UTF-8"))
        };
        let told = |instructions: String| vec![(variable.to_owned(), instructions)];
        let during = serde_json::to_string(during).map_err(Error::failed(failed))?;
        let after = serde_json::to_string(after).map_err(Error::failed(failed))?;
        let (program, arguments) = (executor.clone(), arguments.clone());
        Ok(Self {
            program: word(program.as_os_str())?,
            arguments: arguments.iter().map(|argument| word(argument)).collect::<Result<_, _>>()?,
            environment: told(during),
            surroundings: Surroundings {
                working_directory: PathBuf::from("/"),
                user: None,
                files: Files::All,
                groups: Vec::new(),
                data_max: None,
                confinement: None,
            },
            stdin: PathBuf::from(NOTHING),
            stdout: PathBuf::from(NOTHING),
            stderr: PathBuf::from(NOTHING),
            state,
            timeout: None,
            survival: Survival::None,
            epilogue: Some(Epilogue { program, arguments, environment: told(after) }),
            private_port: None,
        })
    }
}

/// Writes `value` atomically: a reader sees all of it or nothing. It is not synced, because a crash of the machine ends
/// the task, too.
pub(crate) fn write(directory: &Path, name: &str, value: &impl Serialize) -> io::Result<()> {
    ReplaceOptions::new(Readers::ByUmask)
        .unsynced()
        .replace(&directory.join(name), &serde_json::to_vec(value)?)
}

pub(crate) fn read<T: DeserializeOwned>(directory: &Path, name: &str) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(directory.join(name))?)?)
}

pub(crate) fn boot() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}
