//! What a running core adopts from its changed configuration file: all of it, or nothing.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use gossamer_node::Chain;
use gossamer_policy::Policies;

use super::InvalidSetup;
use super::in_force::{InForce, Sections};
use super::local::LocalState;
use super::reloadable::Reloadable;
use crate::access::{Access, AccessError};
use crate::admission::Admission;
use crate::decisions::Decisions;
use crate::error::StartError;
use crate::issuer::Issuer;
use crate::settings::Settings;

pub(super) struct Reloader {
    file: Option<PathBuf>,
    in_force: Arc<InForce>,
    listen: SocketAddr,
    policies: Policies,
    access: Arc<Access>,
    admission: Admission,
    decisions: Arc<Decisions>,
    issuer: Issuer,
}

impl Reloader {
    /// `listen` is the address for clients, which decides whether `access.mode` may become `open`.
    pub(super) fn new(local: LocalState, admission: Admission, listen: SocketAddr) -> Self {
        let LocalState { settings, policies, access, decisions, issuer, in_force, .. } = local;
        Self { file: settings.program.file, in_force, listen, policies, access, admission, decisions, issuer }
    }

    pub(super) fn reload(&self) -> Result<Vec<String>, InvalidSetup> {
        self.decisions.reopen_log();
        self.adopt().inspect_err(|error| self.in_force.reload_failed(Chain(error).to_string()))
    }

    fn adopt(&self) -> Result<Vec<String>, InvalidSetup> {
        let Some(path) = &self.file else { return Ok(Vec::new()) };
        let settings = Settings::read(path)?;
        settings.carried_at_start()?;
        let sections = Sections::read(&settings);
        settings.access.check(self.listen).map_err(StartError::from)?;
        let Reloadable { rules, admission } =
            Reloadable::read(&settings, &self.policies).map_err(StartError::from)?;
        let workloads = settings.join.workloads().open()?;
        self.access.replace(rules).map_err(|error| StartError::from(AccessError::from(error)))?;
        self.issuer.admit_workloads(workloads);
        if let Some(policy) = admission {
            self.admission.replace(policy);
        }
        Ok(self.in_force.reloaded(&sections))
    }
}
