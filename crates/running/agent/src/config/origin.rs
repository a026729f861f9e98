//! What a revision of a plugin was made from, so that it can be started again after the configuration has moved on.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_drivers::Secret;
use gossamer_oci::PluginName;
use semver::Version;
use serde::{Deserialize, Serialize};

use super::{Config, Desired, InvalidConfig, Process};
use crate::confinement::{Keys, Rules};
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
#[derive(Clone, Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) desired: Desired,
    pub(crate) rules: Arc<Rules>,
    pub(crate) origins: Origins,
    /// The same with the origins that have served so far, as their files are now. None if no plugin has changed.
    pub(crate) earlier: Option<(Desired, Arc<Rules>)>,
    /// The secrets that the catalog has for each process, by the names that its manifest gives them.
    pub(crate) secrets: BTreeMap<String, BTreeMap<String, Secret>>,
}

/// The configuration file, as it was when it was last applied.
#[derive(Debug)]
pub(crate) struct Source {
    path: PathBuf,
    pub(crate) config: Config,
    pub(crate) keys: Keys,
    /// The names that no plugin of the catalog gets on this agent.
    pub(crate) names: BTreeSet<String>,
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

impl Source {
    /// Reads the configuration in `path` and all that it names. Blocks.
    pub(crate) fn load(path: &Path) -> Result<(Self, Loaded), InvalidConfig> {
        let (config, keys) = Config::read_with_keys(path)?;
        let loaded = Loaded::of(path, &config, &keys)?;
        Ok((Self { path: path.to_owned(), config, keys, names: loaded.names() }, loaded))
    }

    /// Loads this configuration as if it had no other process. Blocks.
    pub(crate) fn load_alone(&self, process: Process) -> Result<Loaded, InvalidConfig> {
        let config = Config { processes: vec![process], ..self.config.clone() };
        Loaded::of(&self.path, &config, &self.keys.for_one_process())
    }

    /// The name by which the catalog's plugins choose this agent.
    pub(crate) fn name(&self) -> String {
        let host = || gossamer_disk::text::read_value("/proc/sys/kernel/hostname").ok();
        self.keys.name.clone().or_else(host).unwrap_or_else(|| "localhost".to_owned())
    }
}

impl Loaded {
    fn of(path: &Path, config: &Config, keys: &Keys) -> Result<Self, InvalidConfig> {
        let read = |earlier: &Origins| {
            let (mut desired, origins) = config.desired_from(earlier)?;
            let rules = Arc::new(Rules::new(path, config, keys, &mut desired));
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
        Ok(Self { desired, rules, origins, earlier, secrets: BTreeMap::new() })
    }

    /// The names of its processes and of their plugins.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        let workloads = &self.desired.workloads;
        let plugins =
            workloads.values().filter_map(|workload| Some(workload.claim.as_ref()?.plugin.to_string()));
        workloads.keys().cloned().chain(plugins).collect()
    }

    /// The file's configuration with the catalog's plugins, by their names. Where both have a name, the file wins.
    pub(crate) fn with(&self, assigned: &BTreeMap<String, Self>) -> Self {
        let taken = self.names();
        let parts = assigned.iter().filter(|(name, _)| !taken.contains(*name)).map(|(_, part)| part);
        let all: Vec<_> = [self].into_iter().chain(parts).collect();
        let (desired, rules) = merged(all.iter().map(|part| (&part.desired, &*part.rules)));
        let earlier = all.iter().map(|part| match &part.earlier {
            Some((desired, rules)) => (desired, &**rules),
            None => (&part.desired, &*part.rules),
        });
        Self {
            desired,
            rules,
            origins: all.iter().flat_map(|part| part.origins.clone()).collect(),
            earlier: all.iter().any(|part| part.earlier.is_some()).then(|| merged(earlier)),
            secrets: all.iter().flat_map(|part| part.secrets.clone()).collect(),
        }
    }
}

/// The first part is the file's, and has the settings of the agent itself.
fn merged<'a>(mut parts: impl Iterator<Item = (&'a Desired, &'a Rules)>) -> (Desired, Arc<Rules>) {
    let first = parts.next().map(|(desired, rules)| (desired.clone(), rules.clone()));
    let (mut desired, mut rules) = first.unwrap_or_default();
    for (more, its_rules) in parts {
        desired.seats.extend(more.seats.clone());
        desired.workloads.extend(more.workloads.clone());
        rules.extend(its_rules);
    }
    (desired, Arc::new(rules))
}
