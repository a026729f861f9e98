//! An index of the upstream as the format has read it: asked for again when it is outdated, and stored for outages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use gossamer_sdk::Digest;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::dates::{self, Dates};
use super::fetch::DOCUMENT_BYTES_MAX;
use super::{FAILED_FOR, FETCHES_AT_ONCE, Inner, REVALIDATION_MAX, Remote, slow};
use crate::host::functions::blocking;
use crate::host::row;
use crate::host::store::hashed;
use crate::{Error, Fetch, File, Kind, Result};

/// What is stored can be larger than what was fetched.
const STORED_BYTES_MAX: usize = 2 * DOCUMENT_BYTES_MAX;
const TIMES_AT_ONCE: usize = 8;

/// Stored as JSON with gzip.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct UpstreamIndex {
    pub(super) files: Vec<File>,
    pub(super) dates: Dates,
    requests: Vec<(Fetch, Option<String>)>,
    /// The format's version and the settings. With others it may find something else in the same documents.
    reader: String,
    /// They may say which time counts.
    options: BTreeMap<String, String>,
}

/// The best that there is of an index.
#[derive(Clone)]
pub(super) struct Found {
    pub(super) digest: Digest,
    pub(super) index: Arc<UpstreamIndex>,
    /// Why it may be outdated.
    pub(super) failure: Option<Error>,
}

impl Remote {
    pub(super) async fn index(&self, name: &str, package: &str) -> Result<Found> {
        self.index_within(name, package, self.refresh()).await
    }

    /// An index that has the file if the upstream has: a lock file may name a version that was published a moment ago.
    pub(super) async fn index_with(
        &self,
        name: &str,
        package: &str,
        is_wanted: impl Fn(&File) -> bool,
    ) -> Result<Found> {
        let found = self.index(name, package).await?;
        if found.index.files.iter().any(is_wanted) {
            return Ok(found);
        }
        let newer = self.index_within(name, package, FAILED_FOR.min(self.refresh())).await?;
        if newer.digest != found.digest {
            self.0.host.proxy.indexes.forget(&self.flight_key(&format!("{:?} {name}", self.refresh())));
        }
        Ok(newer)
    }

    async fn index_within(&self, name: &str, package: &str, age_max: Duration) -> Result<Found> {
        let (flights, what) = (&self.0.host.proxy.indexes, format!("{age_max:?} {name}"));
        let mut flight = self.join(flights, &what, |this| {
            let (name, package) = (name.to_owned(), package.to_owned());
            async move { this.update(&name, &package).await.map(|digest| (digest, age_max)) }.boxed()
        });
        let soon = match &mut flight {
            Ok(flight) => flight.result_within(REVALIDATION_MAX).await.unwrap_or_else(|| Err(slow())),
            Err(busy) => Err(busy.clone()),
        };
        let digest = match soon {
            Err(failure) if failure.status() != 404 => match self.last(name).await? {
                Some(last) if self.is_dated(&last.index) => {
                    return Ok(Found { failure: Some(failure), ..last });
                }
                Some(_) | None => flight?.result().await.ok_or(failure)??,
            },
            result => result?,
        };
        self.load(digest).await.inspect_err(|_| flights.forget(&self.flight_key(&what)))
    }

    /// Otherwise old versions would be left out as young ones.
    fn is_dated(&self, index: &UpstreamIndex) -> bool {
        let now = OffsetDateTime::now_utc();
        !index.files.iter().any(|file| self.require_age(file, now).is_err() && index.dates.is_unknown(file))
    }

    /// What any instance has stored last.
    pub(super) async fn last(&self, name: &str) -> Result<Option<Found>> {
        match self.0.host.row(self.0.repository.metadata(), &self.stored_name(name)).await? {
            Some(row) => self.load(row.digest).await.map(Some),
            None => Ok(None),
        }
    }

    fn stored_name(&self, name: &str) -> String {
        format!("{}indexes/{}", self.0.prefix, hashed(name))
    }

    async fn load(&self, digest: Digest) -> Result<Found> {
        let Inner { host, repository, .. } = &*self.0;
        let _lock = host.permits.acquire(digest.to_string(), 1).await;
        if let Some(index) = host.cache.get(&digest.to_string()) {
            return Ok(Found { digest, index, failure: None });
        }
        let packed = host.load(repository.metadata(), &digest, STORED_BYTES_MAX).await?;
        let index =
            blocking(move || Ok(serde_json::from_slice(&row::gunzip(&packed, STORED_BYTES_MAX)?)?)).await;
        let unreadable = |error| {
            Error::internal(format!(
                "cannot read a stored index, which `gossamer package purge` deletes if there is no minimum age: {error}"
            ))
        };
        Ok(Found { digest, index: self.remember(digest, index.map_err(unreadable)?), failure: None })
    }

    fn remember(&self, digest: Digest, index: UpstreamIndex) -> Arc<UpstreamIndex> {
        self.0.host.cache.put(&digest.to_string(), index.files.iter().map(row::weight).sum(), index)
    }

    async fn update(&self, name: &str, package: &str) -> Result<Digest> {
        let Inner { host, repository, .. } = &*self.0;
        let _lock = host.permits.acquire(format!("index {repository} {name}"), 1).await;
        let _permit = host.permits.acquire(format!("indexes {repository}"), FETCHES_AT_ONCE).await;
        let last = self.last(name).await?;
        let mut read = self.read_index(name, package, last.as_ref().map(|last| &*last.index)).await;
        if read.as_ref().is_err_and(|error| error.status() == 404)
            && let Some(last) = &last
            && self.has_fetched(package, &last.index).await?
        {
            read = Err(super::vanished());
        }
        self.record("indexes", name, read.as_ref().err());
        let mut index = match (read?, &last) {
            (Some(index), _) => index,
            (None, Some(last)) if self.undated(&last.index).is_empty() => return Ok(last.digest),
            (None, last) => last.as_ref().map(|last| UpstreamIndex::clone(&last.index)).unwrap_or_default(),
        };
        // The times that were found are stored even if others fail, so that a long list is complete some day.
        let dated =
            self.date(&mut index).await.inspect_err(|error| self.record("indexes", name, Some(error)));
        let (packed, index) = blocking(move || {
            index
                .files
                .iter_mut()
                .for_each(|file| file.published = index.dates.time(file).or(file.published));
            Ok((row::gzip(&serde_json::to_vec(&index)?)?, index))
        })
        .await?;
        let digest = Digest::sha256(&packed);
        if last.is_none_or(|last| last.digest != digest) {
            // Clients can be answered from memory.
            let stored = self.store_index(File::new(self.stored_name(name), package, ""), packed).await;
            self.record("storage", name, stored.as_ref().err());
        }
        self.remember(digest, index);
        dated.map(|()| digest)
    }

    /// None if nothing has changed.
    async fn read_index(
        &self,
        name: &str,
        package: &str,
        last: Option<&UpstreamIndex>,
    ) -> Result<Option<UpstreamIndex>> {
        let description = &self.0.host.description;
        let mut exchange = self.exchange();
        let reader = format!("{} {:?}", description.version, self.0.settings.revision);
        if let Some(last) = last.filter(|last| last.reader == reader) {
            for (fetch, etag) in &last.requests {
                let answer = self.document(fetch, etag.as_deref()).await?;
                if !answer.is_same {
                    exchange.add(fetch.clone(), answer);
                    break; // the format may now ask for others
                }
            }
            if exchange.requests.is_empty() {
                return Ok(None);
            }
        }
        let name = name.to_owned();
        let mut files =
            self.ask(&mut exchange, move |format, upstream| format.upstream_index(&name, upstream)).await?;
        if self.reconcile(package, &mut files, last).await? {
            // So that a purge shows the new content.
            exchange.requests.iter_mut().for_each(|(_, etag)| *etag = None);
        }
        let mut dates = last.map(|last| last.dates.clone()).unwrap_or_default();
        if last.is_some_and(|last| last.options != exchange.upstream.options) {
            dates.reopen(description.authors_choose_times);
        }
        let now = OffsetDateTime::now_utc().truncate_to_second();
        dates.see(&files, now, last.is_some(), description.authors_choose_times);
        Ok(Some(UpstreamIndex {
            files,
            dates,
            requests: exchange.requests,
            reader,
            options: exchange.upstream.options,
        }))
    }

    /// A file of each version that is withheld unless the upstream tells an earlier time.
    fn undated(&self, index: &UpstreamIndex) -> BTreeMap<String, File> {
        let now = OffsetDateTime::now_utc();
        let open = index
            .files
            .iter()
            .filter(|file| self.require_age(file, now).is_err() && index.dates.is_open(file));
        open.map(|file| (dates::key(file), File { published: None, ..file.clone() })).collect()
    }

    async fn date(&self, index: &mut UpstreamIndex) -> Result<()> {
        let asked = self.undated(index).into_values().map(|file| async move {
            // An index of the whole upstream also has namesakes of local packages.
            let stated =
                if self.is_public(&file.package).await? { self.stated_time(&file).await? } else { None };
            Ok::<_, Error>((file, stated))
        });
        let mut answers = stream::iter(asked).buffer_unordered(TIMES_AT_ONCE);
        while let Some((file, stated)) = answers.next().await.transpose()? {
            index.dates.settle(&file, stated);
        }
        Ok(())
    }

    pub(super) async fn stated_time(&self, file: &File) -> Result<Option<OffsetDateTime>> {
        let (is_needed, file) = (self.has_minimum_age(file), file.clone());
        match self
            .ask(&mut self.exchange(), move |format, upstream| format.upstream_time(&file, upstream))
            .await
        {
            Err(error) if error.status() == 404 || !is_needed => Ok(None),
            result => result,
        }
    }

    async fn store_index(&self, file: File, packed: Vec<u8>) -> Result<()> {
        let (host, part) = (&self.0.host, self.0.repository.metadata());
        let put = host.stage(part, File { kind: Kind::Mutable, ..file }, packed.into()).await?;
        host.as_plugin.commit_files(part, &host.commit("index")?.with(put)).await?;
        Ok(())
    }
}
