//! Keeps an index of the upstream current, and falls back on the stored one.

use std::time::Duration;

use futures::FutureExt as _;
use gossamer_egress::Flight;
use gossamer_sdk::Digest;
use time::OffsetDateTime;

use super::exchange::{Answer, Exchange};
use super::status::Topic;
use super::stored_index::{IndexName, Listed, Packed, UpstreamIndex};
use super::waiting::{FAILED_FOR, Fallback};
use super::{Remote, misses, reconcile, vanished};
use crate::host::memory::Memory;
use crate::host::reusable;
use crate::{Error, File, Result};

impl Remote {
    /// The best that there is of an index. `otherwise` is what the caller has if nothing is known of it.
    pub(super) async fn index(&self, name: &IndexName, otherwise: Fallback) -> Result<Digest> {
        let recent = self.host.proxy.indexes.find(&self.key(&flight(name, self.refresh())));
        let lifetime = recent.as_ref().map_or(Duration::ZERO, Flight::remaining);
        match recent.and_then(|flight| flight.peek()) {
            Some(Ok(digest)) => {
                reusable::limit(lifetime);
                return Ok(self.latest(name).unwrap_or(digest));
            }
            Some(Err(error)) if error.is_miss() => reusable::limit(lifetime),
            // Nobody will ask the upstream until the settings change.
            Some(Err(_)) | None if self.settings.is_offline() => reusable::limit(self.refresh()),
            Some(Err(_)) | None => reusable::limit(Duration::ZERO),
        }
        self.recall_withdrawn().await;
        if let Some(stored) = self.stored_index(name).await? {
            return match self.ask_for_index(name, self.refresh(), Fallback::Stored).await {
                Err(error) if !error.is_miss() => Ok(stored),
                result => result,
            };
        }
        if self.is_missing(&name.record()).await? {
            return self
                .ask_for_index(name, self.refresh(), Fallback::Guess)
                .await
                .map_err(misses::as_before);
        }
        self.ask_for_index(name, self.refresh(), otherwise).await
    }

    /// Finds an entry if the upstream has it: a lock file may name a version that was published a moment ago.
    pub(super) async fn find_listed(&self, name: &IndexName, key: &str) -> Result<Option<Listed>> {
        if let Some(listed) = self.find_in(self.index(name, Fallback::Nothing).await?, key).await? {
            return Ok(Some(listed));
        }
        let newer = self.ask_for_index(name, FAILED_FOR.min(self.refresh()), Fallback::Nothing).await?;
        self.find_in(newer, key).await
    }

    pub(super) async fn ask_for_index(
        &self,
        name: &IndexName,
        age_max: Duration,
        fallback: Fallback,
    ) -> Result<Digest> {
        let owned = name.clone();
        let what = flight(name, age_max);
        let digest = self.obtain(&self.host.proxy.indexes, &what, fallback, move |this, _| {
            async move {
                let _turn = this.turn("indexes", fallback).await;
                Ok((this.update(&owned).await?, age_max))
            }
            .boxed()
        });
        let digest = digest.await?;
        Ok(self.latest(name).unwrap_or(digest))
    }

    async fn update(&self, name: &IndexName) -> Result<Digest> {
        let _lock = self.permit(&name.record(), 1).await;
        let mut stored = self.stored_index(name).await?;
        let last = match stored {
            Some(digest) => match self.packed(digest).await {
                Err(_) if self.host.is_lost(self.repository.metadata(), &digest).await => None,
                packed => Some(packed?),
            },
            None => None,
        };
        stored = stored.filter(|_| last.is_some());
        let read = self.read_index(name, last.as_deref()).await;
        self.record(Topic::Indexes, &name.name, read.as_ref().err());
        if last.is_none() {
            let was_missing = self.is_missing(&name.record()).await?;
            self.note_presence(&name.record(), was_missing, read.as_ref().err()).await;
        }
        match read? {
            Some((_memory, index)) => self.store_index(name, index, stored).await,
            None => stored.inspect(|stored| self.set_latest(name, *stored)).ok_or_else(vanished),
        }
    }

    /// None if the last one stays.
    async fn read_index(
        &self,
        name: &IndexName,
        last: Option<&Packed>,
    ) -> Result<Option<(Memory, UpstreamIndex)>> {
        let description = &self.host.description;
        let reader = format!("{} {:?}", description.version, self.settings.revision);
        let mut exchange = Exchange::default();
        // It is parsed already, so it takes less than a document does.
        exchange.size_besides = last.map_or(0, |last| last.size / 2);
        // It lists files for being stored, and a purge makes the instance forget its latest index.
        let lists_stored =
            description.lists_dropped_versions || last.is_some_and(|last| last.validators.lists_vanished);
        let may_list_purged = lists_stored && self.latest(name).is_none();
        if let Some(last) = last.filter(|last| last.validators.reader == reader && !may_list_purged)
            && self.is_current(last, &mut exchange).await?
            // After a passing 404, the same index takes back what was noted then.
            && !self.has_vanished(&name.package)
        {
            return Ok(None);
        }
        let argument = name.name.clone();
        let read =
            self.ask(&mut exchange, move |format, upstream| format.upstream_index(&argument, upstream)).await;
        let (files, memory) = match (read, last) {
            (Err(error), Some(last)) if error.is_miss() && !self.settings.is_offline() => {
                let _memory = Memory::for_text(last.size).await;
                let last = last.unpack().await?;
                let fetched = self.fetched_files(&name.package).await?;
                self.note_withdrawn(name, &fetched, &last.files, &[]).await;
                return Err(if name.is_in_use(&fetched, &last.files) { vanished() } else { error });
            }
            (read, _) => read?,
        };
        let options = self.host.options(&self.settings);
        let mut index =
            UpstreamIndex { files, requests: exchange.requests, reader, options, ..UpstreamIndex::default() };
        if let Some(last) = last {
            let last = last.unpack().await?;
            if index.files.is_empty() && !last.files.is_empty() {
                let is_in_use = name.is_in_use(&self.fetched_files(&name.package).await?, &last.files);
                return if is_in_use {
                    Err(Error::new(502, "its index no longer lists any file"))
                } else {
                    Ok(None)
                };
            }
            self.carry_over(name, last, &mut index).await?;
        }
        let now = OffsetDateTime::now_utc().truncate_to_second();
        index.dates.see(&index.files, now, last.is_some(), description.authors_choose_times);
        Ok(Some((memory, index)))
    }

    /// Leaves the first document that has changed in `exchange`. After that one, the format may ask for others.
    async fn is_current(&self, last: &Packed, exchange: &mut Exchange) -> Result<bool> {
        for (fetch, etag) in &last.validators.requests {
            let answer = self.document(fetch, etag.as_deref()).await?;
            if !matches!(answer, Answer::Same) {
                exchange.add(fetch.clone(), answer);
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes a new index agree with the last one, and with the files that are stored.
    async fn carry_over(&self, name: &IndexName, last: UpstreamIndex, new: &mut UpstreamIndex) -> Result<()> {
        let mut fetched = self.fetched_files(&name.package).await?;
        self.note_withdrawn(name, &fetched, &last.files, &new.files).await;
        if self.host.description.lists_dropped_versions {
            let dropped = reconcile::dropped(&new.files, &last.files, &fetched);
            let listed = std::mem::take(&mut new.files);
            new.files =
                self.host.call(move |format| reconcile::with_superseded(format, listed, dropped)).await?;
        }
        // As the index of a single package outlasts a 404, so does a package's share of an index of many.
        if name.package.is_empty() {
            let vanished = reconcile::of_vanished(&new.files, &last.files, &fetched);
            new.lists_vanished = !vanished.is_empty();
            new.files.extend(vanished);
        }
        new.withdrawn = self.withdrawn_entries(name, &last, &new.files, &fetched);
        fetched.retain(|file| !self.settings.checksum_exceptions.contains(&file.name));
        if let Some(changed) = reconcile::with_stored(&mut new.files, &last, &fetched) {
            let reason =
                "the upstream has changed it; clients get the first content until `gossamer package purge`";
            self.record(Topic::Changes, &changed, Some(&Error::new(502, reason)));
            // So that a purge shows the new content.
            new.requests.iter_mut().for_each(|(_, etag)| *etag = None);
        }
        new.dates = last.dates;
        if last.options != new.options {
            new.dates.reopen(self.host.description.authors_choose_times);
        }
        Ok(())
    }
}

impl IndexName {
    /// Whether clients have fetched something by it. One of many packages may only name them, without their versions.
    fn is_in_use(&self, fetched: &[File], listed: &[File]) -> bool {
        (self.package.is_empty() && !fetched.is_empty()) || reconcile::share_a_version(fetched, listed)
    }
}

fn flight(name: &IndexName, age_max: Duration) -> String {
    format!("{age_max:?} {}", name.name)
}
