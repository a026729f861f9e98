//! What lists for people need of repositories, tags and files.

use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

/// The most rows of one read. A shorter slice is the last.
pub const SLICE: usize = 1000;

#[derive(Clone, Debug)]
pub struct RepositoryRow {
    pub name: RepositoryName,
    pub bytes: u64,
    /// The time of its newest tag.
    pub pushed: Option<OffsetDateTime>,
}

#[derive(Clone, Debug)]
pub struct TagRow {
    pub tag: Tag,
    pub digest: Digest,
    pub pushed: OffsetDateTime,
}

#[derive(Clone, Debug)]
pub struct DigestRow {
    pub digest: Digest,
    pub pushed: OffsetDateTime,
    /// Whether it has a tag or a subject, or is in an index.
    pub is_reachable: bool,
}

#[derive(Clone, Debug)]
pub struct FileRow {
    pub name: String,
    pub tag: String,
    pub layer: i64,
    pub package: Option<String>,
    pub version: Option<String>,
    pub bytes: u64,
    pub pushed: OffsetDateTime,
}

/// Which files are read, and how far the reading has come.
#[derive(Clone, Debug)]
pub struct FileScan {
    pub(crate) package: Option<String>,
    /// Name, tag and layer.
    pub(crate) after: (Vec<u8>, String, i64),
    pub(crate) before: Vec<u8>,
}

impl FileScan {
    pub fn new(prefix: &str, package: Option<String>) -> Self {
        Self { package, after: (prefix.into(), String::new(), 0), before: end_of(prefix) }
    }

    pub fn continue_after(&mut self, row: &FileRow) {
        self.after = (row.name.clone().into(), row.tag.clone(), row.layer);
    }

    /// Leaves out the remaining names that begin so.
    pub fn skip(&mut self, prefix: &str) {
        self.after = (end_of(prefix), String::new(), 0);
    }
}

fn end_of(prefix: &str) -> Vec<u8> {
    // UTF-8 never has this byte.
    [prefix.as_bytes(), &[0xff]].concat()
}
