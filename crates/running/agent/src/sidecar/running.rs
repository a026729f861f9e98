//! The program beside the sidecar: started by a driver or found at its address, and watched.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gossamer_drivers::manifest::Credential;
use gossamer_drivers::{Driver, Error, Exit, Manifest, Secret, Secrets, Signal, Task, TaskId};
use gossamer_node::log::Stream;
use gossamer_sdk::Chain;
use tokio::time::{sleep, timeout};

use super::address::Address;
use super::health::{Probed, Probes};
use super::mesh_config::MeshConfig;
use super::monitor::{EXITING_MAX, Monitor};
use super::output::Output;
use super::way::{PortRule, Way};
use crate::places;
use crate::supervision::{End, EndKind};

/// How often the health of a starting program is checked.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The time from SIGTERM to SIGKILL. The program has answered its requests by then.
const GRACE: Duration = Duration::from_secs(10);

/// What an agent tells a sidecar for its program.
const PASSED_ON: [&str; 2] = ["HOME", "TMPDIR"];

/// A program that is or was healthy.
pub(super) struct Running<'a> {
    driver: &'a dyn Driver,
    /// `None` for a program that something else looks after.
    task: Option<(TaskId, Output)>,
    pub(super) monitor: Arc<Monitor>,
    way: Way,
}

/// How a program that was healthy has ended.
pub(super) struct Over {
    pub(super) end: End,
    /// Whether it has exited or closed its port, and has not merely failed its probes.
    pub(super) is_crash: bool,
}

/// What to start, and where its state is kept.
pub(super) struct Launch<'a> {
    pub(super) manifest: &'a Manifest,
    pub(super) secrets: &'a Secrets,
    pub(super) id: TaskId,
    pub(super) directory: PathBuf,
    /// The URL of the registry endpoint. A format, which has no state, gets none.
    pub(super) registry: Option<&'a str>,
}

/// Why a program is not healthy.
#[derive(Debug, thiserror::Error)]
pub(super) enum RunningError {
    #[error("cannot be started: {}", Chain(.0))]
    Start(#[from] Error),
    #[error("cannot be given an address to listen on: {0}")]
    Address(#[from] io::Error),
    #[error("{0}")]
    Exited(Exit),
    #[error("was not healthy within {} s: {reason}", after.as_secs())]
    NeverWell { after: Duration, reason: String },
    #[error("{error}. It got SOCKET in place of PORT, because {reason}")]
    WithoutPort { error: Box<Self>, reason: String },
}

// === impl Running ===

impl<'a> Running<'a> {
    /// Starts the program, if there is one to start. It may not be healthy yet.
    pub(super) async fn start(
        launch: Option<Launch<'_>>,
        mesh_config: &MeshConfig,
        probes: Probes,
        driver: &'a dyn Driver,
    ) -> Result<Self, RunningError> {
        let address = match &mesh_config.address {
            Some(address) => address.clone(),
            None => Address::free()?,
        };
        let mut way = Way::to(address)?;
        let task = match launch {
            Some(launch) => Some(launch.by(driver, &mut way, mesh_config.address.is_none()).await?),
            None => None,
        };
        let monitor = Arc::new(Monitor::new(way.connector.clone(), mesh_config.health.clone(), probes));
        Ok(Self { driver, task, monitor, way })
    }

    /// Waits up to `patience` until the program is healthy.
    pub(super) async fn until_well(&self, patience: Duration) -> Result<(), RunningError> {
        self.wait_until_well(patience).await.map_err(|error| match self.way.why_no_port.clone() {
            Some(reason) => RunningError::WithoutPort { error: Box::new(error), reason },
            None => error,
        })
    }

    async fn wait_until_well(&self, patience: Duration) -> Result<(), RunningError> {
        let mut last = "it does not listen".to_owned();
        let well = async {
            loop {
                match self.monitor.probe().await {
                    Probed::Well => return,
                    Probed::Refused(reason) | Probed::Unanswered(reason) => last = reason,
                }
                sleep(LOOK_EVERY).await;
            }
        };
        tokio::select! {
            well = timeout(patience, well) => well.map_err(|_| patience),
            exit = self.exited() => return Err(RunningError::Exited(exit)),
        }
        .map_err(|after| RunningError::NeverWell { after, reason: last })
    }

    /// Waits until the program has exited or no longer responds.
    pub(super) async fn over(&self) -> Over {
        let unresponsive =
            |reason: &str| End { reason: format!("does not respond: {reason}"), kind: EndKind::Failed };
        tokio::select! {
            exit = self.exited() => Over { end: exit.into(), is_crash: true },
            () = self.closed() => Over { end: unresponsive("it has closed its port during a call or an event"), is_crash: true },
            reason = self.monitor.until_unwell() => Over { end: unresponsive(&reason), is_crash: false },
        }
    }

    async fn closed(&self) {
        self.monitor.until_closed().await;
        // The exit code says more, if the sidecar has started the program.
        if self.task.is_some() {
            sleep(EXITING_MAX).await;
        }
    }

    async fn exited(&self) -> Exit {
        if let Some((task, _)) = &self.task
            && let Ok(exit) = self.driver.wait(task).await
        {
            return exit;
        }
        std::future::pending().await
    }

    /// Stops a program that has hung. Its output is repeated, since the version that still serves shares its log.
    pub(super) async fn stop_hung(self) {
        let tail = self.task.as_ref().map(|(_, output)| output.tail()).unwrap_or_default();
        self.stop().await;
        if !tail.is_empty() {
            let tail = String::from_utf8_lossy(&tail);
            let repeated =
                format!("The program that did not get healthy has last printed:\n{}\n", tail.trim_end());
            drop(tokio::task::spawn_blocking(move || Stream::Stderr.print(repeated.into_bytes())).await);
        }
    }

    pub(super) async fn stop(self) {
        let Some((task, output)) = self.task else { return };
        // If the task has already ended, there is nothing to stop.
        let _ = self.driver.stop(&task, Signal::TERM, GRACE).await;
        let _ = self.driver.destroy(&task, true).await;
        output.end().await;
    }
}

// === impl Launch ===

impl Launch<'_> {
    /// `is_any_address` says that the manifest names none.
    async fn by(
        self,
        driver: &dyn Driver,
        way: &mut Way,
        is_any_address: bool,
    ) -> Result<(TaskId, Output), RunningError> {
        let Self { manifest, secrets, id, directory, registry } = self;
        let mut credentials = match passed(&manifest.credentials, |name| std::env::var(name).ok()) {
            Some(credentials) => credentials,
            None => secrets.resolve(&manifest.credentials).await?,
        };
        if let Some(registry) = registry {
            credentials.insert(super::endpoint::VARIABLE.to_owned(), Secret::new(registry.to_owned()));
        }
        places::passable_again(&directory)?;
        let socket = is_any_address.then(|| directory.join("program.sock"));
        let output = Output::open()?;
        let mut task = Task::new(manifest, id, directory, &BTreeMap::new(), credentials)?;
        let rule = PortRule::from_environment();
        if rule == PortRule::Private {
            for name in PASSED_ON {
                if let Ok(value) = std::env::var(name) {
                    task.environment.entry(name.to_owned()).or_insert(value);
                }
            }
        }
        (task.stdout, task.stderr) = output.paths();
        Ok((way.start(driver, task, rule, socket).await?.task, output))
    }
}

/// The environment variable in which an agent passes one of the program's secrets to its sidecar.
pub(crate) fn passed_as(name: &str) -> String {
    format!("GOSSAMER_CREDENTIAL_{name}")
}

/// Returns the secrets, if the process that started this sidecar has passed all of them.
fn passed(
    credentials: &[Credential],
    variable: impl Fn(&str) -> Option<String>,
) -> Option<BTreeMap<String, Secret>> {
    let secret = |Credential { name, .. }: &Credential| {
        let name = name.to_string();
        variable(&passed_as(&name)).map(|value| (name, Secret::new(value)))
    };
    credentials.iter().map(secret).collect()
}

impl From<RunningError> for End {
    fn from(error: RunningError) -> Self {
        let kind = match &error {
            RunningError::Exited(exit) => return (*exit).into(),
            RunningError::Start(Error::Refused { .. }) => EndKind::ForGood,
            RunningError::Start(_)
            | RunningError::Address(_)
            | RunningError::NeverWell { .. }
            | RunningError::WithoutPort { .. } => EndKind::Failed,
        };
        Self { reason: error.to_string(), kind }
    }
}
