//! Versions of plugins, and the directories that installed versions have.

use std::fmt;
use std::str::FromStr;

use gossamer_oci::Digest;
use serde::{Deserialize, Serialize};

/// Longer versions do not fit into a file name together with a digest.
const BYTES_MAX: usize = 64;

/// How much of a digest tells the contents of one version apart.
const DIGITS: usize = 12;

/// A version as its publisher writes it. It is part of a path, so its characters are limited.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version(String);

/// One version of a plugin with certain contents: the name of its directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Release(String);

/// The text is not a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a version must have 1 to {BYTES_MAX} letters, digits, dots, hyphens, underscores and plus signs, and begin with \
     a letter or digit"
)]
pub struct InvalidVersion;

// === impl Version ===

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for Version {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Self, InvalidVersion> {
        let is_valid = text.len() <= BYTES_MAX && is_name(text);
        if is_valid { Ok(Self(text.to_owned())) } else { Err(InvalidVersion) }
    }
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_+".contains(&byte))
}

impl TryFrom<String> for Version {
    type Error = InvalidVersion;

    fn try_from(text: String) -> Result<Self, InvalidVersion> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> Self {
        version.0
    }
}

// === impl Release ===

impl Release {
    /// `1.4.0-0123456789ab`, or only the digits without a version. Equal versions with other contents have another
    /// directory, so no installed file is ever overwritten.
    pub fn of(version: Option<&Version>, digest: &Digest) -> Self {
        let digits: String = digest.hex().chars().take(DIGITS).collect();
        Self(version.map_or_else(|| digits.clone(), |version| format!("{version}-{digits}")))
    }

    /// The release that has this directory, if any has.
    pub(crate) fn in_directory(name: &str) -> Option<Self> {
        let digits = name.rsplit('-').next()?;
        let is_release = digits.len() == DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        (is_release && is_name(name)).then(|| Self(name.to_owned()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
