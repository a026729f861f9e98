//! What a plugin and a core tell each other about a clean-up.

use serde::{Deserialize, Serialize};

use crate::Ages;

/// Marks deletions as those of one clean-up, by its start in microseconds since 1970. The core records them for an
/// undo, and deletes attachments with their subjects. In a commit, a put that follows a delete stands in for that file.
pub const CLEAN_UP_HEADER: &str = "gossamer-clean-up";

/// Followed by a part, it answers an [`AgesPage`]. It takes `after`.
pub const AGES_PATH: &str = "/gossamer/v1/ages/";

/// Followed by the part that has a repository's rule, it answers a [`Status`].
pub const STATUS_PATH: &str = "/gossamer/v1/clean-up/";

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct AgesPage {
    /// For each tag, the digest of its manifest.
    pub manifests: Vec<(String, Ages)>,
    /// The `after` of the next page.
    pub next: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// A clean-up was undone a short while ago, and the rule has not been set since.
    pub is_paused: bool,
    /// No instance owns the repository, as when it has only fetched files.
    pub is_unowned: bool,
}
