//! How a source's advisories are stored: as one manifest, so that all of a sync takes effect at once.
//!
//! Each directory of the source has up to [`SHARDS`] layers, in which each line is an [`Advisory`]. A sync writes only
//! those that have changed. The layer [`NAMES`] has a hash of each package's name, which is all that cores hold in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead as _, BufReader, Read as _};

use flate2::bufread::GzDecoder;
use gossamer_oci::{Descriptor, Manifest};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{Advisory, ecosystems};

pub const PLUGIN: &str = "advisories";

/// Has a tag for each source. Only the plugin and administrators can change it.
pub const REPOSITORY: &str = "artifacts/advisories/sources/gossamer.osv";

/// The manifest's annotation with the [`Source`].
pub const STATE: &str = "dev.gossamer.advisories.source";
/// A layer's annotation: [`NAMES`], or a [`shard_name`].
pub const LAYER: &str = "dev.gossamer.advisories.layer";
/// Ascending values of [`name_hash`], in big-endian.
pub const NAMES: &str = "names";

pub const FORMAT: u32 = 1;
pub const SHARDS: u32 = 64;
pub const SOURCES_MAX: usize = 16;
/// How long a sync may be overdue before its source clears no later version.
const OVERDUE_SECONDS_MAX: u64 = 86_400;
/// Of a layer, also when it is unpacked.
pub const LAYER_BYTES_MAX: u64 = 512 << 20;

/// Its times are in seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AdvisorySource"))]
#[serde(default)]
pub struct Source {
    pub format: u32,
    pub settings: Settings,
    /// What was found of each ecosystem.
    pub directories: BTreeMap<String, Directory>,
    /// The end of the last sync.
    pub attempted: u64,
    /// The end of the last sync without a failure, or of the first.
    pub synced: u64,
    /// The end of the last sync that had news.
    pub changed: u64,
    /// Of the last sync.
    pub failures: Vec<String>,
    /// The version of the rules by which all its records were read. With later rules, a sync reads them again.
    #[doc(hidden)]
    pub reader: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AdvisorySourceSettings"))]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// A URL, or a directory on the plugin's machine.
    pub location: String,
    /// Those that are read besides the usual ones, such as `Debian`.
    pub ecosystems: BTreeSet<String>,
    pub every_seconds: u64,
    /// The private networks in which the URL may be.
    pub allow: Vec<String>,
    /// Whether its records only add to those of other sources. Alone, it satisfies no guard and answers no audit.
    pub supplement: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AdvisoryDirectory"))]
#[serde(default)]
pub struct Directory {
    pub advisories: u64,
    /// Those for which no alias has a severity either.
    pub unrated: u64,
    /// Records that name no package of this ecosystem, or no version of it.
    pub without_effect: u64,
    /// How many records apply only in part, or not as they were written.
    #[doc(hidden)]
    pub partial: u64,
    /// The newest of those, each as its id and the reason.
    #[doc(hidden)]
    pub partial_records: Vec<String>,
    /// All that it has had, such as `Debian:12`.
    pub ecosystems: BTreeSet<String>,
    /// The end of the last sync that read it without a failure, if that is later than the source's `synced`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub synced: Option<u64>,
    /// Tells whether the directory has changed since it was last read whole.
    pub validator: Option<String>,
}

impl Source {
    pub fn of(manifest: &Manifest) -> Result<Self, String> {
        let state =
            manifest.annotations().get(STATE).and_then(|text| serde_json::from_str::<Self>(text).ok());
        let reason = "it is damaged, or a later release has stored it: upgrade, or add the source again";
        state.filter(|state| state.format == FORMAT).ok_or_else(|| reason.to_owned())
    }

    /// Whether the lack of an advisory says something about a package of this ecosystem.
    pub fn covers(&self, ecosystem: &str) -> bool {
        let directory = self.directories.get(ecosystems::directory(ecosystem));
        !self.settings.supplement
            && directory.is_some_and(|directory| directory.ecosystems.contains(ecosystem))
    }

    /// When it has last read the ecosystem, if that is too long ago to clear the versions that have appeared since.
    pub fn stale_since(&self, ecosystem: &str, now: u64) -> Option<u64> {
        let directory = self.directories.get(ecosystems::directory(ecosystem));
        let synced = directory.and_then(|directory| directory.synced).unwrap_or_default().max(self.synced);
        let overdue = now.saturating_sub(synced).saturating_sub(self.settings.every_seconds);
        (overdue > OVERDUE_SECONDS_MAX).then_some(synced)
    }
}

pub fn layers(manifest: &Manifest) -> BTreeMap<String, Descriptor> {
    let named = |layer: &Descriptor| Some((layer.annotations.get(LAYER)?.clone(), layer.clone()));
    manifest.layers().iter().filter_map(named).collect()
}

/// FNV-1a, which must never change. `package` is normalised.
pub fn name_hash(directory: &str, package: &str) -> u32 {
    let bytes = directory.bytes().chain(*b"/").chain(package.bytes());
    bytes.fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

pub fn shard_name(directory: &str, hash: u32) -> String {
    format!("{directory}/{}", hash % SHARDS)
}

/// The advisories in a shard, or only those of one package.
pub fn read_shard(packed: &[u8], package: Option<&str>) -> io::Result<Vec<Advisory>> {
    let beginning = package.map(|package| format!("{{\"package\":{},", json!(package))).unwrap_or_default();
    read_lines(packed, |line| line.starts_with(&beginning))
}

/// Whether an advisory in a shard is about this id.
pub fn mentions(packed: &[u8], id: &str) -> io::Result<bool> {
    let ending = format!("{id}\"").to_ascii_lowercase();
    let candidates = read_lines(packed, |line| line.to_ascii_lowercase().contains(&ending))?;
    Ok(candidates.iter().any(|advisory| advisory.flaw(None).is_about(id)))
}

fn read_lines(packed: &[u8], is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<Advisory>> {
    let mut advisories = Vec::new();
    each_line(packed, &mut |line| {
        if is_wanted(line) {
            advisories.push(serde_json::from_str(line)?);
        }
        Ok(())
    })?;
    Ok(advisories)
}

/// Each is the JSON of an advisory, with its line break.
#[doc(hidden)]
pub fn each_line(packed: &[u8], visit: &mut dyn FnMut(&str) -> io::Result<()>) -> io::Result<()> {
    let mut lines = BufReader::new(GzDecoder::new(packed)).take(LAYER_BYTES_MAX);
    let mut line = String::new();
    while lines.read_line(&mut line)? > 0 {
        visit(&line)?;
        line.clear();
    }
    if lines.limit() == 0 { Err(io::Error::other("there are too many advisories")) } else { Ok(()) }
}
