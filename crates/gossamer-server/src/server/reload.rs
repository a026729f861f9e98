//! What a running core adopts from its changed configuration file: all of it, or nothing.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_policy::Policies;
use toml::{Table, Value};

use super::InvalidSetup;
use super::local::LocalState;
use crate::access::{Access, AccessError, Rules};
use crate::admission::{Admission, Compiled};
use crate::decisions::Decisions;
use crate::error::StartError;
use crate::issuer::Issuer;
use crate::settings::Settings;

/// The parts of `access` that are not reloaded.
const FIXED_IN_ACCESS: [&str; 2] = ["tokens", "admin_token_file"];

/// The policies of a configuration.
pub(super) struct Reloadable {
    pub(super) rules: Rules,
    pub(super) admission: Option<Compiled>,
}

pub(super) struct Reloader {
    /// The file, and what of it is fixed since the start.
    file: Option<(PathBuf, Table)>,
    listen: SocketAddr,
    policies: Policies,
    access: Arc<Access>,
    admission: Option<Admission>,
    decisions: Arc<Decisions>,
    issuer: Issuer,
}

impl Reloadable {
    pub(super) fn read(settings: &Settings, policies: &Policies) -> Result<Self, AccessError> {
        let accepts_certificates = settings.tls.client_authorities.is_some();
        Ok(Self {
            rules: Rules::new(policies.clone(), &settings.access, accepts_certificates)?,
            admission: settings
                .admission
                .as_ref()
                .map(|admission| admission.compile(policies))
                .transpose()?,
        })
    }
}

impl Reloader {
    /// `listen` is the address for clients, which decides whether `access.mode` may become `open`.
    pub(super) fn new(local: LocalState, listen: SocketAddr) -> Self {
        let LocalState { settings, policies, access, admission, decisions, issuer, .. } = local;
        let file = settings.program.file.map(|path| (path.clone(), fixed(&path)));
        Self { file, listen, policies, access, admission, decisions, issuer }
    }

    pub(super) fn reload(&self) -> Result<Vec<String>, InvalidSetup> {
        self.decisions.reopen_log();
        let Some((path, at_start)) = &self.file else { return Ok(Vec::new()) };
        let settings = Settings::read(path)?;
        settings.access.check(self.listen).map_err(StartError::from)?;
        let Reloadable { rules, admission } =
            Reloadable::read(&settings, &self.policies).map_err(StartError::from)?;
        self.issuer.admit_workloads(settings.join.workloads().open()?);
        self.access.replace(rules);
        if let Some((running, policy)) = self.admission.as_ref().zip(admission) {
            running.replace(policy);
        }
        let now = fixed(path);
        let keys: BTreeSet<_> = at_start.keys().chain(now.keys()).collect();
        Ok(keys.into_iter().filter(|key| at_start.get(*key) != now.get(*key)).cloned().collect())
    }
}

/// The keys of a file that a reload does not adopt. Of `admission`, that is whether there is one.
fn fixed(path: &Path) -> Table {
    let mut table: Table =
        gossamer_disk::text::read(path).ok().and_then(|text| text.parse().ok()).unwrap_or_default();
    table.remove("join");
    table.get_mut("admission").into_iter().for_each(|admission| *admission = Value::Boolean(true));
    let access = table.remove("access");
    for key in FIXED_IN_ACCESS {
        table.extend(
            access
                .as_ref()
                .and_then(|access| access.get(key))
                .map(|value| (format!("access.{key}"), value.clone())),
        );
    }
    table
}
