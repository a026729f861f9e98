//! Makes a program in any language a plugin: mesh on one side, plain HTTP to the program on the other.
//!
//! ```text
//! core ──HTTP/2, mutual TLS──► sidecar ──HTTP/1.1, loopback or unix socket──► program
//! core ──event──► inbox on disk ──CloudEvent, in order──► program: 2xx acknowledges
//! core ◄──HTTP/2, mutual TLS── sidecar ◄──registry endpoint on loopback── program
//! ```
//!
//! For a package format the sidecar answers requests and events itself, and calls the program's functions (`format`).
//!
//! The plugin is visible in the mesh only while the program is healthy: the sidecar joins when it becomes healthy, and
//! says goodbye as soon as it no longer is. Each time is another life of the same node, with the same inbox. The
//! exception is a program that a call has crashed: the plugin stays for a few seconds, and calls wait for the restart
//! (`keeper`, `gate`).

mod address;
mod client;
mod crashes;
mod endpoint;
mod format;
mod gate;
mod health;
mod keeper;
mod mesh_config;
mod monitor;
mod output;
mod proxy;
mod refusal;
mod running;
mod source;
mod way;
mod works;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::FutureExt as _;
use futures::future::{BoxFuture, LocalBoxFuture};
use gossamer_drivers::{Driver, Manifest, Secrets};
use gossamer_sdk::{Options, RunError};
use tracing::warn;

use crate::program::{InvalidProgram, Program};
use crate::restarts::{GivenUp, RETRY_POLICY, RunOutcome, Stop, run_with_restarts};
use crate::supervision::{End, EndKind, Restart, RetryPolicy};
pub use address::{Address, InvalidAddress};
use endpoint::Endpoint;
pub(crate) use format::{FormatConfig, is_host_variable};
use gate::Gate;
use gossamer_node::{Health, Notifier};
pub(crate) use health::Probes;
use keeper::Keeper;
pub use mesh_config::{EventsAt, InvalidMeshConfig, MeshConfig, MeshDocument, default_policy};
pub(crate) use running::passed_as;
pub(crate) use way::PortRule;

/// A manifest whose program is to be a plugin.
#[derive(Clone, Debug)]
pub struct Sidecar {
    pub manifest: Manifest,
    pub mesh_config: MeshConfig,
    /// The program is already running, and something else looks after it.
    is_attached: bool,
    probes: Probes,
    events_concurrency: Option<usize>,
    format: Option<FormatConfig>,
    /// The sidecar exits with the program, because something else restarts both.
    pub is_supervised: bool,
}

/// The exit code of a sidecar whose program should not be started again. (`EX_CONFIG` of sysexits.h)
pub const EXIT_NO_RESTART: u8 = 78;

/// Variable `GOSSAMER_SIDECAR_RESTART`: With `always` or `on_failure`, a sidecar with `--once` does not exit if a
/// request or an event has crashed its program, but restarts the program. An agent sets it to the process's `restart`.
const RESTART_VARIABLE: &str = "GOSSAMER_SIDECAR_RESTART";

/// Why the plugin did not start, or why it ended.
#[derive(Debug, thiserror::Error)]
pub enum SidecarError {
    #[error(transparent)]
    Program(#[from] InvalidProgram),
    #[error("{} does not describe the plugin under `mesh`; give at least its version", .0.display())]
    NoMeshSection(PathBuf),
    #[error(transparent)]
    GivenUp(#[from] GivenUp),
    #[error("the program {}", .0.reason)]
    Ended(End),
    #[error(transparent)]
    Run(#[from] RunError),
}

/// What the program is run with.
pub struct Tools {
    pub driver: Arc<dyn Driver>,
    /// The source of the secrets that the manifest names.
    pub secrets: Secrets,
}

// === impl Sidecar ===

impl Sidecar {
    /// Reads the manifest at `path`. With an `address`, the program already runs there; otherwise the manifest's
    /// command is run.
    pub fn read(path: &Path, address: Option<Address>) -> Result<Self, SidecarError> {
        let Program { manifest, mesh_config, probes, events_concurrency, format, .. } = Program::read(path)?;
        let mesh_config = mesh_config.ok_or_else(|| SidecarError::NoMeshSection(path.to_owned()))?;
        let is_attached = address.is_some();
        let mesh_config = MeshConfig { address: address.or(mesh_config.address.clone()), ..mesh_config };
        Ok(Self {
            manifest,
            mesh_config,
            is_attached,
            probes,
            events_concurrency,
            format,
            is_supervised: false,
        })
    }

    /// Runs the program and represents it in the mesh, until `stop` is ready or the program is given up.
    pub async fn run(
        self,
        options: Options,
        tools: Tools,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), SidecarError> {
        self.run_boxed(options, tools, stop.boxed()).await
    }

    /// The compiler cannot prove that the async closure of the restarts is `Send`.
    fn run_boxed(
        self,
        options: Options,
        tools: Tools,
        stop: BoxFuture<'static, ()>,
    ) -> LocalBoxFuture<'static, Result<(), SidecarError>> {
        Box::pin(self.keep_running(options, tools, stop.shared()))
    }

    async fn keep_running(self, options: Options, tools: Tools, stop: Stop) -> Result<(), SidecarError> {
        self.warn_of_host_variables();
        let data = options.data.clone();
        let data = data.unwrap_or_else(|| format!("gossamer-{}", self.mesh_config.declaration.name).into());
        let data = std::path::absolute(&data).unwrap_or(data);
        let mesh_config = MeshConfig {
            address: self.mesh_config.address.clone().map(|address| address.within(&data)),
            ..self.mesh_config.clone()
        };
        let this = Self { mesh_config, ..self };
        let options = options.with(None, Some(data));
        let unbound = |address, error| RunError::Listen(address, error);
        let endpoint = Endpoint::open(this.mesh_config.declaration.media_types.first().cloned()).await;
        let endpoint = endpoint.map_err(|error| unbound(([127, 0, 0, 1], 0).into(), error))?;
        // Open between the runs, too: while the program starts or is down, the sidecar is alive and not ready.
        let health = Health::hold(options.health).await.map_err(RunError::Runtime)?;
        let name = this.manifest.name.to_string();
        let retry_policy = this.retry_policy();
        let is_supervised = this.is_supervised;
        let keeper = Keeper {
            sidecar: this,
            options,
            tools,
            endpoint,
            health,
            gate: Arc::new(Gate::new()),
            restart: if is_supervised { supervisors_restart() } else { Restart::Always },
            supervisor: if is_supervised { Notifier::from_environment() } else { Notifier::default() },
            mark: rand::random(),
            starts: AtomicU64::new(0),
        };
        let running = run_with_restarts(&name, retry_policy, stop.clone(), async |_| {
            let outcome = keeper.run_once(&stop).await.map_err(SidecarError::Run)?;
            match outcome {
                // The supervisor counts the program's own failures.
                RunOutcome::Ended { end, .. } if is_supervised && end.kind != EndKind::NotYet => {
                    keeper.tell_down(&end);
                    Err(SidecarError::Ended(end))
                }
                RunOutcome::Ended { .. } | RunOutcome::Stopped => Ok(outcome),
            }
        });
        tokio::select! {
            ended = running => ended,
            // This never ends. Between two lives of the plugin, nothing else tells the supervisor that the sidecar works.
            () = keeper.supervisor.feed_watchdog() => Ok(()),
        }
    }

    /// Only an agent gives a format's sidecar the host's settings from the manifest.
    fn warn_of_host_variables(&self) {
        let plain = self.manifest.environment.iter().map(|variable| variable.name.to_string());
        for variable in plain.chain(self.manifest.credentials.iter().map(|secret| secret.name.to_string())) {
            if self.format.is_some() && is_host_variable(&variable) && std::env::var_os(&variable).is_none() {
                warn!(variable, "Only the program gets this from the manifest; set it for the sidecar");
            }
        }
    }

    fn retry_policy(&self) -> RetryPolicy {
        // A program that is looked after by something else comes back without our help.
        let failures_max = if self.is_attached { u32::MAX } else { RETRY_POLICY.failures_max };
        // `n` retries are `n + 1` runs.
        let runs = self.manifest.retry_attempts.saturating_add(1);
        RetryPolicy { failures_max: failures_max.max(runs), ..RETRY_POLICY }
    }
}

/// The variable, with its value, by which a sidecar with `--once` learns when its supervisor would restart the program.
pub(crate) fn restart_variable(restart: Restart) -> (String, String) {
    let value = match restart {
        Restart::Always => "always",
        Restart::OnFailure => "on_failure",
        Restart::Never => "never",
    };
    (RESTART_VARIABLE.to_owned(), value.to_owned())
}

fn supervisors_restart() -> Restart {
    match std::env::var(RESTART_VARIABLE).as_deref() {
        Ok("always") => Restart::Always,
        Ok("on_failure") => Restart::OnFailure,
        Ok(_) | Err(_) => Restart::Never,
    }
}
