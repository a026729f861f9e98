//! The name of a distribution file, which contains the project, the version and the kind.

use std::fmt;
use std::str::FromStr;

use gossamer_sdk::Tag;
use pep440_rs::Version;

use crate::names::Project;

const WHEEL: &str = ".whl";
const SOURCE: &str = ".tar.gz";

/// The endings of source distributions that pip unpacks. PEP 625 allows only the first for new ones.
const SOURCES: [&str; 6] = [SOURCE, ".zip", ".tgz", ".tar.bz2", ".tar.xz", ".tar"];

/// Longest name, in bytes. Most file systems, where the files will be stored in the end, have the same limit.
const BYTES_MAX: usize = 255;

/// A name such as `demo-1.0-py3-none-any.whl` or `demo-1.0.tar.gz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileName {
    text: String,
    pub(crate) project: Project,
    pub(crate) version: Version,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Wheel,
    Source,
}

/// The text is not the name of a distribution file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidFileName {
    #[error("the name of a distribution file ends in {WHEEL} or in one of {SOURCES:?}")]
    Ending,
    #[error("the name of a wheel has the form name-version[-build]-python-abi-platform{WHEEL}")]
    Wheel,
    #[error("the name of a source distribution has the form name-version{SOURCE}")]
    Source,
    #[error("the file's name contains no valid version (PEP 440)")]
    Version,
    #[error("the file's name contains no valid project name")]
    Project,
    #[error("the file's name has more than {BYTES_MAX} bytes")]
    TooLong,
}

// === impl FileName ===

impl FileName {
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    /// The file's tag in the registry.
    pub(crate) fn tag(&self) -> Option<Tag> {
        tag(&self.text)
    }

    /// Whether installers take both for the same file, as they do `Demo-1.0.tar.gz` and `demo-1.0.0.tar.gz`.
    pub(crate) fn is_other_spelling_of(&self, other: &Self) -> bool {
        self.text != other.text
            && self.project == other.project
            && self.version == other.version
            && self.variant().eq_ignore_ascii_case(other.variant())
    }

    /// What follows the version: a wheel's build and tags, or the ending of a source archive.
    fn variant(&self) -> &str {
        let variant = match self.kind {
            Kind::Wheel => self.text.splitn(3, '-').nth(2),
            Kind::Source => SOURCES.into_iter().find(|ending| self.text.ends_with(ending)),
        };
        variant.unwrap_or_default()
    }
}

/// The md5 of a file's name, in hex. The name itself may contain a `+`, which tags do not allow.
pub(crate) fn tag(name: &str) -> Option<Tag> {
    gossamer_sdk::layout::name_tag(name)
}

impl FromStr for FileName {
    type Err = InvalidFileName;

    fn from_str(text: &str) -> Result<Self, InvalidFileName> {
        if text.len() > BYTES_MAX {
            return Err(InvalidFileName::TooLong);
        }
        let (kind, name, version) = if let Some(stem) = text.strip_suffix(WHEEL) {
            let (name, version) = wheel(stem).ok_or(InvalidFileName::Wheel)?;
            (Kind::Wheel, name, version)
        } else if let Some(stem) = SOURCES.iter().find_map(|ending| text.strip_suffix(ending)) {
            let (name, version) = source(stem).ok_or(InvalidFileName::Source)?;
            (Kind::Source, name, version)
        } else {
            return Err(InvalidFileName::Ending);
        };
        Ok(Self {
            text: text.to_owned(),
            project: name.parse().map_err(|_| InvalidFileName::Project)?,
            version: version.parse().map_err(|_| InvalidFileName::Version)?,
            kind,
        })
    }
}

/// Old versions have hyphens, too, as in `demo-1.0-beta1`.
fn source(stem: &str) -> Option<(&str, &str)> {
    let mut splits =
        stem.rmatch_indices('-').filter_map(|(at, _)| Some((stem.get(..at)?, stem.get(at + 1..)?)));
    splits.find(|(_, version)| version.parse::<Version>().is_ok()).or_else(|| stem.rsplit_once('-'))
}

/// Name and version of a wheel, if all parts of the name are present.
fn wheel(stem: &str) -> Option<(&str, &str)> {
    let is_tag = |part: &str| {
        !part.is_empty()
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.'))
    };
    let parts: Vec<_> = stem.split('-').collect();
    let (name, version, build, tags) = match parts.as_slice() {
        [name, version, tags @ ..] if tags.len() == 3 => (name, version, None, tags),
        [name, version, build, tags @ ..] if tags.len() == 3 => (name, version, Some(build), tags),
        _ => return None,
    };
    let is_build = |build: &&str| is_tag(build) && build.starts_with(|c: char| c.is_ascii_digit());
    (build.is_none_or(is_build) && tags.iter().all(|tag| is_tag(tag))).then_some((*name, *version))
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
