//! The call that checks copies without making them. A promotion takes many commits, and checks them all first.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Digest, RepositoryName, Tag};

/// At most as many copies as a commit can have. The answer is the [`Growth`] with them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Check {
    pub from: RepositoryName,
    /// With their manifests.
    pub tags: BTreeMap<Tag, Digest>,
    /// Manifests that are copied without a tag, such as referrers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub untagged: BTreeSet<Digest>,
    /// Whether each copy will find its attachments in the target.
    #[serde(default)]
    pub brings_attachments: bool,
    /// The content of those manifests of which `from` has only the blobs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub contents: BTreeMap<Tag, String>,
    /// Those of their manifests and blobs that earlier checks have counted for the same repository.
    pub counted: BTreeSet<Digest>,
    /// Those that are copied after the content, which a rule may ask for.
    pub later: BTreeSet<Tag>,
    /// What will be written besides the copies.
    pub besides: Usage,
    /// The answer to the previous check.
    pub growth: Growth,
}

impl Check {
    /// A check of no copies, after one that was answered with `growth`.
    pub fn new(from: RepositoryName, growth: Growth) -> Self {
        Self {
            from,
            tags: BTreeMap::new(),
            untagged: BTreeSet::new(),
            brings_attachments: false,
            contents: BTreeMap::new(),
            counted: BTreeSet::new(),
            later: BTreeSet::new(),
            besides: Usage::default(),
            growth,
        }
    }
}

/// What copies would add to each quota, by the name below which it applies, or by `team:NAME`.
pub type Growth = BTreeMap<String, Usage>;

/// What a set of repositories stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    pub bytes: u64,
    pub manifests: u64,
    pub tags: u64,
}

impl Usage {
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            manifests: self.manifests.saturating_add(other.manifests),
            tags: self.tags.saturating_add(other.tags),
        }
    }
}
