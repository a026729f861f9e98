//! One committed change of a repository.

use std::fmt;

use bytes::Bytes;
use gossamer_oci::{Digest, MediaType, PluginName, RepositoryName, Tag};
use time::OffsetDateTime;

use crate::Sequence;

/// The principal of a trimmed event that was rebuilt from what it put.
pub const UNKNOWN_AUTHOR: &str = "unknown";

/// One committed change of a repository. A change that alters nothing produces no event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub sequence: Sequence,
    pub repository: RepositoryName,
    /// The digest of `payload`. For [`Action::RepositoryDelete`], which has no payload, the digest of zero bytes.
    pub digest: Digest,
    /// The tag that moved, or that was pushed together with the manifest.
    pub tag: Option<Tag>,
    /// The manifest's `artifactType`, or the media type of its config if it has none. Plugins claim artifacts by it.
    pub media_type: Option<MediaType>,
    /// The bytes of the manifest, for deletions too. At most 4 MiB, the registry's limit for manifests.
    pub payload: Bytes,
    pub action: Action,
    pub origin: Origin,
    pub time: OffsetDateTime,
    /// The W3C trace context of the request that made the change.
    pub traceparent: Option<String>,
    pub occasion: Occasion,
}

/// Why an event is delivered now. The log itself contains only live events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Occasion {
    /// Regular delivery, in the order of the log.
    #[default]
    Live,
    /// The subscriber is new, and the event describes something that already existed when it joined.
    Backfill,
    /// An operator wants the event handled again, although it may have been handled before. `order` distinguishes such
    /// requests.
    Again { order: u64 },
}

/// What is needed to route an event: all small fields of [`Event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    pub sequence: Sequence,
    pub repository: RepositoryName,
    pub media_type: Option<MediaType>,
}

/// What was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// A new manifest was stored. If there is a tag, it points at the manifest.
    ManifestPut,
    ManifestDelete,
    /// A tag was created for, or moved to, a manifest that already existed.
    TagPut,
    TagDelete,
    RepositoryDelete,
}

/// Who made the change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Origin {
    /// A client of the mesh, under the name it authenticated with.
    External { principal: String },
    /// A plugin, identified by its certificate. Plugins also receive events for their own changes and must not loop.
    Plugin { name: PluginName },
}

// === impl Event ===

impl Event {
    pub fn head(&self) -> Head {
        Head {
            sequence: self.sequence,
            repository: self.repository.clone(),
            media_type: self.media_type.clone(),
        }
    }

    /// A checksum over everything but the occasion and the bytes of the payload, which `digest` covers: the first eight
    /// bytes of a SHA-256 over the fields, each prefixed with its length. Times are in microseconds.
    ///
    /// Every store of events keeps the checksum with the event, compares it on reading, and reports differences.
    pub fn checksum(&self) -> u64 {
        let (kind, name) = match &self.origin {
            Origin::External { principal } => ("external", principal.as_str()),
            Origin::Plugin { name } => ("plugin", name.as_str()),
        };
        let digest = self.digest.to_string();
        let tag = self.tag.as_ref().map(Tag::as_str);
        let media_type = self.media_type.as_ref().map(MediaType::as_str);
        let micros = self.time.unix_timestamp_nanos() / 1_000;
        let texts = [
            Some(self.repository.as_str()),
            Some(&digest),
            tag,
            media_type,
            Some(self.action.as_str()),
            Some(kind),
            Some(name),
            self.traceparent.as_deref(),
        ];
        let mut bytes = Vec::with_capacity(256);
        bytes.extend(self.sequence.get().to_le_bytes());
        bytes.extend(micros.to_le_bytes());
        for text in texts {
            // A missing text differs from an empty one.
            bytes.extend(text.map_or(u64::MAX, |text| text.len() as u64).to_le_bytes());
            bytes.extend(text.unwrap_or_default().as_bytes());
        }
        let digest = Digest::sha256(&bytes);
        let first = digest.as_bytes().iter().take(8);
        first.fold(0, |number, byte| (number << 8) | u64::from(*byte))
    }
}

// === impl Action ===

impl Action {
    /// All actions, for tables and tests.
    pub const ALL: [Self; 5] =
        [Self::ManifestPut, Self::ManifestDelete, Self::TagPut, Self::TagDelete, Self::RepositoryDelete];

    /// The name in logs, metrics and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ManifestPut => "manifest-put",
            Self::ManifestDelete => "manifest-delete",
            Self::TagPut => "tag-put",
            Self::TagDelete => "tag-delete",
            Self::RepositoryDelete => "repository-delete",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
