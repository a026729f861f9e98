//! The names of this plugin's repositories and packages.

use std::fmt;
use std::str::FromStr;

use gossamer_sdk::layout::{self, Layout, name_tag};
use gossamer_sdk::{RepositoryName, Tag};

/// The part with what a mirror serves by its whole path: installation trees, keys, and packages whose name is not enough.
pub(crate) const FILES: &str = "files";

/// Longest file name, in bytes. Most file systems, where mirrors store the files, have the same limit.
const FILE_NAME_BYTES_MAX: usize = 255;

/// Characters allowed in the name of a package besides letters and digits. None of them needs escaping in a URL, so
/// that clients find packages under the names in the metadata.
const PUNCTUATION: &str = "._+-~^:@=,";

/// The names of Beskar's yum plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format;

pub(crate) type Repository = layout::Repository<Format>;

/// The name of a package's file, such as `hello-1.0-1.x86_64.rpm`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileName(String);

/// Which part of a repository a repository of the registry holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Packages,
    Repodata,
}

/// The text is not a valid name for a package's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the name of a package's file ends in .rpm and has only letters, digits and {PUNCTUATION}")]
pub(crate) struct InvalidFileName;

impl Layout for Format {
    const PLUGIN: &'static str = "yum";
    const CONTENT: &'static str = "packages";
    const METADATA: &'static str = "repodata";
}

impl Part {
    /// The repository that a repository of the registry is part of.
    pub(crate) fn of(name: &RepositoryName) -> Option<(Repository, Self)> {
        match Repository::of(name)? {
            (repository, Format::CONTENT) => Some((repository, Self::Packages)),
            (repository, Format::METADATA) => Some((repository, Self::Repodata)),
            _ => None,
        }
    }
}

// === impl FileName ===

impl FileName {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The md5 of the name, in hex: the package's tag in the registry.
    pub(crate) fn tag(&self) -> Option<Tag> {
        name_tag(&self.0)
    }

    /// The package's location in the metadata. Any directory would do; this one is what people expect.
    pub(crate) fn location(&self) -> String {
        let initial: String = self.0.chars().take(1).flat_map(char::to_lowercase).collect();
        format!("Packages/{initial}/{}", self.0)
    }
}

impl FromStr for FileName {
    type Err = InvalidFileName;

    fn from_str(text: &str) -> Result<Self, InvalidFileName> {
        let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || PUNCTUATION.contains(letter);
        let stem = text.strip_suffix(".rpm").or_else(|| text.strip_suffix(".srpm"));
        let valid = stem.is_some_and(|stem| stem.starts_with(|letter: char| letter.is_ascii_alphanumeric()))
            && text.len() <= FILE_NAME_BYTES_MAX
            && text.chars().all(is_allowed);
        if valid { Ok(Self(text.to_owned())) } else { Err(InvalidFileName) }
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests;
