//! The files of a registry outside its data: the core's configuration, the agent's beside it, and what they name.

mod put_back;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use gossamer_drivers::Manifest;
use gossamer_server::Settings;
use serde::{Deserialize, Serialize};

use crate::command::config::environment;
use crate::command::driver;
pub(super) use put_back::PutBack;

/// A directory of signing keys has one for each repository. Beyond these, a variable names the wrong directory.
const FILES_MAX: usize = 10_000;
const BYTES_MAX: u64 = 64 << 20;
const DEPTH_MAX: usize = 16;

/// The variables that name files with keys, logins or authorities.
const VARIABLE_ENDS: [&str; 5] = ["_SIGNING_KEY", "_NETRC", "_EGRESS_CERTS", AUTHORITIES, DRIVERS];
const DRIVERS: &str = "GOSSAMER_DRIVERS";
const AUTHORITIES: &str = "SSL_CERT_FILE";

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Configuration {
    /// That of the core, which is among the files.
    core: PathBuf,
    /// By their absolute paths.
    files: BTreeMap<PathBuf, File>,
    /// A sentence for each file that should be there.
    pub(super) unreadable: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct File {
    mode: u32,
    /// The modes of the directories above the file, the nearest first. A key may be private only by one of them.
    directory_modes: Vec<u32>,
    content: super::encrypted::Content,
}

impl Configuration {
    /// `config` is the file of the `settings`.
    pub(super) fn read(config: &Path, settings: &Settings) -> anyhow::Result<Self> {
        let core = std::path::absolute(config)?;
        let directory = core.parent().unwrap_or(&core).to_owned();
        let mut all = Self { core: core.clone(), ..Self::default() };
        let mut paths = BTreeSet::from([core]);
        paths.extend(settings.files_outside_data());
        let own = std::env::vars_os().filter_map(as_text).filter(|(name, _)| name != AUTHORITIES);
        paths.extend(all.named_by(own, Path::new("")));
        for file in all.children(&directory) {
            if has_extension(&file, "env") && file.is_file() {
                paths.extend(all.of_environment(file, &directory));
            }
        }
        let agent = directory.join("agent.toml");
        if agent.exists() {
            paths.extend(all.of_agent(&agent));
        }
        for path in paths {
            if let Err(error) = all.add(&std::path::absolute(path)?, 0) {
                all.unreadable.push(error.to_string());
            }
        }
        Ok(all)
    }

    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.files.keys().cloned().collect()
    }

    fn of_environment(&mut self, file: PathBuf, directory: &Path) -> Vec<PathBuf> {
        let text = self.note(&file, gossamer_disk::text::read(&file));
        // The directory may be somebody's home.
        let Some(text) = text.filter(|text| text.contains("GOSSAMER_")) else { return Vec::new() };
        let variables = self.note(&file, environment::parse(&text)).unwrap_or_default();
        [self.named_by(variables, directory), vec![file]].concat()
    }

    fn of_manifest(&mut self, file: &Path) -> Vec<PathBuf> {
        let Some(text) = self.note(file, gossamer_disk::text::read(file)) else { return Vec::new() };
        if !VARIABLE_ENDS.iter().any(|end| text.contains(end)) {
            return Vec::new();
        }
        let read = Manifest::from_json(&text).or_else(|_| Manifest::from_yaml(&text));
        let Some(read) = self.note(file, read) else { return Vec::new() };
        let variables = read.manifest.environment.into_iter().map(|it| (it.name.to_string(), it.value));
        self.named_by(variables, file.parent().unwrap_or(file))
    }

    fn named_by(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
        directory: &Path,
    ) -> Vec<PathBuf> {
        let names_file = |name: &str| {
            name == AUTHORITIES
                || (name.starts_with("GOSSAMER_") && VARIABLE_ENDS.iter().any(|end| name.ends_with(end)))
        };
        let mut paths = Vec::new();
        for (name, value) in
            variables.into_iter().filter(|(name, value)| names_file(name) && !value.is_empty())
        {
            let path = directory.join(value);
            if name == DRIVERS {
                paths.extend(self.of_drivers(&path));
            }
            paths.push(path);
        }
        paths
    }

    fn of_drivers(&mut self, file: &Path) -> Vec<PathBuf> {
        let drivers = self.note(file, driver::read(Some(file)));
        drivers.map(|drivers| drivers.secret_files().collect()).unwrap_or_default()
    }

    fn of_agent(&mut self, file: &Path) -> Vec<PathBuf> {
        let mut paths = vec![file.to_owned()];
        let agent = match gossamer_agent::Config::read(file) {
            Ok(agent) => agent,
            Err(error) => {
                self.unreadable.push(format!("{:#}", anyhow::Error::new(error)));
                return Vec::new();
            }
        };
        let own = agent.processes.iter().filter(|it| it.installed.is_none()).map(|it| it.manifest.clone());
        let own: Vec<_> = own.collect();
        // The agent has made these from the catalog, and makes them again.
        let mut added = vec![agent.data.join("catalog")];
        for _ in ["plugins", "versions", "files"] {
            added = added.iter().flat_map(|directory| self.children(directory)).collect();
        }
        added.retain(|file| has_extension(file, "json"));
        for manifest in added.iter().chain(&own) {
            paths.extend(self.of_manifest(manifest));
        }
        if let Some(drivers) = &agent.drivers {
            paths.extend(self.of_drivers(drivers));
        }
        let is_absent = |path: &PathBuf| path.try_exists().is_ok_and(|exists| !exists);
        let optional = [agent.join_file, Some(agent.data.join("mesh/identity"))];
        paths.extend(optional.into_iter().flatten().filter(|path| !is_absent(path)));
        paths.extend(own.into_iter().chain(agent.drivers).chain(agent.plugins));
        paths
    }

    fn add(&mut self, path: &Path, depth: usize) -> anyhow::Result<()> {
        let too_much = || format!("{} has too much for a configuration", path.display());
        let found = match fs::metadata(path) {
            Ok(found) if found.is_dir() => {
                ensure!(depth < DEPTH_MAX, too_much());
                // Kubernetes has each file of a Secret a second time, below such a name.
                let is_copy = |path: &Path| {
                    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".."))
                };
                let mut own = self.children(path).into_iter().filter(|it| !is_copy(it));
                return own.try_for_each(|entry| self.add(&entry, depth + 1));
            }
            Ok(found) if !found.is_file() => return Ok(()),
            found => found,
        };
        let Some(found) = self.note(path, found) else { return Ok(()) };
        let bytes: u64 = self.files.values().map(|file| file.content.0.len() as u64).sum();
        ensure!(self.files.len() < FILES_MAX && bytes + found.len() <= BYTES_MAX, too_much());
        if let Some(content) = self.note(path, fs::read(path)) {
            let above = path.ancestors().skip(1).map(fs::metadata);
            let directory_modes = above.map(|found| found.map_or(0o700, |found| mode(&found))).collect();
            let file = File { mode: mode(&found), directory_modes, content: content.into() };
            self.files.insert(path.to_owned(), file);
        }
        Ok(())
    }

    /// Empty for what is no directory.
    fn children(&mut self, directory: &Path) -> Vec<PathBuf> {
        let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let is_none = |error: &io::Error| {
            matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
        };
        if entries.as_ref().is_err_and(is_none) {
            return Vec::new();
        }
        self.note(directory, entries).iter().flatten().map(fs::DirEntry::path).collect()
    }

    fn note<T>(&mut self, path: &Path, read: Result<T, impl std::fmt::Display>) -> Option<T> {
        let sentence = |error| format!("cannot read {}: {error}", path.display());
        let error = match read {
            Ok(read) => return Some(read),
            Err(error) => sentence(error),
        };
        if !self.unreadable.contains(&error) {
            self.unreadable.push(error);
        }
        None
    }
}

fn as_text((name, value): (std::ffi::OsString, std::ffi::OsString)) -> Option<(String, String)> {
    name.into_string().ok().zip(value.into_string().ok())
}

fn has_extension(file: &Path, extension: &str) -> bool {
    file.extension().is_some_and(|it| it == extension)
}

fn mode(found: &fs::Metadata) -> u32 {
    found.permissions().mode() & 0o777
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_drivers_of_a_manifest_come_with_their_secrets() {
        let directory = tempfile::tempdir().unwrap();
        let [manifest, drivers, secret] =
            ["jobs.json", "drivers.toml", "secret"].map(|name| directory.path().join(name));
        let variable = serde_json::json!({ "name": DRIVERS, "value": "drivers.toml" });
        let jobs = serde_json::json!({ "name": "jobs", "command": ["gossamer"], "environment": [variable] });
        fs::write(&manifest, jobs.to_string()).unwrap();
        fs::write(&drivers, format!("[secrets]\nKEY = {{ file = {secret:?} }}\n")).unwrap();
        assert_eq!(Configuration::default().of_manifest(&manifest), [secret, drivers]);
    }
}
