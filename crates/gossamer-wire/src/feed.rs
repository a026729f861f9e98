//! The feed: the pushes to all repositories that a plugin may pull, whoever claims their media types. In JSON.

use std::collections::BTreeSet;

use gossamer_oci::{Digest, MediaType, RepositoryName, Tag};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

/// `GET` with `?after=<cursor>` waits for pushes. Without a cursor it answers at once with the end of the log.
///
/// `POST` answers a [`DeployerQuery`] with [`DeployerRights`].
pub const FEED_PATH: &str = "/gossamer/v1/events/feed";

/// `GET` with `?repository=<name>&after=<cursor>` answers with a [`Page`] of what a repository holds, as if it were pushed
/// now. The cursor is empty at the beginning and at the end. `has_gap` says that the plugin may not pull there.
#[doc(hidden)]
pub const STORED_PATH: &str = "/gossamer/v1/events/feed/stored";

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

/// Asks which pushes the jobs of a deployed project may see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeployerQuery {
    /// The repository to which the project was pushed.
    pub project: RepositoryName,
    pub manifest: Digest,
    /// The layer of that manifest.
    pub bundle: Digest,
    /// At most [`PUSHES_MAX`].
    pub repositories: BTreeSet<RepositoryName>,
    /// Whether a run is to start without a push. A user whom a provider refuses then counts as removed, while a push waits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_without_push: bool,
}

/// What the user who deployed a project may do now, among the repositories that were asked about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeployerRights {
    /// The name of the principal. None if the core does not know the user, or the user's groups.
    pub deployer: Option<String>,
    /// The user's account or issuer is gone, and with it all rights. No run may start.
    pub is_removed: bool,
    /// The cause of `is_removed` is that an administrator has disabled the user.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_disabled: bool,
    pub pull: BTreeSet<RepositoryName>,
    /// Where the user may store content without a tag.
    pub push: BTreeSet<RepositoryName>,
}

impl Push {
    /// Stands for a stored manifest. Its sequence follows from its name, is above that of any event, and fits a number of
    /// JSON.
    #[doc(hidden)]
    pub fn of_stored(repository: RepositoryName, digest: Digest, time: OffsetDateTime) -> Self {
        let hash = Digest::sha256(format!("{repository}@{digest}").as_bytes());
        let sequence = hash.as_bytes().iter().take(6).fold(1, |number, byte| number << 8 | u64::from(*byte));
        Self { sequence, time, repository, digest, tag: None, media_type: None }
    }
}

impl DeployerQuery {
    /// About no repository yet.
    pub fn new(project: RepositoryName, manifest: Digest, bundle: Digest) -> Self {
        Self { project, manifest, bundle, repositories: BTreeSet::new(), is_without_push: false }
    }
}

impl From<gossamer_events::Event> for Push {
    fn from(event: gossamer_events::Event) -> Self {
        let gossamer_events::Event { sequence, time, repository, digest, tag, media_type, .. } = event;
        Self { sequence: sequence.get(), time, repository, digest, tag, media_type }
    }
}
