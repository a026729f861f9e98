//! A plugin tells a core which stored file answers a download and, for a group, what that choice depended on.
//!
//! It names nothing that the caller may not read.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Package;
use crate::{Digest, RepositoryName, Tag};

/// A stored file that the core is to serve as the plugin's answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Serve {
    pub part: RepositoryName,
    /// Without the file's tag, admission searches for the manifests that name its content.
    pub tag: Option<Tag>,
    pub digest: Digest,
}

impl Serve {
    /// In a request, this header says that the core can do it. In the answer, it has the file as JSON.
    pub const HEADER: &str = "gossamer-serve";
}

/// The same file answers for as long as all of this holds. An unknown field may be a later release's condition.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Supplied {
    pub file: Tagged,
    pub digest: Digest,
    /// The records by which earlier upstreams lack the file.
    pub misses: Vec<Tagged>,
    /// The parts from which the caller must be allowed to pull.
    pub readable: Vec<RepositoryName>,
    /// What the members were surveyed for.
    pub packages: Vec<Option<Package>>,
    /// The [`state`] of that survey's revisions.
    pub publications: Digest,
    /// The [`state`] of the manifests with the members' settings.
    pub settings: Digest,
}

/// A tag, and the manifest that it must still have.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tagged {
    pub part: RepositoryName,
    pub tag: Tag,
    pub manifest: Digest,
}

impl Supplied {
    /// Has it as JSON.
    pub const HEADER: &str = "gossamer-supplied";
    pub const BYTES_MAX: usize = 4096;
}

/// One digest for those of a group and all its members. Their order and repetitions do not matter.
pub fn state<'a>(members: impl Iterator<Item = (&'a str, &'a [Digest])>) -> Digest {
    let members: BTreeMap<_, _> = members.collect();
    // Texts always serialise.
    Digest::sha256(&serde_json::to_vec(&members).unwrap_or_default())
}
