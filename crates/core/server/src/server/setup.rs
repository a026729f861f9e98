//! A configuration whose files have been read and whose addresses have been resolved: all that can fail before a core
//! touches its data.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use gossamer_access::WatchError;
use gossamer_identity::{InvalidRoot, SuppliedRoot};
use gossamer_node::Address;

use gossamer_server_resources::resources::Carried;

use super::reloadable::Reloadable;
use super::{Addresses, short_names};
use crate::access::Administrators;
use crate::error::StartError;
use crate::evaluator;
use crate::issuer::entering;
use crate::issuer::workloads::{InvalidJoin, Workloads};
use crate::layout::Layout;
use crate::listeners::tls::Clients;
use crate::settings::{ConfigError, Settings};

/// What a core is started from.
#[derive(Debug)]
pub struct Setup {
    pub(super) settings: Settings,
    /// The three addresses to listen on, resolved.
    pub(super) listen: Addresses,
    pub(super) also_listen: Vec<SocketAddr>,
    pub(super) metrics_listen: Option<SocketAddr>,
    pub(super) root: Option<SuppliedRoot>,
    pub(super) administrators: Option<Administrators>,
    pub(super) workloads: Workloads,
    pub(super) carried: Carried,
}

/// Why no core can run with a configuration.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidSetup {
    #[error(transparent)]
    File(#[from] ConfigError),
    #[error(transparent)]
    Start(Box<StartError>),
    #[error("cannot use `ca`")]
    Root(#[from] InvalidRoot),
    #[error("cannot use access.admin_token_file")]
    AdminToken(#[from] WatchError),
    #[error("cannot use `join`")]
    Join(#[from] InvalidJoin),
    #[error(
        "{file} has keys that 0.5.0 no longer reads: {keys}. Stop the registry, and run `gossamer upgrade {file}`"
    )]
    RemovedKeys { file: PathBuf, keys: String },
    #[error(
        "{file} has {key}, which 0.5.0 no longer reads. Run `gossamer upgrade {file}` if you have not yet: {reason}"
    )]
    RefusedKey { file: PathBuf, key: &'static str, reason: &'static str },
    #[error("cannot listen on {0}")]
    Listen(Address, #[source] io::Error),
    #[error(
        "`data` is a relative path, and there is no core in {} or in {}. To found a new mesh, make the path absolute",
        .0.display(),
        .1.display()
    )]
    AmbiguousData(PathBuf, PathBuf),
}

impl From<StartError> for InvalidSetup {
    fn from(error: StartError) -> Self {
        Self::Start(Box::new(error))
    }
}

impl Settings {
    /// Reads the root, the admin token and the rules for joining. `token` is as for [`Setup::start`].
    pub fn prepare(self, token: Option<&str>) -> Result<Setup, InvalidSetup> {
        Setup::prepare(self, token)
    }

    /// Makes the configured catalog that of this core's mesh, which is that of the supplied root, or is founded if there
    /// is none. Returns the mesh.
    pub async fn adopt_catalog(self) -> Result<String, InvalidSetup> {
        Ok(self.prepare(None)?.adopt_catalog().await?)
    }
}

impl Setup {
    /// Reads the root, the admin token and the rules for joining. `token` is as for [`Setup::start`].
    pub(crate) fn prepare(settings: Settings, token: Option<&str>) -> Result<Self, InvalidSetup> {
        let carried = settings.carried_at_start()?;
        let token = entering::token(token, settings.join_file.as_deref()).map_err(StartError::from)?;
        if let Some((here, there)) = settings.ambiguous_data().filter(|_| token.is_none()) {
            return Err(InvalidSetup::AmbiguousData(here, there));
        }
        let listen = Addresses {
            http: resolve(&settings.listen)?,
            mesh: resolve(&settings.mesh_listen)?,
            cluster: resolve(&settings.cluster.listen)?,
        };
        let root = settings
            .ca
            .as_ref()
            .map(|ca| SuppliedRoot::read(&settings.mesh, &ca.certificate, &ca.key))
            .transpose()?;
        let administrators =
            settings.access.admin_token_file.as_deref().map(Administrators::supplied).transpose()?;
        let workloads = settings.join.workloads().open()?;
        let metrics_listen = settings.metrics_listen.as_ref().map(resolve).transpose()?;
        let also_listen = settings.also_listen.iter().map(resolve).collect::<Result<_, _>>()?;
        Ok(Self { settings, listen, also_listen, metrics_listen, root, administrators, workloads, carried })
    }

    /// Reads every other file that a start would, and compiles the policies. Writes nothing, listens nowhere and
    /// contacts no service. Returns warnings.
    pub async fn check(&self) -> Result<Vec<String>, StartError> {
        let settings = &self.settings;
        self.check_access()?;
        settings.tls.open()?;
        settings.lifetimes()?;
        settings.cluster.tuning.check().map_err(gossamer_cluster::StartError::from)?;
        settings.sinks().await?;
        let layout = Layout::at(&settings.data)
            .map_err(|source| StartError::Data { path: settings.data.clone(), source })?;
        settings.stores(&layout).check()?;
        let policies = evaluator::start(&settings.policies).await?;
        let access = Reloadable::read(settings, &policies)?.rules.mistakes;
        Ok([access, self.warnings(), self.doubts()].concat())
    }

    /// Each address for clients must be one at which these settings are safe.
    pub(super) fn check_access(&self) -> Result<(), StartError> {
        for address in self.also_listen.iter().chain([&self.listen.http]) {
            self.settings.access.check(*address)?;
        }
        Ok(())
    }

    pub(crate) async fn adopt_catalog(self) -> Result<String, StartError> {
        self.settings.adopt_catalog_for(self.root.as_ref()).await
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let settings = &self.settings;
        let warnings = [
            (
                self.root.is_some()
                    && settings.registry.postgres.is_some()
                    && settings.cluster.seeds.is_empty(),
                "cores that share `ca` and a catalog find each other only through cluster.seeds, which is empty",
            ),
            (
                self.root.is_some() && settings.join_file.is_some(),
                "join_file is not used, because there is `ca`",
            ),
            (
                settings.tls.clients == Clients::Required && settings.tls.certificate.is_none(),
                "no client is asked for a certificate: tls.clients is not used without tls.certificate",
            ),
            (
                settings.gateway.mounts.iter().any(|mount| {
                    mount
                        .prefix
                        .as_ref()
                        .map_or(mount.host.is_none(), |prefix| !prefix.is_empty() && !prefix.starts_with('/'))
                }),
                "one of gateway.mounts matches no request: give it a host, or a prefix that begins with /",
            ),
        ];
        let warnings = warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned());
        let of_admission = settings.admission.as_ref().and_then(crate::admission::Config::warning);
        warnings.chain(of_admission).chain(short_names::warnings(settings)).collect()
    }
}

fn resolve(address: &Address) -> Result<SocketAddr, InvalidSetup> {
    address.resolve_first().map_err(|error| InvalidSetup::Listen(address.clone(), error))
}
