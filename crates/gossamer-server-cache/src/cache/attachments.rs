//! Fetches what an admission policy needs to judge a manifest: its small blobs, its referrers, cosign's tags and their blobs.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName, Tag};
use gossamer_registry::{Error, Page};
use gossamer_server_base::warn;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Miss, Proxied};

/// How long after a fetch has begun clients wait for it: for a manifest's first one, and for later ones.
const FIRST_WAIT: Duration = Duration::from_secs(15);
const LATER_WAIT: Duration = Duration::from_secs(3);

/// How long it goes on without them.
const FETCH_MAX: Duration = Duration::from_secs(120);

/// The pause after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The largest blob that a policy can read, and how many.
const READABLE_BYTES_MAX: u64 = 1 << 20;
const READABLE_MAX: usize = 16;

/// Admission refuses an artifact with more referrers, or signatures in one of them.
const RELATED_MAX: usize = 1000;

/// The indexes above a manifest whose signatures are renewed with its own.
const INDEXES_MAX: usize = 16;

const FETCHED_AT_ONCE: usize = 8;

/// Beyond this, all are forgotten.
const REMEMBERED_MAX: usize = 10_000;

/// Says which larger layers of attachments are needed.
type Needed = Box<dyn Fn(&Descriptor) -> bool + Send + Sync>;

/// The last fetch for each manifest.
#[derive(Default)]
pub(super) struct Fetches(Mutex<HashMap<(RepositoryName, Digest), Fetch>>);

#[derive(Clone)]
struct Fetch {
    deadline: Instant,
    end: watch::Receiver<Option<End>>,
}

#[derive(Clone)]
struct End {
    result: Result<(), String>,
    valid_until: Instant,
}

impl Proxied {
    /// Returns once the registry has the upstream's attachments of a stored manifest, or with the cause why some may be
    /// missing. The upstream is asked as often as for a tag.
    ///
    /// Boxed, so that it is compiled once, here, and not in each crate that awaits it.
    #[inline(never)]
    pub fn attachments(&self, subject: Digest, needed: Needed) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let Fetch { deadline, mut end } = self.join_fetch(subject, needed);
            let ended = timeout_at(deadline, end.wait_for(Option::is_some)).await;
            let end = ended.ok().and_then(Result::ok).and_then(|end| end.clone());
            end.map_or_else(|| Err(self.silent().to_string()), |end| end.result)
        })
    }

    fn join_fetch(&self, subject: Digest, needed: Needed) -> Fetch {
        let (key, now) = ((self.local.clone(), subject), Instant::now());
        let mut fetches = self.cache.fetches.0.lock().unwrap_or_else(PoisonError::into_inner);
        let wait = match fetches.get(&key) {
            Some(last) if last.end.borrow().as_ref().is_none_or(|end| end.valid_until > now) => {
                return last.clone();
            }
            None if !self.cache.has_just_failed() => FIRST_WAIT,
            Some(_) | None => LATER_WAIT,
        };
        if fetches.len() >= REMEMBERED_MAX {
            fetches.clear();
        }
        let (sender, end) = watch::channel(None);
        let fetch = Fetch { deadline: now + wait, end };
        fetches.insert(key, fetch.clone());
        let this = self.clone();
        self.cache.run(async move {
            let result = timeout(FETCH_MAX, this.fetch_with_indexes(subject, &needed)).await;
            let result = result.unwrap_or_else(|_| Err(this.silent())).map_err(|miss| miss.to_string());
            let mut validity = Duration::from_secs(this.cache.config.tag_seconds.into());
            if let Err(reason) = &result {
                warn!(repository = %this.local, %subject, reason, "Judging a manifest whose signatures may be missing");
                validity = validity.min(RETRY_AFTER);
            }
            sender.send_replace(Some(End { result, valid_until: Instant::now() + validity }));
        });
        fetch
    }

    /// A failure does not keep the rest from being fetched: one signature may be enough.
    async fn fetch_with_indexes(&self, subject: Digest, needed: &Needed) -> Result<(), Miss> {
        let registry = &self.cache.registry;
        if !self.cache.pulled_again(&self.local, &subject).await? {
            return Ok(()); // it was pushed before there was a cache
        }
        let stored = registry.manifest(&self.local, &subject.into()).await?;
        let mut fetches: Vec<BoxFuture<'_, _>> = Vec::new();
        for blob in stored.manifest.blobs().filter(|blob| blob.size <= READABLE_BYTES_MAX).take(READABLE_MAX)
        {
            fetches.push(Box::pin(self.fetch_blob(blob.digest)));
        }
        for subject in
            registry.parents(&self.local, &subject, INDEXES_MAX).await?.into_iter().chain([subject])
        {
            fetches.push(Box::pin(self.fetch_referrers(subject, needed)));
            for tag in [".sig", ".att", ".sbom"].into_iter().filter_map(|suffix| tag_for(&subject, suffix)) {
                fetches.push(Box::pin(self.fetch_attachment(tag.into(), needed)));
            }
        }
        join_all(fetches).await.into_iter().collect()
    }

    async fn fetch_referrers(&self, subject: Digest, needed: &Needed) -> Result<(), Miss> {
        let (listed, complete) = match self.referrers(&subject).await {
            Ok(listed) => (listed, Ok(())),
            Err(Miss::Unknown(_)) => (self.referrers_by_tag(&subject).await?, Ok(())),
            Err(miss) => (self.referrers_by_tag(&subject).await?, Err(miss)),
        };
        let listed: BTreeSet<_> = listed.into_iter().map(|referrer| referrer.digest).collect();
        if complete.is_ok() {
            self.remove_unlisted(&subject, &listed).await?;
        }
        let fetches = stream::iter(listed)
            .take(RELATED_MAX + 1)
            .map(|digest| self.fetch_attachment(digest.into(), needed));
        fetches
            .buffer_unordered(FETCHED_AT_ONCE)
            .collect::<Vec<_>>()
            .await
            .into_iter()
            .chain([complete])
            .collect()
    }

    /// The index that clients keep where there is no API (distribution-spec, "Referrers Tag Schema").
    async fn referrers_by_tag(&self, subject: &Digest) -> Result<Vec<Descriptor>, Miss> {
        let Some(reference) = tag_for(subject, "").map(Reference::Tag) else { return Ok(Vec::new()) };
        match self.manifest(&reference).await {
            Ok(()) => {
                Ok(self.cache.registry.manifest(&self.local, &reference).await?.manifest.children().to_vec())
            }
            Err(Miss::Unknown(_)) => self.remove(&reference).await.map(|()| Vec::new()),
            Err(miss) => Err(miss),
        }
    }

    /// A signature that the upstream has withdrawn must not count here.
    async fn remove_unlisted(&self, subject: &Digest, listed: &BTreeSet<Digest>) -> Result<(), Miss> {
        let mut page = Page::default();
        loop {
            let stored = self.cache.registry.referrers(&self.local, subject, None, &page).await?;
            page.after = stored.items.last().map(|last| last.digest.to_string());
            for Descriptor { digest, .. } in stored.items {
                if !listed.contains(&digest) && self.cache.pulled_again(&self.local, &digest).await? {
                    self.remove(&digest.into()).await?;
                }
            }
            if !stored.more {
                return Ok(());
            }
        }
    }

    async fn remove(&self, reference: &Reference) -> Result<(), Miss> {
        let (registry, author) = (&self.cache.registry, self.cache.author());
        let removing = async {
            // Mostly there is nothing, which a read finds out without a transaction.
            registry.manifest(&self.local, reference).await?;
            match reference {
                Reference::Tag(tag) => registry.delete_tag(&self.local, tag, author).await,
                Reference::Digest(digest) => registry.delete_manifest(&self.local, digest, author).await,
            }
        };
        match removing.await {
            Ok(_) | Err(Error::ManifestUnknown(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    async fn fetch_attachment(&self, reference: Reference, needed: &Needed) -> Result<(), Miss> {
        match self.manifest(&reference).await {
            Err(Miss::Unknown(_)) => return self.remove(&reference).await,
            fetched => fetched?,
        }
        let stored = self.cache.registry.manifest(&self.local, &reference).await?;
        let mut result = Ok(());
        for layer in stored.manifest.layers().iter().take(RELATED_MAX) {
            if layer.size <= READABLE_BYTES_MAX || needed(layer) {
                result = result.and(self.fetch_blob(layer.digest).await);
            }
        }
        result
    }

    async fn fetch_blob(&self, digest: Digest) -> Result<(), Miss> {
        let Some(download) = self.download(&digest).await? else { return Ok(()) };
        let stored = download.follower.into_stream().try_for_each(|_| std::future::ready(Ok(()))).await;
        stored.map_err(|error| Miss::Unavailable(error.to_string()))
    }
}

fn tag_for(subject: &Digest, suffix: &str) -> Option<Tag> {
    format!("{}-{}{suffix}", subject.algorithm(), subject.hex()).parse().ok()
}

/// The manifest that one of cosign's tags is about.
pub(super) fn subject_of(tag: &Tag) -> Option<Digest> {
    tag.as_str().split_once('.')?.0.replacen('-', ":", 1).parse().ok()
}
