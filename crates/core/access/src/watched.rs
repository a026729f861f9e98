//! A file that is read again when it changes, without a restart. The last valid contents stay in use.

use std::fs;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::time::Instant;
use tracing::{info, warn};

/// Minimum time between two checks of the file. Changes take effect within this time, and requests do not each need a
/// `stat`.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Maximum size of a file: 16 MiB.
const BYTES_MAX: u64 = 16 << 20;

/// Why a file could not be read initially.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error("cannot read {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("cannot use {path}")]
    Parse { path: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
}

/// Parses the contents of the files, in the order in which they were given.
type Parse<T> = dyn Fn(&[Vec<u8>]) -> Result<T, Box<dyn std::error::Error + Send + Sync>> + Send + Sync;

/// The parsed contents of one or more files, kept up to date.
pub struct Watched<T> {
    paths: Vec<PathBuf>,
    parse: Box<Parse<T>>,
    current: ArcSwap<T>,
    seen: Mutex<Seen>,
}

struct Seen {
    at: Instant,
    files: Vec<Option<Fingerprint>>,
    /// Whether reading them has failed. That can pass while they stay the same, as a lack of descriptors does.
    is_unread: bool,
}

/// File metadata that changes whenever the contents do: replacing a file changes the inode, writing to it the times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint {
    place: (u64, u64),
    bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

// === impl Watched ===

impl<T> Watched<T> {
    /// Reads the files, which must exist and be valid.
    pub fn open<E, F>(paths: Vec<PathBuf>, parse: F) -> Result<Self, WatchError>
    where
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
        F: Fn(&[Vec<u8>]) -> Result<T, E> + Send + Sync + 'static,
    {
        let files = paths.iter().map(|path| fingerprint(path)).collect();
        let parse: Box<Parse<T>> = Box::new(move |contents| parse(contents).map_err(Into::into));
        let current = ArcSwap::from_pointee(read(&paths, &*parse)?);
        let seen = Mutex::new(Seen { at: Instant::now(), files, is_unread: false });
        Ok(Self { paths, parse, current, seen })
    }

    /// Returns the contents, which are at most one second old.
    pub fn get(&self) -> Arc<T> {
        if let Ok(mut seen) = self.seen.try_lock()
            && seen.at.elapsed() >= LOOK_EVERY
        {
            seen.at = Instant::now();
            self.look(&mut seen);
        }
        self.current.load_full()
    }

    /// Checks the files immediately. Call this after changing them.
    pub fn reload_if_changed(&self) {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        self.look(&mut seen);
    }

    fn look(&self, seen: &mut Seen) {
        let files: Vec<_> = self.paths.iter().map(|path| fingerprint(path)).collect();
        let has_changed = files != seen.files;
        if !has_changed && !seen.is_unread {
            return;
        }
        seen.files = files;
        let outcome = read(&self.paths, &*self.parse);
        seen.is_unread = matches!(outcome, Err(WatchError::Read { .. }));
        match outcome {
            Ok(value) => {
                self.current.store(Arc::new(value));
                info!(files = ?self.paths, "Read changed files again");
            }
            Err(_) if !has_changed && seen.is_unread => {}
            Err(error) => {
                let cause = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
                warn!(%error, cause, "Cannot use a changed file, its previous contents stay in force");
            }
        }
    }
}

impl<T> std::fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watched").field("paths", &self.paths).finish_non_exhaustive()
    }
}

fn read<T>(paths: &[PathBuf], parse: &Parse<T>) -> Result<T, WatchError> {
    let contents = paths
        .iter()
        .map(|path| content(path).map_err(|source| WatchError::Read { path: path.clone(), source }));
    let contents: Vec<_> = contents.collect::<Result<_, _>>()?;
    parse(&contents).map_err(|source| {
        let path = paths.first().cloned().unwrap_or_default();
        WatchError::Parse { path, source }
    })
}

fn content(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    fs::File::open(path)?.take(BYTES_MAX + 1).read_to_end(&mut content)?;
    if content.len() as u64 > BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the file is too large"));
    }
    // What is not text is left to the parser, which can name the line.
    Ok(gossamer_disk::text::decode(&content).map_or(content, String::into_bytes))
}

fn fingerprint(path: &Path) -> Option<Fingerprint> {
    let data = fs::metadata(path).ok()?;
    Some(Fingerprint {
        place: (data.dev(), data.ino()),
        bytes: data.len(),
        modified: (data.mtime(), data.mtime_nsec()),
        changed: (data.ctime(), data.ctime_nsec()),
    })
}

#[cfg(test)]
mod tests;
