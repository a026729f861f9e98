//! Publishes what users have uploaded, once the objects of its refs are all there.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::File;
use gossamer_sdk::lifecycle::is_snapshot;

use crate::delta::{self, Delta};
use crate::plan::Origin;
use crate::publish::{Publisher, Update};
use crate::refs::{self, Refs};
use crate::store::{Blob, Store};
use crate::summaries::{Source, Summaries};
use crate::walk::require_new_objects;

/// Has a directory for each push under way, with the files that are to change together.
pub(crate) const INCOMING: &str = "incoming/";

/// After this time, the files of a push that has not finished are removed by the next one.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3_600);

/// The files of one push, by the paths that they are to get.
struct Incoming<'a> {
    store: &'a Store,
    files: BTreeMap<String, Blob>,
}

/// Publishes the `count` files below `incoming/{id}/`, and removes them there whatever the outcome.
pub(crate) async fn finish(
    publisher: &Publisher,
    store: &Store,
    id: &str,
    count: usize,
) -> Result<Option<String>, ApiError> {
    let directory = format!("{INCOMING}{id}/");
    let entry =
        |file: File| Some((file.name.strip_prefix(&directory)?.to_owned(), store.blob(file.id, file.size)));
    let files: BTreeMap<_, _> = store.list(&directory).await?.into_iter().filter_map(entry).collect();
    if files.len() != count || files.is_empty() {
        return Err(ApiError::FailedPrecondition(format!(
            "{directory} has {} of {count} files; push again",
            files.len()
        )));
    }
    let outcome = match (Incoming { store, files }).into_update().await {
        Ok(update) => publisher.publish(store, &update).await,
        Err(error) => Err(error),
    };
    let is_abandoned =
        |file: &File| SystemTime::from(file.uploaded).elapsed().is_ok_and(|age| age > ABANDONED_AFTER);
    store.clean(INCOMING, |file| file.name.starts_with(&directory) || is_abandoned(file)).await;
    outcome
}

/// Makes the summary list the refs that were uploaded one by one.
pub(crate) async fn summarise(publisher: &Publisher, store: &Store) -> Result<Option<String>, ApiError> {
    if is_snapshot(store.context(), &store.repository).await? {
        return Ok(None);
    }
    publisher.publish(store, &Update { origin: Origin::Upload, ..Update::default() }).await
}

impl Incoming<'_> {
    async fn into_update(mut self) -> Result<Update, ApiError> {
        let mut refs = Refs::new();
        for (path, blob) in &self.files {
            if refs::is_ref(path) {
                let id = self.read(path).await?.and_then(|content| refs::parse(&content));
                let invalid = || ApiError::InvalidArgument(format!("{path} is not the checksum of a commit"));
                refs.insert(path.clone(), id.ok_or_else(invalid)?);
            } else if let Some(delta) = Delta::of_superblock(path)
                && !delta::is_inline(blob.size)
            {
                self.require_parts(delta).await?;
            }
        }
        require_new_objects(self.store, refs.clone()).await?;
        let summaries = Summaries::read(&self).await?;
        self.files.retain(|path, _| !refs::is_ref(path));
        Ok(Update { refs, summaries, files: self.files, ..Update::default() })
    }

    /// A client that has found a superblock fails without its parts.
    async fn require_parts(&self, delta: Delta) -> Result<(), ApiError> {
        let damaged = |path: &str| {
            ApiError::FailedPrecondition(format!(
                "{path} is missing or damaged; generate that static delta again, or delete it"
            ))
        };
        let parts = self.read(&delta.superblock()).await?.and_then(|superblock| delta.parts(&superblock));
        for (path, checksum) in parts.ok_or_else(|| damaged(&delta.superblock()))? {
            let digest = match self.files.get(&path) {
                Some(blob) => Some(blob.digest),
                None => self.store.find(&path).await?.map(|file| file.blob.digest),
            };
            if !digest.is_some_and(|digest| checksum.is(&digest)) {
                return Err(damaged(&path));
            }
        }
        Ok(())
    }
}

impl Source for Incoming<'_> {
    type Error = ApiError;

    async fn read(&self, path: &str) -> Result<Option<Bytes>, ApiError> {
        let Some(blob) = self.files.get(path) else { return Ok(None) };
        self.store.content(blob).await
    }
}
