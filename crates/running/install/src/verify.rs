//! Compares installed files with the artifacts that the lock pins.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use gossamer_oci::PluginName;
use serde::Serialize;

use crate::store::hash;
use crate::unpack::{Limits, unpack};
use crate::{Error, Lock, LockedPlugin, Platform, Release, Store};

/// How many paths a verdict names. The rest is damaged as well, or the reader has seen enough.
const PATHS_MAX: usize = 20;

/// How much of two files is compared at once.
const BUFFER_BYTES: usize = 64 << 10;

/// What verifying a plugin found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum Verdict {
    Intact,
    /// These paths are missing, changed or not from the artifact.
    Damaged {
        paths: Vec<PathBuf>,
    },
    /// The artifact itself is missing or damaged, so there is nothing to compare with.
    NoArtifact,
    NotInstalled,
}

// === impl Verdict ===

impl Verdict {
    pub fn is_good(&self) -> bool {
        *self == Self::Intact
    }
}

// === impl Store ===

impl Store {
    /// Verifies every plugin that the lock has for this platform, down to each byte.
    pub fn verify(&self, lock: &Lock, here: &Platform) -> Result<BTreeMap<PluginName, Verdict>, Error> {
        let _held = self.hold(|| {})?;
        let disk = self.disk()?;
        let mut verdicts = BTreeMap::new();
        for (plugin, locked) in &lock.plugins {
            let Some(release) = locked.release(here) else { continue };
            let installed = disk.plugins.get(plugin);
            let is_current = installed.is_some_and(|installed| installed.current.as_ref() == Some(&release));
            let verdict = if is_current {
                self.compare(plugin, &release, locked, here)?
            } else {
                Verdict::NotInstalled
            };
            verdicts.insert(plugin.clone(), verdict);
        }
        Ok(verdicts)
    }

    fn compare(
        &self,
        plugin: &PluginName,
        release: &Release,
        locked: &LockedPlugin,
        here: &Platform,
    ) -> Result<Verdict, Error> {
        let Some((_, pin)) = locked.pin(here) else { return Ok(Verdict::NotInstalled) };
        let artifact = self.artifact(&pin.digest);
        if !hash(&artifact).is_ok_and(|(digest, _)| digest == pin.digest) {
            return Ok(Verdict::NoArtifact);
        }
        let stage = self.stage()?;
        let unpacked = unpack(&artifact, &pin.file, stage.path(), Limits::default());
        let unpacked = unpacked.map_err(|source| Error::Archive { place: pin.source.clone(), source })?;
        let place = self.root().join(plugin.as_str()).join(release.as_str());
        let mut paths = Vec::new();
        differences(&unpacked, &place, Path::new(""), &mut paths).map_err(Error::files("read", &place))?;
        paths.truncate(PATHS_MAX);
        Ok(if paths.is_empty() { Verdict::Intact } else { Verdict::Damaged { paths } })
    }
}

/// Adds the paths below `at` that differ between two directories.
fn differences(left: &Path, right: &Path, at: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    let names = |root: &Path| {
        let entries = fs::read_dir(root.join(at))?;
        entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<BTreeSet<OsString>>>()
    };
    for name in names(left)?.union(&names(right)?) {
        let path = at.join(name);
        let (one, other) = (left.join(&path), right.join(&path));
        let (Ok(about), Ok(about_other)) = (one.symlink_metadata(), other.symlink_metadata()) else {
            found.push(path);
            continue;
        };
        let is_same = if about.file_type() != about_other.file_type() {
            false
        } else if about.is_dir() {
            differences(left, right, &path, found)?;
            true
        } else if about.is_symlink() {
            fs::read_link(&one)? == fs::read_link(&other)?
        } else {
            let is_program = |about: &fs::Metadata| about.permissions().mode() & 0o111 != 0;
            about.len() == about_other.len()
                && is_program(&about) == is_program(&about_other)
                && has_same_content(&one, &other)?
        };
        if !is_same {
            found.push(path);
        }
        if found.len() > PATHS_MAX {
            break;
        }
    }
    Ok(())
}

/// For two files of the same length.
fn has_same_content(one: &Path, other: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (BufReader::new(File::open(one)?), File::open(other)?);
    let mut buffers = (vec![0; BUFFER_BYTES], vec![0; BUFFER_BYTES]);
    loop {
        let count = one.read(&mut buffers.0)?;
        let (Some(piece), Some(expected)) = (buffers.1.get_mut(..count), buffers.0.get(..count)) else {
            return Ok(false);
        };
        if count == 0 {
            return Ok(true);
        }
        other.read_exact(piece)?;
        if piece != expected {
            return Ok(false);
        }
    }
}
