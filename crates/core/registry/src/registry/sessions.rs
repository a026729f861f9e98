//! The open uploads of this process.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_oci::Hasher;
use time::OffsetDateTime;
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use crate::blobs::sink::Progress;
use crate::catalog::UploadRow;
use crate::model::{Upload, UploadId};
use crate::{Error, Limits};

/// How long a request waits for another one that is using the upload: long enough for the last write of a client that
/// disconnected and came back on another connection.
const BUSY_WAIT: Duration = Duration::from_secs(2);

/// The open uploads.
#[derive(Default)]
pub(crate) struct Sessions {
    open: Mutex<Open>,
}

/// By ID, and the number of each principal's uploads.
#[derive(Default)]
struct Open {
    sessions: HashMap<UploadId, Arc<Session>>,
    /// Blobs that are being pushed in a single request.
    single: usize,
    per_principal: HashMap<String, usize>,
}

/// Counts a blob that is pushed in a single request as an open upload until it is dropped.
pub(crate) struct SingleRequestUpload<'s> {
    sessions: &'s Sessions,
    principal: String,
}

/// One open upload.
pub(crate) struct Session {
    upload: Upload,
    /// Bytes acknowledged, for status requests.
    length: AtomicU64,
    /// When a request last made progress, in seconds since 1970.
    touched: AtomicI64,
    /// Locked by the single request that writes.
    progress: Arc<tokio::sync::Mutex<Progress>>,
}

// === impl Sessions ===

impl Sessions {
    /// The sessions that were open when the previous process ended. Their hash states are lost, so their content is
    /// read again at the end.
    pub(crate) fn resume(rows: &[UploadRow]) -> Self {
        let mut open = Open::default();
        for row in rows {
            let hasher = (row.size == 0).then(|| Hasher::new(row.algorithm));
            open.insert(Session::new(row, hasher));
        }
        Self { open: Mutex::new(open) }
    }

    pub(crate) fn begin(&self, row: &UploadRow, limits: &Limits) -> Result<(), Error> {
        let mut open = self.open();
        open.check(&row.upload.principal, limits)?;
        open.insert(Session::new(row, Some(Hasher::new(row.algorithm))));
        Ok(())
    }

    /// Counts a blob that is pushed in a single request.
    pub(crate) fn count(&self, principal: &str, limits: &Limits) -> Result<SingleRequestUpload<'_>, Error> {
        let mut open = self.open();
        open.check(principal, limits)?;
        open.single += 1;
        *open.per_principal.entry(principal.to_owned()).or_default() += 1;
        Ok(SingleRequestUpload { sessions: self, principal: principal.to_owned() })
    }

    /// The session, if it belongs to this repository and principal.
    pub(crate) fn find(&self, upload: &Upload) -> Result<Arc<Session>, Error> {
        let open = self.open();
        let session = open.sessions.get(&upload.id).filter(|session| session.upload == *upload);
        session.cloned().ok_or(Error::UploadUnknown)
    }

    pub(crate) fn remove(&self, id: &UploadId) {
        self.open().remove(id);
    }

    /// Whether another session of this principal would exceed a limit.
    pub(crate) fn is_full(&self, principal: &str, limits: &Limits) -> bool {
        self.open().full(principal, limits).is_some()
    }

    /// Sessions without activity since `oldest` that no request is using.
    pub(crate) fn idle_since(&self, oldest: OffsetDateTime) -> Vec<UploadId> {
        let open = self.open();
        let idle = open.sessions.values().filter(|session| session.is_idle_since(oldest));
        idle.map(|session| session.upload.id).collect()
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Open ===

impl Open {
    fn insert(&mut self, session: Session) {
        *self.per_principal.entry(session.upload.principal.clone()).or_default() += 1;
        self.sessions.insert(session.upload.id, Arc::new(session));
    }

    fn remove(&mut self, id: &UploadId) {
        if let Some(session) = self.sessions.remove(id) {
            self.uncount(&session.upload.principal);
        }
    }

    /// The limit that another upload of this principal would exceed.
    fn full(&self, principal: &str, limits: &Limits) -> Option<usize> {
        let own = self.per_principal.get(principal).copied().unwrap_or_default();
        let all = self.sessions.len() + self.single;
        let counts = [(all, limits.uploads_max), (own, limits.uploads_per_principal_max)];
        counts.into_iter().find(|(count, limit)| count >= limit).map(|(_, limit)| limit)
    }

    fn check(&self, principal: &str, limits: &Limits) -> Result<(), Error> {
        let Some(limit) = self.full(principal, limits) else { return Ok(()) };
        metrics::counter!("gossamer_registry_uploads_refused_total").increment(1);
        Err(Error::TooManyUploads { limit })
    }

    fn uncount(&mut self, principal: &str) {
        if let Entry::Occupied(mut count) = self.per_principal.entry(principal.to_owned()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

// === impl SingleRequestUpload ===

impl Drop for SingleRequestUpload<'_> {
    fn drop(&mut self) {
        let mut open = self.sessions.open();
        open.single -= 1;
        open.uncount(&self.principal);
    }
}

// === impl Session ===

impl Session {
    fn new(row: &UploadRow, hasher: Option<Hasher>) -> Self {
        Self {
            upload: row.upload.clone(),
            length: AtomicU64::new(row.size),
            touched: AtomicI64::new(row.touched.unix_timestamp()),
            progress: Arc::new(tokio::sync::Mutex::new(Progress { length: row.size, hasher })),
        }
    }

    pub(crate) fn upload(&self) -> &Upload {
        &self.upload
    }

    pub(crate) fn length(&self) -> u64 {
        self.length.load(Ordering::Acquire)
    }

    /// Waits a short time for another request that is using the session.
    pub(crate) async fn hold(&self) -> Result<OwnedMutexGuard<Progress>, Error> {
        timeout(BUSY_WAIT, self.progress.clone().lock_owned()).await.map_err(|_| Error::UploadBusy)
    }

    /// Records the progress of the session.
    pub(crate) fn advance(&self, length: u64, at: OffsetDateTime) {
        self.length.store(length, Ordering::Release);
        self.touched.store(at.unix_timestamp(), Ordering::Relaxed);
    }

    fn is_idle_since(&self, oldest: OffsetDateTime) -> bool {
        self.touched.load(Ordering::Relaxed) < oldest.unix_timestamp() && self.progress.try_lock().is_ok()
    }
}
