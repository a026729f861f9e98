//! Writes the files of a configuration on another machine, where its directory and its program may have other paths.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use gossamer_disk::Readers;
use gossamer_server::Settings;
use serde::Serialize;
use serde_json::Value;

use super::{Configuration, File};

/// What a restore has done with the files.
#[derive(Default, Serialize)]
pub(in crate::command::backup) struct PutBack {
    pub(in crate::command::backup) written: Vec<PathBuf>,
    /// They exist with other content.
    pub(in crate::command::backup) kept: Vec<PathBuf>,
    /// Whether the core's own file is among those, and the backup's has keys that `gossamer upgrade` carries.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(in crate::command::backup) lacks_carried_keys: bool,
    /// Why the backup could not read each of the others.
    pub(in crate::command::backup) left_out: Vec<String>,
    /// The directories that were made for them, each after its parent.
    #[serde(skip)]
    created: Vec<PathBuf>,
}

impl Configuration {
    /// Writes the files that are missing. What was in the directory of the core's configuration goes to that of `config`,
    /// and that file itself to `config`.
    pub(in crate::command::backup) fn put_back(self, config: &Path) -> anyhow::Result<PutBack> {
        let config = std::path::absolute(config)?;
        let [old, new] = [&self.core, &config].map(|file| file.parent().unwrap_or(file));
        let mut done = PutBack { left_out: self.unreadable, ..PutBack::default() };
        for (path, mut file) in self.files {
            file.content.0 = with_program(with_directory(file.content.0, old, new));
            let path = match path.strip_prefix(old) {
                _ if path == self.core => config.clone(),
                Ok(below) => new.join(below),
                Err(_) => path,
            };
            if path.exists() {
                if fs::read(&path).ok().as_ref() != Some(&file.content.0) {
                    done.lacks_carried_keys |= path == config
                        && path.with_added_extension("before-upgrade").exists()
                        && Settings::has_removed_keys(&String::from_utf8_lossy(&file.content.0));
                    done.kept.push(path);
                }
            } else if let Err(error) = done.write(&path, &file) {
                done.take_back();
                return Err(error).with_context(|| format!("cannot write {}", path.display()));
            }
        }
        Ok(done)
    }
}

impl PutBack {
    fn write(&mut self, path: &Path, file: &File) -> io::Result<()> {
        let modes = file.directory_modes.iter().copied().chain(std::iter::repeat(0o700));
        let missing: Vec<_> = path.ancestors().skip(1).zip(modes).filter(|(it, _)| !it.exists()).collect();
        for (directory, mode) in missing.into_iter().rev() {
            // A path with `..` names a directory twice.
            fs::create_dir_all(directory)?;
            fs::set_permissions(directory, Permissions::from_mode(mode & 0o755 | 0o700))?;
            self.created.push(directory.to_owned());
        }
        gossamer_disk::replace(path, &file.content.0, Readers::Owner)?;
        self.written.push(path.to_owned());
        fs::set_permissions(path, Permissions::from_mode(file.mode & 0o777))
    }

    /// Removes what was written. A restore that is refused must not leave the files of another registry.
    pub(in crate::command::backup) fn take_back(&self) {
        for file in &self.written {
            drop(fs::remove_file(file));
        }
        for directory in self.created.iter().rev() {
            drop(fs::remove_dir(directory));
        }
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

fn is_program(path: &Path) -> bool {
    path.is_file() && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_ok()
}

/// The manifest of a bundled plugin names the program that has written it. If that is not here, this one takes its place.
fn with_program(content: Vec<u8>) -> Vec<u8> {
    let replaced = || {
        let text = str::from_utf8(&content).ok()?;
        let manifest: Value = serde_json::from_str(text).ok()?;
        let [program, first, second, _] = manifest.get("command")?.as_array()?.as_slice() else {
            return None;
        };
        let path = Path::new(program.as_str()?);
        if first != "plugin" || second != "run" || path.is_relative() || is_program(path) {
            return None;
        }
        let this = serde_json::to_string(&std::env::current_exe().ok()?).ok()?;
        Some(text.replace(&program.to_string(), &this).into_bytes())
    };
    replaced().unwrap_or(content)
}
