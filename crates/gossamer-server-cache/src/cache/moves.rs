//! Follows a tag that has moved. The stored tag is what clients get in an outage, so it moves only once the new image
//! is as whole as the old one.

use std::pin::pin;
use std::time::Duration;

use gossamer_egress::Reporter;
use gossamer_oci::{Digest, Reference};
use gossamer_registry::StoredManifest;
use gossamer_server_base::warn;
use tokio::time::{Instant, sleep_until};

use super::miss::{Miss, REST};
use super::{Proxied, images};

/// How long clients wait for all of the new image, before they are given it as it arrives.
const TRIAL: Duration = Duration::from_millis(2500);

impl Proxied {
    /// Clients have waited since `began`.
    pub(super) async fn move_tag(
        &self,
        tag: &Reference,
        (old, new): (&StoredManifest, &StoredManifest),
        reporter: Reporter<Result<Digest, Miss>>,
        began: Instant,
    ) {
        let kind = format!("the new image of {}:{tag}", self.local);
        let moving = async {
            let (successors, has_all) = self.successors(old, new).await?;
            if !successors.is_empty() || !has_all {
                self.store(&new.digest.into(), new).await?;
            }
            let is_promising = async {
                sleep_until(began + TRIAL).await;
                !self.cache.health.has_failed(&kind) && self.are_arriving(&successors).await.is_ok()
            };
            let mut fetching = pin!(self.fetch_images(successors.clone()));
            tokio::select! {
                fetched = &mut fetching => fetched?,
                true = is_promising => {
                    reporter.report(Ok(new.digest));
                    fetching.await?;
                }
            }
            // An index may lack a platform for some hours, while that is being built.
            if !has_all {
                return Ok(self.cache.freshness());
            }
            // Another core may have seen a still newer image meanwhile.
            if self.stored(tag).await?.is_none_or(|stored| stored.digest == old.digest) {
                self.store(tag, new).await?;
            }
            Ok::<_, Miss>(Duration::ZERO)
        };
        let moved = moving.await;
        self.cache.health.record(&kind, moved.as_ref().err().map(Miss::to_string));
        match moved {
            Ok(validity) => reporter.finish(Ok(new.digest), validity),
            Err(miss) => {
                warn!(repository = %self.local, %tag, reason = %miss, "Serving a tag that has moved to an image that cannot be fetched");
                // The loss of one layer must not pass for the deletion of the tag.
                reporter.finish(Err(Miss::Unavailable(miss.to_string())), REST);
            }
        }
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
