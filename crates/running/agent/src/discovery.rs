//! Finds stock task and hook plugins in the directories where Optimus looks for them.
//!
//! Plugins that `gossamer plugin install` installed are found as well, in the current release of each.
//!
//! Directories and names follow "Developing Optimus plugins": `optimus-task-NAME_VERSION_OS_ARCH`, or `-hook-`, in one
//! of six directories. The first directory that has a plugin wins, and in it the highest version. Files that lose or
//! cannot be used are reported, and never prevent another plugin from being found.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use gossamer_oci::PluginName;
use semver::Version;
use serde::Serialize;

/// Maximum number of entries read from one directory. `/usr/bin` of a fully equipped machine has about 10 000.
const ENTRIES_MAX: usize = 100_000;

/// The kind of an Optimus plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Task,
    Hook,
}

/// A plugin that can be run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Found {
    pub kind: Kind,
    pub name: PluginName,
    pub version: Version,
    pub path: PathBuf,
}

/// A file that is named like a plugin but is not used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PassedOver {
    pub path: PathBuf,
    pub reason: String,
}

/// The plugins in all directories.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Discovery {
    /// Sorted by kind and name.
    pub found: Vec<Found>,
    pub passed_over: Vec<PassedOver>,
}

/// The directories from the Optimus documentation, in its order, without duplicates.
pub fn places(here: &Path, executable: Option<&Path>, home: Option<&Path>) -> Vec<PathBuf> {
    let beside = executable.and_then(Path::parent);
    let places = [
        Some(here.to_owned()),
        beside.map(Path::to_owned),
        beside.map(|directory| directory.join(".optimus/plugins")),
        home.map(|directory| directory.join(".optimus/plugins")),
        Some(PathBuf::from("/usr/bin")),
        Some(PathBuf::from("/usr/local/bin")),
    ];
    let mut seen = BTreeSet::new();
    let is_new = |place: &PathBuf| seen.insert(place.canonicalize().unwrap_or_else(|_| place.clone()));
    places.into_iter().flatten().filter(is_new).collect()
}

/// Searches `places`. A directory that does not exist counts as empty.
pub fn discover(places: &[PathBuf]) -> Discovery {
    let mut found: BTreeMap<(Kind, PluginName), Found> = BTreeMap::new();
    let mut passed_over = Vec::new();
    for place in places {
        let (mut here, refused) = look_into(place);
        passed_over.extend(refused);
        // The highest version first, so that later files of the same name lose.
        here.sort_by(|a, b| b.version.cmp(&a.version).then_with(|| a.path.cmp(&b.path)));
        for plugin in here {
            match found.get(&(plugin.kind, plugin.name.clone())) {
                Some(winner) => {
                    let reason = format!("{} is used instead", winner.path.display());
                    passed_over.push(PassedOver { path: plugin.path, reason });
                }
                None => drop(found.insert((plugin.kind, plugin.name.clone()), plugin)),
            }
        }
    }
    Discovery { found: found.into_values().collect(), passed_over }
}

fn look_into(place: &Path) -> (Vec<Found>, Vec<PassedOver>) {
    let entries = |place: &Path| place.read_dir().into_iter().flatten().take(ENTRIES_MAX).flatten();
    let mut paths = Vec::new();
    for entry in entries(place) {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            paths.extend(entries(&entry.path().join("current")).map(|installed| installed.path()));
        }
        paths.push(entry.path());
    }
    let mut found = Vec::new();
    let mut refused = Vec::new();
    for path in paths {
        match examine(&path) {
            Ok(Some(plugin)) => found.push(plugin),
            Ok(None) => {}
            Err(reason) => refused.push(PassedOver { path, reason }),
        }
    }
    refused.sort_by(|a, b| a.path.cmp(&b.path));
    (found, refused)
}

/// Returns `None` if the file is not named like a plugin.
fn examine(path: &Path) -> Result<Option<Found>, String> {
    let Some(found) = Found::named(path)? else { return Ok(None) };
    let about = path.metadata().map_err(|error| error.to_string())?;
    if !about.is_file() {
        return Err("it is not a file".to_owned());
    }
    if about.permissions().mode() & 0o111 == 0 {
        return Err("it is not executable: run chmod +x".to_owned());
    }
    Ok(Some(found))
}

// === impl Found ===

impl Found {
    /// The name of the plugin in the mesh. It includes the kind, as there may be a task and a hook of the same name.
    pub fn announced(&self) -> String {
        format!("{}-{}", self.kind, self.name)
    }

    /// Parses the name of a file. Returns `None` if it is not that of a task or hook plugin.
    ///
    /// # Errors
    ///
    /// The reason why a plugin of this name cannot be used here, as text.
    pub fn named(path: &Path) -> Result<Option<Self>, String> {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let (kind, rest) = match (name.strip_prefix("optimus-task-"), name.strip_prefix("optimus-hook-")) {
            (Some(rest), _) => (Kind::Task, rest),
            (None, Some(rest)) => (Kind::Hook, rest),
            (None, None) => return Ok(None),
        };
        let mut parts = rest.splitn(4, '_');
        let (Some(name), Some(version), Some(os), Some(arch)) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(format!("its name is not optimus-{kind}-NAME_VERSION_OS_ARCH"));
        };
        if !is_this_system(os, arch) {
            return Err(format!("it is for {os} on {arch}"));
        }
        let version = version.strip_prefix('v').unwrap_or(version);
        Ok(Some(Self {
            kind,
            name: name.parse().map_err(|_| format!("{name:?} is not a valid plugin name"))?,
            version: version.parse().map_err(|_| format!("{version:?} is not a semantic version"))?,
            path: path.to_owned(),
        }))
    }
}

/// Accepts Go's names, and `x86_64` as well.
fn is_this_system(os: &str, arch: &str) -> bool {
    let ours = match std::env::consts::ARCH {
        "x86_64" => ["amd64", "x86_64"],
        "aarch64" => ["arm64", "aarch64"],
        other => [other, other],
    };
    os.eq_ignore_ascii_case(std::env::consts::OS) && ours.contains(&arch)
}

// === impl Kind ===

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Task => "task",
            Self::Hook => "hook",
        })
    }
}

#[cfg(test)]
mod tests;
