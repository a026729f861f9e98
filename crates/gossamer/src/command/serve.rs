//! `gossamer serve`: runs the core and the agent of one directory, each in a process of its own.

mod ready;

use std::fs::{File, TryLockError};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::select_all;
use gossamer_node::{Address, FOLLOW_PARENT, Network, signals};
use gossamer_server::Settings;
use rustix::process::{Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use super::init::first_start::{self, Prepared};
use crate::cli::{Output, Serve};
use crate::exit::{Class, Failure};
use crate::instance;

const CORES: &str = "GOSSAMER_CORES";
const LAST_LINES_MAX: Duration = Duration::from_secs(1);

struct Node {
    role: &'static str,
    child: Child,
    /// Passes on the logs that go to standard output.
    output: JoinSet<()>,
}

pub(super) async fn run(Serve { directory, init, hosts }: Serve, output: Output) -> anyhow::Result<()> {
    // As a container's first process, it would otherwise ignore a signal during the set-up.
    let stopped = signals::stop()?;
    let prepared = if init { Some(first_start::prepare(&directory, hosts).await?) } else { None };
    core_config(&directory)?;
    let _lock = if init { None } else { lock(&directory)? };
    let mut nodes = Vec::new();
    let mut result = tokio::select! {
        biased;
        () = stopped => Ok(()),
        failed = supervise(&directory, prepared, output, &mut nodes) => failed,
    };
    // Plugins need the core to finish their requests. Each node limits the time of its own stop.
    while let Some(mut node) = nodes.pop() {
        node.signal(Signal::TERM);
        result = result.and(node.ended().await);
    }
    result
}

/// Refuses a second `serve`, before that changes anything. None on a file system without locks.
pub(super) fn lock(directory: &Path) -> Result<Option<File>, Failure> {
    let Ok(file) = File::open(directory) else { return Ok(None) };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::Error(_)) => Ok(None),
        Err(TryLockError::WouldBlock) => {
            let running = format!("another `gossamer serve` runs in {}", directory.display());
            Err(Failure::new(Class::Failed, running).advise("Nothing was changed. Stop that one first."))
        }
    }
}

pub(super) fn core_config(directory: &Path) -> Result<PathBuf, Failure> {
    Some(directory.join("core.toml")).filter(|file| file.is_file()).ok_or_else(|| {
        Failure::new(Class::NotFound, format!("{} has no core.toml", directory.display()))
            .advise("Name the directory that `gossamer init` has written, or add --init.")
    })
}

/// Returns only if a node has ended.
async fn supervise(
    directory: &Path,
    prepared: Option<Prepared>,
    output: Output,
    nodes: &mut Vec<Node>,
) -> anyhow::Result<()> {
    let mut reloads = signals::reloads()?;
    let url = url(directory, prepared.as_ref());
    for role in ["core", "agent"] {
        let config = directory.join(format!("{role}.toml"));
        if !config.exists() {
            continue; // a registry for images alone has no agent
        }
        let core = if role == "agent" { moving_core(directory).await } else { None };
        let mut node = Node::start(role, &config, core, output)?;
        let mut lines = BufReader::new(node.child.stdout.take().context("it has no output")?).lines();
        let node = nodes.push_mut(node);
        let ready = lines.next_line().await?;
        println!("{}", ready.with_context(|| format!("the {role} has not started; its reason is above"))?);
        prepared.iter().try_for_each(|prepared| prepared.show_password(&url, output))?;
        node.output.spawn(async move {
            while let Ok(Some(line)) = lines.next_line().await {
                gossamer_node::log::Stream::Stdout.print(line + "\n");
            }
        });
    }
    gossamer_sdk::tell_ready();
    let mut announcing = JoinSet::new();
    announcing.spawn(ready::announce(directory.to_owned(), url, output));
    loop {
        let ends = async { select_all(nodes.iter_mut().map(|node| Box::pin(node.wait()))).await.0 };
        tokio::select! {
            ended = ends => {
                let (role, status) = ended?;
                let left = if role == "agent" { "; plugins that it has left running go on until `serve` takes them over again" } else { "" };
                bail!("the {role} has ended ({status}), so the rest was stopped{left}");
            }
            _ = reloads.recv() => nodes.iter().for_each(|node| node.signal(Signal::HUP)),
        }
    }
}

/// Empty for a file with a mistake, which the core is about to name.
fn url(directory: &Path, prepared: Option<&Prepared>) -> String {
    let Ok(config) = Settings::read(&directory.join("core.toml")) else {
        return String::new();
    };
    let scheme = if config.has_tls() { "https" } else { "http" };
    let host = prepared.and_then(|prepared| prepared.host.as_ref());
    match host.and_then(|host| Address::with_default_port(host, config.listen().port()).ok()) {
        Some(address) => format!("{scheme}://{address}"),
        None if config.listen().ip().is_unspecified() => {
            format!("{scheme}://localhost:{}", config.listen().port())
        }
        None => format!("{scheme}://{}", config.listen()),
    }
}

/// Where the core is now, if it has the machine's address and no name. The agent and its plugins remember only where it
/// was, and each new container may get another address.
async fn moving_core(directory: &Path) -> Option<SocketAddr> {
    let listen = Settings::read(&directory.join("core.toml")).ok()?.unnamed_cluster_listen()?;
    let network = Network { is_core: true, bind: Some(listen), ..Network::default() };
    let ip = network.locate(Duration::ZERO).await.ok()?.ip;
    Some(SocketAddr::new(ip, listen.port())).filter(|address| address.port() != 0)
}

impl Node {
    fn start(
        role: &'static str,
        config: &Path,
        core: Option<SocketAddr>,
        output: Output,
    ) -> anyhow::Result<Self> {
        let mut command =
            Command::new(std::env::current_exe().context("cannot find this program's own file")?);
        command
            .args([role, "--output", if output == Output::Json { "json" } else { "text" }, "--config"])
            .arg(config);
        command.env(FOLLOW_PARENT, std::process::id().to_string()).env_remove("NOTIFY_SOCKET");
        command
            .envs(core.filter(|_| std::env::var_os(CORES).is_none()).map(|core| (CORES, core.to_string())));
        // In a group of its own, so that Ctrl-C reaches only this process.
        command.process_group(0).stdin(Stdio::null()).stdout(Stdio::piped());
        Ok(Self {
            role,
            output: JoinSet::new(),
            child: command.spawn().with_context(|| format!("cannot start the {role}"))?,
        })
    }

    fn signal(&self, signal: Signal) {
        if let Some(pid) = instance::pid(&self.child) {
            let _ended = kill_process(pid, signal);
        }
    }

    async fn wait(&mut self) -> std::io::Result<(&'static str, ExitStatus)> {
        Ok((self.role, self.child.wait().await?))
    }

    async fn ended(&mut self) -> anyhow::Result<()> {
        let (role, status) = self.wait().await?;
        drop(tokio::time::timeout(LAST_LINES_MAX, self.output.join_next()).await);
        ensure!(status.success(), "the {role} did not stop in order ({status})");
        Ok(())
    }
}
