//! What runs in a seat: a manifest, and what the agent adds so that the run finds its mesh and its agent.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_drivers::{Error, Manifest, Secret, Survival, Task, TaskId};
use gossamer_oci::PluginName;

use crate::sidecar::{is_host_variable, passed_as};

/// The program that a process of the configuration runs.
#[derive(Clone, Debug)]
pub struct Workload {
    pub manifest: Manifest,
    pub revision: String,
    /// The name of the driver.
    pub driver: String,
    /// The manifest file, if a sidecar represents the program in the mesh.
    pub sidecar: Option<PathBuf>,
    /// The plugin that each run represents, if any.
    pub claim: Option<PluginClaim>,
    /// The time from SIGTERM to SIGKILL.
    pub grace: Duration,
    /// How often a plugin has to report its health, by systemd's protocol (sd_notify(3)).
    pub watchdog: Duration,
}

/// The plugin that a join token has to name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginClaim {
    pub plugin: PluginName,
    pub media_types: Vec<String>,
}

/// What is specific to one run.
#[derive(Debug)]
pub(crate) struct RunParameters<'a> {
    pub(crate) id: TaskId,
    /// Where the run keeps its state. The next run in this home finds it there.
    pub(crate) home: &'a Path,
    pub(crate) log: &'a Path,
    /// The socket on which the run reports that it is ready.
    pub(crate) notify: &'a Path,
    /// The token with which the run joins, if it has not joined before.
    pub(crate) token: Option<Secret>,
    /// The manifest's secrets. The agent also resolves them for sidecars, which see neither its environment nor its
    /// systemd credentials.
    pub(crate) credentials: BTreeMap<String, Secret>,
    pub(crate) survival: Survival,
}

// === impl PluginClaim ===

impl PluginClaim {
    /// Whether it claims exactly what a package format of its name does.
    fn is_format(&self) -> bool {
        self.media_types == [format!("application/vnd.gossamer.{}.file.v1", self.plugin)]
    }
}

// === impl Workload ===

impl Workload {
    /// Whether the program's directories may be links. Other drivers may confine it to a root that they lead out of.
    pub(crate) fn follows_links(&self) -> bool {
        let driver = if self.sidecar.is_some() { self.manifest.driver_name() } else { &self.driver };
        matches!(driver, "exec" | "container")
    }

    /// Builds the task of one run. `sidecar` is the command line of a sidecar, without its manifest.
    pub(crate) fn task(&self, parameters: RunParameters<'_>, sidecar: &[String]) -> Result<Task, Error> {
        let RunParameters { id, home, log, notify, token, credentials, survival } = parameters;
        let mut task = Task::new(&self.manifest, id, home.join("run"), &BTreeMap::new(), credentials)?;
        if let Some(manifest) = &self.sidecar {
            let (environment, credentials) = (task.environment.clone(), task.credentials.clone());
            task = sidecar_task(task, sidecar, manifest);
            if self.claim.as_ref().is_some_and(PluginClaim::is_format) {
                task.environment.extend(environment.into_iter().filter(|(name, _)| is_host_variable(name)));
                task.credentials.extend(credentials.into_iter().filter(|(name, _)| is_host_variable(name)));
            }
        }
        let text = |path: &Path| path.display().to_string();
        let told = [
            ("NOTIFY_SOCKET", text(notify)),
            ("WATCHDOG_USEC", self.watchdog.as_micros().to_string()),
            ("GOSSAMER_DATA", text(&home.join("mesh"))),
        ];
        for (name, value) in told {
            task.environment.entry(name.to_owned()).or_insert(value);
        }
        if let Some(token) = token {
            task.credentials.insert("GOSSAMER_JOIN".to_owned(), token);
        }
        task.stdout = log.to_owned();
        task.stderr = log.to_owned();
        task.survival = survival;
        Ok(task)
    }
}

/// Builds the task of the sidecar itself. The manifest's requirements apply to the program, which the sidecar starts.
fn sidecar_task(task: Task, sidecar: &[String], manifest: &Path) -> Task {
    let command = sidecar.iter().cloned().chain(["--manifest".to_owned(), manifest.display().to_string()]);
    Task {
        image: None,
        command: Some(command.collect()),
        resources: gossamer_drivers::manifest::ComputeEnvironment::default(),
        environment: BTreeMap::new(),
        timeout: None,
        privileged: false,
        devices: Vec::new(),
        user: None,
        config: serde_json::Map::new(),
        credentials: task.credentials.into_iter().map(|(name, secret)| (passed_as(&name), secret)).collect(),
        ..task
    }
}
