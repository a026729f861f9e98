//! What a search reads from the catalog.

use gossamer_oci::RepositoryName;

/// The tags of one read by sequence.
pub const SLICE_TAGS: usize = 256;

/// The entries of one read by digest.
pub const USES_MAX: usize = 1_000;

/// A state of the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub(crate) head: i64,
    pub(crate) timeline: String,
}

/// The repositories that may have changed since a position.
#[derive(Debug)]
pub struct Changes {
    pub position: Position,
    pub scope: Scope,
    pub repositories: Vec<Summary>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All other repositories are as they were.
    Changed,
    /// There are no other repositories.
    All,
    /// Like `All`, and what was read before is void: sequences repeat once a catalog has gone back in time.
    Anew,
}

#[derive(Clone, Debug)]
pub struct Summary {
    pub name: RepositoryName,
    /// False once it is deleted.
    pub has_manifests: bool,
    pub tags: u64,
    /// The tags with a sequence below this have their files listed.
    pub end: u64,
    /// Whether those are all tags.
    pub is_listed: bool,
}

/// A manifest, with one of its tags and one of the files of that.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// Of the tag; 0 without one.
    pub sequence: u64,
    pub tag: Option<String>,
    pub manifest: String,
    pub file: Option<FileEntry>,
}

#[derive(Clone, Debug, Default)]
pub struct FileEntry {
    pub name: String,
    /// Whether the tag is the hash of the name.
    pub names_tag: bool,
    pub digest: String,
    pub size: u64,
    pub package: Option<String>,
    pub version: Option<String>,
    /// The beginning of the fact `description`.
    pub description: Option<String>,
}
