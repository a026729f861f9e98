//! Reads, writes and removes the files of a target, which have the same names in a directory and in a bucket.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use futures::TryStreamExt;
use gossamer_disk::Readers;
use gossamer_oci::{Algorithm, Digest, Hasher};
use rustix::fs::{AtFlags, CWD, Mode, OFlags, linkat};
use time::OffsetDateTime;

use super::{BackupError, Target, block_on};
use crate::Error;
use crate::blobs::files::{self, ListedObject, digest_of, present};
use crate::blobs::objects::{ObjectSink, failed};
use crate::store::hash_object;

/// Bytes of a catalog that are read at once.
const PIECE_BYTES: u64 = 1 << 20;

/// A target's file or object of one blob.
#[derive(Clone, Copy, Debug)]
pub(super) struct SavedBlob {
    pub(super) size: u64,
    pub(super) modified: OffsetDateTime,
}

impl Target {
    /// A small file.
    pub(super) fn read(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        match &self.store.objects {
            Some(objects) => self.in_bucket(objects.read_small(name)),
            None => self.on_disk(name, |path| present(fs::read(path))),
        }
    }

    /// Replaces a small file, whole and durably.
    pub(super) fn write(&self, name: &str, content: Vec<u8>) -> Result<(), BackupError> {
        match &self.store.objects {
            Some(objects) => self.in_bucket(objects.write_small(name, content, true)),
            None => self.on_disk(name, |path| gossamer_disk::replace(path, &content, Readers::Owner)),
        }
    }

    /// The names in a folder.
    pub(super) fn names(&self, folder: &str) -> Result<Vec<String>, BackupError> {
        let Some(objects) = &self.store.objects else {
            return self.on_disk(folder, |path| {
                let entries = present(fs::read_dir(path))?.into_iter().flatten();
                entries.map(|entry| Ok(entry?.file_name().display().to_string())).collect()
            });
        };
        let listed: Vec<_> = self.in_bucket(objects.list_below(folder).try_collect())?;
        Ok(listed.iter().filter_map(|object| Some(object.location.split_once('/')?.1.to_owned())).collect())
    }

    /// All blobs. One listing costs far less than asking a bucket for each.
    pub(super) fn blobs(&self) -> Result<HashMap<Digest, SavedBlob>, BackupError> {
        let blob = |ListedObject { location, size, modified }| {
            digest_of(&location)
                .filter(|digest| files::location(digest) == location)
                .map(|digest| (digest, SavedBlob { size, modified }))
        };
        if let Some(objects) = &self.store.objects {
            let blobs =
                objects.list_below("blobs").try_filter_map(|object| futures::future::ok(blob(object)));
            return self.in_bucket(blobs.try_collect());
        }
        self.on_disk("blobs", |_| {
            let mut blobs = HashMap::new();
            for folder in self.store.files.folders()? {
                blobs.extend(folder.list()?.into_iter().filter_map(blob));
            }
            Ok(blobs)
        })
    }

    /// When a file in a folder was last written, by the clock that also dates the blobs.
    pub(super) fn modified(&self, name: &str) -> Result<Option<OffsetDateTime>, BackupError> {
        let Some(objects) = &self.store.objects else {
            return self.on_disk(name, |path| Ok(Some(fs::metadata(path)?.modified()?.into())));
        };
        let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
        let listed: Vec<_> = self.in_bucket(objects.list_below(folder).try_collect())?;
        Ok(listed.iter().find(|object| object.location == name).map(|object| object.modified))
    }

    /// Moves a damaged blob out of the way, and keeps it for inspection.
    pub(super) fn quarantine(&self, digest: &Digest) -> Result<(), BackupError> {
        let location = files::location(digest);
        let Some(objects) = &self.store.objects else {
            self.make_folders(&["quarantine"])?;
            return self.on_disk(&location, |_| self.store.files.quarantine(digest));
        };
        self.in_bucket(objects.quarantine(&location, digest))
    }

    /// Removes those of the files that exist.
    pub(super) fn remove(&self, names: Vec<String>) -> Result<(), BackupError> {
        match &self.store.objects {
            Some(objects) => self.in_bucket(objects.remove(names)),
            None => names
                .iter()
                .try_for_each(|name| self.on_disk(name, |path| present(fs::remove_file(path)).map(drop))),
        }
    }

    /// Makes the names in a folder durable.
    pub(super) fn sync(&self, folder: &str) -> Result<(), BackupError> {
        self.directory().map_or(Ok(()), |_| self.on_disk(folder, gossamer_disk::sync_directory))
    }

    /// Copies a large file to `to`, which is on the disk of `scratch`.
    pub(super) fn download(&self, name: &str, mut to: &File, scratch: &Path) -> Result<(), BackupError> {
        let unwritten = |source| BackupError::Scratch { directory: scratch.to_owned(), source };
        let Some(objects) = &self.store.objects else {
            let mut from = self.on_disk(name, |path| File::open(path))?;
            return io::copy(&mut from, &mut to).map(drop).map_err(unwritten);
        };
        let mut content = self.in_bucket(async { objects.read(name, None).await.map_err(failed) })?;
        while let Some(piece) = self.in_bucket(content.try_next())? {
            to.write_all(&piece).map_err(unwritten)?;
        }
        Ok(())
    }

    /// Stores a large file, and returns its digest. In a bucket, `may_finish` is asked just before it appears.
    pub(super) fn upload(
        &self,
        name: &str,
        from: &File,
        may_finish: impl FnOnce() -> Result<(), BackupError>,
    ) -> Result<Digest, BackupError> {
        let digest = self.on_disk(name, |_| digest(from))?;
        let Some(objects) = &self.store.objects else {
            return self.on_disk(name, |path| copy_privately(from, path)).map(|()| digest);
        };
        let mut sink = objects.sink(name.to_owned());
        if let Err(error) = self.in_bucket(send(from, &mut sink)).and_then(|()| may_finish()) {
            block_on(sink.abort());
            return Err(error);
        }
        self.in_bucket(async {
            sink.finish().await?;
            let stored = hash_object(objects, name, &digest).await?;
            stored.filter(|stored| *stored == digest).ok_or(Error::Damaged(digest))
        })
    }

    /// Waits for a request, and says in its error that this bucket is meant, and not the registry's.
    pub(super) fn in_bucket<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, BackupError> {
        block_on(request).map_err(|source| BackupError::Bucket { place: self.name.clone(), source })
    }

    /// Names the file in the error of `work`.
    pub(super) fn on_disk<T>(
        &self,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<T, BackupError> {
        let path = self.name.join(name);
        work(&path).map_err(BackupError::at(&path))
    }
}

pub(super) fn digest(mut file: &File) -> io::Result<Digest> {
    file.rewind()?;
    let mut file = BufReader::new(file);
    let mut hasher = Hasher::new(Algorithm::Sha256);
    while !file.fill_buf()?.is_empty() {
        hasher.update(file.buffer());
        file.consume(file.buffer().len());
    }
    Ok(hasher.finish())
}

async fn send(mut from: &File, sink: &mut ObjectSink) -> Result<(), Error> {
    from.rewind()?;
    loop {
        let mut piece = Vec::new();
        if from.take(PIECE_BYTES).read_to_end(&mut piece)? == 0 {
            return Ok(());
        }
        sink.push(piece.into()).await?;
    }
}

/// Copies for this user alone. The copy gets its name only once it is whole, where the filesystem can do that.
fn copy_privately(mut from: &File, path: &Path) -> io::Result<()> {
    let mut fill = |mut to: &File| {
        from.rewind()?;
        io::copy(&mut from, &mut to)?;
        to.sync_all()
    };
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    if let Ok(unnamed) = rustix::fs::open(path.parent().unwrap_or(path), flags, Mode::RUSR | Mode::WUSR) {
        let unnamed = File::from(unnamed);
        fill(&unnamed)?;
        let handle = format!("/proc/self/fd/{}", unnamed.as_raw_fd());
        if linkat(CWD, handle, CWD, path, AtFlags::SYMLINK_FOLLOW).is_ok() {
            return Ok(());
        }
    }
    fill(&File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?)
}
