//! Fetches the attachments of a manifest, which are its referrers and cosign's tags, and what a policy reads of them.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::{StreamExt as _, stream};
use gossamer_egress::DOWNLOADS_MAX;
use gossamer_oci::{Descriptor, Digest, Reference, Tag};
use gossamer_registry::{Error, Page};
use gossamer_server_base::warn;
use tokio::time::timeout;

use super::Proxied;
use super::miss::Miss;
use super::pulls::Mark;

/// What cosign puts after the digest of a manifest to name its attachments.
const SUFFIXES: [&str; 3] = [".sig", ".att", ".sbom"];

/// How long after a fetch has begun clients wait for it: for a manifest's first one, and for later ones.
const FIRST_WAIT: Duration = Duration::from_secs(15);
const LATER_WAIT: Duration = Duration::from_secs(3);

/// How long it goes on without them.
const FETCH_MAX: Duration = Duration::from_secs(120);

/// The pause after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The largest blob that a policy can read, and how many.
pub(super) const READABLE_BYTES_MAX: u64 = 1 << 20;
const READABLE_MAX: usize = 16;

/// Admission refuses an artifact with more referrers, or signatures in one of them.
const RELATED_MAX: usize = 1000;

/// The indexes above a manifest whose signatures are renewed with its own.
pub(super) const INDEXES_MAX: usize = 16;

/// Says which blobs admission reads, whatever their size.
type Needed = dyn Fn(&Descriptor) -> bool + Send + Sync;

impl Proxied {
    /// Returns once the registry has the upstream's attachments of a stored manifest, or with the cause why some may be
    /// missing. The upstream is asked as often as for a tag.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn attachments(&self, subject: Digest, needed: Box<Needed>) -> BoxFuture<'_, Result<(), Miss>> {
        Box::pin(async move {
            if self.cache.config.offline {
                return Ok(());
            }
            let mut flight = self.join(&self.cache.attachments, subject, |this, reporter| async move {
                let result = timeout(FETCH_MAX, this.fetch_with_indexes(subject, &*needed)).await;
                let result = result.unwrap_or_else(|_| Err(this.silent()));
                let mut validity = this.cache.freshness();
                if let Err(miss) = &result {
                    warn!(repository = %this.local, %subject, reason = %miss, "Judging a manifest whose signatures may be missing");
                    validity = validity.min(RETRY_AFTER);
                }
                reporter.finish(result, validity);
            })?;
            let mut result = flight.result_within(Duration::ZERO).await;
            if result.is_none() {
                let is_first = self.cache.marked(&self.local, &subject, Mark::Attachments).await?.is_none();
                result = flight
                    .result_within(if is_first && !self.has_just_failed() { FIRST_WAIT } else { LATER_WAIT })
                    .await;
            }
            result.ok_or_else(|| self.silent())?
        })
    }

    /// A failure does not keep the rest from being fetched: one signature may be enough.
    async fn fetch_with_indexes(&self, subject: Digest, needed: &Needed) -> Result<(), Miss> {
        let registry = &self.cache.registry;
        if !self.pulled_again(&subject).await? {
            return Ok(()); // it was pushed before there was a cache
        }
        let stored = registry.manifest(&self.local, &subject.into()).await?;
        let mut fetches: Vec<BoxFuture<'_, _>> = Vec::new();
        let readable = stored.manifest.blobs().filter(|blob| blob.size <= READABLE_BYTES_MAX);
        for blob in readable.take(READABLE_MAX) {
            fetches.push(Box::pin(self.fetch_blob(blob.digest)));
        }
        // The manifest may itself be an attachment, which admission decides by its blobs.
        fetches.push(Box::pin(async {
            for blob in stored.manifest.blobs().filter(|blob| needed(blob)).take(RELATED_MAX + 1) {
                self.fetch_blob(blob.digest).await?;
            }
            Ok(())
        }));
        for subject in
            registry.parents(&self.local, &subject, INDEXES_MAX).await?.into_iter().chain([subject])
        {
            fetches.push(self.fetch_attached(subject, needed));
        }
        join_all(fetches).await.into_iter().collect()
    }

    /// Makes the stored attachments of one manifest those of the upstream, and notes that they are all there.
    pub(super) fn fetch_attached<'a>(
        &'a self,
        subject: Digest,
        needed: &'a Needed,
    ) -> BoxFuture<'a, Result<(), Miss>> {
        Box::pin(async move {
            if self.is_kept(&subject).await? {
                return Ok(());
            }
            let mut fetches: Vec<BoxFuture<'_, _>> = vec![Box::pin(self.fetch_referrers(subject, needed))];
            for tag in tags_for(&subject) {
                fetches.push(Box::pin(self.fetch_attachment(tag.into(), needed)));
            }
            join_all(fetches).await.into_iter().collect::<Result<(), _>>()?;
            self.cache.mark(&self.local, &subject, Mark::Attachments).await;
            Ok(())
        })
    }

    pub(super) async fn stored_attachments(&self, subject: &Digest) -> Result<Vec<Digest>, Error> {
        let mut found = self.stored_referrers(subject).await?;
        for tag in tags_for(subject) {
            found.extend(self.stored(&tag.into()).await?.map(|stored| stored.digest));
        }
        Ok(found)
    }

    pub(super) async fn stored_referrers(&self, subject: &Digest) -> Result<Vec<Digest>, Error> {
        let mut found: Vec<Digest> = Vec::new();
        loop {
            let page = Page { after: found.last().map(Digest::to_string), limit: None };
            let stored = self.cache.registry.referrers(&self.local, subject, None, &page).await?;
            found.extend(stored.items.iter().map(|referrer| referrer.digest));
            if !stored.more {
                return Ok(found);
            }
        }
    }

    async fn fetch_referrers(&self, subject: Digest, needed: &Needed) -> Result<(), Miss> {
        let (listed, complete) = match self.upstream_referrers(&subject).await {
            Ok(listed) => (listed, Ok(())),
            Err(Miss::Unknown(_)) => (self.referrers_by_tag(&subject).await?, Ok(())),
            Err(miss) => (self.referrers_by_tag(&subject).await?, Err(miss)),
        };
        let listed: BTreeSet<_> = listed.into_iter().map(|referrer| referrer.digest).collect();
        if complete.is_ok() {
            self.remove_unlisted(&subject, &listed).await?;
        }
        let surplus = || Miss::Refused(format!("it has more than {RELATED_MAX} referrers"));
        let complete = if listed.len() > RELATED_MAX { Err(surplus()) } else { complete };
        let fetches = stream::iter(listed)
            .take(RELATED_MAX + 1)
            .map(|digest| self.fetch_attachment(digest.into(), needed));
        fetches
            .buffer_unordered(DOWNLOADS_MAX)
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .chain([complete])
            .collect()
    }

    /// The index that clients keep where there is no API (distribution-spec, "Referrers Tag Schema").
    async fn referrers_by_tag(&self, subject: &Digest) -> Result<Vec<Descriptor>, Miss> {
        let Some(reference) = tag_for(subject, "").map(Reference::Tag) else { return Ok(Vec::new()) };
        match self.resolve(&reference).await {
            Ok(_) => {
                Ok(self.cache.registry.manifest(&self.local, &reference).await?.manifest.children().to_vec())
            }
            Err(Miss::Unknown(_)) => self.remove(&reference).await.map(|()| Vec::new()),
            Err(miss) => Err(miss),
        }
    }

    /// A signature that the upstream has withdrawn must not count here.
    async fn remove_unlisted(&self, subject: &Digest, listed: &BTreeSet<Digest>) -> Result<(), Miss> {
        for digest in self.stored_referrers(subject).await? {
            if !listed.contains(&digest) && self.cache.last_pull(&self.local, &digest).await?.is_some() {
                self.remove(&digest.into()).await?;
            }
        }
        Ok(())
    }

    async fn remove(&self, reference: &Reference) -> Result<(), Miss> {
        let (registry, author) = (&self.cache.registry, self.cache.author());
        if self.stored(reference).await?.is_none() {
            return Ok(());
        }
        self.ensure_registry().await?;
        let removed = match reference {
            Reference::Tag(tag) => registry.delete_tag(&self.local, tag, author).await,
            Reference::Digest(digest) => registry.delete_manifest(&self.local, digest, author).await,
        };
        match removed {
            Ok(_) | Err(Error::ManifestUnknown(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn fetch_attachment(&self, reference: Reference, needed: &Needed) -> Result<(), Miss> {
        match self.resolve(&reference).await {
            Err(Miss::Unknown(_)) => return self.remove(&reference).await,
            fetched => fetched?,
        };
        let stored = self.cache.registry.manifest(&self.local, &reference).await?;
        let mut result = Ok(());
        for layer in stored.manifest.layers().iter().take(RELATED_MAX) {
            if layer.size <= READABLE_BYTES_MAX || needed(layer) {
                result = result.and(self.fetch_blob(layer.digest).await);
            }
        }
        result
    }
}

fn tags_for(subject: &Digest) -> Vec<Tag> {
    SUFFIXES.into_iter().filter_map(|suffix| tag_for(subject, suffix)).collect()
}

fn tag_for(subject: &Digest, suffix: &str) -> Option<Tag> {
    format!("{}-{}{suffix}", subject.algorithm(), subject.hex()).parse().ok()
}

/// The manifest that one of cosign's tags, or the tag for its referrers, is about.
pub(super) fn subject_of(tag: &Tag) -> Option<Digest> {
    let digest = SUFFIXES.iter().find_map(|suffix| tag.as_str().strip_suffix(suffix));
    digest.unwrap_or(tag.as_str()).replacen('-', ":", 1).parse().ok()
}
