//! The time and the blobs that one evaluation has read.
//!
//! Programs match on [`crate::Lookup`] and build [`crate::Trail`], so neither can grow. These are recorded in the
//! trail's [`Input`] instead, where no policy sees them.

use std::sync::Arc;

use gossamer_oci::RepositoryName;
use serde::Serialize;

use crate::{BlobReference, BlobText, EvalError, Input};

/// Maximum number of blobs in one evaluation. It may start over for each.
const BLOBS_MAX: usize = 16;

/// Maximum size of these blobs together. The record of the decision keeps them.
const BYTES_MAX: usize = 2 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Observed {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) now_ns: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    blobs: Vec<ObservedBlob>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct ObservedBlob {
    #[serde(flatten)]
    reference: BlobReference,
    /// `None` if it was not found or not read.
    size: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// For replays. Logs and explanations have the digest, which says the same.
    #[serde(skip)]
    text: Option<BlobText>,
}

// === impl Observed ===

impl Observed {
    pub(crate) fn blob(&self, reference: &BlobReference) -> Option<BlobText> {
        self.blobs.iter().find(|blob| blob.reference == *reference)?.text.clone()
    }

    pub(crate) fn check_room_for(&self, reference: &BlobReference) -> Result<(), EvalError> {
        if self.blobs.len() >= BLOBS_MAX {
            return Err(reference.unreadable(&format!("an evaluation may read {BLOBS_MAX} blobs")));
        }
        Ok(())
    }

    /// Records a read, and returns what the policy gets of it.
    pub(crate) fn note(&mut self, reference: BlobReference, mut text: BlobText) -> BlobText {
        if self.bytes() + size(&text).unwrap_or(0) > BYTES_MAX {
            text = Err(reference.unreadable("the blobs of an evaluation may have 2 MiB together"));
        }
        let error = text.as_ref().err().map(ToString::to_string);
        self.blobs.push(ObservedBlob { reference, size: size(&text), error, text: Some(text.clone()) });
        text
    }

    fn bytes(&self) -> usize {
        self.blobs.iter().filter_map(|blob| size(blob.text.as_ref()?)).sum()
    }
}

fn size(text: &BlobText) -> Option<usize> {
    text.as_ref().ok()?.as_deref().map(str::len)
}

// === impl Input ===

impl Input {
    /// In a trail or an attempt: the time and the blobs, if the policy read any. Its decision must then not be reused.
    pub fn observed(&self) -> Option<&Observed> {
        self.observed.as_deref()
    }

    /// Where the policy has asked for blobs, in order.
    pub fn blob_repositories(&self) -> impl Iterator<Item = &RepositoryName> {
        self.observed.iter().flat_map(|observed| &observed.blobs).map(|blob| &blob.reference.repository)
    }

    /// The size of the blobs that this keeps in memory.
    pub fn blob_bytes(&self) -> usize {
        self.observed().map_or(0, Observed::bytes)
    }

    /// A copy with the same JSON that keeps no blob in memory, and so cannot be replayed.
    pub fn without_blob_texts(&self) -> Self {
        let mut copy = self.clone();
        if let Some(observed) = &mut copy.observed {
            Arc::make_mut(observed).blobs.iter_mut().for_each(|blob| blob.text = None);
        }
        copy
    }

    /// Also drops what an earlier evaluation has observed, if the input comes from its trail.
    pub(crate) fn having(mut self: Arc<Self>, observed: Option<Arc<Observed>>) -> Arc<Self> {
        if self.observed.is_some() || observed.is_some() {
            Arc::make_mut(&mut self).observed = observed;
        }
        self
    }
}
