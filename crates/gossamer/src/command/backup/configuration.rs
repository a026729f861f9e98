//! The files of a registry outside its data: the core's configuration, the agent's beside it, and what they name.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use gossamer_disk::Readers;
use gossamer_drivers::Manifest;
use gossamer_server::Settings;
use serde::{Deserialize, Serialize};

use crate::command::config::environment;

/// A directory of signing keys has one for each repository. Beyond these, a variable names the wrong directory.
const FILES_MAX: usize = 10_000;
const BYTES_MAX: u64 = 64 << 20;
const DEPTH_MAX: usize = 16;

/// The variables that name files with keys or logins.
const VARIABLE_ENDS: [&str; 2] = ["_SIGNING_KEY", "_NETRC"];

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Configuration {
    /// That of the core, which is among the files.
    core: PathBuf,
    /// By their absolute paths.
    files: BTreeMap<PathBuf, File>,
    /// A sentence for each file that should be there.
    #[serde(skip)]
    pub(super) unreadable: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct File {
    mode: u32,
    content: super::encrypted::Content,
}

/// What a restore has done with the files.
#[derive(Default, Serialize)]
pub(super) struct PutBack {
    pub(super) written: Vec<PathBuf>,
    /// They exist with other content.
    pub(super) kept: Vec<PathBuf>,
}

impl Configuration {
    /// `config` is the file of the `settings`.
    pub(super) fn read(config: &Path, settings: &Settings) -> anyhow::Result<Self> {
        let core = std::path::absolute(config)?;
        let directory = core.parent().unwrap_or(&core).to_owned();
        let mut all = Self { core: core.clone(), ..Self::default() };
        let mut paths = BTreeSet::from([core]);
        paths.extend(settings.files_outside_data());
        paths.extend(named_by(std::env::vars_os().filter_map(as_text), Path::new("")));
        for file in children(&directory).filter(|file| file.extension().is_some_and(|it| it == "env")) {
            let text = gossamer_disk::text::read(&file).unwrap_or_default();
            // The directory may be somebody's home.
            if text.contains("GOSSAMER_") {
                paths.extend(named_by(environment::parse(&text).unwrap_or_default(), &directory));
                paths.insert(file);
            }
        }
        let agent = directory.join("agent.toml");
        if agent.exists() {
            paths.extend(all.of_agent(&agent));
        }
        for path in paths {
            all.add(&std::path::absolute(path)?, 0)?;
        }
        Ok(all)
    }

    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.files.keys().cloned().collect()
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
        let added =
            children(&agent.data.join("catalog")).flat_map(|it| children(&it)).flat_map(|it| children(&it));
        for manifest in added.filter(|it| it.extension().is_some_and(|it| it == "json")).chain(own.clone()) {
            let text = gossamer_disk::text::read(&manifest).unwrap_or_default();
            let Ok(read) = Manifest::from_json(&text).or_else(|_| Manifest::from_yaml(&text)) else {
                continue;
            };
            let variables = read.manifest.environment.into_iter().map(|it| (it.name.to_string(), it.value));
            paths.extend(named_by(variables, manifest.parent().unwrap_or(file)));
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
                let entries = fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
                let Some(entries) = self.note(path, entries) else { return Ok(()) };
                // Kubernetes has each file of a Secret a second time, below such a name.
                let mut own =
                    entries.iter().filter(|it| !it.file_name().as_encoded_bytes().starts_with(b".."));
                return own.try_for_each(|entry| self.add(&entry.path(), depth + 1));
            }
            Ok(found) if !found.is_file() => return Ok(()),
            found => found,
        };
        let Some(found) = self.note(path, found) else { return Ok(()) };
        let bytes: u64 = self.files.values().map(|file| file.content.0.len() as u64).sum();
        ensure!(self.files.len() < FILES_MAX && bytes + found.len() <= BYTES_MAX, too_much());
        if let Some(content) = self.note(path, fs::read(path)) {
            let file = File { mode: found.permissions().mode() & 0o777, content: content.into() };
            self.files.insert(path.to_owned(), file);
        }
        Ok(())
    }

    fn note<T>(&mut self, path: &Path, read: io::Result<T>) -> Option<T> {
        read.map_err(|error| self.unreadable.push(format!("cannot read {}: {error}", path.display()))).ok()
    }

    /// Writes the files that are missing. What was in the directory of the core's configuration goes to that of `config`.
    pub(super) fn put_back(self, config: &Path) -> anyhow::Result<PutBack> {
        let config = std::path::absolute(config)?;
        let [old, new] = [&self.core, &config].map(|file| file.parent().unwrap_or(file));
        let mut done = PutBack::default();
        for (path, File { mode, content }) in self.files {
            let content = with_directory(content.0, old, new);
            let path = match path.strip_prefix(old) {
                _ if path == self.core => config.clone(),
                Ok(below) => new.join(below),
                Err(_) => path,
            };
            if path.exists() {
                done.kept.extend((fs::read(&path).ok() != Some(content)).then_some(path));
                continue;
            }
            let written = fs::create_dir_all(path.parent().unwrap_or(new))
                .and_then(|()| gossamer_disk::replace(&path, &content, Readers::Owner))
                .and_then(|()| fs::set_permissions(&path, Permissions::from_mode(mode & 0o777)));
            written.with_context(|| format!("cannot write {}", path.display()))?;
            done.written.push(path);
        }
        Ok(done)
    }
}

/// `init` writes absolute paths. Each begins a quoted string, or the value of a variable.
fn with_directory(content: Vec<u8>, old: &Path, new: &Path) -> Vec<u8> {
    let Ok(text) = str::from_utf8(&content) else { return content };
    let moved = |text: String, before: &str| {
        text.replace(&format!("{before}{}/", old.display()), &format!("{before}{}/", new.display()))
    };
    ["\"", "'", "="].into_iter().fold(text.to_owned(), moved).into_bytes()
}

fn named_by(variables: impl IntoIterator<Item = (String, String)>, directory: &Path) -> Vec<PathBuf> {
    let names_file =
        |name: &str| name.starts_with("GOSSAMER_") && VARIABLE_ENDS.iter().any(|end| name.ends_with(end));
    let named = variables.into_iter().filter(|(name, value)| names_file(name) && !value.is_empty());
    named.map(|(_, value)| directory.join(value)).collect()
}

fn as_text((name, value): (std::ffi::OsString, std::ffi::OsString)) -> Option<(String, String)> {
    name.into_string().ok().zip(value.into_string().ok())
}

fn children(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}
