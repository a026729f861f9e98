//! A configuration whose files have been read and whose addresses have been resolved: all that can fail before a core
//! touches its data.

use std::io;
use std::path::PathBuf;

use gossamer_access::WatchError;
use gossamer_identity::{InvalidRoot, SuppliedRoot};
use gossamer_node::Address;

use super::reload::Reloadable;
use crate::access::Administrators;
use crate::cache::{self, InvalidCache, Upstream};
use crate::config::{Additions, Config, ConfigError, ConfigFile};
use crate::error::StartError;
use crate::evaluator;
use crate::issuer::entering;
use crate::issuer::workloads::{InvalidJoin, Workloads};
use crate::layout::Layout;

/// What a core is started from.
#[derive(Debug)]
pub struct Setup {
    pub(super) file: ConfigFile,
    pub(super) root: Option<SuppliedRoot>,
    pub(super) administrators: Option<Administrators>,
    pub(super) workloads: Workloads,
    pub(super) upstreams: Vec<Upstream>,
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
    #[error("cannot use `caches`")]
    Cache(#[from] InvalidCache),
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

impl ConfigFile {
    /// Reads the root, the admin token and the rules for joining. `token` is as for [`Setup::start`].
    pub fn prepare(mut self, token: Option<&str>) -> Result<Setup, InvalidSetup> {
        let token = entering::token(token, self.config.join_file.as_deref()).map_err(StartError::from)?;
        if let Some((here, there)) = self.ambiguous_data().filter(|_| token.is_none()) {
            return Err(InvalidSetup::AmbiguousData(here, there));
        }
        let Self { config, additions: Additions { names, ca, admin_token_file, join, caches, .. }, .. } =
            &mut self;
        for (name, address) in [
            (&names.listen, &mut config.listen),
            (&names.mesh_listen, &mut config.mesh_listen),
            (&names.cluster_listen, &mut config.cluster.listen),
        ] {
            if let Some(name) = name {
                *address = name.resolve_first().map_err(|error| InvalidSetup::Listen(name.clone(), error))?;
            }
        }
        let root =
            ca.as_ref().map(|ca| SuppliedRoot::read(&config.mesh, &ca.certificate, &ca.key)).transpose()?;
        let administrators = admin_token_file.as_deref().map(Administrators::supplied).transpose()?;
        let (workloads, upstreams) = (join.open()?, cache::open(caches)?);
        Ok(Setup { file: self, root, administrators, workloads, upstreams })
    }

    /// Like [`Config::adopt_catalog`], for the mesh of the supplied root if there is one.
    pub async fn adopt_catalog(self) -> Result<String, InvalidSetup> {
        let Setup { file, root, .. } = self.prepare(None)?;
        Ok(file.config.adopt_catalog_below(root.as_ref()).await?)
    }
}

impl Setup {
    /// Reads every other file that a start would, and compiles the policies. Writes nothing, listens nowhere and
    /// contacts no service. Returns warnings.
    pub async fn check(&self) -> Result<Vec<String>, StartError> {
        let config = &self.file.config;
        config.access.check(config.listen)?;
        config.tls.open()?;
        config.lifetimes()?;
        config.sinks().await?;
        let layout = Layout::at(&config.data)
            .map_err(|source| StartError::Data { path: config.data.clone(), source })?;
        config.stores(&layout).check()?;
        let policies =
            evaluator::config(config.policies.clone()).map_err(StartError::Evaluator)?.start().await?;
        Ok([Reloadable::read(&self.file, &policies)?.rules.mistakes, self.warnings()].concat())
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let ConfigFile { config, additions, .. } = &self.file;
        let has_seeds = !config.cluster.seeds.is_empty() || !additions.names.seeds.is_empty();
        let warnings = [
            (
                self.root.is_some() && config.registry.postgres.is_some() && !has_seeds,
                "cores that share `ca` and a catalog find each other only through cluster.seeds, which is empty",
            ),
            (
                self.root.is_some() && config.join_file.is_some(),
                "join_file is not used, because there is `ca`",
            ),
        ];
        warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }
}

impl From<Config> for Setup {
    fn from(config: Config) -> Self {
        Self {
            file: config.into(),
            root: None,
            administrators: None,
            workloads: Workloads::default(),
            upstreams: Vec::new(),
        }
    }
}
