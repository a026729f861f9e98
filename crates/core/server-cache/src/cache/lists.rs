//! Lists of tags and referrers: the upstream's, or while it fails the last whole one. A client that picks the newest
//! version, or copies all signatures, cannot tell a part of a list from all of it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream;
use gossamer_oci::{Descriptor, Digest, RepositoryName, Tag, media_type};
use gossamer_registry::{Error, Page};
use gossamer_server_base::debug;
use http::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::json;
use time::OffsetDateTime;
use tokio::time::timeout;

use super::blobs::read_json;
use super::completion::Occasion;
use super::miss::{CHECKS, Miss, REVALIDATION_MAX};
use super::pulls::{Mark, hashed};
use super::{Cache, Proxied};

/// How long a client waits for a list, and how long that of tags is read on without it.
const WAIT_MAX: Duration = Duration::from_secs(20);
const FETCH_MAX: Duration = Duration::from_secs(600);

/// How long a client may take from its first page to its last.
const PAGING_MAX: Duration = Duration::from_secs(30);

/// The note of a repository's tags has them as its config. Its own tag sorts after those of all other notes.
const TAGS_TYPE: &str = "application/vnd.gossamer.cache.tags.v1+json";
const TAGS_PREFIX: &str = "tags.";

impl Proxied {
    /// The tags that can be pulled, in order. A client's later pages are of the list that its first one was of.
    pub fn tags(&self, is_later_page: bool) -> BoxFuture<'_, Result<BTreeSet<Tag>, Miss>> {
        Box::pin(async move {
            if self.cache.config.offline {
                let stored = self.with_stored(BTreeSet::new(), true).await?;
                let none =
                    || Miss::Unknown(format!("the cache is offline, and has not stored {}", self.local));
                return Some(stored).filter(|tags| !tags.is_empty()).ok_or_else(none);
            }
            let keeps_all = self.cache.config.keep_deleted_tags;
            let fetched = self
                .cache
                .registry
                .tag_time(&self.cache.pulls, &hashed(TAGS_PREFIX, self.local.as_str())?)
                .await?;
            if is_later_page
                && fetched.is_some_and(|fetched| fetched + PAGING_MAX > OffsetDateTime::now_utc())
                && let Some(last) = self.last_tags().await
            {
                return Ok(self.with_stored(last, keeps_all).await?);
            }
            let mut flight = self.join(&self.cache.tags, (), |this, reporter| async move {
                let tags = timeout(FETCH_MAX, this.fetch_tags()).await.unwrap_or_else(|_| Err(this.silent()));
                let validity = this.record(CHECKS, tags.as_ref().err()).await;
                reporter.finish(tags, validity);
            })?;
            let is_hurried = self.has_just_failed() && fetched.is_some();
            let listed = flight.result_within(if is_hurried { Duration::ZERO } else { WAIT_MAX }).await;
            let miss = match listed.unwrap_or_else(|| Err(self.silent())) {
                Ok(tags) => return Ok(self.with_stored(tags.iter().cloned().collect(), keeps_all).await?),
                Err(miss) => miss,
            };
            let is_deleted = matches!(miss, Miss::Unknown(_));
            match self.last_tags().await.filter(|_| !is_deleted) {
                Some(last) => Ok(self.in_outage(last).await?),
                None if is_deleted || (miss.is_final() && self.is_all_pushed().await?) => {
                    Some(self.with_stored(BTreeSet::new(), keeps_all).await?)
                        .filter(|own| !own.is_empty())
                        .ok_or(miss)
                }
                None => Err(miss),
            }
        })
    }

    /// None if the stored ones are the answer.
    pub fn referrers(&self, subject: Digest) -> BoxFuture<'_, Result<Option<Vec<Descriptor>>, Miss>> {
        Box::pin(async move {
            if self.cache.config.offline {
                return Ok(None);
            }
            if self.stored(&subject.into()).await?.is_some()
                && self.cache.last_pull(&self.local, &subject).await?.is_none()
            {
                return Ok(None); // it was pushed before there was a cache
            }
            let are_stored = self.cache.marked(&self.local, &subject, Mark::Attachments).await?.is_some();
            let mut flight = self.join(&self.cache.referrers, subject, |this, reporter| async move {
                let listed = this.fetch_list_of_referrers(subject, are_stored).await;
                let validity = this.record(CHECKS, listed.as_ref().err()).await;
                reporter.finish(listed, validity);
            })?;
            let patience = match (are_stored, self.has_just_failed()) {
                (true, true) => Duration::ZERO,
                (true, false) => REVALIDATION_MAX,
                (false, _) => WAIT_MAX,
            };
            match flight.result_within(patience).await.unwrap_or_else(|| Err(self.silent())) {
                Err(miss) if are_stored && !matches!(miss, Miss::Unknown(_)) => Ok(None),
                listed => listed,
            }
        })
    }

    async fn fetch_list_of_referrers(
        &self,
        subject: Digest,
        are_stored: bool,
    ) -> Result<Option<Vec<Descriptor>>, Miss> {
        if are_stored && self.is_kept(&subject).await? {
            return Ok(None);
        }
        let listed = match self.upstream_referrers(&subject).await {
            Err(miss @ Miss::Unknown(_)) if are_stored => return self.ensure_registry().await.and(Err(miss)),
            listed => listed?,
        };
        let stored = BTreeSet::from_iter(self.stored_referrers(&subject).await?);
        if !are_stored || stored != listed.iter().map(|referrer| referrer.digest).collect() {
            self.complete_later(Occasion::Referrers(subject));
        }
        Ok(Some(listed))
    }

    /// Whether only this cache still has the manifest. Its signatures have gone with it, and were not withdrawn.
    pub(super) async fn is_kept(&self, manifest: &Digest) -> Result<bool, Miss> {
        Ok(self.cache.config.keep_deleted_tags && self.status_of(manifest).await? == StatusCode::NOT_FOUND)
    }

    async fn status_of(&self, manifest: &Digest) -> Result<StatusCode, Miss> {
        Ok(self.upstream.manifest(Method::HEAD, &self.remote, manifest).await?.status())
    }

    pub(super) async fn upstream_referrers(&self, subject: &Digest) -> Result<Vec<Descriptor>, Miss> {
        match timeout(WAIT_MAX, self.list(&format!("referrers/{subject}"), "manifests"))
            .await
            .map_err(|_| self.silent())?
        {
            // Some registries refuse every path that they do not know.
            Err(Miss::Refused(reason)) if self.status_of(subject).await?.is_success() => {
                Err(Miss::Unknown(reason))
            }
            // As a 404, it would let a client conclude that there are none.
            Err(Miss::Refused(reason)) => Err(Miss::Unavailable(reason)),
            listed => listed,
        }
    }

    async fn list<T: DeserializeOwned>(&self, what: &str, key: &str) -> Result<Vec<T>, Miss> {
        let listed = self.upstream.list(&format!("/v2/{}/{what}", self.remote), key).await?;
        listed.map_err(|status| match (status.as_u16(), self.miss(status, None, what)) {
            // Not all registries answer 404 for a list that they do not have.
            (400 | 405 | 406 | 501, miss) => Miss::Unknown(miss.to_string()),
            (_, miss) => miss,
        })
    }

    async fn fetch_tags(&self) -> Result<Arc<[Tag]>, Miss> {
        let names = match self.list::<String>("tags/list", "tags").await {
            Err(miss @ Miss::Unknown(_)) => return self.ensure_registry().await.and(Err(miss)),
            names => names?,
        };
        let tags: BTreeSet<Tag> = names.iter().filter_map(|name| name.parse().ok()).collect();
        if let Err(error) = self.note_tags(&tags).await {
            debug!(repository = %self.local, %error, "Cannot note a list of tags"); // a full disk still serves
        }
        Ok(tags.into_iter().collect())
    }

    /// The last list, with what the cache has learnt of its stored tags since.
    async fn in_outage(&self, mut last: BTreeSet<Tag>) -> Result<BTreeSet<Tag>, Error> {
        let registry = &self.cache.registry;
        let listed = registry.tag_time(&self.cache.pulls, &hashed(TAGS_PREFIX, self.local.as_str())?).await?;
        for (tag, _) in self.cache.tagged(&self.local, None).await? {
            if self.is_deleted(&tag).await? {
                last.remove(&tag);
            } else if !last.contains(&tag) && registry.tag_time(&self.local, &tag).await? >= listed {
                last.insert(tag);
            }
        }
        self.with_stored(last, self.cache.config.keep_deleted_tags).await
    }

    /// Adds the stored tags: all that are served, or those that were pushed.
    async fn with_stored(&self, mut tags: BTreeSet<Tag>, takes_all: bool) -> Result<BTreeSet<Tag>, Error> {
        for (tag, digest) in self.cache.tagged(&self.local, None).await? {
            if !tags.contains(&tag)
                && (takes_all || self.cache.last_pull(&self.local, &digest).await?.is_none())
                && !self.is_deleted(&tag).await?
            {
                tags.insert(tag);
            }
        }
        Ok(tags)
    }

    async fn is_all_pushed(&self) -> Result<bool, Error> {
        Ok(self.with_stored(BTreeSet::new(), false).await?.len()
            == self.cache.tagged(&self.local, None).await?.len())
    }

    async fn note_tags(&self, tags: &BTreeSet<Tag>) -> Result<(), Error> {
        self.keep_first_tags(tags).await?;
        self.put_list(hashed(TAGS_PREFIX, self.local.as_str())?, tags).await
    }

    /// Replaces the list under this tag of the notes.
    pub(super) async fn put_list(&self, tag: Tag, tags: &BTreeSet<Tag>) -> Result<(), Error> {
        let cache = &self.cache;
        let content = json!(tags).to_string();
        let (digest, size) = (Digest::sha256(content.as_bytes()), content.len());
        if cache.registry.blob(&cache.pulls, &digest).await.is_err() {
            let content = stream::iter([std::io::Result::Ok(content.into())]);
            cache.registry.put_blob(&cache.pulls, &cache.principal(), &digest, content).await?;
        }
        let note = json!({
            "schemaVersion": 2, "mediaType": media_type::IMAGE_MANIFEST, "layers": [],
            "config": { "mediaType": TAGS_TYPE, "digest": digest, "size": size },
            // With its tag, no two lists share a manifest, so deleting one leaves the other.
            "annotations": { "dev.gossamer.cache.v1.repository": self.local, "dev.gossamer.cache.v1.list": tag },
        });
        let old = cache.registry.manifest(&cache.pulls, &tag.clone().into()).await;
        let new = cache.put_own(tag, media_type::IMAGE_MANIFEST, &note).await?;
        match old {
            Ok(old) if old.digest != new => cache.delete(&cache.pulls, &old.digest).await,
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub(super) async fn last_tags(&self) -> Option<BTreeSet<Tag>> {
        self.read_list(hashed(TAGS_PREFIX, self.local.as_str()).ok()?).await
    }

    pub(super) async fn read_list(&self, tag: Tag) -> Option<BTreeSet<Tag>> {
        let (registry, notes) = (&self.cache.registry, &self.cache.pulls);
        let note = registry.manifest(notes, &tag.into()).await.ok()?;
        read_json(registry.blob(notes, &note.manifest.config()?.digest).await.ok()?, u64::MAX).await
    }
}

impl Cache {
    /// Deletes the lists of tags that were fetched before this time.
    pub(super) async fn evict_lists(&self, oldest: OffsetDateTime) -> Result<(), Error> {
        for (tag, note) in self.tagged(&self.pulls, Some(TAGS_PREFIX.to_owned())).await? {
            let fetched = self.registry.tag_time(&self.pulls, &tag).await?;
            if tag.as_str().starts_with(TAGS_PREFIX) && fetched.is_some_and(|fetched| fetched < oldest) {
                self.delete(&self.pulls, &note).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn tagged(
        &self,
        repository: &RepositoryName,
        after: Option<String>,
    ) -> Result<Vec<(Tag, Digest)>, Error> {
        let (mut all, mut page) = (Vec::new(), Page { after, limit: None });
        loop {
            let found = match self.registry.tag_digests(repository, &page).await {
                Err(Error::NameUnknown(_)) => return Ok(all),
                found => found?,
            };
            let Some((last, _)) = found.last() else { return Ok(all) };
            page.after = Some(last.to_string());
            all.extend(found);
        }
    }
}
