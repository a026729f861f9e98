//! The agent's configuration: `agent.toml`, and the manifests that it names.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossamer_oci::{Digest, PluginName};
use serde::Deserialize;
use toml::de::{DeTable, DeValue, Deserializer};

use crate::confinement::Keys;
use crate::installed;
use crate::program::{InvalidProgram, Program};
use crate::sidecar::MeshConfig;
use crate::supervision::{Replacing, Restart, RetryPolicy, SeatName, Wanted};
use crate::workload::{PluginClaim, Workload};

mod origin;
mod revision;

use origin::Origins;
pub(crate) use origin::{Loaded, Origin, Source};

/// The configuration of an agent; `config/agent.toml` documents every key.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The directory for everything that must survive a restart: keys, logs and the state of the processes. Example:
    /// `"/var/lib/gossamer-agent"`.
    pub data: PathBuf,
    /// The socket on which the agent takes commands. Only the agent's own user can connect. Without this key, it is
    /// `agent.sock` in `data`. Example: `"/run/gossamer/agent.sock"`.
    pub control: Option<PathBuf>,
    /// Serves the health and resource use of each process to Prometheus on this address. Anyone who can connect can
    /// read them. Example: `"127.0.0.1:9476"`.
    #[serde(default, deserialize_with = "resolved")]
    pub metrics_listen: Option<SocketAddr>,
    /// A file with the agent's join token, which is needed once. A new token in the file is used without a restart.
    /// Without a token or a workload identity, the agent does not join the mesh, and each of its plugins needs a token
    /// of its own. Example: `"/etc/gossamer/agent.token"`.
    pub join_file: Option<PathBuf>,
    /// A file like `config/drivers.toml`, with drivers besides `exec` and with the sources of the secrets that
    /// manifests name. Example: `"drivers.toml"`.
    pub drivers: Option<PathBuf>,
    /// The directory into which `gossamer plugin install` puts plugins. A process with the key `installed` is found
    /// there. Example: `"/var/lib/gossamer/plugins"`.
    pub plugins: Option<PathBuf>,
    /// How long the processes keep running after the agent was killed or has detached. The next agent takes them over.
    /// If no agent starts in time, they are stopped.
    #[serde(default = "survive_seconds")]
    pub survive_seconds: u64,
    /// How much of each process's log is kept on disk.
    #[serde(default = "log_bytes_max")]
    pub log_bytes_max: u64,
    /// With `false`, processes can read and change all that the agent's user can, and other users can reach their ports.
    #[serde(default = "confine")]
    pub confine: bool,
    #[serde(default, rename = "process")]
    pub processes: Vec<Process>,
}

/// One process, which may have several instances.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Process {
    /// The name of the process: 1 to 64 letters, digits, hyphens and underscores. Example: `"notes"`.
    pub name: String,
    /// The manifest that says what to run. For an `installed` plugin, the path leads from the plugin's files, and the
    /// agent looks for `manifest.json` and then `plugin.json` without it. Example: `"notes.json"`.
    #[serde(default)]
    pub manifest: PathBuf,
    /// Runs the plugin of this name that `gossamer plugin install` has installed. Example: `"bq"`.
    pub installed: Option<PluginName>,
    /// How many instances of the process run.
    #[serde(default = "one")]
    pub instances: NonZeroU16,
    /// The driver that runs the process. Without this key it is the manifest's driver, or else `exec`. Example:
    /// `"exec"`.
    pub driver: Option<String>,
    /// The name of the plugin, for a program that joins the mesh itself, as those built with the SDK do. Example:
    /// `"static"`.
    pub plugin: Option<PluginName>,
    /// The media types that this `plugin` may claim. A `*` at the end matches any rest. Bundled plugins need none.
    /// Example: `["application/vnd.notes.*"]`.
    #[serde(default)]
    pub media_types: Vec<String>,
    /// How the process is replaced after a change or by `gossamer agent restart`. `side_by_side` starts the new
    /// process, waits until it is ready, and then drains the old one. `stop_first` is for programs that cannot run
    /// twice. A process with state in its directories always stops first, one instance at a time.
    #[serde(default)]
    pub replacing: Replacing,
    /// When the agent restarts a process that has exited. A process that exceeded its `execution_timeout` stays
    /// stopped.
    #[serde(default)]
    pub restart: Restart,
    /// How long the process may take to become ready.
    #[serde(default = "ready_seconds")]
    pub ready_seconds: u64,
    /// How long the process may take to exit after SIGTERM, before it gets SIGKILL.
    #[serde(default = "stop_seconds")]
    pub stop_seconds: u64,
    /// A plugin is replaced when it has not reported itself healthy for this long.
    #[serde(default = "watchdog_seconds")]
    pub watchdog_seconds: NonZeroU32,
    /// After this many failures in a row, the agent gives up until someone starts the process. The manifest's
    /// `retry_attempts` can only raise this number.
    #[serde(default = "failures_max")]
    pub failures_max: NonZeroU32,
}

/// The complete desired state: for each seat, what the supervision needs to know, and what runs in it.
#[derive(Clone, Debug, Default)]
pub struct Desired {
    pub seats: BTreeMap<SeatName, Wanted>,
    pub workloads: BTreeMap<String, Workload>,
    pub log_bytes_max: u64,
}

/// Why a configuration cannot be used. Running processes are not affected.
#[derive(Debug, thiserror::Error)]
pub enum InvalidConfig {
    #[error("cannot read {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {reason}", path.display())]
    Toml { path: PathBuf, reason: String },
    #[error("process {0:?}: a name must have 1 to 64 letters, digits, hyphens and underscores")]
    Name(String),
    #[error("two processes are named {0:?}")]
    SameName(String),
    #[error("process {process:?}")]
    Program { process: String, source: InvalidProgram },
    #[error("process {process:?}: {reason}")]
    Process { process: String, reason: &'static str },
}

/// The first pause after a failure, the longest one, and how long a process must run until its failures are forgotten.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const STEADY_AFTER: Duration = Duration::from_secs(60);

fn resolved<'de, D: serde::Deserializer<'de>>(text: D) -> Result<Option<SocketAddr>, D::Error> {
    gossamer_node::Address::deserialize(text)?.resolve_first().map(Some).map_err(serde::de::Error::custom)
}

fn confine() -> bool {
    true
}

fn survive_seconds() -> u64 {
    120
}

fn log_bytes_max() -> u64 {
    16 << 20
}

fn one() -> NonZeroU16 {
    NonZeroU16::MIN
}

fn ready_seconds() -> u64 {
    60
}

fn stop_seconds() -> u64 {
    30
}

fn watchdog_seconds() -> NonZeroU32 {
    NonZeroU32::MIN.saturating_add(19)
}

fn failures_max() -> NonZeroU32 {
    NonZeroU32::MIN.saturating_add(9)
}

// === impl Config ===

impl Config {
    /// Reads the configuration in `path`. Paths in it are relative to it.
    pub fn read(path: &Path) -> Result<Self, InvalidConfig> {
        Ok(Self::read_with_keys(path)?.0)
    }

    fn read_with_keys(path: &Path) -> Result<(Self, Keys), InvalidConfig> {
        let text = gossamer_disk::text::read(path)
            .map_err(|source| InvalidConfig::File { path: path.to_owned(), source })?;
        let invalid = |reason| InvalidConfig::Toml { path: path.to_owned(), reason };
        let mut config = Self::without_keys(&text).map_err(|mut error| {
            error.set_input(Some(&text));
            invalid(error.to_string())
        })?;
        let keys: Keys = toml::from_str(&text).map_err(|error| invalid(error.to_string()))?;
        // Absolute, because the agent's processes have other working directories.
        let whole = std::path::absolute(path)
            .map_err(|source| InvalidConfig::File { path: path.to_owned(), source })?;
        let directory = whole.parent().unwrap_or(Path::new("/"));
        config.data = directory.join(&config.data);
        config.control = config.control.map(|control| directory.join(control));
        config.join_file = config.join_file.map(|file| directory.join(file));
        config.drivers = config.drivers.map(|file| directory.join(file));
        config.plugins = config.plugins.map(|plugins| directory.join(plugins));
        for process in config.processes.iter_mut().filter(|process| process.installed.is_none()) {
            if process.manifest.as_os_str().is_empty() {
                let reason = "name its `manifest`, or the plugin that is `installed`";
                return Err(InvalidConfig::Process { process: process.name.clone(), reason });
            }
            process.manifest = directory.join(&process.manifest);
        }
        let keys = keys.within(directory, config.confine).map_err(invalid)?;
        Ok((config, keys))
    }

    /// Parses all but the [`Keys`].
    fn without_keys(text: &str) -> Result<Self, toml::de::Error> {
        let mut document = DeTable::parse(text)?;
        let root = document.get_mut();
        for key in Keys::TOP {
            root.remove(key);
        }
        if let Some(DeValue::Array(processes)) = root.get_mut("process").map(toml::Spanned::get_mut) {
            for process in processes.iter_mut() {
                let DeValue::Table(table) = process.get_mut() else { continue };
                for key in Keys::OF_PROCESS {
                    table.remove(key);
                }
            }
        }
        Self::deserialize(Deserializer::from(document))
    }

    pub fn control(&self) -> PathBuf {
        self.control.clone().unwrap_or_else(|| self.data.join("agent.sock"))
    }

    /// The command line of a sidecar that exits with its program, because the agent does the restarting. `program` is
    /// this binary.
    pub(crate) fn sidecar(&self, program: &Path) -> Vec<String> {
        let text = |path: &Path| path.display().to_string();
        let drivers = self.drivers.iter().flat_map(|file| ["--drivers".to_owned(), text(file)]);
        [text(program), "sidecar".to_owned(), "--once".to_owned()].into_iter().chain(drivers).collect()
    }

    /// Reads the manifests and returns the desired state.
    pub fn desired(&self) -> Result<Desired, InvalidConfig> {
        Ok(self.desired_from(&Origins::new())?.0)
    }

    fn origin(&self, process: &Process) -> Result<Origin, InvalidConfig> {
        let (process, text) = match &process.installed {
            Some(installed) => installed::resolve(process, installed, self.plugins.as_deref())?,
            None => (process.clone(), None),
        };
        Ok(Origin::of(process, text))
    }

    /// Prefers the origins in `earlier`, where their files can still be read.
    fn desired_from(&self, earlier: &Origins) -> Result<(Desired, Origins), InvalidConfig> {
        let mut origins = Origins::new();
        let mut desired = Desired { log_bytes_max: self.log_bytes_max, ..Desired::default() };
        let mut names = BTreeSet::new();
        for process in &self.processes {
            if !is_name(&process.name) {
                return Err(InvalidConfig::Name(process.name.clone()));
            }
            if !names.insert(&process.name) {
                return Err(InvalidConfig::SameName(process.name.clone()));
            }
            let kept = earlier.get(&process.name).and_then(|origin| process.made_from(origin.clone()).ok());
            let (workload, origin) = match kept {
                Some(kept) => kept,
                None => process.made_from(self.origin(process)?)?,
            };
            origins.insert(process.name.clone(), origin);
            let wanted = process.wanted(&workload);
            for instance in 1..=process.instances.get() {
                let seat = SeatName { process: process.name.clone(), instance };
                desired.seats.insert(seat, wanted.clone());
            }
            desired.workloads.insert(process.name.clone(), workload);
        }
        Ok((desired, origins))
    }
}

/// Names are used as directories, and are followed by a dot and the instance number.
fn is_name(text: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (1..=64).contains(&text.len()) && text.bytes().all(allowed)
}

// === impl Desired ===

impl Desired {
    /// Makes `more` a part of the revision of a process.
    pub(crate) fn revise(&mut self, process: &str, more: &str) {
        let Some(workload) = self.workloads.get_mut(process) else { return };
        workload.revision = Digest::sha256(format!("{} {more}", workload.revision).as_bytes()).to_string();
        for (_, wanted) in self.seats.iter_mut().filter(|(seat, _)| seat.process == process) {
            wanted.revision.clone_from(&workload.revision);
        }
    }
}

// === impl Process ===

impl Process {
    /// As a table with only these two keys.
    pub(crate) fn with_defaults(name: String, manifest: PathBuf) -> Self {
        Self {
            name,
            manifest,
            installed: None,
            instances: one(),
            driver: None,
            plugin: None,
            media_types: Vec::new(),
            replacing: Replacing::default(),
            restart: Restart::default(),
            ready_seconds: ready_seconds(),
            stop_seconds: stop_seconds(),
            watchdog_seconds: watchdog_seconds(),
            failures_max: failures_max(),
        }
    }

    fn made_from(&self, mut origin: Origin) -> Result<(Workload, Origin), InvalidConfig> {
        let process = origin.applied_to(self);
        let program = match origin.text.clone() {
            Some(text) => Program::parse(&process.manifest, text),
            None => Program::read(&process.manifest),
        };
        let program =
            program.map_err(|source| InvalidConfig::Program { process: self.name.clone(), source })?;
        origin.version = program.mesh_config.as_ref().map(|mesh| mesh.declaration.version.clone());
        Ok((process.workload(program)?, origin))
    }

    fn workload(&self, program: Program) -> Result<Workload, InvalidConfig> {
        let process = || self.name.clone();
        let revision = revision::of(self, &program);
        let Program { manifest, mesh_config, .. } = program;
        let has_sidecar = mesh_config.is_some();
        let claim = self.claim(mesh_config, manifest.user.is_some());
        let claim = claim.map_err(|reason| InvalidConfig::Process { process: process(), reason })?;
        let driver =
            if has_sidecar { "exec" } else { self.driver.as_deref().unwrap_or(manifest.driver_name()) };
        Ok(Workload {
            sidecar: has_sidecar.then(|| self.manifest.clone()),
            revision,
            driver: driver.to_owned(),
            manifest,
            claim,
            grace: Duration::from_secs(self.stop_seconds),
            watchdog: Duration::from_secs(self.watchdog_seconds.get().into()),
        })
    }

    /// The plugin that each run represents.
    fn claim(
        &self,
        mesh_config: Option<MeshConfig>,
        has_user: bool,
    ) -> Result<Option<PluginClaim>, &'static str> {
        match (mesh_config, &self.plugin) {
            (Some(_), Some(_)) => Err("the manifest describes the plugin under `mesh`; remove `plugin`"),
            (Some(_), None) if self.driver.is_some() => {
                Err("its sidecar uses the `driver` of the manifest; remove `driver` here")
            }
            (Some(MeshConfig { declaration, .. }), None) => Ok(Some(PluginClaim {
                plugin: declaration.name,
                media_types: declaration.media_types.iter().map(ToString::to_string).collect(),
            })),
            (None, Some(_)) if has_user => Err(
                "a plugin keeps its key in the agent's directory and runs as the agent's user; remove `user`",
            ),
            (None, plugin) => {
                Ok(plugin.clone().map(|plugin| PluginClaim { plugin, media_types: self.media_types.clone() }))
            }
        }
    }

    fn wanted(&self, workload: &Workload) -> Wanted {
        let failures_max = self.failures_max.get();
        Wanted {
            revision: workload.revision.clone(),
            replacing: self.replacing,
            restart: self.restart,
            ready_max: Duration::from_secs(self.ready_seconds),
            retry_policy: RetryPolicy {
                pause_min: PAUSE_MIN,
                pause_max: PAUSE_MAX,
                // The manifest may ask for more attempts, never for fewer: what an agent runs is meant to stay up.
                failures_max: failures_max.max(workload.manifest.retry_attempts.saturating_add(1)),
                steady_after: STEADY_AFTER,
            },
        }
    }
}

#[cfg(test)]
mod tests;
