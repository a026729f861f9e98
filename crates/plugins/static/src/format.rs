//! How the static plugin names its repositories and its files.

use gossamer_sdk::files::FileFormat;
use gossamer_sdk::layout::{self, Layout};

/// The names and types of Beskar's static plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format;

pub(crate) type Repository = layout::Repository<Format>;

impl Layout for Format {
    const PLUGIN: &'static str = "static";
    const CONTENT: &'static str = "files";
    const RESERVED: &'static str = "\"api\" and /file/ are reserved";

    fn is_reserved(path: &str) -> bool {
        path.split('/').skip(1).any(|component| component == Self::SEPARATOR)
    }
}

impl FileFormat for Format {
    const CONFIG_TYPE: &'static str = "application/vnd.ciq.static.file.v1.config+json";
    const FILE_TYPE: &'static str = "application/vnd.ciq.static.v1.file";
    /// The name under which earlier releases look for a newer table.
    const SCHEMA: &'static str = "static";
    const NEEDS_TABLE: bool = false;
}
