//! The data directory of a plugin or of an agent's node: its lock, its generation and the paths in it.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use gossamer_disk::{Format, Locked};
use gossamer_identity::JoinToken;
use gossamer_wire::Generation;

use crate::generation;

/// Covers the layout, the generation and the remembered members.
const FORMAT: Format = Format::new("the plugin's data directory", 1);

/// Locked by the process that uses the directory. The kernel releases the lock however the process ends.
const LOCK: &str = "lock";

/// Counts how often the directory was opened.
const GENERATION: &str = "generation";

/// The data directory, for as long as this process uses it.
#[derive(Debug)]
pub struct Home {
    directory: PathBuf,
    generation: Generation,
    _lock: Locked,
}

/// Why the data directory or its content cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    #[error("cannot use {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("another process uses {}", .0.display())]
    InUse(PathBuf),
    #[error("{} does not hold a number", .0.display())]
    Malformed(PathBuf),
    #[error("cannot read the join token")]
    Token(#[from] gossamer_identity::InvalidJoinToken),
}

// === impl Home ===

impl Home {
    /// Creates the directory if needed, locks it for this process and begins its next generation.
    pub fn at(directory: &Path) -> Result<Self, HomeError> {
        let directory = directory.to_owned();
        fs::create_dir_all(&directory).map_err(at(&directory))?;
        let path = directory.join(LOCK);
        let lock = File::create(&path).map_err(at(&path))?;
        match lock.try_lock() {
            Ok(()) => FORMAT.open_directory(&directory).map_err(at(&directory))?,
            Err(TryLockError::WouldBlock) => return Err(HomeError::InUse(directory)),
            Err(TryLockError::Error(source)) => return Err(HomeError::File { path, source }),
        }
        let generation = counted(&directory, generation::begin)?;
        Ok(Self { directory, generation, _lock: Locked(lock) })
    }

    /// The current generation of this directory, which is already on disk.
    pub fn generation(&self) -> Generation {
        self.generation
    }

    pub fn identity(&self) -> PathBuf {
        self.directory.join("identity")
    }

    pub fn database(&self) -> PathBuf {
        self.directory.join("plugin.db")
    }

    /// The plugin's own directory, created if missing.
    pub fn plugin(&self) -> Result<PathBuf, HomeError> {
        let directory = self.directory.join("plugin");
        fs::create_dir_all(&directory).map_err(at(&directory))?;
        Ok(directory)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }
}

/// The join token in `text`, or else in `file`.
///
/// A missing or blank file is not an error: it may be deleted once it has been used, and systemd then passes a blank one.
pub(crate) fn token(text: Option<&str>, file: Option<&Path>) -> Result<Option<JoinToken>, HomeError> {
    let text = match (text, file) {
        (Some(text), _) => text.to_owned(),
        (None, Some(path)) => match gossamer_disk::text::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            read => read.map_err(at(path))?,
        },
        (None, None) => String::new(),
    };
    Ok((!text.trim().is_empty()).then(|| text.parse()).transpose()?)
}

/// The generation of the last process that used this directory; zero if there was none.
pub(crate) fn last_generation(directory: &Path) -> Result<Generation, HomeError> {
    counted(directory, generation::last)
}

fn counted(directory: &Path, count: fn(&Path) -> io::Result<Generation>) -> Result<Generation, HomeError> {
    let path = directory.join(GENERATION);
    count(&path).map_err(|source| match source.kind() == io::ErrorKind::InvalidData {
        true => HomeError::Malformed(path),
        false => HomeError::File { path, source },
    })
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> HomeError {
    let path = path.to_owned();
    |source| HomeError::File { path, source }
}

#[cfg(test)]
mod tests;
