//! A plugin tells a core on what an index depends, so that the core answers the same request alone until that changes.
//!
//! It names no member of a group, of which clients may not know.

use serde::{Deserialize, Serialize};

use super::Package;
use crate::Digest;

/// The same answer is right for as long as all of this holds. An unknown field may be a later release's condition.
///
/// Besides, it may depend only on the URL, on `Accept` and `Accept-Encoding`, on what the core says of its guards, and
/// on which members the user may read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reusable {
    /// Such as `files`: the parts of the repository and of each member, in which the revision must stay the same.
    pub parts: Vec<String>,
    /// Whose revision that is. None stands for the whole part.
    pub package: Option<Package>,
    /// The [`state`](super::supplied::state) of the manifests with their settings.
    pub settings: Digest,
    /// The [`readable`] of those that it was made for.
    pub readable: Digest,
    /// For how long it holds at most. With 0, only a later answer may be kept.
    pub milliseconds: Option<u64>,
}

impl Reusable {
    /// Has it as JSON.
    pub const HEADER: &str = "gossamer-reusable";
    pub const PARTS_MAX: usize = 8;
    /// The size limit of the answer's body. Passing a larger body on costs more than asking for it.
    pub const CONTENT_BYTES_MAX: usize = 4 << 20;
}

/// One digest for the members that a user may read. Their order and repetitions do not matter.
pub fn readable<'a>(members: impl Iterator<Item = &'a str>) -> Digest {
    super::supplied::state(members.map(|name| (name, [].as_slice())))
}
