//! The registry handle: its parts, and how it opens and closes.

use std::collections::HashSet;
use std::fs;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, OnceLock, RwLock};
use std::time::Duration;

use gossamer_events::{LogId, Sequence};
use time::OffsetDateTime;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::blobs::check::Checked;
use crate::blobs::files::{Files, sync_folder};
use crate::blobs::objects::Objects;
use crate::catalog::sql_catalog::SqlCatalog;
use crate::catalog::{Catalog, Change, UploadRow, check_postgres};
use crate::clean_up::RuleSource;
use crate::config::Limits;
use crate::index::Index;
use crate::model::UploadId;
use crate::outage::Outage;
use crate::quota::Quotas;
use crate::records::{NoRecords, Records};
use crate::retention::CollectionPolicy;
use crate::store::{Store, lock};
use crate::{Config, Error, blocking};

mod downloads;
pub(crate) mod guards;
pub(crate) mod hashers;
pub(crate) mod sessions;

use downloads::DownloadCounter;
use guards::{BlobRequests, Guards};
use hashers::Hashers;
use sessions::Sessions;

/// How long closing goes on to write the counts of downloads.
const LAST_FLUSH_MAX: Duration = Duration::from_secs(10);

/// The artifacts of one directory. Cheap to clone; all clones refer to the same registry.
#[derive(Clone)]
pub struct Registry {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) limits: Limits,
    pub(crate) sparse: bool,
    pub(crate) files: Files,
    /// The bucket, if blobs are stored in objects instead of files.
    pub(crate) objects: Option<Objects>,
    /// Whether other cores write to the catalog, too. Then the index may be outdated.
    pub(crate) is_shared: bool,
    pub(crate) catalog: Arc<dyn Catalog>,
    pub(crate) index: Arc<Index>,
    /// Uploads into files.
    pub(crate) sessions: Sessions,
    pub(crate) collection: Arc<CollectionPolicy>,
    pub(crate) rule_source: OnceLock<Box<dyn RuleSource>>,
    pub(crate) records: RwLock<Arc<dyn Records>>,
    /// Why this core's last collection removed nothing.
    pub(crate) needs_force: Mutex<Option<String>>,
    pub(crate) quotas: Quotas,
    /// Identifies this core among those that share work.
    pub(crate) holder: String,
    pub(crate) guards: Arc<Guards>,
    pub(crate) blob_requests: BlobRequests,
    /// Uploads into objects.
    pub(crate) hashers: Hashers,
    /// Tells that there is work for [`Registry::finish_deferred`].
    pub(crate) deferred: Notify,
    /// The sequence from which manifests may lack the record of what they are.
    pub(crate) unidentified: AtomicU64,
    pub(crate) downloads: DownloadCounter,
    pub(crate) undo_time: time::Duration,
    pub(crate) checked: Arc<Checked>,
    /// Tells that a blob was found to be lost.
    pub(crate) loss: Notify,
    pub(crate) store: Store,
    /// What the marker of the store must name.
    catalog_id: String,
    origin: String,
    /// Keeps other processes out while it is open.
    _lock: gossamer_disk::Locked,
}

// === impl Config ===

impl Config {
    /// Opens the registry, or creates it if there is none: takes the lock, migrates the catalog, and removes expired
    /// uploads and orphaned files.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process has the registry open, [`Error::CatalogVersion`] if a newer program wrote
    /// it, and any error of the storage, which includes a store that is not this catalog's.
    pub async fn open(self) -> Result<Registry, Error> {
        Registry::open(self).await
    }

    /// Checks the settings of PostgreSQL and of the bucket, and reads their files. Contacts neither.
    pub fn check(&self) -> Result<(), Error> {
        self.postgres.iter().try_for_each(check_postgres).map_err(Error::Catalog)?;
        let objects = self.objects.as_ref().map(Objects::open).transpose();
        objects.map(drop).map_err(|cause| std::io::Error::other(cause).into())
    }
}

// === impl Registry ===

impl Registry {
    async fn open(config: Config) -> Result<Self, Error> {
        let (inner, orphans) = blocking::run(move || Inner::open(config)).await?;
        for row in orphans {
            inner.catalog.apply(Change::EndUpload { id: row.upload.id }).await?;
        }
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The configured limits.
    pub fn limits(&self) -> &Limits {
        &self.inner.limits
    }

    /// The log that the sequences of this registry's events belong to.
    pub fn log(&self) -> LogId {
        self.inner.catalog.log()
    }

    /// Tells this registry from others. It stays the same when the registry is moved or restored.
    pub fn origin(&self) -> &str {
        &self.inner.origin
    }

    /// The sequence of the newest event. Changes once the event is durable.
    pub fn events_head(&self) -> watch::Receiver<Sequence> {
        self.inner.catalog.head()
    }

    /// Whether the local disk has room for pushes.
    pub fn has_room(&self) -> bool {
        self.admit(0).is_ok()
    }

    /// Refuses a push of `bytes` unless the local disk has room for it. With shared stores, it needs none.
    pub(crate) fn admit(&self, bytes: u64) -> Result<(), Error> {
        if self.inner.is_shared { Ok(()) } else { self.inner.files.reserve().admit(bytes) }
    }

    /// Fails if the store is no longer this catalog's: another has taken it over, or its disk is gone.
    pub(crate) async fn check_store(&self) -> Result<(), Error> {
        self.inner
            .store
            .check_marker(&self.inner.catalog_id)
            .await
            .map_err(|error| if error.outage().is_some() { error } else { Outage::store(error).into() })
    }

    /// Adds the downloads that were counted to the catalog. After an error, they are kept for the next time.
    pub async fn flush_downloads(&self) -> Result<(), Error> {
        if self.inner.downloads.is_empty() {
            return Ok(());
        }
        self.admit(0)?;
        self.inner.downloads.flush(&*self.inner.catalog).await
    }

    /// Completes accepted changes, refuses further ones ([`Error::Closed`]), and closes the catalog. Call it after the
    /// last request.
    pub async fn close(&self) {
        if !self.inner.downloads.is_empty()
            && let Err(error) =
                timeout(LAST_FLUSH_MAX, self.flush_downloads()).await.unwrap_or(Err(Error::Busy))
        {
            warn!(%error, "The latest downloads are not counted");
        }
        self.inner.catalog.close().await;
    }
}

// === impl Inner ===

impl Inner {
    /// Opens everything and removes what no upload needs. Returns the rows of uploads that have ended.
    fn open(config: Config) -> Result<(Self, Vec<UploadRow>), Error> {
        if config.postgres.is_some() && config.objects.is_none() {
            return Err(Error::Catalog(
                "cores that share a catalog must share their blobs: configure `objects`".into(),
            ));
        }
        let store = Store::open(&config)?;
        let lock = lock(&config.directory.join("lock"))?;
        let (binding, catalog_file) = (store.claim(&config)?, config.catalog_file());
        let Config { directory, limits, sparse, postgres, objects: _, collection, quotas } = config;
        let quotas = Quotas::new(quotas);
        let undo_time = time::Duration::seconds(collection.undo_seconds.into());
        let (files, objects) = (store.files.clone(), store.objects.clone());
        let index = Arc::new(Index::new(limits.index_bytes_max));
        let catalog = match &postgres {
            Some(shared) => SqlCatalog::connect(shared, quotas.clone())?,
            None => SqlCatalog::open(&catalog_file, index.clone(), quotas.clone())?,
        };
        sync_folder(&directory)?;
        let (sessions, over) = match &objects {
            // With objects, uploads have no local state.
            Some(_) => (Sessions::default(), Vec::new()),
            None => resume(&catalog, &files, &limits)?,
        };
        let (is_shared, in_objects) = (postgres.is_some(), objects.is_some());
        info!(directory = %directory.display(), is_shared, in_objects, "Opened the registry");
        let inner = Self {
            limits,
            sparse,
            files,
            objects,
            is_shared,
            catalog: Arc::new(catalog),
            index,
            sessions,
            collection: Arc::new(collection),
            rule_source: OnceLock::new(),
            records: RwLock::new(Arc::new(NoRecords)),
            needs_force: Mutex::default(),
            quotas,
            holder: UploadId::random()?.to_string(),
            guards: Arc::default(),
            blob_requests: BlobRequests::default(),
            hashers: Hashers::default(),
            deferred: Notify::new(),
            unidentified: AtomicU64::new(0),
            checked: Arc::new(Checked::new()),
            loss: Notify::new(),
            downloads: DownloadCounter::default(),
            undo_time,
            store,
            catalog_id: binding.id,
            origin: binding.origin,
            _lock: lock,
        };
        Ok((inner, over))
    }
}

/// Separates uploads that continue from those that have ended, and removes files that belong to neither.
fn resume(catalog: &SqlCatalog, files: &Files, limits: &Limits) -> Result<(Sessions, Vec<UploadRow>), Error> {
    let oldest = OffsetDateTime::now_utc() - limits.upload_idle();
    let (open, over): (Vec<_>, Vec<_>) = catalog.uploads()?.into_iter().partition(|row| {
        let file = fs::symlink_metadata(files.upload(&row.upload.id)).ok();
        row.touched >= oldest && is_intact(row, file.map(|file| file.len()))
    });
    let keep: HashSet<_> = open.iter().map(|row| row.upload.id).collect();
    let files_swept = files.sweep(&keep)?;
    info!(uploads = open.len(), uploads_over = over.len(), files_swept, "Resumed open uploads");
    Ok((Sessions::resume(&open), over))
}

/// Whether the row and the file of an upload that is resumed after a restart match.
fn is_intact(row: &UploadRow, file_bytes: Option<u64>) -> bool {
    row.size == 0 || file_bytes.is_some_and(|bytes| bytes >= row.size)
}

#[cfg(test)]
mod tests;
