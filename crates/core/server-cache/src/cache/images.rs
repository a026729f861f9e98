//! What belongs to an image, and which platforms of a new one take the place of those that were pulled.

use std::collections::BTreeSet;

use gossamer_egress::is_manifest_type;
use gossamer_oci::{Descriptor, Digest, Manifest};
use gossamer_registry::{Error, StoredManifest};
use serde::Deserialize;

use super::Proxied;
use super::attachments::{INDEXES_MAX, READABLE_BYTES_MAX};
use super::blobs::read_json;
use super::pulls::Mark;

const CONFIG_BYTES_MAX: u64 = 4 << 20;

/// In an index, it names the platform that an entry attests.
const ATTESTED: &str = "vnd.docker.reference.digest";
const STATEMENT_TYPE: &str = "application/vnd.in-toto+json";

#[derive(Default, Deserialize)]
struct Index {
    manifests: Vec<Child>,
}

#[derive(Deserialize)]
struct Child {
    digest: Digest,
    platform: Option<Platform>,
}

/// As in an index, and in the config of an image.
#[derive(Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(default)]
struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
    #[serde(rename = "os.version")]
    version: Option<String>,
}

/// The config and the layers. BuildKit's caches have them in an index.
pub(super) fn blobs(manifest: &Manifest) -> impl Iterator<Item = &Descriptor> {
    manifest
        .blobs()
        .chain(manifest.children().iter().filter(|child| !is_manifest_type(child.media_type.as_str())))
}

pub(super) fn layers(manifest: &Manifest) -> impl Iterator<Item = &Descriptor> {
    blobs(manifest).skip(manifest.config().is_some().into())
}

pub(super) fn children(manifest: &Manifest) -> impl Iterator<Item = Digest> {
    let manifests = manifest.children().iter().filter(|child| is_manifest_type(child.media_type.as_str()));
    manifests.map(|child| child.digest)
}

/// Those that BuildKit has put into an index for one of its platforms.
pub(super) fn attestations(index: &Manifest, image: Digest) -> impl Iterator<Item = Digest> {
    let image = image.to_string();
    let entries =
        index.children().iter().filter(move |entry| entry.annotations.get(ATTESTED) == Some(&image));
    entries.map(|entry| entry.digest)
}

impl Platform {
    /// Greater for a better match. Builders add and leave out variants, and Windows has a new revision each month.
    fn likeness(&self, other: &Self) -> Option<(bool, bool)> {
        let build = |of: &Self| Some(of.version.as_ref()?.rsplit_once('.')?.0.to_owned());
        let is_same = self.os == other.os && self.architecture == other.architecture;
        is_same.then(|| (self.variant == other.variant, build(self) == build(other)))
    }
}

/// The best matches for each platform that was pulled, and whether each has one.
fn matching(pulled: &BTreeSet<Platform>, children: &[Child]) -> (Vec<Digest>, bool) {
    let (mut found, mut has_all) = (Vec::new(), true);
    // BuildKit's attestations have this system. Each is fetched with the platform that it attests.
    for wanted in pulled.iter().filter(|platform| platform.os != "unknown") {
        let likeness =
            |child: &Child| wanted.likeness(child.platform.as_ref().unwrap_or(&Platform::default()));
        match children.iter().filter_map(likeness).max() {
            None => has_all = false,
            best => found
                .extend(children.iter().filter(|child| likeness(child) == best).map(|child| child.digest)),
        }
    }
    (found, has_all)
}

impl Proxied {
    /// The manifests to fetch whole, so that who could pull `old` from the cache alone can pull `new`. False if `new`
    /// has nothing for some of them.
    pub(super) async fn successors(
        &self,
        old: &StoredManifest,
        new: &StoredManifest,
    ) -> Result<(Vec<Digest>, bool), Error> {
        let index =
            |stored: &StoredManifest| serde_json::from_slice::<Index>(&stored.content).unwrap_or_default();
        let mut pulled = BTreeSet::new();
        if self.was_pulled(old).await? {
            pulled.insert(self.platform(&old.manifest).await.unwrap_or_default());
        }
        for Child { digest, platform } in index(old).manifests {
            let Some(child) = self.stored(&digest.into()).await? else { continue };
            if children(&child.manifest).next().is_some() || self.was_pulled(&child).await? {
                pulled.insert(platform.unwrap_or_default());
            }
        }
        if children(&new.manifest).next().is_none() {
            return Ok((Vec::from_iter(pulled.first().map(|_| new.digest)), true));
        }
        Ok(matching(&pulled, &index(new).manifests))
    }

    /// The platform of which this is one of the [`attestations`].
    pub(super) async fn attested_by(&self, stored: &StoredManifest) -> Result<Option<Digest>, Error> {
        if layers(&stored.manifest).all(|layer| layer.media_type.as_str() != STATEMENT_TYPE) {
            return Ok(None);
        }
        for index in self.cache.registry.parents(&self.local, &stored.digest, INDEXES_MAX).await? {
            let Some(index) = self.stored(&index.into()).await? else { continue };
            let mut entries = index.manifest.children().iter().filter(|entry| entry.digest == stored.digest);
            if let Some(platform) = entries.find_map(|entry| entry.annotations.get(ATTESTED)?.parse().ok()) {
                return Ok(Some(platform));
            }
        }
        Ok(None)
    }

    /// 0.1.0 did not note that. But it takes a pull to store all layers, or a last one that no policy would read.
    pub(super) async fn was_pulled(&self, image: &StoredManifest) -> Result<bool, Error> {
        let mut layers: Vec<_> = layers(&image.manifest).map(|layer| layer.digest).collect();
        let Some(last) = layers.pop() else { return Ok(false) };
        if self.cache.marked(&self.local, &image.digest, Mark::Layers).await?.is_some() {
            return Ok(true);
        }
        let Some(size) = self.stored_size(&last).await? else { return Ok(false) };
        for layer in layers {
            if !self.has_blob(&layer).await? {
                return Ok(size > READABLE_BYTES_MAX);
            }
        }
        Ok(true)
    }

    async fn platform(&self, image: &Manifest) -> Option<Platform> {
        read_json(
            self.cache.registry.blob(&self.local, &image.config()?.digest).await.ok()?,
            CONFIG_BYTES_MAX,
        )
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_platform_is_succeeded_by_the_one_most_like_it() {
        let platform = |text: &str| {
            let parts: Vec<_> = text.split('/').map(str::to_owned).collect();
            Platform {
                os: parts[0].clone(),
                architecture: parts[1].clone(),
                variant: parts.get(2).cloned(),
                version: parts.get(3).cloned(),
            }
        };
        let offered = [
            "linux/arm/v6",
            "linux/arm/v7",
            "linux/arm64/v8",
            "windows/amd64//10.0.1.9",
            "windows/amd64//10.0.2.9",
        ];
        let children = offered
            .map(|text| Child { digest: Digest::sha256(text.as_bytes()), platform: Some(platform(text)) });
        for (pulled, successor) in [
            ("linux/arm/v7", Some(1)),
            ("linux/arm64", Some(2)),
            ("windows/amd64//10.0.2.8", Some(4)),
            ("linux/amd64", None),
        ] {
            let expected =
                (Vec::from_iter(successor.map(|at: usize| children[at].digest)), successor.is_some());
            assert_eq!(matching(&[platform(pulled)].into(), &children), expected, "{pulled}");
        }
    }
}
