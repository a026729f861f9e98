//! The released views of a member's [`Settings`].
//!
//! Programs construct [`Options`] field by field, so it can never gain one. A new setting needs no change here.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use crate::Address;
use crate::settings::{Environment, InvalidOptions, Settings, Workload};

/// How a plugin process is configured: where to join, and which addresses to listen on.
#[derive(Clone, Default)]
pub struct Options {
    /// The join token, needed once: afterwards the data directory holds the certificate.
    pub join: Option<String>,
    /// A file that holds the join token; used if `join` is not set.
    pub join_file: Option<PathBuf>,
    /// The directory for the key, the certificate, the inbox and the plugin's own state. Default: `gossamer-{plugin}`
    /// in the working directory.
    pub data: Option<PathBuf>,
    /// The TCP address where cores reach the plugin. Default: a free port.
    pub listen: Option<SocketAddr>,
    /// The UDP address for the cluster. Default: a free port.
    pub bind: Option<SocketAddr>,
    /// The address that serves health and metrics over plain HTTP, without authentication. Default: none.
    pub health: Option<SocketAddr>,
    /// The log filter, such as `info` or `gossamer_sdk=debug,warn`. Default: `info`.
    pub log: Option<String>,
}

/// The settings of a node that depend on where it is deployed.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Deployment {
    /// Where cores are, besides what a token says.
    pub cores: Vec<Address>,
    /// What others dial. Port 0 stands for the bound ones.
    pub advertise: Option<Address>,
    pub workload: Option<Workload>,
    /// Whether the data directory may end with the process. By default it may if the node joins as a workload.
    pub is_ephemeral: bool,
}

// === impl Options ===

impl Options {
    /// Reads `GOSSAMER_JOIN`, `GOSSAMER_JOIN_FILE`, `GOSSAMER_DATA`, `GOSSAMER_LISTEN`, `GOSSAMER_BIND`,
    /// `GOSSAMER_HEALTH` and `GOSSAMER_LOG`, and checks the variables of a [`Deployment`].
    pub fn from_environment() -> Result<Self, InvalidOptions> {
        Settings::read(Environment::of_process()).map(Self::from)
    }

    /// Replaces the options that are given here.
    pub fn with(self, join_file: Option<PathBuf>, data: Option<PathBuf>) -> Self {
        Self { join_file: join_file.or(self.join_file), data: data.or(self.data), ..self }
    }

    /// These options, and the other settings from the environment.
    pub(crate) fn settings(&self) -> Result<Settings, InvalidOptions> {
        let mut settings = Settings::of_platform(Environment::of_process())?;
        settings.join.clone_from(&self.join);
        settings.join_file.clone_from(&self.join_file);
        settings.data.clone_from(&self.data);
        settings.listen = self.listen;
        settings.bind = self.bind;
        settings.health = self.health;
        settings.log.clone_from(&self.log);
        Ok(settings)
    }
}

impl From<Settings> for Options {
    fn from(settings: Settings) -> Self {
        let Settings { join, join_file, data, listen, bind, health, log, .. } = settings;
        Self { join, join_file, data, listen, bind, health, log }
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { join: _, join_file, data, listen, bind, health, log } = self; // the token is a secret
        f.debug_struct("Options")
            .field("join_file", join_file)
            .field("data", data)
            .field("listen", listen)
            .field("bind", bind)
            .field("health", health)
            .field("log", log)
            .finish_non_exhaustive()
    }
}

// === impl Deployment ===

impl Deployment {
    pub fn from_environment() -> Result<Self, InvalidOptions> {
        Settings::of_platform(Environment::of_process()).map(Self::from)
    }
}

impl From<Settings> for Deployment {
    fn from(settings: Settings) -> Self {
        let Settings { cores, advertise, workload, is_ephemeral, .. } = settings;
        Self { cores, advertise, workload, is_ephemeral }
    }
}
