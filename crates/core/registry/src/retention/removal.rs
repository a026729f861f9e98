//! One thing that a collection removes, with the reason.

use gossamer_oci::{Digest, RepositoryName, Tag};
use serde::Serialize;

use super::cascade::Cascade;

/// Something that can be removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Removal {
    pub repository: RepositoryName,
    pub item: Item,
    pub reason: &'static str,
}

/// What is removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Item {
    Tag(Tag),
    Manifest(Digest),
    Blob(Digest),
}

impl Removal {
    pub(crate) fn of_replaced(repository: &RepositoryName, cascade: &Cascade) -> Vec<Self> {
        let removal = |item, reason| Self { repository: repository.clone(), item, reason };
        let tags = cascade.tags.keys().map(|tag| removal(Item::Tag(tag.clone()), "its file is removed"));
        let manifests = cascade.manifests.iter().map(|(digest, with)| {
            let reason =
                if with.is_some() { "its file is removed" } else { "its file was replaced or deleted" };
            removal(Item::Manifest(*digest), reason)
        });
        let blobs = cascade.blobs.iter().map(|(blob, ..)| Self::of_blob(repository, *blob));
        tags.chain(manifests).chain(blobs).collect()
    }

    pub(crate) fn of_blob(repository: &RepositoryName, blob: Digest) -> Self {
        Self { repository: repository.clone(), item: Item::Blob(blob), reason: "no manifest references it" }
    }
}
