//! A file of a package, whether it is new, stored, or at an upstream.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use time::OffsetDateTime;

use super::Result;

/// A file of a package, whether it is new, stored, or at an upstream.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct File {
    /// A relative path, unique in the repository.
    pub name: String,
    /// Compared byte by byte. Only an upstream's files may have none.
    pub package: String,
    /// A version's files are promoted, withheld and deleted together. Only an upstream's files may have none.
    pub version: String,
    pub kind: Kind,
    /// Retention counts the versions of each group of a package separately, such as its pre-releases. Users can name
    /// a group in place of a version.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// For the search.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    pub facts: Facts,
    /// The host sets it for an upload.
    #[serde(with = "time::serde::rfc3339::option")]
    pub published: Option<OffsetDateTime>,
    /// In bytes. The host sets it for an upload.
    pub size: Option<u64>,
    /// In hex, by algorithm. The host verifies those that a format states, and adds those of its description.
    pub checksums: BTreeMap<String, String>,
    /// Where the upstream has it, absolute or below the upstream's URL. By default at its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(skip_serializing)]
    pub content: Content,
}

/// Whether a file can change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Kind {
    /// Its name never gets other content, even after it was deleted. The same upload again changes nothing.
    #[default]
    Immutable,
    /// The same, but the second upload is refused.
    Once,
    /// An upload replaces it. An upstream is asked for it again.
    Mutable,
    /// A name for its version, such as `latest`, without content. It moves with an upload or a promotion, and retention
    /// spares that version.
    Pointer,
}

/// What a new file consists of.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Content {
    /// The request's body. In an edit, what the file has.
    #[default]
    Body,
    /// A part of the body.
    Range {
        start: u64,
        length: u64,
    },
    Bytes(#[serde(with = "super::encoding")] Bytes),
}

/// What the format keeps about a file: any JSON, as it was written. At most 4 MiB, which compress to 45 KiB.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Facts(Option<Arc<RawValue>>);

/// Packages that belong together by their names, such as a scope of npm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Namespace {
    /// Matches its packages as a reserved name does, such as `@acme/*`.
    pub pattern: String,
    /// What the names of their files begin with.
    pub directory: String,
}

impl File {
    pub fn new(name: impl Into<String>, package: impl Into<String>, version: impl Into<String>) -> Self {
        Self { name: name.into(), package: package.into(), version: version.into(), ..Self::default() }
    }

    /// Whether a version that a user has typed is its own, or that of its group.
    pub(crate) fn is_of(&self, version: &str) -> bool {
        !version.is_empty() && (self.version == version || self.group == version)
    }

    /// One of its checksums, or nothing.
    pub fn checksum(&self, algorithm: &str) -> &str {
        self.checksums.get(algorithm).map_or("", String::as_str)
    }
}

impl Namespace {
    pub fn new(pattern: impl Into<String>, directory: impl Into<String>) -> Self {
        Self { pattern: pattern.into(), directory: directory.into() }
    }
}

impl Facts {
    pub fn new(value: &(impl Serialize + ?Sized)) -> Result<Self> {
        Ok(Self(Some(to_raw_value(value)?.into())))
    }

    /// For a list that only people read. Every index of the package loads it, so a long one ends with how many are left out.
    #[doc(hidden)]
    pub fn shortened(all: impl Iterator<Item = String>) -> Vec<serde_json::Value> {
        gossamer_sdk::files::facts::list(all, 4 * 1024)
    }

    /// The JSON text.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().map_or("null", RawValue::get)
    }

    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        Ok(serde_json::from_str(self.as_str())?)
    }
}
