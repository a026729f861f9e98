//! What a plugin and a core tell each other about a clean-up.

use serde::{Deserialize, Serialize};

use crate::{Ages, KeepRule};

/// Marks deletions as those of one clean-up, by its start in microseconds since 1970. `gc --undo` brings them back
/// in one step.
pub const CLEAN_UP_HEADER: &str = "gossamer-clean-up";

/// Marks the writes of a plugin that add no content, such as indexes, settings and yanks. No quota refuses them.
pub const NO_CONTENT_HEADER: &str = "gossamer-no-content";

/// Marks the writes that must not create their repository, such as an index that is written while that is deleted.
pub const IF_EXISTS_HEADER: &str = "gossamer-if-exists";

/// Marks the write of a snapshot's first mark, which must find the repository without content.
pub const IF_UNUSED_HEADER: &str = "gossamer-if-unused";

/// On the push of an image, the time at which it was first pushed elsewhere, as in RFC 3339. A pull of a tag that has this
/// header is answered with the tag's time in it.
pub const PUSHED_HEADER: &str = "gossamer-pushed";

/// In the push of a manifest: somebody brings it back from a backup, so no clean-up deletes it until its rule is set again.
pub const RESTORED_HEADER: &str = "gossamer-restored";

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
    /// No instance owns the repository, as when it has only fetched files.
    pub is_unowned: bool,
}

/// The rule of a pattern or a team, for a repository without one of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherited {
    /// Such as `shop/**` or `team:shop`.
    pub from: String,
    pub keep: KeepRule,
}
