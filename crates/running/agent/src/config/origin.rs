//! What a revision of a plugin was made from, so that it can be started again after the configuration has moved on.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_oci::PluginName;
use semver::Version;
use serde::{Deserialize, Serialize};

use super::{Config, Desired, InvalidConfig, Process};
use crate::confinement::Rules;
use crate::ledger;

/// The keys of a process that are part of its revision. Contains no secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// For an installed plugin, in the directory of its release.
    manifest: PathBuf,
    /// The manifest that the agent has made for a plugin without one.
    pub(super) text: Option<String>,
    installed: Option<PluginName>,
    driver: Option<String>,
    plugin: Option<PluginName>,
    media_types: Vec<String>,
    /// Known only for a program behind a sidecar.
    pub(crate) version: Option<Version>,
}

/// By the names of processes.
pub(crate) type Origins = BTreeMap<String, Origin>;

/// A configuration, and all that it names.
#[derive(Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) desired: Desired,
    pub(crate) rules: Arc<Rules>,
    pub(crate) origins: Origins,
    /// The same with the origins that have served so far, as their files are now. None if no plugin has changed.
    pub(crate) earlier: Option<(Desired, Arc<Rules>)>,
}

impl Origin {
    pub(super) fn of(process: Process, text: Option<String>) -> Self {
        let Process { manifest, installed, driver, plugin, media_types, .. } = process;
        Self { manifest, text, installed, driver, plugin, media_types, version: None }
    }

    pub(super) fn applied_to(&self, process: &Process) -> Process {
        let Self { manifest, installed, driver, plugin, media_types, text: _, version: _ } = self.clone();
        Process { manifest, installed, driver, plugin, media_types, ..process.clone() }
    }
}

impl Config {
    /// Reads the configuration in `path` and all that it names. Blocks.
    pub(crate) fn load(path: &Path) -> Result<(Self, Loaded), InvalidConfig> {
        let (config, keys) = Self::read_with_keys(path)?;
        let read = |earlier: &Origins| {
            let (mut desired, origins) = config.desired_from(earlier)?;
            let rules = Arc::new(Rules::new(path, &config, &keys, &mut desired));
            Ok::<_, InvalidConfig>(((desired, rules), origins))
        };
        let ((desired, rules), origins) = read(&Origins::new())?;
        // The agent reports a damaged file when it opens the ledger.
        let mut served = ledger::read_served(&config.data.join("runs")).unwrap_or_default();
        served.retain(|process, old| {
            desired.workloads.get(process).is_some_and(|new| new.revision != old.revision)
        });
        let served: Origins =
            served.into_iter().filter_map(|(process, old)| Some((process, old.origin?))).collect();
        let earlier = if served.is_empty() { None } else { Some(read(&served)?.0) };
        Ok((config, Loaded { desired, rules, origins, earlier }))
    }
}
