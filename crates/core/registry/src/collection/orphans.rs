//! Orphans: files and objects that the catalog does not know.
//!
//! A crash leaves a few. A catalog that was restored from an older copy makes orphans of everything pushed since, however
//! long ago. So an orphan waits from the moment at which it was first found, not from the one at which it was written.

use std::collections::HashMap;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use time::{Duration, OffsetDateTime};

use super::{BATCH, Collection};
use crate::blobs::files::{ListedObject, digest_of};
use crate::catalog::{Catalog, Change, CollectionChange, OrphanRow};
use crate::{Error, Registry, UploadId, blocking};

/// Orphans that are tracked at once, in about 100 MB. Further ones begin to wait when these are gone.
const TRACKED_MAX: usize = 250_000;

/// The orphans of one collection.
pub(super) struct Orphans {
    /// Those that have waited long enough.
    due: Vec<ListedObject>,
    /// What the catalog has to record, or to forget.
    rows: Vec<(String, Option<OrphanRow>)>,
}

// === impl Registry ===

impl Registry {
    /// Finds the orphans that were written before `before`, and counts them in `planned`. Writes nothing.
    pub(super) async fn find_orphans(
        &self,
        (now, before): (OffsetDateTime, OffsetDateTime),
        wait: Duration,
        planned: &mut Collection,
    ) -> Result<Orphans, Error> {
        let mut known: HashMap<_, _> = self.query(|catalog| catalog.orphans()).await?;
        let mut orphans = Orphans { due: Vec::new(), rows: Vec::new() };
        let room = TRACKED_MAX.saturating_sub(known.len());
        let in_objects = self.inner.objects.is_some();
        let mut batches = self.list_store().await?.chunks(BATCH);
        while let Some(batch) = batches.next().await {
            let mut batch = batch.into_iter().collect::<Result<Vec<_>, _>>()?;
            batch.retain(|entry| entry.modified < before);
            for entry in self.query(move |catalog| unknown(catalog, batch, in_objects)).await? {
                if self.is_last_copy(&entry).await? {
                    continue;
                }
                let new = OrphanRow { modified: entry.modified.unix_timestamp(), found: now };
                // A file that was written again may have been in use in between.
                let row = known.get(&entry.location).copied().filter(|row| row.modified == new.modified);
                if now - row.unwrap_or(new).found >= wait && orphans.due.len() < TRACKED_MAX {
                    planned.add_orphan(entry.location.clone(), entry.size);
                    orphans.due.push(entry);
                    continue;
                }
                let has_room = known.remove(&entry.location).is_some() || orphans.rows.len() < room;
                if row.is_none() && has_room {
                    orphans.rows.push((entry.location.clone(), Some(new)));
                }
                planned.add_waiting(entry.location, entry.size);
            }
        }
        orphans.rows.extend(known.into_keys().map(|location| (location, None)));
        Ok(orphans)
    }

    /// Removes the orphans that are due, and records the others.
    pub(super) async fn collect_orphans(&self, orphans: Orphans, done: &mut Collection) -> Result<(), Error> {
        for ListedObject { location, size, .. } in orphans.due {
            if self.remove_orphan(&location).await? {
                done.add_orphan(location, size);
            }
        }
        for rows in orphans.rows.chunks(BATCH) {
            self.inner.catalog.apply(Change::Collection(CollectionChange::Orphans(rows.to_vec()))).await?;
        }
        Ok(())
    }

    /// Returns `false` if a push has claimed it since it was found.
    async fn remove_orphan(&self, location: &str) -> Result<bool, Error> {
        if let Some(objects) = &self.inner.objects {
            // From here on no push can link it, however slow.
            let change = Change::ForgetObject { object: location.to_owned(), at: OffsetDateTime::now_utc() };
            if self.inner.catalog.apply(change).await?.count == 0 {
                return Ok(false);
            }
            return objects.remove(vec![location.to_owned()]).await.map(|()| true);
        }
        let guard = digest_of(location).and_then(|digest| self.inner.guards.remove(digest));
        let Some(guard) = guard else { return Ok(false) };
        let inner = self.inner.clone();
        blocking::run(move || {
            let held = guard;
            let is_orphan = inner.catalog.stored(&held.digest)?.is_none();
            if is_orphan {
                inner.files.remove(&held.digest)?;
            }
            Ok(is_orphan)
        })
        .await
    }

    /// Whether the object is named after a blob of the catalog whose own object is missing.
    async fn is_last_copy(&self, entry: &ListedObject) -> Result<bool, Error> {
        let Some(digest) = digest_of(&entry.location) else { return Ok(false) };
        match self.query(move |catalog| catalog.stored(&digest)).await? {
            Some(stored) => Ok(!self.is_in_store(digest, &stored).await?),
            None => Ok(false),
        }
    }

    async fn list_store(&self) -> Result<BoxStream<'static, Result<ListedObject, Error>>, Error> {
        if let Some(objects) = &self.inner.objects {
            return Ok(objects.list());
        }
        let files = self.inner.files.clone();
        let folders = stream::iter(blocking::run(move || Ok(files.folders()?)).await?);
        let listed = folders.then(|folder| blocking::run(move || Ok(folder.list()?)));
        Ok(listed.map_ok(|entries| stream::iter(entries).map(Ok)).try_flatten().boxed())
    }
}

/// Those entries that a registry has written and the catalog does not know; usually none.
fn unknown(
    catalog: &dyn Catalog,
    entries: Vec<ListedObject>,
    in_objects: bool,
) -> Result<Vec<ListedObject>, Error> {
    let mut unknown = Vec::new();
    for entry in entries {
        let is_unknown = match digest_of(&entry.location) {
            Some(digest) if !in_objects => catalog.stored(&digest)?.is_none(),
            None if !is_part(&entry.location) => false,
            Some(_) | None => !catalog.is_needed(&entry.location)?,
        };
        if is_unknown {
            unknown.push(entry);
        }
    }
    Ok(unknown)
}

/// Whether an object is named like a part of an upload.
fn is_part(location: &str) -> bool {
    let upload = location.strip_prefix("uploads/").and_then(|rest| rest.split_once('/'));
    upload.is_some_and(|(id, _)| id.parse::<UploadId>().is_ok())
}
