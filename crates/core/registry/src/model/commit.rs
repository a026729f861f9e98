//! A commit of files: what it writes, its result, and why it fails.

use std::sync::Arc;

use gossamer_events::Sequence;
use gossamer_oci::files::{Expected, Package, Unmet};
use gossamer_oci::{Digest, RepositoryName, Tag};

use super::manifest::{Author, StoredManifest};
use crate::Error;

/// Writes to several tags of one repository, all or none.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub repository: RepositoryName,
    /// At most one for each tag.
    pub writes: Vec<Write>,
    pub revisions: Vec<Precondition>,
    /// Whether the manifests that lose a tag may be removed.
    pub collects_replaced: bool,
    /// Whether the preconditions are waived if every write is in effect already.
    pub is_repeated: bool,
    pub author: Author,
}

/// What becomes of one tag.
#[derive(Clone, Debug)]
pub struct Write {
    pub tag: Tag,
    pub expected: Option<Expected>,
    /// None deletes the tag.
    pub put: Option<Put>,
}

/// The manifest that a tag gets.
#[derive(Clone, Debug)]
pub struct Put {
    pub manifest: Arc<StoredManifest>,
    /// The repository from which its blobs are mounted.
    pub from: Option<RepositoryName>,
    /// Whether the author may move the tag from another manifest.
    pub may_replace: bool,
    /// Whether a plugin writes this by itself, such as an index. What it replaces cannot be brought back.
    pub is_upkeep: bool,
}

/// The revision that a package, or else the repository, must still have.
#[derive(Clone, Debug)]
pub struct Precondition {
    pub package: Option<Package>,
    pub revision: Digest,
}

/// The result of a [`Transaction`], which is now durable, visible and in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// For each write.
    pub moves: Vec<Move>,
    /// The last event.
    pub sequence: Option<Sequence>,
}

/// What a tag pointed at before and after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    pub before: Option<Digest>,
    pub after: Option<Digest>,
}

/// Why a call for files failed.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// After an upgrade. Nothing was changed.
    #[error("the files of {0} are still being listed; try again in a moment")]
    Incomplete(RepositoryName),
    #[error("a precondition does not hold")]
    Unmet(Unmet),
    /// It was rolled back.
    #[error("the commit would keep other writes waiting for too long; split it into smaller ones")]
    TooSlow,
    #[error(transparent)]
    Registry(#[from] Error),
}

// === impl Write ===

impl Write {
    /// What the tag is to point at.
    pub(crate) fn manifest(&self) -> Option<Digest> {
        self.put.as_ref().map(|put| put.manifest.digest)
    }
}

// === impl Move ===

impl Move {
    pub fn is_change(&self) -> bool {
        self.before != self.after
    }
}
