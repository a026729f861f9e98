//! One run of a manifest: what a driver receives, and what it reports.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::manifest::{Argument, ComputeEnvironment, Device, Image, Manifest, Name};
use crate::{Error, Signal};

/// The variables that tell a task where its directories are.
pub(crate) const TASK_DIR: &str = "GOSSAMER_TASK_DIR";
pub(crate) const ALLOC_DIR: &str = "GOSSAMER_ALLOC_DIR";

/// The time from SIGTERM to SIGKILL for a task that exceeded its timeout. (AWS Batch)
pub(crate) const TIMEOUT_GRACE: Duration = Duration::from_secs(30);

/// The id of one run, new for every start: 1 to 128 letters, digits, `-`, `_` and `.`, not starting with a dot. It is
/// safe to use as a file name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TaskId(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a task's id: 1 to 128 letters, digits, '-', '_' and '.', not starting with a dot")]
pub struct InvalidTaskId(String);

/// A value that is never printed, logged or stored.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

/// One run of a manifest. Drivers destructure it without `..`, so that they cannot ignore a new attribute.
#[derive(Clone, Debug)]
pub struct Task {
    pub id: TaskId,
    pub name: Name,
    pub image: Option<Image>,
    /// The whole command line with its parameters filled in. Without it, the image's own command runs.
    pub command: Option<Vec<String>>,
    pub resources: ComputeEnvironment,
    pub environment: BTreeMap<String, String>,
    /// Secret variables, which override the environment.
    pub credentials: BTreeMap<String, Secret>,
    /// How long the task may run. Then it gets SIGTERM and half a minute later SIGKILL, and its exit reports the
    /// timeout.
    pub timeout: Option<Duration>,
    pub privileged: bool,
    pub devices: Vec<Device>,
    /// By name or id. Without it, the task runs as the user of the process that starts it, or as the image's own.
    pub user: Option<String>,
    /// Options that only one driver understands.
    pub config: serde_json::Map<String, serde_json::Value>,
    /// An existing directory for this task only, in which the driver keeps its own data.
    pub directory: PathBuf,
    /// The directory above the task's own: it contains `local`, where the task starts, and what else a driver creates
    /// for it.
    pub home: PathBuf,
    /// A directory shared with the tasks that run before, with and after this one.
    pub shared: PathBuf,
    /// Opened to append, so that a reader may truncate the files or put a FIFO in their place.
    pub stdout: PathBuf,
    pub stderr: PathBuf,
    pub survival: Survival,
}

/// What happens to a task when the process that started it exits without having stopped it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Survival {
    /// The task is killed.
    None,
    /// The task keeps running for this time. If no process has recovered it by then, it is killed.
    For(Duration),
    /// The task keeps running.
    Forever,
}

/// What a driver needs to find a task again. The process that started the task keeps it. It contains no secrets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Handle {
    pub driver: String,
    pub task: TaskId,
    pub directory: PathBuf,
    /// The driver's own data. It is null in a handle that was created before the start: some drivers find their tasks
    /// without it.
    pub state: serde_json::Value,
}

/// How a task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    pub ended: Ended,
    /// The kernel killed it because memory ran out.
    pub oom_killed: bool,
    /// It exceeded its timeout. It must not be retried.
    pub timed_out: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ended {
    Code(i32),
    Signal(i32),
    /// No process saw the exit: the machine was restarted, or the task's executor was killed.
    Unseen,
}

/// The status of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    pub task: TaskId,
    pub state: State,
    #[serde(with = "time::serde::rfc3339")]
    pub started_at: OffsetDateTime,
    /// The id of its first process, if that runs directly on this machine.
    pub pid: Option<i32>,
    /// Further details from the driver.
    pub attributes: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Running,
    Exited {
        exit: Exit,
        #[serde(with = "time::serde::rfc3339")]
        at: OffsetDateTime,
    },
}

/// The output of a command that was run alongside a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    pub exit: Exit,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

// === impl Task ===

impl Task {
    /// Creates one run of `manifest` in `directory`. `parameters` override the manifest's own; `credentials` are its
    /// resolved secrets.
    ///
    /// # Errors
    ///
    /// The command refers to a parameter that has no value.
    pub fn new(
        manifest: &Manifest,
        id: TaskId,
        directory: PathBuf,
        parameters: &BTreeMap<String, String>,
        credentials: BTreeMap<String, Secret>,
    ) -> Result<Self, Error> {
        let Manifest {
            name,
            image_and_tag,
            description: _,
            command,
            parameters: defaults,
            compute_environment,
            environment,
            credentials: _,
            retry_attempts: _, // for the caller: a task is one attempt
            execution_timeout,
            privileged,
            linux_parameters,
            user,
            driver: _,
            config,
        } = manifest;
        let value = |argument: &Argument| match argument {
            Argument::Text(text) => Ok(text.clone()),
            Argument::Parameter(name) => {
                let value = parameters.get(name).or_else(|| defaults.get(name)).cloned();
                value.ok_or_else(|| Error::refused("command", format!("no value for the parameter {name:?}")))
            }
        };
        let command = command.as_ref().map(|command| command.iter().map(value).collect()).transpose()?;
        let variable =
            |variable: &crate::manifest::Variable| (variable.name.to_string(), variable.value.clone());
        Ok(Self {
            id,
            name: name.clone(),
            image: image_and_tag.clone(),
            command,
            resources: compute_environment.clone(),
            environment: environment.iter().map(variable).collect(),
            credentials,
            timeout: *execution_timeout,
            privileged: *privileged,
            devices: linux_parameters.devices.clone(),
            user: user.clone(),
            config: config.clone(),
            stdout: directory.join("stdout.log"),
            stderr: directory.join("stderr.log"),
            home: directory.join("task"),
            shared: directory.join("alloc"),
            directory,
            survival: Survival::None,
        })
    }

    /// The home directory of the task's user on this machine, if there is one.
    #[doc(hidden)]
    pub fn home_of_user(&self) -> Option<PathBuf> {
        crate::executor::user::home(self.user.as_deref()).filter(|home| home.is_dir())
    }

    /// Returns the directory on this machine that the task finds in `GOSSAMER_TASK_DIR`.
    pub fn local(&self) -> PathBuf {
        self.home.join("local")
    }
}

/// Returns the variables of a task that finds its directories at `local` and `shared`. Its secrets override the others.
pub(crate) fn variables(
    mut environment: BTreeMap<String, String>,
    (local, shared): (String, String),
    credentials: BTreeMap<String, Secret>,
) -> BTreeMap<String, String> {
    environment.extend([(TASK_DIR.to_owned(), local), (ALLOC_DIR.to_owned(), shared)]);
    environment.extend(credentials.into_iter().map(|(name, Secret(value))| (name, value)));
    environment
}

// === impl TaskId ===

impl TaskId {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for TaskId {
    type Err = InvalidTaskId;

    fn from_str(text: &str) -> Result<Self, InvalidTaskId> {
        let letters = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        if !letters || !(1..=128).contains(&text.len()) || text.starts_with('.') {
            return Err(InvalidTaskId(text.to_owned()));
        }
        Ok(Self(text.to_owned()))
    }
}

impl TryFrom<String> for TaskId {
    type Error = InvalidTaskId;

    fn try_from(text: String) -> Result<Self, InvalidTaskId> {
        text.parse()
    }
}

impl From<TaskId> for String {
    fn from(id: TaskId) -> Self {
        id.0
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

// === impl Secret ===

impl Secret {
    pub fn new(value: impl Into<String>) -> Self {
        Self(value.into())
    }

    /// Returns the value itself, to use it. Never put it into messages.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

// === impl Handle ===

impl Handle {
    /// Creates a handle for a task that is about to start, as a substitute in case the caller dies before it gets the
    /// real one.
    pub fn before_start(driver: &str, task: &Task) -> Self {
        let state = serde_json::Value::Null;
        Self { driver: driver.to_owned(), task: task.id.clone(), directory: task.directory.clone(), state }
    }
}

// === impl Exit ===

impl Exit {
    pub fn is_success(self) -> bool {
        self.ended == Ended::Code(0) && !self.timed_out
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ended {
            Ended::Code(code) => write!(f, "exited with {code}")?,
            Ended::Signal(signal) => match signal.to_string().parse::<Signal>() {
                Ok(signal) => write!(f, "was killed by {signal}")?,
                Err(_) => write!(f, "was killed by signal {signal}")?,
            },
            Ended::Unseen => f.write_str("ended while no process was watching")?,
        }
        f.write_str(if self.timed_out { ", after its timeout" } else { "" })?;
        f.write_str(if self.oom_killed { ", out of memory" } else { "" })
    }
}
