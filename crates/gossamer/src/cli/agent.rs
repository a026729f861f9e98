//! What can be typed after `gossamer agent` and `gossamer sidecar`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub(crate) struct Agent {
    /// Configuration file (TOML); `config/agent.toml` documents every key.
    #[arg(long, global = true, env = "GOSSAMER_AGENT_CONFIG", default_value = "/etc/gossamer/agent.toml")]
    pub config: PathBuf,
    /// Control the agent that runs with this configuration. Without a command, run the agent.
    #[command(subcommand)]
    pub command: Option<AgentCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AgentCommand {
    /// List the processes and their state.
    Status {
        /// Only this process.
        name: Option<String>,
    },
    /// Start a process that was stopped, or that failed too often.
    Start(Which),
    /// Drain and stop a process. It stays stopped until `start`.
    Stop(Which),
    /// Replace a process by a fresh one, which takes over when it is ready.
    Restart(Which),
    /// Reload the configuration and its manifests, and replace the processes that changed, without downtime.
    Upgrade {
        /// Only print what would be done.
        #[arg(long)]
        dry_run: bool,
        /// Stop waiting when no process has become ready for this long. The agent goes on with the upgrade.
        #[arg(long, default_value_t = 900, value_name = "SECONDS")]
        timeout_seconds: u32,
    },
    /// Print the log of a process.
    Logs(AgentLogs),
    /// Run a command beside a process, in its environment; interactive on a terminal.
    Exec(AgentExec),
    /// Stop the agent but leave its processes running for the next agent to take over.
    Detach,
}

#[derive(Debug, Args)]
pub(crate) struct Which {
    /// A process, or one instance of it: `notes.2`.
    pub name: String,
}

#[derive(Debug, Args)]
pub(crate) struct AgentLogs {
    /// A process, or one instance of it: `notes.2`.
    pub name: String,
    /// Follow the log as it grows.
    #[arg(short, long)]
    pub follow: bool,
    /// Start at this byte offset.
    #[arg(long, conflicts_with = "tail")]
    pub from: Option<u64>,
    /// Start this many bytes before the end.
    #[arg(long)]
    pub tail: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct AgentExec {
    /// A process, or one instance of it: `notes.2`.
    pub name: String,
    /// The command, with its arguments.
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    pub command: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Sidecar {
    /// Manifest (JSON or YAML) of the program to run; its `mesh` section describes the plugin.
    #[arg(long)]
    pub manifest: PathBuf,
    /// Do not start the program: it runs already and listens here, such as `127.0.0.1:8080` or `unix:/run/notes.sock`.
    #[arg(long)]
    pub address: Option<String>,
    /// File that holds the join token. A token never goes on the command line.
    #[arg(long, env = "GOSSAMER_JOIN_FILE")]
    pub join_file: Option<PathBuf>,
    /// Directory of the node's key, certificate and inbox.
    #[arg(long, env = "GOSSAMER_DATA")]
    pub data: Option<PathBuf>,
    /// File with additional drivers and the sources of secrets; `config/drivers.toml` documents every key.
    #[arg(long)]
    pub drivers: Option<PathBuf>,
    /// Exit when the program exits, for a supervisor that restarts both: with 0 if it succeeded, with 1 if it failed, and
    /// with 78 if restarting it is pointless.
    #[arg(long)]
    pub once: bool,
}
