//! The platforms of artifacts, in Go's terms, which Optimus uses in the names of plugins.

use std::env::consts;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Where an artifact runs: `linux/amd64`, or `any`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Platform {
    Any,
    Of { os: String, arch: String },
}

/// The text is not a platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a platform must be an operating system and an architecture, such as linux/amd64")]
pub struct InvalidPlatform;

// === impl Platform ===

impl Platform {
    /// The platform of this program.
    pub fn here() -> Self {
        let arch = match consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        let os = if consts::OS == "macos" { "darwin" } else { consts::OS };
        Self::Of { os: os.to_owned(), arch: arch.to_owned() }
    }

    /// Replaces `{os}` and `{arch}`.
    pub(crate) fn fill(&self, template: &str) -> String {
        match self {
            Self::Any => template.to_owned(),
            Self::Of { os, arch } => template.replace("{os}", os).replace("{arch}", arch),
        }
    }

    /// Whether the template names different files for different platforms.
    pub(crate) fn is_in(template: &str) -> bool {
        template.contains("{os}") || template.contains("{arch}")
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any"),
            Self::Of { os, arch } => write!(f, "{os}/{arch}"),
        }
    }
}

impl FromStr for Platform {
    type Err = InvalidPlatform;

    fn from_str(text: &str) -> Result<Self, InvalidPlatform> {
        if text == "any" {
            return Ok(Self::Any);
        }
        let is_word = |word: &str| {
            let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
            (1..=16).contains(&word.len()) && word.bytes().all(allowed)
        };
        let (os, arch) = text.split_once('/').ok_or(InvalidPlatform)?;
        if !is_word(os) || !is_word(arch) {
            return Err(InvalidPlatform);
        }
        Ok(Self::Of { os: os.to_owned(), arch: arch.to_owned() })
    }
}

impl TryFrom<String> for Platform {
    type Error = InvalidPlatform;

    fn try_from(text: String) -> Result<Self, InvalidPlatform> {
        text.parse()
    }
}

impl From<Platform> for String {
    fn from(platform: Platform) -> Self {
        platform.to_string()
    }
}
