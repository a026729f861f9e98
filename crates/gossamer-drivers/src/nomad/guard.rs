//! Stops a Nomad driver's task that must not outlive the process that started it: the drivers themselves leave their
//! tasks running.
//!
//! A guard is a task of an executor, which kills the guard when its owner is gone. The guard's epilogue then stops the
//! task. The guard starts before the task, because the owner may die before the driver has told it how to find the task
//! again. Processes that were started by then are recognised by a mark in their environment.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs, io};

use rustix::process::{Pid, Signal as Kill, kill_process};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use time::OffsetDateTime;

use super::session::Session;
use super::task_entry::TaskEntry;
use super::{Config, calls};
use crate::executor::record::{self, Ending, Order};
use crate::executor::{self, Running};
use crate::{Ended, Error, Exit, Signal, Survival, TaskId};

/// The variable that makes an executor's program a guard, or the epilogue of one. It contains [`Instructions`].
const VARIABLE: &str = "GOSSAMER_GUARD";

/// The variable that marks all processes of one start of a task.
pub(super) const MARK: &str = "GOSSAMER_TASK_START";

/// The time between two searches for marked processes. Some may be between fork and exec, without their own environment
/// yet.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// How many searches in a row must find nothing before the processes are considered gone.
const LOOKS: u32 = 3;

/// The most searches, which take ten seconds: a process that still exists is stuck in the kernel, and another signal
/// would not help.
const LOOKS_MAX: u32 = 100;

/// The guard's instructions.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Instructions {
    program: PathBuf,
    config: Map<String, Value>,
    /// The directory of the guarded task.
    directory: PathBuf,
    /// The value that marks the start of that task.
    mark: String,
    /// Whether this is the epilogue, which stops the task.
    ends: bool,
}

/// A task that is about to start, as far as its guard needs to know it.
pub(super) struct GuardedTask {
    pub(super) directory: PathBuf,
    /// The value of [`MARK`] in the environment of its processes.
    pub(super) mark: String,
    pub(super) survival: Survival,
}

/// Runs this process as a guard, if it was started as one.
#[expect(
    clippy::disallowed_methods,
    reason = "this is the main thread of its process, outside of any runtime"
)]
pub(crate) fn main() -> Option<ExitCode> {
    let instructions = env::var(VARIABLE).ok()?;
    let Ok(instructions) = serde_json::from_str::<Instructions>(&instructions) else {
        return Some(ExitCode::FAILURE);
    };
    if !instructions.ends {
        loop {
            // A signal ends the guard.
            std::thread::park();
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let ended = runtime.ok().and_then(|runtime| runtime.block_on(end(&instructions)).ok());
    Some(if ended.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Stops the task with its driver, unless it has ended by itself.
async fn end(Instructions { program, config, directory, mark, ends: _ }: &Instructions) -> Result<(), Error> {
    let entry = match TaskEntry::find(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            kill_marked(mark).await;
            return Ok(());
        }
        entry => entry.map_err(Error::failed("read the record of the task"))?,
    };
    if entry.has_ended() {
        return Ok(());
    }
    let session = Session::open(program, config).await.map_err(Error::failed("start the driver's plugin"))?;
    calls::recover(&session, &entry.record).await.map_err(calls::failed("find the task again"))?;
    calls::destroy(&session, &entry.record.id, true).await.map_err(calls::failed("destroy the task"))?;
    let exit = Exit { ended: Ended::Signal(Signal::KILL.number()), oom_killed: false, timed_out: false };
    entry.end(Ending { exit, at: OffsetDateTime::now_utc() });
    session.plugin.stop().await;
    Ok(())
}

/// Kills the processes of a start that has not been recorded.
async fn kill_marked(mark: &str) {
    let mark = format!("{MARK}={mark}");
    let mut in_vain = 0;
    for _ in 0..LOOKS_MAX {
        let marked = marked(mark.as_bytes());
        in_vain = if marked.is_empty() { in_vain + 1 } else { 0 };
        if in_vain == LOOKS {
            return;
        }
        for process in marked {
            // The process may have ended just now.
            let _ = kill_process(process, Kill::KILL);
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

/// Returns the processes that were started with `variable` in their environment. (proc_pid_environ(5))
fn marked(variable: &[u8]) -> Vec<Pid> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let is_marked = |process: &fs::DirEntry| {
        let environment = fs::read(process.path().join("environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|one| one == variable)
    };
    let pid = |process: fs::DirEntry| process.file_name().to_str()?.parse().ok().and_then(Pid::from_raw);
    processes.filter(is_marked).filter_map(pid).collect()
}

/// Starts a guard for the task that is about to start, unless the task may outlive us.
pub(super) async fn set(
    driver: &Config,
    executor: &executor::Config,
    task: GuardedTask,
) -> Result<Option<Running>, Error> {
    let GuardedTask { directory, mark, survival } = task;
    if survival == Survival::Forever {
        return Ok(None);
    }
    let Config { program, config } = driver.clone();
    let during = Instructions { program, config, directory: directory.clone(), mark, ends: false };
    let after = Instructions { ends: true, ..during.clone() };
    let order =
        Order::ours(executor, VARIABLE, (&during, &after), record::state(&guard_directory(&directory)))?;
    Running::start(executor.clone(), Order { survival, ..order }).await.map(Some)
}

/// Stops the guard once its task has ended.
pub(super) async fn dismiss(guard: Option<Running>) {
    if let Some(guard) = guard {
        tokio::join!(guard.watch(), guard.stop(Signal::KILL, Duration::ZERO));
    }
}

/// Takes over the guard that an earlier driver started, so that it stays.
pub(super) fn find(task: &TaskId, directory: &Path, survival: Survival) -> Result<Option<Running>, Error> {
    if survival == Survival::Forever {
        Ok(None)
    } else {
        Running::find(task, &guard_directory(directory)).map(Some)
    }
}

fn guard_directory(directory: &Path) -> PathBuf {
    record::state(directory).join("guard")
}
