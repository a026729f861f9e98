//! Withholds an image until the cache has known it for its minimum age. A stored tag stays at its image meanwhile.
//!
//! An image can state any date, so only sightings count. The tags that the upstream had when the minimum age began to
//! apply to a repository are taken as old, or a new cache would serve nothing for days. An image that the tag has left
//! again is never served, however old: its owner may have withdrawn it.

use std::collections::BTreeSet;
use std::sync::Arc;

use gossamer_oci::{Digest, Reference, RepositoryName, Tag, media_type};
use gossamer_registry::Error;
use gossamer_server_base::{debug, info, warn};
use gossamer_wildcard::Syntax;
use serde_json::json;
use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

use super::attachments::subject_of;
use super::miss::Miss;
use super::pulls::hashed;
use super::{Cache, Proxied};

/// Begins the tags whose times say when an image was first seen.
const SEEN_PREFIX: &str = "seen.";

/// Begins the tags that say that a tag was served, and with which images. Like sightings, they outlast the images.
const SERVED_PREFIX: &str = "served.";

/// Begins the tags of the first lists of tags.
const FIRST_PREFIX: &str = "first-tags.";

impl Proxied {
    /// Whether the stored tag must not follow to this image yet. In doubt, yes.
    pub(super) async fn is_too_young(&self, reference: &Reference, new: &Digest) -> bool {
        let Some(tag) = reference.tag().filter(|tag| self.has_minimum_age(tag)) else { return false };
        match self.first_sight(new).await {
            Ok(seen) => {
                let until = seen + self.cache.minimum_age();
                let is_too_young = OffsetDateTime::now_utc() < until;
                if is_too_young {
                    info!(repository = %self.local, %tag, image = %new, %until, "A tag stays at its stored image");
                }
                is_too_young
            }
            Err(error) => {
                warn!(repository = %self.local, %tag, %error, "Cannot note a new image, so its tag does not move");
                true
            }
        }
    }

    /// Deleting a tag and pushing it again moves it too.
    pub(super) async fn is_back_too_early(&self, reference: &Reference, new: &Digest) -> bool {
        let had_other =
            self.stored(reference).await.is_ok_and(|old| old.is_some_and(|old| old.digest != *new));
        had_other && self.is_too_young(reference, new).await
    }

    /// Fails if a tag that is not stored must wait for this image.
    pub(super) async fn require_age(&self, reference: &Reference, image: &Digest) -> Result<(), Miss> {
        let Some(tag) = reference.tag().filter(|tag| self.has_minimum_age(tag)) else { return Ok(()) };
        if self.was_served(&format!("{tag}@{image}")).await? {
            return Ok(());
        }
        // A tag that was served with another image has moved since the first list.
        if !self.was_served(tag.as_str()).await? && self.first_tags(Some(tag)).await?.contains(tag) {
            return Ok(());
        }
        let until = self.first_sight(image).await? + self.cache.minimum_age();
        if until <= OffsetDateTime::now_utc() {
            return Ok(());
        }
        let until = until.truncate_to_second().format(&Rfc3339).unwrap_or_default();
        let Self { local, remote, cache, .. } = self;
        Err(Miss::Withheld(format!(
            "{local}:{tag} is younger than the cache's minimum age, and withheld until {until}; \
             `gossamer repo set {} --age-exception {remote}:{tag}` releases it",
            cache.config.prefix
        )))
    }

    /// For an image that is served. Another tag may move to it later, and this one may be pulled after an eviction.
    pub(super) async fn note_sight(&self, reference: &Reference, image: &Digest) {
        let Some(tag) = reference.tag().filter(|tag| self.has_minimum_age(tag)) else { return };
        let noting = async {
            self.first_sight(image).await?;
            self.first_time(self.served(&format!("{tag}@{image}"))?).await?;
            self.first_time(self.served(tag.as_str())?).await
        };
        if let Err(error) = noting.await {
            debug!(repository = %self.local, %tag, %error, "Cannot note a served image"); // a full disk still serves
        }
    }

    /// Before a list of tags is replaced by this newer one. Does nothing if there is a first list.
    pub(super) async fn keep_first_tags(&self, listed: &BTreeSet<Tag>) -> Result<(), Error> {
        if self.cache.config.minimum_age_seconds == 0 || self.has_first_tags().await? {
            return Ok(());
        }
        let earlier = self.last_tags().await;
        self.put_list(self.first_list()?, earlier.as_ref().unwrap_or(listed)).await
    }

    /// The tags that are taken as old. Of an upstream that shows no list, that is the one that is `asked` for first.
    async fn first_tags(&self, asked: Option<&Tag>) -> Result<BTreeSet<Tag>, Miss> {
        if !self.has_first_tags().await? {
            let listed = match self.last_tags().await {
                Some(last) => last,
                None => match self.tags(false).await {
                    Err(miss) if miss.is_final() => asked.into_iter().cloned().collect(),
                    listed => listed?,
                },
            };
            self.keep_first_tags(&listed).await?;
        }
        Ok(self.read_list(self.first_list()?).await.unwrap_or_default())
    }

    async fn has_first_tags(&self) -> Result<bool, Error> {
        Ok(self.cache.registry.tag_time(&self.cache.pulls, &self.first_list()?).await?.is_some())
    }

    fn first_list(&self) -> Result<Tag, Error> {
        hashed(FIRST_PREFIX, &self.remote)
    }

    async fn was_served(&self, what: &str) -> Result<bool, Error> {
        Ok(self.cache.registry.tag_time(&self.cache.pulls, &self.served(what)?).await?.is_some())
    }

    fn served(&self, what: &str) -> Result<Tag, Error> {
        hashed(SERVED_PREFIX, &format!("{}:{what}", self.remote))
    }

    /// Signatures belong to the image that is served.
    fn has_minimum_age(&self, tag: &Tag) -> bool {
        let config = &self.cache.config;
        let names = [Some(self.local.as_str()), config.below(&self.local), Some(&self.remote)];
        let is_excepted = |exception: &String| {
            let (name, tags) = exception.split_once(':').unwrap_or((exception, "*"));
            names.iter().flatten().any(|own| Syntax::Package.matches(name, own))
                && Syntax::Package.matches(tags, tag.as_str())
        };
        config.minimum_age_seconds > 0
            && subject_of(tag).is_none()
            && !config.age_exceptions.iter().any(is_excepted)
    }

    async fn first_sight(&self, image: &Digest) -> Result<OffsetDateTime, Error> {
        self.first_time(hashed(SEEN_PREFIX, &format!("{}@{image}", self.remote))?).await
    }

    /// The time of a note, which is made now if it is missing.
    async fn first_time(&self, tag: Tag) -> Result<OffsetDateTime, Error> {
        let cache = &self.cache;
        if let Some(seen) = cache.registry.tag_time(&cache.pulls, &tag).await? {
            return Ok(seen);
        }
        let note = json!({ "schemaVersion": 2, "mediaType": media_type::IMAGE_INDEX, "manifests": [] });
        cache.put_own(tag, media_type::IMAGE_INDEX, &note).await?;
        Ok(OffsetDateTime::now_utc())
    }
}

impl Cache {
    fn minimum_age(&self) -> Duration {
        Duration::seconds(self.config.minimum_age_seconds.into())
    }

    /// Takes the first lists of the repositories that were pulled before there was a minimum age. After a failure,
    /// the next call or the next pull takes it.
    pub(super) async fn take_first_tags(self: &Arc<Self>, repositories: BTreeSet<&RepositoryName>) {
        if self.config.minimum_age_seconds == 0 {
            return;
        }
        for name in repositories {
            let Some(proxied) = self.proxied(name) else { continue };
            if !proxied.has_first_tags().await.unwrap_or(true)
                && let Err(reason) = proxied.first_tags(None).await
            {
                debug!(repository = %proxied.local, %reason, "Cannot take the first list of tags");
                // Eviction waits for this, so an upstream that is away is asked only once.
                if proxied.ensure_alive().await.is_err() {
                    return;
                }
            }
        }
    }
}
