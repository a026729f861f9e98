//! What a file is: its package, its version and its origin. Pure, but for `recording`.
//!
//! A plugin states these in the file's manifest. [`layouts`] has all that the core knows of single formats.

pub mod layouts;
mod recording;

use gossamer_oci::RepositoryName;
use gossamer_oci::files::{File, ORIGIN_FACT, SOURCE_FACT, Source};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use time::OffsetDateTime;

use crate::{Error, StoredManifest};

/// What the file of one manifest is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub package: Option<Release>,
    /// The package from which it was built.
    pub source: Option<Release>,
    pub origin: Origin,
}

/// One version of a package.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Release {
    pub name: String,
    pub version: String,
}

/// How a file has come into the registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    #[default]
    Own,
    /// A client has asked for it, and an upstream has sent it.
    Fetched,
    /// A sync has copied it. It cannot be fetched again on demand, so it is kept and copied like an own file.
    Mirrored,
}

/// Why the content of a file does not tell what it is.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("its content is not stored")]
    NotStored,
    #[error("the header of its RPM does not begin with a name and a version")]
    Malformed,
    #[error(transparent)]
    Registry(#[from] Error),
}

// === impl Identity ===

impl Identity {
    /// What a file's row says. Nothing that it states makes a fetched file an own one.
    pub fn of_file(repository: &RepositoryName, file: &File) -> Self {
        let origin = if layouts::is_fetched(repository, file) {
            Origin::Fetched
        } else if fact::<String>(file, ORIGIN_FACT).as_deref() == Some(Origin::Mirrored.as_str()) {
            Origin::Mirrored
        } else {
            Origin::Own
        };
        let stated = file.package.as_ref().zip(file.version.as_ref());
        let package = stated.map(|(name, version)| Release::new(name.as_str(), version.as_str()));
        let source = fact(file, SOURCE_FACT).or_else(|| layouts::debian_source(repository, file));
        Self { package, source, origin }
    }

    /// What a manifest says, and the file that this is about. It has no package if [`needs_content`](Self::needs_content).
    pub fn of_manifest(repository: &RepositoryName, stored: &StoredManifest) -> (Self, Option<File>) {
        let file = main_file(repository, stored);
        let mut identity = file.as_ref().map(|file| Self::of_file(repository, file)).unwrap_or_default();
        if Self::needs_content(repository, stored) {
            identity.package = None;
            identity.source = None;
        } else if let Some(package) = layouts::python_package(repository, &stored.manifest) {
            identity.package = Some(package);
        }
        (identity, file)
    }

    /// Whether only [`Registry::identify`](crate::Registry::identify) can tell the package.
    pub fn needs_content(repository: &RepositoryName, stored: &StoredManifest) -> bool {
        layouts::rpm_layer(repository, &stored.manifest).is_some()
    }
}

/// The file that clients get from a manifest.
fn main_file(repository: &RepositoryName, stored: &StoredManifest) -> Option<File> {
    let manifest = &stored.manifest;
    let tag = &"untagged".parse().ok()?;
    let files = Source { tag, digest: stored.digest, manifest, time: OffsetDateTime::UNIX_EPOCH }.files();
    let served = layouts::python_layer(repository, manifest);
    files.into_iter().find(|file| served.is_none_or(|layer| layer.media_type == file.media_type))
}

/// Anybody who may push can write facts, so an invalid one counts as missing.
fn fact<T: DeserializeOwned>(file: &File, key: &str) -> Option<T> {
    let text = file.facts.as_ref()?.as_str();
    // Facts can have 64 KiB, and most have no such key.
    if !text.contains(key) {
        return None;
    }
    let facts: Value = serde_json::from_str(text).ok()?;
    // A format's own facts are nested in those of its host.
    let value = facts.get(key).or_else(|| facts.get("facts")?.get(key))?;
    T::deserialize(value).ok()
}

// === impl Release ===

impl Release {
    fn new(name: &str, version: &str) -> Self {
        Self { name: name.to_owned(), version: version.to_owned() }
    }
}

// === impl Origin ===

impl Origin {
    pub(crate) const ALL: [Self; 3] = [Self::Own, Self::Fetched, Self::Mirrored];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Own => "own",
            Self::Fetched => "fetched",
            Self::Mirrored => "mirrored",
        }
    }
}

#[cfg(test)]
mod tests;
