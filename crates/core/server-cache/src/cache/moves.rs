//! Follows a tag that has moved. The stored tag is what clients get in an outage, so it moves only once the new image
//! is as whole as the old one, or has been pulled.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use gossamer_egress::Reporter;
use gossamer_oci::{Digest, Reference};
use gossamer_registry::StoredManifest;
use gossamer_server_base::warn;
use tokio::time::{Instant, sleep, sleep_until};

use super::completion::Occasion;
use super::miss::{Miss, REST};
use super::pulls::Mark;
use super::{Proxied, images};

/// How long clients wait for all of the new image, before they are given it as it arrives.
const TRIAL: Duration = Duration::from_millis(2500);

/// How long after its manifest a client may ask for its first layer, and how often that is looked for.
const PULL_BEGINS_WITHIN: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(500);

impl Proxied {
    /// Clients have waited since `began`.
    pub(super) async fn move_tag(
        &self,
        tag: &Reference,
        (old, new): (&Arc<StoredManifest>, &Arc<StoredManifest>),
        reporter: Reporter<Result<Digest, Miss>>,
        began: Instant,
    ) {
        let kind = format!("the new image of {}:{tag}", self.local);
        let moving = async {
            let (successors, has_all) = self.successors(old, new).await?;
            if successors.is_empty() && has_all {
                return self.replace(tag, old, new).await.map(|()| true);
            }
            self.store(&new.digest.into(), new).await?;
            let is_promising = async {
                sleep_until(began + TRIAL).await;
                !self.cache.health.has_failed(&kind) && self.are_arriving(&successors).await.is_ok()
            };
            let mut fetching = pin!(self.prefetch(old, new, &successors));
            let is_as_signed = tokio::select! {
                fetched = &mut fetching => fetched?,
                true = is_promising => {
                    reporter.report(Ok(new.digest));
                    fetching.await?
                }
            };
            // A platform or a signature may follow hours later, or never.
            let may_move = (has_all && is_as_signed) || self.is_in_use(old, new).await?;
            if may_move {
                self.replace(tag, old, new).await?;
            }
            Ok::<_, Miss>(may_move)
        };
        let moved = moving.await;
        let failure = moved.as_ref().err().filter(|miss| !matches!(miss, Miss::Withheld(_)));
        self.cache.health.record(&kind, failure.map(Miss::to_string));
        self.record_contact(failure);
        match moved {
            Ok(true) => reporter.finish(Ok(new.digest), Duration::ZERO),
            // Harbor stops single platforms, whose clients get its refusal. The others get the new image.
            Ok(false) | Err(Miss::Withheld(_)) => {
                self.move_once_pulled(tag.clone(), Arc::clone(old), Arc::clone(new));
                reporter.finish(Ok(new.digest), self.cache.freshness());
            }
            Err(miss) => {
                warn!(repository = %self.local, %tag, reason = %miss, "Serving a tag that has moved to an image that cannot be fetched");
                // The loss of one layer must not pass for the deletion of the tag.
                reporter.finish(Err(Miss::Unavailable(miss.to_string())), REST);
            }
        }
    }

    /// False if `old` has attachments, for which a policy may have admitted it, and `new` may lack them. Also false if
    /// an attestation of `new` is missing, without which Docker cannot pull it.
    async fn prefetch(
        &self,
        old: &StoredManifest,
        new: &StoredManifest,
        images: &[Digest],
    ) -> Result<bool, Miss> {
        self.fetch_whole(images.to_vec(), u64::MAX).await?;
        let expected = self.stored_attachments(&old.digest).await?.len();
        for image in images {
            self.cache.mark(&self.local, image, Mark::Prefetched).await;
            let is_attested = images::attestations(&new.manifest, *image).next().is_some();
            if expected == 0 && !is_attested {
                self.complete_later(Occasion::Image(*image));
            } else if self.complete_attachments(*image, self.cache.freshness()).await.is_err() {
                return Ok(false);
            }
        }
        Ok(self.stored_attachments(&new.digest).await?.len() >= expected)
    }

    /// Whether a client has pulled an image that only `new` has. It must not get an older one in an outage.
    async fn is_in_use(&self, old: &StoredManifest, new: &StoredManifest) -> Result<bool, Miss> {
        let known: Vec<_> = images::children(&old.manifest).chain([old.digest]).collect();
        let own: Vec<_> = images::children(&new.manifest)
            .chain([new.digest])
            .filter(|image| !known.contains(image))
            .collect();
        for image in own {
            if self.cache.marked(&self.local, &image, Mark::Layers).await?.is_some() {
                return self.fetch_whole(vec![image], u64::MAX).await.map(|()| true);
            }
        }
        Ok(false)
    }

    /// Looks at the notes for a while, since the client may ask another core for its layers. If this fails, the next
    /// check of the tag does the same.
    fn move_once_pulled(&self, tag: Reference, old: Arc<StoredManifest>, new: Arc<StoredManifest>) {
        drop(self.join(&self.cache.moves, (tag.clone(), new.digest), |this, reporter| async move {
            let end = Instant::now() + PULL_BEGINS_WITHIN + this.cache.freshness().min(PULL_BEGINS_WITHIN);
            while Instant::now() < end {
                sleep(LOOK_EVERY).await;
                match this.is_in_use(&old, &new).await {
                    Ok(false) => {}
                    Ok(true) => return reporter.finish(this.replace(&tag, &old, &new).await, Duration::ZERO),
                    Err(_) => return,
                }
            }
        }));
    }

    /// Another core may have seen a still newer image meanwhile.
    async fn replace(&self, tag: &Reference, old: &StoredManifest, new: &StoredManifest) -> Result<(), Miss> {
        let is_unchanged = self.stored(tag).await?.is_none_or(|stored| stored.digest == old.digest);
        self.store(&if is_unchanged { tag.clone() } else { new.digest.into() }, new).await.map(drop)
    }

    /// Returns once the first bytes of each image's last missing blob are here.
    async fn are_arriving(&self, manifests: &[Digest]) -> Result<(), Miss> {
        for manifest in manifests {
            let reference = Reference::Digest(*manifest);
            self.resolve(&reference).await?;
            let stored = self.cache.registry.manifest(&self.local, &reference).await?;
            let mut blobs: Vec<_> = images::blobs(&stored.manifest).map(|blob| blob.digest).collect();
            while let Some(blob) = blobs.pop() {
                if !self.has_blob(&blob).await? && self.download(blob, &|_| true).await?.is_some() {
                    break;
                }
            }
        }
        Ok(())
    }
}
