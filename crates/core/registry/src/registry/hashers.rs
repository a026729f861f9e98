//! The hash states of uploads into objects, between their requests.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use gossamer_oci::Hasher;

use crate::catalog::UploadRow;
use crate::model::UploadId;

/// The number of hash states of unfinished uploads that are kept, of about 200 bytes each. A missing one is computed
/// again.
const HASHERS_MAX: usize = 4_096;

/// The hash states of unfinished uploads that this core has received completely, each with its length so far.
#[derive(Default)]
pub(crate) struct Hashers {
    open: Mutex<HashMap<UploadId, (u64, Hasher)>>,
}

/// An upload that a request continues.
pub(crate) struct ResumedUpload {
    pub(crate) row: UploadRow,
    /// The hash state of the bytes so far, if this core has received them all.
    pub(crate) hasher: Option<Hasher>,
}

// === impl Hashers ===

impl Hashers {
    pub(crate) fn resume(&self, row: UploadRow) -> ResumedUpload {
        ResumedUpload { hasher: self.take(&row), row }
    }

    fn take(&self, row: &UploadRow) -> Option<Hasher> {
        if row.size == 0 {
            return Some(Hasher::new(row.algorithm));
        }
        let found = self.open.lock().unwrap_or_else(PoisonError::into_inner).remove(&row.upload.id);
        found.filter(|(length, _)| *length == row.size).map(|(_, hasher)| hasher)
    }

    pub(crate) fn keep(&self, id: UploadId, length: u64, hasher: Option<Hasher>) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(hasher) = hasher
            && open.len() < HASHERS_MAX
        {
            open.insert(id, (length, hasher));
        }
    }

    pub(crate) fn forget(&self, id: &UploadId) {
        self.open.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
    }
}
