//! The names of this plugin's repositories and packages.

use std::fmt;
use std::str::FromStr;

use gossamer_sdk::{RepositoryName, Tag};
use md5::{Digest as _, Md5};

/// The prefix of every repository of this plugin, in the API and in the registry.
const PREFIX: &str = "artifacts/yum/";

/// Where the registry keeps a repository's packages and metadata.
const PACKAGES: &str = "/packages";
const REPODATA: &str = "/repodata";

/// Not allowed as a repository: its path is that of the API.
const RESERVED: &str = "api";

/// Longest file name, in bytes. Most file systems, where mirrors store the files, have the same limit.
const FILE_NAME_BYTES_MAX: usize = 255;

/// Characters allowed in the name of a package besides letters and digits. None of them needs escaping in a URL, so
/// that clients find packages under the names in the metadata.
const PUNCTUATION: &str = "._+-~^:@=,";

/// A repository as the API names it, such as `artifacts/yum/epel/9`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Repository {
    packages: RepositoryName,
    repodata: RepositoryName,
}

/// The name of a package's file, such as `hello-1.0-1.x86_64.rpm`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileName(String);

/// Which part of a repository a repository of the registry holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Packages,
    Repodata,
}

/// The text is not `artifacts/yum/` followed by a valid name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a repository is {PREFIX} followed by lower-case words joined by one of / . _ -, at most 246 bytes in all; {RESERVED:?} is reserved"
)]
pub(crate) struct InvalidRepository;

/// The text is not a valid name for a package's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the name of a package's file ends in .rpm and has only letters, digits and {PUNCTUATION}")]
pub(crate) struct InvalidFileName;

// === impl Repository ===

impl Repository {
    /// The repository that a repository of the registry is part of.
    pub(crate) fn of(name: &RepositoryName) -> Option<(Self, Part)> {
        let name = name.as_str();
        let packages = name.strip_suffix(PACKAGES).map(|whole| (whole, Part::Packages));
        let (whole, part) =
            packages.or_else(|| name.strip_suffix(REPODATA).map(|whole| (whole, Part::Repodata)))?;
        Some((whole.parse().ok()?, part))
    }

    /// The repository with this path, which has no prefix.
    pub(crate) fn from_path(path: &str) -> Result<Self, InvalidRepository> {
        format!("{PREFIX}{path}").parse()
    }

    /// The repository of the registry that holds the packages.
    pub(crate) fn packages(&self) -> &RepositoryName {
        &self.packages
    }

    /// The repository of the registry that holds the metadata.
    pub(crate) fn repodata(&self) -> &RepositoryName {
        &self.repodata
    }

    /// Both repositories of the registry.
    pub(crate) fn parts(&self) -> [&RepositoryName; 2] {
        [&self.packages, &self.repodata]
    }

    /// The name without the prefix, as in a URL.
    pub(crate) fn path(&self) -> &str {
        let whole = self.as_str();
        whole.strip_prefix(PREFIX).unwrap_or(whole)
    }

    pub(crate) fn as_str(&self) -> &str {
        let packages = self.packages.as_str();
        packages.strip_suffix(PACKAGES).unwrap_or(packages)
    }
}

impl FromStr for Repository {
    type Err = InvalidRepository;

    fn from_str(text: &str) -> Result<Self, InvalidRepository> {
        let name = text.strip_prefix(PREFIX).ok_or(InvalidRepository)?;
        let (first, _) = name.split_once('/').unwrap_or((name, ""));
        // The registry allows `__` and `--` too, but no policy routes them.
        if first == RESERVED || name.contains("__") || name.contains("--") {
            return Err(InvalidRepository);
        }
        let part = |part: &str| format!("{text}{part}").parse().map_err(|_| InvalidRepository);
        Ok(Self { packages: part(PACKAGES)?, repodata: part(REPODATA)? })
    }
}

impl fmt::Display for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

// === impl FileName ===

impl FileName {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The md5 of the name, in hex: the package's tag in the registry.
    pub(crate) fn tag(&self) -> Option<Tag> {
        hex::encode(Md5::digest(self.0.as_bytes())).parse().ok()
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
