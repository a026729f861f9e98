//! The lock: the exact artifacts of every plugin, for every platform. It belongs under version control.

use std::collections::BTreeMap;

use gossamer_disk::Format;
use gossamer_oci::{Algorithm, Digest, PluginName};
use serde::{Deserialize, Serialize};

use crate::plan::Wanted;
use crate::{Platform, Release, Version};

const FORMAT: Format = Format::new("the lock", 1);

/// What is installed, pinned by digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    #[serde(default = "first_format")]
    pub(crate) format: u32,
    pub plugins: BTreeMap<PluginName, LockedPlugin>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedPlugin {
    /// As the configuration gives it. Without one, the digest tells releases apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    pub artifacts: BTreeMap<Platform, Pin>,
}

/// One artifact. Only exactly this content is installed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pin {
    /// Where it came from.
    pub source: String,
    /// What `source` meant then: a commit, the digest of a manifest, or a Go module's version, hash and toolchain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// The name of the file, which a program that is not in an archive keeps.
    pub file: String,
    pub digest: Digest,
    /// In bytes.
    pub size: u64,
}

// === impl Lock ===

fn first_format() -> u32 {
    1
}

impl Default for Lock {
    fn default() -> Self {
        Self { format: FORMAT.version(), plugins: BTreeMap::new() }
    }
}

impl Lock {
    /// Parses a lock.
    ///
    /// # Errors
    ///
    /// The reason why this program cannot use it, as text.
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        let lock: Self = FORMAT.from_json(text).map_err(|error| error.to_string())?;
        let mut pins = lock.plugins.values().flat_map(|plugin| plugin.artifacts.values());
        if pins.any(|pin| pin.digest.algorithm() != Algorithm::Sha256) {
            return Err("its digests must be SHA-256".to_owned());
        }
        Ok(lock)
    }

    /// The text of the file, which is the same for equal locks.
    pub(crate) fn to_text(&self) -> String {
        let text = serde_json::to_string_pretty(self).unwrap_or_default();
        text + "\n"
    }

    /// Pins an artifact. Artifacts of other platforms stay if they belong to the same version.
    pub(crate) fn pin(&mut self, plugin: &PluginName, wanted: &Wanted, platform: &Platform, pin: Pin) {
        let locked = self.plugins.entry(plugin.clone()).or_default();
        if locked.version != wanted.version {
            *locked = LockedPlugin { version: wanted.version.clone(), artifacts: BTreeMap::new() };
        }
        locked.artifacts.retain(|platform, pin| wanted.has(platform, pin));
        locked.artifacts.insert(platform.clone(), pin);
    }
}

// === impl LockedPlugin ===

impl LockedPlugin {
    /// The artifact for a platform, or else the one for all platforms.
    pub fn pin(&self, platform: &Platform) -> Option<(&Platform, &Pin)> {
        let found = self.artifacts.get_key_value(platform);
        found.or_else(|| self.artifacts.get_key_value(&Platform::Any))
    }

    /// What is installed on machines of this platform.
    pub fn release(&self, platform: &Platform) -> Option<Release> {
        self.pin(platform).map(|(_, pin)| Release::of(self.version.as_ref(), &pin.digest))
    }
}
