//! Fetches the rest of an image that was pulled: the layers that its client had already, and its attachments.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use gossamer_egress::DOWNLOADS_MAX;
use gossamer_oci::Digest;
use gossamer_registry::StoredManifest;
use gossamer_server_base::warn;
use time::OffsetDateTime;
use tokio::time::sleep;

use super::attachments::INDEXES_MAX;
use super::miss::Miss;
use super::pulls::Mark;
use super::{Proxied, images};

/// The pauses after which a completion that has failed is tried again. After those, the next pull does that.
const PAUSES: [Duration; 3] = [Duration::from_secs(5), Duration::from_secs(20), Duration::from_secs(60)];

/// How long the same occasion causes no further look at the image.
const VALIDITY_MAX: Duration = Duration::from_secs(60);

/// How often attachments are fetched again if neither a client nor a policy asks for them.
const ATTACHMENTS_EVERY: Duration = Duration::from_secs(3600);

/// A larger layer of an attachment is mostly the image in another format, and is fetched when somebody pulls it.
const ATTACHED_BYTES_MAX: u64 = 64 << 20;

/// The manifests of one image, with those of its attachments.
const MANIFESTS_MAX: usize = 1024;

/// The images with one layer among which the one that is being pulled is looked for.
const SHARERS_MAX: usize = 64;

/// What a client has asked for.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Occasion {
    /// Who only inspects an image asks for its manifest and its config, too.
    Manifest(Digest),
    Blob(Digest),
    /// A layer of the image with this manifest.
    Image(Digest),
    Referrers(Digest),
}

impl Proxied {
    /// Says that a client has been given a blob.
    pub fn blob_pulled(&self, digest: Digest) {
        self.complete_later(Occasion::Blob(digest));
    }

    pub(super) fn complete_later(&self, occasion: Occasion) {
        if self.cache.config.offline {
            return;
        }
        let started = self.join(&self.cache.completions, occasion, |this, reporter| async move {
            let mut pauses = PAUSES.into_iter();
            while let Err(miss) = this.complete(occasion).await {
                warn!(repository = %this.local, reason = %miss, "Cannot fetch the rest of an image");
                let is_worth_it = matches!(occasion, Occasion::Image(_)) && !miss.is_final();
                let Some(pause) = pauses.next().filter(|_| is_worth_it) else { break };
                sleep(pause).await;
            }
            reporter.finish(Ok(()), this.cache.freshness().min(VALIDITY_MAX));
        });
        if let Err(miss) = started {
            warn!(repository = %self.local, reason = %miss, "Cannot fetch the rest of an image");
        }
    }

    fn complete(&self, occasion: Occasion) -> BoxFuture<'_, Result<(), Miss>> {
        Box::pin(async move {
            match occasion {
                Occasion::Blob(layer) => self.complete_image_with(layer).await,
                Occasion::Manifest(digest) | Occasion::Image(digest) | Occasion::Referrers(digest)
                    if self.cache.last_pull(&self.local, &digest).await?.is_none() =>
                {
                    Ok(())
                }
                Occasion::Manifest(image) => self.complete_if_pulled(image).await,
                Occasion::Image(image) => {
                    self.fetch_whole(vec![image], u64::MAX).await?;
                    self.cache.grown.notify_one();
                    self.complete_attachments(image, ATTACHMENTS_EVERY).await
                }
                Occasion::Referrers(subject) => self.complete_attachments(subject, Duration::ZERO).await,
            }
        })
    }

    /// Of the images with this layer, the one whose manifest was asked for last.
    async fn complete_image_with(&self, layer: Digest) -> Result<(), Miss> {
        let mut last = None;
        for image in self.cache.registry.parents(&self.local, &layer, SHARERS_MAX).await? {
            last = last.max(self.cache.last_pull(&self.local, &image).await?.map(|pulled| (pulled, image)));
        }
        if let Some((_, image)) = last
            && let Some(stored) = self.stored(&image.into()).await?
            && images::layers(&stored.manifest).any(|own| own.digest == layer)
        {
            if self.cache.marked(&self.local, &image, Mark::Layers).await?.is_none() {
                self.cache.mark(&self.local, &image, Mark::Layers).await;
            }
            self.complete_later(Occasion::Image(image));
        }
        Ok(())
    }

    /// A client that has an image asks only for its manifest or index, and an earlier completion may have failed.
    async fn complete_if_pulled(&self, top: Digest) -> Result<(), Miss> {
        let Some(stored) = self.stored(&top.into()).await? else { return Ok(()) };
        let all: Vec<_> = images::children(&stored.manifest).take(MANIFESTS_MAX).chain([top]).collect();
        for image in all {
            match self.stored(&image.into()).await? {
                Some(stored) if self.was_pulled(&stored).await? => {
                    self.complete_later(Occasion::Image(image))
                }
                Some(stored) if image == top => self.mount_layers(&stored).await?,
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    /// A client that has all layers from other images asks for none. If the cache has them all, too, that is a pull.
    async fn mount_layers(&self, stored: &StoredManifest) -> Result<(), Miss> {
        let layers: Vec<_> = images::layers(&stored.manifest).map(|layer| layer.digest).collect();
        for layer in &layers {
            if !self.has_blob(layer).await? && !self.mount(*layer).await? {
                return Ok(());
            }
        }
        if !layers.is_empty() {
            self.complete_later(Occasion::Image(stored.digest));
        }
        Ok(())
    }

    /// Fetches manifests with all that they name, except blobs above `bytes_max`.
    pub(super) fn fetch_whole(
        &self,
        mut open: Vec<Digest>,
        bytes_max: u64,
    ) -> BoxFuture<'_, Result<(), Miss>> {
        Box::pin(async move {
            let (mut seen, mut blobs) = (HashSet::new(), Vec::new());
            while let Some(digest) = next(&mut open, &mut seen)? {
                let reference = digest.into();
                if self.stored(&reference).await?.is_none() {
                    self.resolve(&reference).await?;
                }
                let stored = self.cache.registry.manifest(&self.local, &reference).await?;
                open.extend(images::children(&stored.manifest));
                blobs.extend(
                    images::blobs(&stored.manifest)
                        .filter(|blob| blob.size <= bytes_max)
                        .map(|blob| blob.digest),
                );
            }
            let mut fetches =
                stream::iter(blobs).map(|blob| self.fetch_blob(blob)).buffer_unordered(DOWNLOADS_MAX);
            while let Some(fetched) = fetches.next().await {
                fetched?;
            }
            Ok(())
        })
    }

    /// Those of the image, of its indexes, and of each other. Their list is fetched again if it is older than `age_max`.
    pub(super) async fn complete_attachments(&self, image: Digest, age_max: Duration) -> Result<(), Miss> {
        let oldest = OffsetDateTime::now_utc() - age_max;
        let mut open = self.cache.registry.parents(&self.local, &image, INDEXES_MAX).await?;
        // Docker gives up a pull unless it gets these and their referrers.
        let mut attestations = Vec::new();
        for index in &open {
            let Some(index) = self.stored(&(*index).into()).await? else { continue };
            attestations.extend(images::attestations(&index.manifest, image));
        }
        let mut result = match self.fetch_whole(attestations.clone(), ATTACHED_BYTES_MAX).await {
            Ok(()) => {
                open.extend(attestations);
                Ok(())
            }
            // Whoever copies single platforms leaves them out.
            Err(Miss::Unknown(_)) => Ok(()),
            Err(miss) => Err(miss),
        };
        open.push(image);
        let mut seen = HashSet::new();
        while let Some(subject) = next(&mut open, &mut seen)? {
            match self.cache.marked(&self.local, &subject, Mark::Attachments).await? {
                None => result = result.and(self.fetch_attached(subject, &|_| false).await),
                // The older list is whole, so this is not worth another attempt.
                Some(fetched) if fetched < oldest && !self.has_just_failed() => {
                    drop(self.fetch_attached(subject, &|_| false).await);
                }
                Some(_) => {}
            }
            let attached = self.stored_attachments(&subject).await?;
            open.extend(&attached);
            result = result.and(self.fetch_whole(attached, ATTACHED_BYTES_MAX).await);
        }
        result
    }
}

/// The next manifest that has not been seen.
fn next(open: &mut Vec<Digest>, seen: &mut HashSet<Digest>) -> Result<Option<Digest>, Miss> {
    if seen.len() > MANIFESTS_MAX {
        return Err(Miss::Refused(format!("the image has more than {MANIFESTS_MAX} manifests")));
    }
    Ok(std::iter::from_fn(|| open.pop()).find(|digest| seen.insert(*digest)))
}
