//! Keeps a tag at its stored image until the cache has known the new one for its minimum age.
//!
//! An image that the tag has left again is never served, however old: its owner may have withdrawn it.

use gossamer_oci::{Digest, Reference, Tag, media_type};
use gossamer_registry::Error;
use gossamer_server_base::{info, warn};
use gossamer_wildcard::Syntax;
use serde_json::json;
use time::{Duration, OffsetDateTime};

use super::attachments::subject_of;
use super::pulls::hashed;
use super::{Cache, Proxied};

/// Begins the tags whose times say when an image was first seen.
const SEEN_PREFIX: &str = "seen.";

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

    /// For an image that is served at once. Another tag may move to it later.
    pub(super) async fn note_sight(&self, reference: &Reference, image: &Digest) {
        if reference.tag().is_some_and(|tag| self.has_minimum_age(tag)) {
            drop(self.first_sight(image).await);
        }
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
        let cache = &self.cache;
        let tag = hashed(SEEN_PREFIX, &format!("{}@{image}", self.remote))?;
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

    /// Forgets the images that were old enough before this time.
    pub(super) async fn evict_sightings(&self, oldest: OffsetDateTime) -> Result<(), Error> {
        let all = self.tagged(&self.pulls, Some(SEEN_PREFIX.to_owned())).await?;
        for (tag, _) in all.iter().filter(|(tag, _)| tag.as_str().starts_with(SEEN_PREFIX)) {
            let seen = self.registry.tag_time(&self.pulls, tag).await?;
            if seen.is_some_and(|seen| seen + self.minimum_age() < oldest) {
                match self.registry.delete_tag(&self.pulls, tag, self.author()).await {
                    Ok(_) | Err(Error::ManifestUnknown(_)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }
}
