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
//! says goodbye as soon as it no longer is. Each time is another life of the same node, with the same inbox.

mod address;
mod client;
mod endpoint;
mod format;
mod health;
mod mesh_config;
mod monitor;
mod output;
mod proxy;
mod running;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Either, LocalBoxFuture, select};
use gossamer_drivers::{Driver, Manifest, Secrets};
use gossamer_events::envelope::Envelope;
use gossamer_sdk::{Context, Ending, Inbox, Options, PluginError, RunError, run_declared, tell_status};
use tracing::warn;

use crate::program::{InvalidProgram, Program};
use crate::restarts::{GivenUp, RETRY_POLICY, RunOutcome, Stop, now, run_with_restarts};
use crate::supervision::{End, EndKind, RetryPolicy, RunId};
pub use address::{Address, InvalidAddress};
use endpoint::Endpoint;
use format::FormatPlugin;
pub(crate) use format::{FormatConfig, is_host_variable};
use gossamer_node::Health;
pub(crate) use health::Probes;
pub use mesh_config::{EventsAt, InvalidMeshConfig, MeshConfig, MeshDocument, default_policy};
use monitor::Monitor;
use proxy::PluginProxy;
pub(crate) use running::passed_as;
use running::{Launch, Running};

/// A manifest whose program is to be a plugin.
#[derive(Clone, Debug)]
pub struct Sidecar {
    pub manifest: Manifest,
    pub mesh_config: MeshConfig,
    /// The program is already running, and something else looks after it.
    is_attached: bool,
    probes: Probes,
    format: Option<FormatConfig>,
    /// The sidecar exits with the program, because something else restarts both.
    pub is_supervised: bool,
}

/// The exit code of a sidecar whose program should not be started again. (`EX_CONFIG` of sysexits.h)
pub const EXIT_NO_RESTART: u8 = 78;

/// Maximum length of the program's name in its task IDs, whose length is limited.
const NAME_MAX: usize = 96;

/// How long a start may continue after the sidecar was told to stop.
const START_GRACE: Duration = Duration::from_secs(1);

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

/// What all runs of the program share, and the number of this one.
struct Attempt<'a> {
    options: &'a Options,
    tools: &'a Tools,
    endpoint: &'a Endpoint,
    health: &'a Health,
    /// Random, to make task IDs unique on this machine: containers and control groups are named after them.
    mark: u32,
    run: RunId,
}

// === impl Sidecar ===

impl Sidecar {
    /// Reads the manifest at `path`. With an `address`, the program already runs there; otherwise the manifest's
    /// command is run.
    pub fn read(path: &Path, address: Option<Address>) -> Result<Self, SidecarError> {
        let Program { manifest, mesh_config, probes, format, .. } = Program::read(path)?;
        let mesh_config = mesh_config.ok_or_else(|| SidecarError::NoMeshSection(path.to_owned()))?;
        let is_attached = address.is_some();
        let mesh_config = MeshConfig { address: address.or(mesh_config.address.clone()), ..mesh_config };
        Ok(Self { manifest, mesh_config, is_attached, probes, format, is_supervised: false })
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
        let options = Options { data: Some(data), ..options };
        let (name, mark) = (this.manifest.name.to_string(), rand::random());
        let unbound = |address, error| RunError::Listen(address, error);
        let endpoint = Endpoint::open(this.mesh_config.declaration.media_types.first().cloned()).await;
        let endpoint = endpoint.map_err(|error| unbound(([127, 0, 0, 1], 0).into(), error))?;
        // Open between the runs, too: while the program starts or is down, the sidecar is alive and not ready.
        let health = Health::hold(options.health).await.map_err(RunError::Runtime)?;
        run_with_restarts(&name, this.retry_policy(), stop.clone(), async |run| {
            let outcome = this
                .run_once(
                    &Attempt {
                        options: &options,
                        tools: &tools,
                        endpoint: &endpoint,
                        health: &health,
                        mark,
                        run,
                    },
                    stop.clone(),
                )
                .await?;
            match outcome {
                RunOutcome::Ended { end, .. } if this.is_supervised => {
                    tell_status(&format!("the program {}", end.reason));
                    Err(SidecarError::Ended(end))
                }
                RunOutcome::Ended { .. } | RunOutcome::Stopped => Ok(outcome),
            }
        })
        .await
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

    /// Runs the program once, in the only valid order.
    async fn run_once(&self, attempt: &Attempt<'_>, stop: Stop) -> Result<RunOutcome, SidecarError> {
        // 1. Start the program, and wait until it is healthy.
        attempt.health.not_serving("waits for the program to be healthy");
        let started =
            Running::start(self.launch(attempt), &self.mesh_config, self.probes, &*attempt.tools.driver);
        // A driver that is interrupted while it creates something may leave it behind.
        let given_up = async { stop.clone().then(|_| tokio::time::sleep(START_GRACE)).await };
        let program = match select(std::pin::pin!(started), std::pin::pin!(given_up)).await {
            Either::Left((Ok(program), _)) => program,
            Either::Left((Err(error), _)) => return Ok(RunOutcome::Ended { end: error.into(), ready: None }),
            Either::Right(_) => return Ok(RunOutcome::Stopped),
        };
        let well = program.until_well(self.mesh_config.ready_max);
        let outcome = match select(std::pin::pin!(well), stop.clone()).await {
            Either::Left((Ok(()), _)) => self.run_plugin(&program, attempt, stop).await,
            Either::Left((Err(error), _)) => Ok(RunOutcome::Ended { end: error.into(), ready: None }),
            Either::Right(_) => Ok(RunOutcome::Stopped),
        };
        // 3. Stop the program, which gets no more requests.
        program.stop().await;
        outcome
    }

    /// 2. Runs the plugin for as long as the program is healthy.
    async fn run_plugin(
        &self,
        program: &Running<'_>,
        attempt: &Attempt<'_>,
        stop: Stop,
    ) -> Result<RunOutcome, SidecarError> {
        let ready = now();
        let mut outcome = RunOutcome::Stopped;
        let ending = async {
            match select(std::pin::pin!(program.over()), stop).await {
                Either::Left((end, _)) => {
                    outcome = RunOutcome::Ended { end, ready: Some(ready) };
                    Ending::AtOnce
                }
                Either::Right(_) => Ending::Drained,
            }
        };
        let (monitor, inbox) = (Arc::clone(&program.monitor), OnceLock::new());
        let (declaration, options) = (&self.mesh_config.declaration, attempt.options.clone());
        if let Some(format) = &self.format {
            let make = |context| FormatPlugin::start(format, declaration, monitor, context);
            run_declared(declaration.clone(), options, make, ending).await?;
        } else {
            let make = async |context: Context| {
                inbox.get_or_init(|| context.inbox.clone());
                plugin_proxy((monitor, attempt.endpoint.clone()), &self.mesh_config, &context)
            };
            run_declared(declaration.clone(), options, make, ending).await?;
        }
        attempt.endpoint.connect(None);
        // It counts against the event. An agent learns that from the next run.
        if let RunOutcome::Ended { end, .. } = &mut outcome
            && end.kind != EndKind::ForGood
            && !self.is_supervised
            && inbox.get().is_some_and(Inbox::has_crashed)
        {
            end.kind = EndKind::NotYet;
        }
        Ok(outcome)
    }

    fn launch<'a>(&'a self, attempt: &Attempt<'a>) -> Option<Launch<'a>> {
        let name = self.manifest.name.to_string();
        let id = format!("{name:.NAME_MAX$}.{:08x}.{}", attempt.mark, attempt.run).parse().ok()?;
        let directory = attempt.options.data.clone()?.join("program");
        (!self.is_attached).then_some(Launch {
            manifest: &self.manifest,
            secrets: &attempt.tools.secrets,
            id,
            directory,
            registry: self.format.is_none().then(|| attempt.endpoint.url()),
        })
    }
}

fn plugin_proxy(
    (monitor, endpoint): (Arc<Monitor>, Endpoint),
    mesh_config: &MeshConfig,
    context: &Context,
) -> Result<PluginProxy, PluginError> {
    let mesh = context.mesh.to_string();
    let events = mesh_config.events.clone().map(|at| {
        let envelope = Envelope { mesh, mode: at.mode, manifest_bytes_max: at.manifest_bytes_max };
        (at, envelope)
    });
    endpoint.connect(Some(context.registry.clone()));
    Ok(PluginProxy { endpoint, monitor, inbox: context.inbox.clone(), events })
}
