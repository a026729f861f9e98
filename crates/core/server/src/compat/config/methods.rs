//! What programs do with a configuration. Each method converts it to [`Settings`], which do the work.
//!
//! A method of [`ConfigFile`] sees every key of the file. Its namesake of [`Config`] sees only the fields of that.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use gossamer_identity::{Grant, JoinToken};
use gossamer_registry::{Adoption, ProgressCallback, RelocationError, RelocationReport};
use gossamer_wire::MeshName;

use super::{Config, ConfigFile};
use crate::backup::{self, RestoreReport, Scope, Snapshot, VerifyReport};
use crate::binding::OwnRegistry;
use crate::issuer::{Lifetimes, OverlapTooShort};
use crate::server::{Addresses, InvalidSetup, Server, Setup, StartError};
use crate::settings::{self, ConfigError, Settings};

// === impl ConfigFile ===

impl ConfigFile {
    /// Reads a TOML file. A relative path in it leads from the working directory or, if nothing is there, from the
    /// file's.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        Settings::read(path).map(Self::from)
    }

    /// Reads TOML.
    pub fn parse(text: &str) -> Result<Self, toml::de::Error> {
        settings::parse::<Settings>(text).map(Self::from)
    }

    /// Reads the root, the admin token and the rules for joining. `token` is as for [`Setup::start`].
    pub fn prepare(self, token: Option<&str>) -> Result<Setup, InvalidSetup> {
        Setup::prepare(self.into(), token)
    }

    /// Like [`Config::adopt_catalog`], for the mesh of the supplied root if there is one.
    pub async fn adopt_catalog(self) -> Result<String, InvalidSetup> {
        Settings::from(self).adopt_catalog().await
    }
}

// === impl Config ===

impl Config {
    /// A core on loopback ports that the kernel chooses, with defaults for everything else.
    pub fn local(mesh: MeshName, data: impl Into<PathBuf>) -> Self {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut config = Self::of(&Settings::new(mesh, data.into()));
        config.listen = any_port;
        config.mesh_listen = any_port;
        config.cluster.listen = any_port;
        config
    }

    /// Reads a TOML file. Keys that this has no fields for are refused: [`ConfigFile`] reads those, too.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        settings::read(path)
    }

    /// Reads TOML.
    pub fn parse(text: &str) -> Result<Self, toml::de::Error> {
        settings::parse(text)
    }

    /// Returns how long the certificates of this core are valid, and how long two roots are trusted side by side.
    pub fn lifetimes(&self) -> Result<Lifetimes, OverlapTooShort> {
        self.settings().lifetimes()
    }

    /// How long requests may take to finish once the core is told to stop.
    pub fn grace(&self) -> Duration {
        Duration::from_millis(self.grace_ms)
    }

    /// Starts a core. When this returns, the core is ready: it accepts connections and has restored the routes of the
    /// last run.
    pub async fn start(self) -> Result<Server, StartError> {
        self.start_with(None).await
    }

    /// Like [`start`](Self::start), with a token with which an additional core joins the mesh at its first start.
    pub async fn start_with(self, token: Option<&str>) -> Result<Server, StartError> {
        Setup::from(self).start_in_order(token, OwnRegistry::Allow).await
    }

    /// Like [`start_with`](Self::start_with), and can refuse to join with a registry that is not the mesh's.
    pub fn start_joining(
        self,
        token: Option<&str>,
        own: OwnRegistry,
    ) -> LocalBoxFuture<'_, Result<Server, StartError>> {
        Setup::from(self).start(token, own)
    }

    /// Founds the mesh before the core's first start, and creates a token with which a node on this machine joins it
    /// within [`TOKEN_LIFETIME_MAX`](crate::issuer::TOKEN_LIFETIME_MAX). The core must be stopped.
    pub async fn found(&self, grant: Grant) -> Result<JoinToken, StartError> {
        self.settings().found(self.cluster.listen, grant).await
    }

    /// Makes the configured catalog that of this core's mesh, which is founded if there is none. Returns the mesh.
    pub async fn adopt_catalog(&self) -> Result<String, StartError> {
        self.settings().adopt_catalog_for(None).await
    }

    /// Makes the configured store that of the configured catalog, whatever its marker says. The core must be stopped.
    pub async fn adopt_store(&self) -> Result<Adoption, StartError> {
        self.settings().adopt_store().await
    }

    /// Moves the registry of this configuration's cores, which may be running, to the storage of `to`.
    /// `on_progress` receives the progress.
    ///
    /// # Errors
    /// The registry stays where it was.
    pub async fn relocate(
        &self,
        to: &Self,
        on_progress: ProgressCallback,
    ) -> Result<RelocationReport, RelocationError> {
        self.settings().relocate(&to.settings(), on_progress).await
    }

    /// Hashes all that the registry of this core has. The core may run.
    pub fn verify(&self, on_progress: &ProgressCallback) -> Result<VerifyReport, backup::Error> {
        self.settings().verify(on_progress)
    }

    /// Restores a snapshot to the places that this configuration names. If it is interrupted, the same call continues.
    pub fn restore(
        &self,
        snapshot: Snapshot,
        scope: Scope,
        on_progress: ProgressCallback,
    ) -> Result<RestoreReport, backup::Error> {
        self.settings().restore(snapshot, scope, on_progress)
    }

    fn settings(&self) -> Settings {
        self.clone().into()
    }
}

impl From<Config> for Setup {
    fn from(config: Config) -> Self {
        let listen =
            Addresses { http: config.listen, mesh: config.mesh_listen, cluster: config.cluster.listen };
        Self::new(config.into(), listen)
    }
}
