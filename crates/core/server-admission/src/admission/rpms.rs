//! Reads the headers of RPMs from the registry, and remembers them.
//!
//! Only the header says what dnf installs: an RPM's manifest has no package, and its file can have any name.

use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::TryStreamExt as _;
use gossamer_oci::{Descriptor, Digest, RepositoryName};
use gossamer_registry::{Blob, Error, Registry};
use hashlink::LruCache;

use super::artifact::unread;
use super::cannot_judge;
use super::rpm_header::{self, BEGINNING_BYTES, Header, MAIN_BYTES};
use crate::problem::Problem;

const REMEMBERED_MAX: usize = 16_384;

pub(super) struct Rpms {
    registry: Registry,
    headers: Mutex<LruCache<Digest, Header>>,
}

impl Rpms {
    pub(super) fn new(registry: Registry) -> Self {
        Self { registry, headers: Mutex::new(LruCache::new(REMEMBERED_MAX)) }
    }

    /// None if the repository lacks the layer, or if that is no RPM.
    pub(super) async fn header(
        &self,
        repository: &RepositoryName,
        layer: &Descriptor,
    ) -> Result<Option<Header>, Problem> {
        // This comes first, or a refusal could name a package that only another repository has.
        let blob = match self.registry.blob(repository, &layer.digest).await {
            Ok(blob) => blob,
            Err(Error::BlobUnknown(_) | Error::NameUnknown(_)) => return Ok(None),
            Err(error) => return Err(unread(error)),
        };
        let known = self.headers().get(&layer.digest).cloned();
        if known.is_some() {
            return Ok(known);
        }
        let beginning = read(&blob, 0..BEGINNING_BYTES).await.map_err(unread)?;
        let Some(start) = rpm_header::main_start(&beginning) else { return Ok(None) };
        let main = read(&blob, start..start + MAIN_BYTES).await.map_err(unread)?;
        let header = Header::parse(&main)
            .ok_or_else(|| cannot_judge("the header of its RPM does not begin with a name and a version"))?;
        self.headers().insert(layer.digest, header.clone());
        Ok(Some(header))
    }

    fn headers(&self) -> MutexGuard<'_, LruCache<Digest, Header>> {
        self.headers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn read(blob: &Blob, range: Range<u64>) -> Result<Vec<u8>, Error> {
    blob.read(range).await?.map_ok(Vec::from).try_concat().await
}
