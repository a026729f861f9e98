//! The settings of formats, which are sections of their repositories' records: how they are stored together with their
//! stubs, and where a core reads them.

use std::sync::{Arc, PoisonError};

use futures::TryStreamExt as _;
use gossamer_events::Sequence;
use gossamer_oci::{Digest, Manifest, RepositoryName};
use gossamer_settings::{Blobs, Form, Place, Sections, Setting};

use crate::catalog::Change;
use crate::management::ResourceChange;
use crate::{Error, Past, PutManifest, Registry, Replaced};

/// The records that a core goes by at one moment.
pub trait Records: Send + Sync {
    /// By the long name of a repository.
    fn sections(&self, repository: &str) -> Option<&Sections>;

    /// Differs after every change.
    fn version(&self) -> u64;
}

/// The push of a stub.
#[derive(Clone, Debug)]
pub struct PutStub {
    pub place: Place,
    pub put: PutManifest,
    pub past: Past,
    pub replaced: Replaced,
}

/// Those of a registry that no core serves.
pub(crate) struct NoRecords;

impl Records for NoRecords {
    fn sections(&self, _: &str) -> Option<&Sections> {
        None
    }

    fn version(&self) -> u64 {
        0
    }
}

impl Registry {
    pub fn records(&self) -> Arc<dyn Records> {
        Arc::clone(&self.inner.records.read().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn set_records(&self, records: Arc<dyn Records>) {
        *self.inner.records.write().unwrap_or_else(PoisonError::into_inner) = records;
    }

    /// Like [`change_resources`](Self::change_resources), with stubs in the same transaction. Returns the last event of
    /// each, or None if another change came first. No quota refuses them.
    pub async fn change_records(
        &self,
        change: ResourceChange,
        stubs: &[PutStub],
    ) -> Result<Option<Vec<Option<Sequence>>>, Error> {
        let mut manifests = Vec::new();
        for PutStub { put, past, replaced, .. } in stubs {
            manifests.push(self.new_manifest(put.clone(), false, *past, *replaced).await?);
        }
        let applied = self.inner.catalog.apply(Change::Resources { change, stubs: manifests }).await?;
        if applied.count == 0 {
            return Ok(None);
        }
        Ok(Some(applied.sequences))
    }

    /// All places whose tags exist, with the manifest that each names.
    pub async fn tagged_places(&self) -> Result<Vec<(Place, Digest)>, Error> {
        let mut places = Vec::new();
        for tag in Form::TAGS {
            let mut after = String::new();
            loop {
                let parts = self.query(move |catalog| catalog.parts_with_tag(tag, &after)).await?;
                let Some((last, _)) = parts.last() else { break };
                after = last.to_string();
                let place = |(part, digest): &(RepositoryName, Digest)| {
                    Some((Place::at(part.as_str(), tag)?, *digest))
                };
                places.extend(parts.iter().filter_map(place));
            }
        }
        Ok(places)
    }

    /// What a document says. A store that does not answer is an error, and makes no settings unreadable.
    pub async fn read_document(
        &self,
        place: &Place,
        manifest: &Manifest,
        content: &[u8],
    ) -> Result<Setting, Error> {
        let mut blobs = Blobs::new();
        for layer in place.layers_needed(manifest) {
            let reading = async {
                let blob = self.blob(&place.part, &layer.digest).await?;
                let chunks: Vec<_> = blob.read(0..blob.size().min(layer.size)).await?.try_collect().await?;
                Ok(chunks.concat())
            };
            match reading.await {
                Ok(bytes) => drop(blobs.insert(layer.digest, bytes)),
                Err(Error::NameUnknown(_) | Error::BlobUnknown(_) | Error::Damaged(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(place.read(manifest, content, &blobs))
    }
}
