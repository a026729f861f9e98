//! A plugin process that this program starts together with a core.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::program::Program;

/// One plugin process to run.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    pub program: Program,
    /// Directory of the node's key, certificate and state.
    pub data: PathBuf,
    /// Where its output goes.
    pub log: PathBuf,
    /// The one-time token for its first start; passed in the environment, never in argv.
    pub token: Option<String>,
    /// Where its core is, if it has no token that says so.
    pub core: Option<std::net::SocketAddr>,
    /// Variables that it gets unless the user has set them.
    pub defaults: &'static [(&'static str, &'static str)],
}

// === impl Instance ===

impl Instance {
    pub(crate) fn spawn(&self) -> anyhow::Result<Child> {
        let Self { program, data, log, token, core, defaults } = self;
        let mut command: Command = program.command();
        command.env(gossamer_sdk::FOLLOW_PARENT, std::process::id().to_string());
        command
            .env("GOSSAMER_DATA", data)
            .env("GOSSAMER_LISTEN", "127.0.0.1:0")
            .env("GOSSAMER_BIND", "127.0.0.1:0");
        command.envs(defaults.iter().copied().filter(|(name, _)| std::env::var_os(name).is_none()));
        command.envs(core.map(|core| ("GOSSAMER_CORES", core.to_string())));
        match token {
            Some(token) => command.env("GOSSAMER_JOIN", token),
            None => command.env_remove("GOSSAMER_JOIN"),
        };
        // A separate process group: Ctrl-C reaches only this process, which then stops the plugins in order.
        command.process_group(0).stdin(Stdio::null()).stdout(open_log(log)?).stderr(open_log(log)?);
        command
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start the plugin {}", program.plugin))
    }
}

/// Asks a process to stop and waits until it exits. If it takes longer than `patience`, kills it and returns `None`.
pub(crate) async fn stop(child: &mut Child, patience: Duration) -> Option<ExitStatus> {
    if let Some(pid) = pid(child) {
        // It may have exited at this very moment.
        let _ended = kill_process(pid, Signal::TERM);
    }
    match timeout(patience, child.wait()).await {
        Ok(ended) => ended.ok(),
        Err(_) => {
            kill(child).await;
            None
        }
    }
}

/// Kills a process and everything that it has started, as it may be a shell that runs the plugin.
pub(crate) async fn kill(child: &mut Child) {
    if let Some(group) = pid(child) {
        let _ended = kill_process_group(group, Signal::KILL);
    }
    drop(child.wait().await);
}

pub(crate) fn pid(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}

fn open_log(path: &Path) -> anyhow::Result<File> {
    let log = File::options().create(true).append(true).open(path);
    log.with_context(|| format!("cannot open the log {}", path.display()))
}
