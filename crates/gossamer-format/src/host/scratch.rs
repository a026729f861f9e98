//! Indexes that are ready for use: small ones in memory, large ones on the plugin's disk. All can be made again.

use std::any::Any;
use std::fs;
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use tempfile::{NamedTempFile, TempPath};

use super::cache::Cache;
use super::content;
use crate::Result;

const MEMORY_BYTES_MAX: usize = 64 << 20;
const DISK_BYTES_MAX: usize = 3 << 30;

/// What is larger goes to the disk.
pub(super) const SMALL_BYTES_MAX: usize = 128 << 10;

pub(super) struct Scratch {
    directory: PathBuf,
    in_memory: Cache<MEMORY_BYTES_MAX>,
    on_disk: Cache<DISK_BYTES_MAX>,
}

/// A value that [`Scratch`] can keep.
pub(super) trait Weighed: Any + Send + Sync {
    fn bytes(&self) -> usize;

    /// None if it is in memory.
    fn path(&self) -> Option<&Path> {
        None
    }
}

/// Content of any size. Cheap to clone.
#[derive(Clone)]
pub(super) enum Buffer {
    Memory(Bytes),
    /// With its size.
    Disk(Arc<TempPath>, usize),
}

impl Scratch {
    pub(super) fn open(plugin_directory: &Path) -> Self {
        let directory = plugin_directory.join("scratch");
        // What a killed process has left only takes room.
        fs::remove_dir_all(&directory).ok();
        Self { directory, in_memory: Cache::default(), on_disk: Cache::default() }
    }

    pub(super) fn get<T: Weighed>(&self, key: &str) -> Option<Arc<T>> {
        // An operator may have deleted files to make room.
        let exists = |value: &Arc<T>| value.path().is_some_and(Path::exists);
        self.in_memory.get(key).or_else(|| self.on_disk.get(key).filter(exists))
    }

    pub(super) fn put<T: Weighed>(&self, key: &str, value: T) -> Arc<T> {
        self.remove::<T>(key);
        match value.path() {
            Some(_) => self.on_disk.put(key, value.bytes(), value),
            None => self.in_memory.put(key, value.bytes(), value),
        }
    }

    pub(super) fn remove<T: Weighed>(&self, key: &str) {
        self.in_memory.remove::<T>(key);
        self.on_disk.remove::<T>(key);
    }

    pub(super) fn new_file(&self) -> io::Result<NamedTempFile> {
        fs::create_dir_all(&self.directory)?;
        NamedTempFile::new_in(&self.directory)
    }

    /// If the disk is full, even large content stays in memory. Blocks.
    pub(super) fn buffer(&self, content: Bytes) -> Buffer {
        self.read(&mut &*content).unwrap_or(Buffer::Memory(content))
    }

    /// Blocks.
    pub(super) fn read(&self, content: &mut dyn Read) -> io::Result<Buffer> {
        let mut beginning = Vec::new();
        if content.take(SMALL_BYTES_MAX as u64 + 1).read_to_end(&mut beginning)? <= SMALL_BYTES_MAX {
            return Ok(Buffer::Memory(beginning.into_boxed_slice().into()));
        }
        let (file, path) = self.new_file()?.into_parts();
        let mut file = io::BufWriter::with_capacity(SMALL_BYTES_MAX, file);
        let size = io::copy(&mut beginning.as_slice().chain(content), &mut file)?;
        file.flush()?;
        Ok(Buffer::Disk(Arc::new(path), size as usize))
    }
}

impl Buffer {
    /// Blocks.
    pub(super) fn load(&self) -> Result<Bytes> {
        match self {
            Self::Memory(content) => Ok(content.clone()),
            Self::Disk(path, _) => Ok(fs::read(&**path)?.into()),
        }
    }

    pub(super) fn body(&self, range: std::ops::Range<usize>) -> Result<Body> {
        match self {
            Self::Memory(content) => Ok(content.slice(range).into()),
            Self::Disk(path, _) => {
                Ok(content::range(Arc::new(fs::File::open(&**path)?), range.start as u64, range.end as u64))
            }
        }
    }
}

impl Weighed for Buffer {
    fn bytes(&self) -> usize {
        match self {
            Self::Memory(content) => content.len(),
            Self::Disk(_, size) => *size,
        }
    }

    fn path(&self) -> Option<&Path> {
        match self {
            Self::Memory(_) => None,
            Self::Disk(path, _) => Some(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_content_takes_a_file_if_it_can_and_is_forgotten_with_it() {
        let directory = tempfile::tempdir().unwrap();
        let scratch = Scratch::open(directory.path());
        let content = Bytes::from(vec![7; 2 * SMALL_BYTES_MAX]);
        let buffer = scratch.put("key", scratch.buffer(content.clone()));
        assert!(buffer.path().is_some() && buffer.load().unwrap() == content);
        fs::remove_dir_all(&scratch.directory).unwrap();
        assert!(scratch.get::<Buffer>("key").is_none());

        fs::write(&scratch.directory, "no directory").unwrap();
        let buffer = scratch.buffer(content.clone());
        assert!(buffer.path().is_none() && buffer.load().unwrap() == content);
    }
}
