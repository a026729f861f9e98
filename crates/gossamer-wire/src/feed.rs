//! The feed: the pushes to all repositories that a plugin may pull, whoever claims their media types. In JSON.

use gossamer_oci::{Digest, MediaType, RepositoryName, Tag};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

/// `GET` with `?after=<cursor>` waits for pushes. Without a cursor it answers at once with the end of the log.
pub const FEED_PATH: &str = "/gossamer/v1/events/feed";

/// Events in one page.
pub const PUSHES_MAX: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Page {
    /// In the order of their commits, without the plugin's own.
    pub pushes: Vec<Push>,
    /// Where to continue. Only cores read it.
    pub cursor: String,
    /// Events before this page were trimmed or are damaged.
    pub has_gap: bool,
}

/// A manifest that was stored or tagged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Push {
    pub sequence: u64,
    #[serde(with = "time::serde::rfc3339")]
    pub time: OffsetDateTime,
    pub repository: RepositoryName,
    pub digest: Digest,
    pub tag: Option<Tag>,
    pub media_type: Option<MediaType>,
}

impl From<gossamer_events::Event> for Push {
    fn from(event: gossamer_events::Event) -> Self {
        let gossamer_events::Event { sequence, time, repository, digest, tag, media_type, .. } = event;
        Self { sequence: sequence.get(), time, repository, digest, tag, media_type }
    }
}
