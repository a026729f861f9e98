//! The package to which an artifact belongs, described alike for every format. Pure.

use gossamer_oci::files::{Facts, File};
use gossamer_oci::{Digest, Manifest, PluginName, RepositoryName};
use gossamer_registry::StoredManifest;
use gossamer_registry::identity::{Identity, Origin, Release};
use serde::{Deserialize, Serialize};
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

const CREATED: &str = "org.opencontainers.image.created";

/// The value of `input.access.artifact.package`.
#[derive(Clone, Serialize)]
pub struct Package {
    pub(crate) format: PluginName,
    pub name: String,
    pub version: String,
    /// None if the manifest does not say.
    #[serde(with = "time::serde::rfc3339::option")]
    pub published: Option<OffsetDateTime>,
    pub(crate) upstream: bool,
    #[serde(skip)]
    pub(crate) file: String,
    /// The digest of the file's content, if it is stored and its manifest tells.
    #[serde(skip)]
    pub(crate) digest: Option<Digest>,
    /// The OCI repository that has the file.
    #[serde(skip)]
    pub(crate) part: RepositoryName,
    #[serde(skip)]
    pub(crate) source: Option<Release>,
    #[serde(skip)]
    pub(crate) origin: Origin,
}

#[derive(Deserialize)]
struct Dated {
    published: String,
}

impl Package {
    /// None also if only the content can tell.
    pub fn of(repository: &RepositoryName, stored: &StoredManifest) -> Option<Self> {
        let (identity, file) = Identity::of_manifest(repository, stored);
        let package = Self::new(repository, file.as_ref(), identity)?;
        let facts = file.and_then(|file| file.facts);
        Some(Self { published: published(facts.as_ref(), &stored.manifest), ..package })
    }

    /// For a file that `part` does not have yet.
    pub(crate) fn unstored(
        format: PluginName,
        (name, version): (String, String),
        (part, file): (RepositoryName, String),
        origin: Origin,
    ) -> Self {
        let upstream = origin == Origin::Fetched;
        Self {
            format,
            name,
            version,
            published: None,
            upstream,
            file,
            digest: None,
            part,
            source: None,
            origin,
        }
    }

    /// The package has no time, since that takes its manifest.
    pub(crate) fn new(repository: &RepositoryName, file: Option<&File>, identity: Identity) -> Option<Self> {
        let Identity { package, source, origin } = identity;
        let Release { name, version } = package?;
        Some(Self {
            format: repository.plugin()?,
            name,
            version,
            published: None,
            upstream: origin == Origin::Fetched,
            file: file.map(|file| file.name.to_string()).unwrap_or_default(),
            digest: file.map(|file| file.digest),
            part: repository.clone(),
            source,
            origin,
        })
    }
}

/// Rego counts nanoseconds in 64 bits. A time beyond those would make a rule undefined, and so admit the file.
fn published(facts: Option<&Facts>, manifest: &Manifest) -> Option<OffsetDateTime> {
    let dated = facts.and_then(|facts| serde_json::from_str::<Dated>(facts.as_str()).ok());
    let text = dated.as_ref().map(|dated| &dated.published).or(manifest.annotations().get(CREATED))?;
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    i64::try_from(time.unix_timestamp_nanos()).is_ok().then(|| time.to_offset(UtcOffset::UTC))
}

#[cfg(test)]
mod tests;
