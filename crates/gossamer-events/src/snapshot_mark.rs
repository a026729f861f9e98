//! What the marks of a snapshot say. Its JSON is a stored format.

use std::collections::BTreeSet;

use gossamer_oci::Manifest;
use serde::{Deserialize, Serialize};

#[doc(hidden)]
#[derive(Debug, Serialize, Deserialize)]
pub struct SnapshotMark {
    pub from: String,
    /// The sources of `from`, if that is a snapshot too. Their guards must still apply once it is deleted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub earlier: BTreeSet<String>,
}

impl SnapshotMark {
    pub const ANNOTATION: &str = "dev.gossamer.snapshot";

    pub fn new(from: &str, of_source: Option<Self>) -> Self {
        Self { from: from.to_owned(), earlier: of_source.into_iter().flat_map(Self::sources).collect() }
    }

    pub fn of(manifest: &Manifest) -> Option<Self> {
        serde_json::from_str(manifest.annotations().get(Self::ANNOTATION)?).ok()
    }

    pub fn sources(self) -> impl Iterator<Item = String> {
        self.earlier.into_iter().chain([self.from])
    }
}
