//! The executor is the parent process of a task. It records how the task ends, even while the process that started the
//! task is away. Task and executor live and die together.
//!
//! ```text
//! agent ──order on stdin──► executor ──fork, exec──► task
//!       ◄──record on stdout──   │ waits; timeout; survival; sweeps up what the task left
//!       ── pidfd ──────────►    ▼
//!                        <directory>/driver/{task,exit}.json
//! ```

mod end_watch;
pub(crate) mod files;
pub(crate) mod groups;
pub(crate) mod main_loop;
pub(crate) mod mounts;
pub(crate) mod record;
mod running;
mod tasks;
pub(crate) mod usage;
pub(crate) mod user;

use std::ffi::OsString;
use std::path::PathBuf;

pub(crate) use end_watch::EndWatch;
pub(crate) use running::Running;
pub(crate) use tasks::Tasks;

/// How a driver starts executors.
#[derive(Clone, Debug)]
pub struct Config {
    /// A program that calls [`executor_main`](crate::exec::executor_main) when run with `arguments`: normally the
    /// current program.
    pub executor: PathBuf,
    pub arguments: Vec<OsString>,
}
