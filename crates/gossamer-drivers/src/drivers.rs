//! The drivers of one process, by name.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Deserialize;

use crate::nomad::{Nomad, SessionError};
use crate::{Driver, Error, Secrets, Source, Task, build_steps, container, exec, nomad};
use checked::{Check, Checked};

mod checked;
#[cfg(test)]
mod tests;

/// The drivers to open besides `exec` and `build-steps`, and the secrets that tasks can have.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub container: container::Config,
    pub nomad: Vec<nomad::Config>,
    pub secrets: Secrets,
}

/// Drivers by name. Cheap to clone.
#[derive(Clone)]
pub struct Drivers(Arc<BTreeMap<String, Arc<dyn Driver>>>);

// === impl Config ===

impl Config {
    /// The files that secrets are read from.
    pub fn secret_files(&self) -> impl Iterator<Item = PathBuf> {
        self.secrets.sources().filter_map(|source| match source {
            Source::File(path) => Some(path.clone()),
            Source::Env(_) | Source::Command(_) | Source::Systemd(_) => None,
        })
    }

    /// The files that the logins for images are read from.
    pub fn login_files(&self) -> Vec<PathBuf> {
        container::login_files()
    }

    /// The variables that secrets are read from.
    pub fn secret_variables(&self) -> impl Iterator<Item = String> {
        self.secrets.sources().filter_map(|source| match source {
            Source::Env(name) => Some(name.clone()),
            Source::File(_) | Source::Command(_) | Source::Systemd(_) => None,
        })
    }

    /// The plugins of drivers, and the programs that print secrets with the scripts that they run, as far as they are
    /// named by absolute paths.
    pub fn programs(&self) -> impl Iterator<Item = PathBuf> {
        let commands = self.secrets.sources().flat_map(|source| match source {
            Source::Command(command) => command.as_slice(),
            Source::Env(_) | Source::File(_) | Source::Systemd(_) => &[],
        });
        let plugins = self.nomad.iter().map(|plugin| plugin.program.clone());
        commands.map(PathBuf::from).chain(plugins).filter(|path| path.is_absolute() && path.is_file())
    }

    /// The sockets at which container daemons may listen. Whoever reaches one can mount any file of the machine.
    pub fn daemon_sockets(&self) -> Vec<PathBuf> {
        let session = format!("/run/user/{}", rustix::process::geteuid().as_raw());
        let usual = ["/run", &session].into_iter().flat_map(|directory| {
            ["docker.sock", "podman/podman.sock", "containerd/containerd.sock"]
                .map(|name| PathBuf::from(directory).join(name))
        });
        let named = [self.container.socket.clone(), container::Config::default().socket];
        usual.chain(named).collect()
    }
}

// === impl Drivers ===

impl Drivers {
    /// Opens every driver of `config`. Returns the errors of those that fail; the others still work.
    pub async fn open(config: &Config, executor: exec::Config) -> (Self, Vec<SessionError>) {
        Self::with(
            container::Container::new(config.container.clone(), executor.clone()).await,
            config,
            executor,
        )
        .await
    }

    /// Like [`open`](Self::open), but the container daemon is not asked until a task needs it.
    #[doc(hidden)]
    pub async fn open_on_demand(config: &Config, executor: exec::Config) -> (Self, Vec<SessionError>) {
        Self::with(
            container::Container::on_demand(config.container.clone(), executor.clone()),
            config,
            executor,
        )
        .await
    }

    async fn with(
        container: container::Container,
        config: &Config,
        executor: exec::Config,
    ) -> (Self, Vec<SessionError>) {
        let ours: [Arc<dyn Driver>; 3] = [
            Arc::new(exec::Exec::new(executor.clone())),
            Arc::new(build_steps::driver(executor.clone())),
            Arc::new(container),
        ];
        let mut known: BTreeMap<_, _> =
            ours.into_iter().map(|driver| (driver.name().to_owned(), driver)).collect();
        let mut failures = Vec::new();
        for plugin in &config.nomad {
            match Nomad::new(plugin.clone(), executor.clone()).await {
                // The first driver of a name wins, and the built-in ones come first.
                Ok(driver) => drop(known.entry(driver.name().to_owned()).or_insert_with(|| Arc::new(driver))),
                Err(failure) => failures.push(failure),
            }
        }
        (Self(Arc::new(known)), failures)
    }

    /// Returns the same drivers, whose processes get the share of the agent with this data directory. Call it before any
    /// task is started.
    #[doc(hidden)]
    #[must_use]
    pub fn of_agent(self, data: &std::path::Path, executor: exec::Config) -> Self {
        let mut known = Arc::unwrap_or_clone(self.0);
        for driver in [exec::Exec::new(executor.clone()), build_steps::driver(executor)] {
            known.insert(driver.name().to_owned(), Arc::new(driver.of_agent(data)));
        }
        Self(Arc::new(known))
    }

    /// Returns the same drivers, which pass every task to `check` before they start it. That gets the driver's name, may
    /// change or refuse the task, and may block.
    pub fn checked_by(
        self,
        check: impl Fn(&str, &mut Task) -> Result<(), Error> + Send + Sync + 'static,
    ) -> Self {
        let check: Arc<Check> = Arc::new(check);
        let checked = |(name, driver): (&String, &Arc<dyn Driver>)| -> (String, Arc<dyn Driver>) {
            (name.clone(), Arc::new(Checked { driver: Arc::clone(driver), check: Arc::clone(&check) }))
        };
        Self(Arc::new(self.0.iter().map(checked).collect()))
    }

    /// Returns the driver called `name`.
    ///
    /// # Errors
    ///
    /// There is no such driver. The error lists the existing ones.
    pub fn get(&self, name: &str) -> Result<&Arc<dyn Driver>, Error> {
        self.0.get(name).ok_or_else(|| {
            let names = self.0.keys().cloned().collect::<Vec<_>>().join(", ");
            Error::refused("driver", format!("there is no driver {name:?}; the drivers are {names}"))
        })
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<dyn Driver>> {
        self.0.values()
    }
}

impl fmt::Debug for Drivers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}
