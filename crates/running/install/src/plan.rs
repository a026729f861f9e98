//! What has to happen so that a machine has the plugins that it should have. Pure: equal states have equal plans.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::{Digest, PluginName};
use serde::Serialize;

use crate::{Disk, Lock, LockedPlugin, Pin, Platform, Release, Version};

/// The plugins of a configuration.
pub type Desired = BTreeMap<PluginName, Wanted>;

/// The versions that the plugins of a mesh announce.
pub type Mesh = BTreeMap<PluginName, BTreeSet<String>>;

/// A plugin of a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub version: Option<Version>,
    /// Where its artifacts are. `{os}` and `{arch}` stand for the platform.
    pub source: String,
    /// Whether one artifact serves all platforms.
    pub universal: bool,
    /// Platforms to pin besides the one of this machine.
    pub platforms: BTreeSet<Platform>,
}

/// Everything that a plan depends on.
#[derive(Clone, Copy, Debug)]
pub struct State<'a> {
    /// None if the lock itself says what is wanted, because it came from a core.
    pub desired: Option<&'a Desired>,
    pub lock: &'a Lock,
    pub disk: &'a Disk,
    pub mesh: &'a Mesh,
    /// The platform of this machine.
    pub here: &'a Platform,
    /// Whether to look again for what is already pinned.
    pub refresh: bool,
}

/// One thing to do, or to know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum Step {
    /// Look up what the source has, and pin it in the lock. The plugin is installed afterwards.
    Pin { plugin: PluginName, platform: Platform, source: String, reason: Reason },
    /// Remove a plugin from the lock.
    Unpin { plugin: PluginName },
    /// Make this release the current one.
    Install { plugin: PluginName, release: Release, replaces: Option<Release>, content: Content },
    /// The lock has the plugin, but not for this platform.
    Unavailable { plugin: PluginName, platform: Platform },
    /// Nothing names the installed plugin any more. `clean` removes it.
    Leftover { plugin: PluginName, release: Release },
    /// The mesh runs other versions than the locked one.
    Differs { plugin: PluginName, version: Version, running: BTreeSet<String> },
    /// Delete a release. Only `clean` does this.
    Remove { plugin: PluginName, release: Release },
    /// Keep a release for now, although nothing names it, because a process runs from it.
    Spare { plugin: PluginName, release: Release },
    /// Delete a downloaded artifact. Only `clean` does this.
    Discard { digest: Digest },
}

/// Why an artifact has to be pinned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    New,
    /// The configuration names another version or another source than before.
    Changed,
    /// The user asked for it.
    Refresh,
}

/// Where the content of a release comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Content {
    /// It is still installed, as after a rollback.
    Installed,
    /// Its artifact was downloaded before.
    Downloaded,
    /// It has to be downloaded.
    Remote { bytes: u64 },
}

// === impl Wanted ===

impl Wanted {
    pub fn source(&self, platform: &Platform) -> String {
        platform.fill(&self.source)
    }

    /// Whether the pin is one that this entry of the configuration leads to.
    pub(crate) fn has(&self, platform: &Platform, pin: &Pin) -> bool {
        (*platform == Platform::Any) == self.universal && pin.source == self.source(platform)
    }

    /// The platforms whose artifacts the lock must have.
    fn platforms(&self, here: &Platform) -> BTreeSet<Platform> {
        if self.universal {
            return BTreeSet::from([Platform::Any]);
        }
        self.platforms.iter().chain([here]).cloned().collect()
    }
}

// === impl State ===

impl State<'_> {
    /// The steps that lead to the desired state, sorted by plugin.
    ///
    /// A plugin that is not pinned yet has no `Install` step, because nobody knows its digest. It has one in the plan
    /// that follows.
    pub fn plan(&self) -> Vec<Step> {
        let wanted = self.desired.into_iter().flat_map(BTreeMap::keys);
        let names: BTreeSet<_> =
            wanted.chain(self.lock.plugins.keys()).chain(self.disk.plugins.keys()).collect();
        names.into_iter().flat_map(|plugin| self.plan_plugin(plugin)).collect()
    }

    fn plan_plugin(&self, plugin: &PluginName) -> Vec<Step> {
        let locked = self.lock.plugins.get(plugin);
        let mut steps = match self.desired.map(|desired| desired.get(plugin)) {
            Some(Some(wanted)) => self.pins(plugin, wanted, locked),
            Some(None) if locked.is_some() => vec![Step::Unpin { plugin: plugin.clone() }],
            Some(None) | None => Vec::new(),
        };
        match locked.filter(|_| self.is_named(plugin)) {
            Some(locked) if steps.is_empty() => {
                steps.extend(self.install(plugin, locked));
                steps.extend(self.differs(plugin, locked));
            }
            Some(_) => {}
            None if self.is_named(plugin) => {}
            None => {
                let current = self.disk.plugins.get(plugin).and_then(|installed| installed.current.clone());
                steps.extend(current.map(|release| Step::Leftover { plugin: plugin.clone(), release }));
            }
        }
        steps
    }

    fn pins(&self, plugin: &PluginName, wanted: &Wanted, locked: Option<&LockedPlugin>) -> Vec<Step> {
        let mut platforms = wanted.platforms(self.here);
        if let Some(locked) = locked.filter(|_| self.refresh) {
            let pinned = locked.artifacts.iter().filter(|(platform, pin)| wanted.has(platform, pin));
            platforms.extend(pinned.map(|(platform, _)| platform.clone()));
        }
        let is_changed = locked.is_some_and(|locked| {
            let mut pins = locked.artifacts.iter();
            locked.version != wanted.version || pins.any(|(platform, pin)| !wanted.has(platform, pin))
        });
        let pin = |platform: Platform| {
            let is_pinned = locked.is_some_and(|locked| locked.artifacts.contains_key(&platform));
            let reason = match (is_changed, is_pinned) {
                (true, _) => Reason::Changed,
                (false, false) => Reason::New,
                (false, true) if self.refresh => Reason::Refresh,
                (false, true) => return None,
            };
            let source = wanted.source(&platform);
            Some(Step::Pin { plugin: plugin.clone(), platform, source, reason })
        };
        platforms.into_iter().filter_map(pin).collect()
    }

    fn install(&self, plugin: &PluginName, locked: &LockedPlugin) -> Option<Step> {
        let (Some((_, pin)), Some(release)) = (locked.pin(self.here), locked.release(self.here)) else {
            return Some(Step::Unavailable { plugin: plugin.clone(), platform: self.here.clone() });
        };
        let installed = self.disk.plugins.get(plugin);
        let replaces = installed.and_then(|installed| installed.current.clone());
        if replaces.as_ref() == Some(&release) {
            return None;
        }
        let content = if installed.is_some_and(|installed| installed.releases.contains(&release)) {
            Content::Installed
        } else if self.disk.artifacts.contains(&pin.digest) {
            Content::Downloaded
        } else {
            Content::Remote { bytes: pin.size }
        };
        Some(Step::Install { plugin: plugin.clone(), release, replaces, content })
    }

    fn differs(&self, plugin: &PluginName, locked: &LockedPlugin) -> Option<Step> {
        let version = locked.version.clone()?;
        let mut running = self.mesh.get(plugin)?.clone();
        running.remove(&version.to_string());
        let differs = !running.is_empty();
        differs.then(|| Step::Differs { plugin: plugin.clone(), version, running })
    }

    /// What `clean` removes: releases and artifacts that neither the configuration nor the lock names.
    pub fn cleanup(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (plugin, installed) in &self.disk.plugins {
            let locked = self.lock.plugins.get(plugin).filter(|_| self.is_named(plugin));
            let named = locked.and_then(|locked| locked.release(self.here));
            // Until the locked release is installed, the current one stays.
            let current = installed.current.as_ref().filter(|_| self.is_named(plugin));
            for release in &installed.releases {
                if Some(release) == named.as_ref() || Some(release) == current {
                    continue;
                }
                let (plugin, release) = (plugin.clone(), release.clone());
                steps.push(if installed.in_use.contains(&release) {
                    Step::Spare { plugin, release }
                } else {
                    Step::Remove { plugin, release }
                });
            }
        }
        let named = self.lock.plugins.iter().filter(|(plugin, _)| self.is_named(plugin));
        let pinned: BTreeSet<_> =
            named.filter_map(|(_, locked)| Some(locked.pin(self.here)?.1.digest)).collect();
        let unnamed = self.disk.artifacts.difference(&pinned);
        steps.extend(unnamed.map(|digest| Step::Discard { digest: *digest }));
        steps
    }

    /// Whether the configuration, or else the lock, has the plugin.
    fn is_named(&self, plugin: &PluginName) -> bool {
        match self.desired {
            Some(desired) => desired.contains_key(plugin),
            None => self.lock.plugins.contains_key(plugin),
        }
    }
}

// === impl Step ===

impl Step {
    /// The plugin that the step is about.
    pub fn plugin(&self) -> Option<&PluginName> {
        match self {
            Self::Pin { plugin, .. }
            | Self::Unpin { plugin }
            | Self::Install { plugin, .. }
            | Self::Unavailable { plugin, .. }
            | Self::Leftover { plugin, .. }
            | Self::Differs { plugin, .. }
            | Self::Remove { plugin, .. }
            | Self::Spare { plugin, .. } => Some(plugin),
            Self::Discard { .. } => None,
        }
    }

    /// Whether the step changes the lock.
    pub(crate) fn changes_lock(&self) -> bool {
        matches!(self, Self::Pin { .. } | Self::Unpin { .. })
    }
}

#[cfg(test)]
mod tests;
