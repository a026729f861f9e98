//! How repositories and their files are named and typed in the registry.

use gossamer_sdk::Tag;
use gossamer_sdk::files::FileFormat;
use gossamer_sdk::layout::{self, Layout, name_tag};

/// The files whose tags are their names.
pub(crate) const NAMED: [&str; 3] = ["config", "summary", "summary.sig"];

/// The names and types of Beskar's ostree plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format;

pub(crate) type Repository = layout::Repository<Format>;

impl Layout for Format {
    const PLUGIN: &'static str = "ostree";
    const CONTENT: &'static str = "file";
    const METADATA: &'static str = "settings";
    const RESERVED: &'static str = "\"api\" and /repo/ are reserved";

    fn is_reserved(path: &str) -> bool {
        path.split('/').skip(1).any(|component| component == Self::SEPARATOR)
    }
}

impl FileFormat for Format {
    const CONFIG_TYPE: &'static str = "application/vnd.ciq.ostree.file.v1.config+json";
    const FILE_TYPE: &'static str = "application/vnd.ciq.ostree.v1.file";
    const SEPARATOR: &'static str = "repo";
    const NEEDS_TABLE: bool = false;

    fn tag(name: &str) -> Option<Tag> {
        if NAMED.contains(&name) { name.parse().ok() } else { name_tag(name) }
    }
}
