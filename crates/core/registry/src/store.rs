//! The store as a whole, files or a bucket: its marker, and whether it has what a catalog expects.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use futures::{StreamExt, TryStreamExt, future};
use gossamer_disk::{Format, Locked, NewerFormat, Readers};
use gossamer_oci::Digest;
use serde::Deserialize;

use crate::blobs::files::{self, Files, digest_of, present};
use crate::blobs::objects::Objects;
use crate::catalog::{Binding, StoredBlob};
use crate::{Config, Error, blocking};

mod claim;
mod hashing;
mod ownership;

pub use claim::{Adoption, CatalogMesh};
pub(crate) use hashing::{hash, hash_object};
pub(crate) use ownership::Mismatch;

/// At the top of the directory or the prefix, where collection does not look.
pub(crate) const MARKER: &str = "store.json";

const FORMAT: Format = Format::new("the store", 1);

/// Where the content of blobs is stored.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) files: Files,
    pub(crate) objects: Option<Objects>,
    /// Whether an object is named like a file, by its digest alone. Only a backup can do that: it has one writer.
    is_named_by_digest: bool,
    directory: PathBuf,
    /// For messages; without secrets.
    name: String,
}

/// Names the one catalog that may write to a store and delete from it. See [`Binding`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Marker {
    pub(crate) catalog: String,
    pub(crate) origin: String,
}

// === impl Store ===

impl Store {
    pub(crate) fn open(config: &Config) -> Result<Self, Error> {
        let store = Self::open_to_read(config)?;
        Ok(Self { files: Files::open(&config.directory)?, ..store })
    }

    /// Creates nothing.
    pub(crate) fn open_to_read(config: &Config) -> Result<Self, Error> {
        let objects = config.objects.as_ref().map(Objects::open).transpose();
        let objects = objects.map_err(|error| Error::Io(io::Error::other(error)))?;
        let directory = config.directory.clone();
        let name = match &config.objects {
            Some(objects) => {
                let url = &objects.url;
                format!("{}://{}{}", url.scheme(), url.host_str().unwrap_or_default(), url.path())
            }
            None => directory.display().to_string(),
        };
        Ok(Self { files: Files::at(&directory), objects, is_named_by_digest: false, directory, name })
    }

    /// The files below `root`. Creates nothing.
    pub(crate) fn at(root: &Path) -> Self {
        Self {
            files: Files::at(root),
            objects: None,
            is_named_by_digest: false,
            directory: root.to_owned(),
            name: root.display().to_string(),
        }
    }

    /// The blobs of the backups in a bucket.
    pub(crate) fn of_backups(objects: Objects, name: &Path) -> Self {
        Self { objects: Some(objects), is_named_by_digest: true, ..Self::at(name) }
    }

    /// The object that holds a blob, if that does not depend on a catalog.
    pub(crate) fn fixed_location(&self, digest: &Digest) -> Option<String> {
        self.is_named_by_digest.then(|| files::location(digest))
    }

    /// Where this store has a blob. A snapshot's catalog names the objects of the registry, not those of the backup.
    pub(crate) fn locate(&self, digest: &Digest, stored: &StoredBlob) -> StoredBlob {
        let location = self.fixed_location(digest).map(Into::into).or_else(|| stored.location.clone());
        StoredBlob { size: stored.size, location }
    }

    pub(crate) async fn marker(&self) -> Result<Option<Marker>, Error> {
        let path = self.directory.join(MARKER);
        let content = match &self.objects {
            Some(objects) => objects.read_small(MARKER).await?,
            None => blocking::run(move || Ok(present(fs::read(path))?)).await?,
        };
        let marker = content.map(|content| FORMAT.from_json(&content)).transpose();
        marker.map_err(|error| {
            let is_newer = error.get_ref().is_some_and(|cause| cause.is::<NewerFormat>());
            if is_newer { Error::Io(error) } else { self.refusal(Mismatch::Unreadable) }
        })
    }

    /// Writes the marker. Without `replace`, one that another core has just written stays, and is an error.
    pub(crate) async fn mark(&self, binding: &Binding, replace: bool) -> Result<(), Error> {
        let Binding { id, origin, .. } = binding;
        let marker = serde_json::json!({ "format": FORMAT.version(), "catalog": id, "origin": origin });
        let (path, content) = (self.directory.join(MARKER), format!("{marker}\n").into_bytes());
        match &self.objects {
            Some(objects) => objects.write_small(MARKER, content, replace).await?,
            None => {
                blocking::run(move || Ok(gossamer_disk::replace(&path, &content, Readers::Owner)?)).await?
            }
        }
        self.check_marker(id).await
    }

    /// Fails unless the marker names this catalog.
    pub(crate) async fn check_marker(&self, catalog: &str) -> Result<(), Error> {
        match self.marker().await? {
            Some(marker) if marker.catalog == catalog => Ok(()),
            Some(_) => Err(self.refusal(Mismatch::OtherCatalog)),
            None => Err(self.refusal(Mismatch::Unmarked)),
        }
    }

    pub(crate) fn refusal(&self, mismatch: Mismatch) -> Error {
        Error::Io(io::Error::other(format!("the store {} {mismatch}", self.name)))
    }

    /// Whether a file or an object of the blob's size is where the catalog says.
    pub(crate) async fn has(&self, digest: &Digest, stored: &StoredBlob) -> Result<bool, Error> {
        let path = self.files.blob(digest);
        let size = match (&self.objects, &self.locate(digest, stored).location) {
            (Some(objects), Some(location)) => objects.size(location).await?,
            (Some(_), None) => None,
            (None, _) => {
                blocking::run(move || Ok(present(fs::metadata(path))?.map(|file| file.len()))).await?
            }
        };
        Ok(size == Some(stored.size))
    }

    /// Whether what is there has the blob's digest.
    pub(crate) async fn is_whole(&self, digest: Digest, stored: &StoredBlob) -> Result<bool, Error> {
        let files = self.files.clone();
        let actual = match (&self.objects, &self.locate(&digest, stored).location) {
            (Some(objects), Some(location)) => hash_object(objects, location, &digest).await?,
            (Some(_), None) => None,
            (None, _) => blocking::run(move || hash(&files, &digest)).await?,
        };
        Ok(actual == Some(digest))
    }

    /// The digests of up to `limit` stored blobs.
    async fn sample(&self, limit: usize) -> Result<Vec<Digest>, Error> {
        if let Some(objects) = &self.objects {
            let blobs = objects.list().try_filter_map(|object| future::ok(digest_of(&object.location)));
            return blobs.take(limit).try_collect().await;
        }
        let files = self.files.clone();
        blocking::run(move || {
            let mut found = Vec::new();
            for folder in files.folders()? {
                found.extend(folder.digests()?.into_iter().take(limit - found.len()));
                if found.len() == limit {
                    break;
                }
            }
            Ok(found)
        })
        .await
    }
}

/// Keeps other processes out until the result is dropped.
pub(crate) fn lock(path: &Path) -> Result<Locked, Error> {
    let file = File::options().create(true).truncate(false).write(true).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Locked(file)),
        Err(TryLockError::WouldBlock) => Err(Error::Locked),
        Err(TryLockError::Error(error)) => Err(error.into()),
    }
}
