//! The package to which an artifact belongs, described alike for every format. Pure.

use gossamer_oci::files::{Facts, File, Source};
use gossamer_oci::{Descriptor, Manifest, PluginName, RepositoryName};
use gossamer_policy::routes::TITLE;
use gossamer_registry::StoredManifest;
use serde::{Deserialize, Serialize};
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

use super::rpm_header::Header;

const CREATED: &str = "org.opencontainers.image.created";
const VERSION: &str = "org.opencontainers.image.version";

const RPM_FILE: &str = "application/vnd.ciq.rpm.package.v1.rpm";
const PYPI_FILE: &str = "application/vnd.gossamer.pypi.file.v1";
const PYPI_SOURCES: [&str; 6] = [".tar.gz", ".zip", ".tgz", ".tar.bz2", ".tar.xz", ".tar"];

/// The value of `input.access.artifact.package`.
#[derive(Serialize)]
pub struct Package {
    pub(crate) format: PluginName,
    pub name: String,
    pub version: String,
    /// None if the manifest does not say.
    #[serde(with = "time::serde::rfc3339::option")]
    pub published: Option<OffsetDateTime>,
    upstream: bool,
    #[serde(skip)]
    pub(crate) file: String,
    /// The name and the version of Debian's source package, by which advisories go.
    #[serde(skip)]
    pub(crate) source: Option<(String, String)>,
}

#[derive(Deserialize)]
struct Dated {
    published: String,
}

#[derive(Deserialize)]
struct Described {
    description: String,
}

impl Package {
    pub fn of(repository: &RepositoryName, stored: &StoredManifest) -> Option<Self> {
        let manifest = &stored.manifest;
        let tag = &"untagged".parse().ok()?;
        let file =
            Source { tag, digest: stored.digest, manifest, time: OffsetDateTime::UNIX_EPOCH }.find(None)?;
        let package = match Self::of_row(repository, &file) {
            Some(package) => package,
            None if file.media_type == PYPI_FILE => {
                Self::named(repository, &file, of_pypi(repository, manifest, file.name.as_str())?)?
            }
            None => return None,
        };
        Some(Self { published: published(file.facts.as_ref(), manifest), ..package })
    }

    /// Without its time. None if only its manifest or its content can tell.
    pub(crate) fn of_row(repository: &RepositoryName, file: &File) -> Option<Self> {
        let (name, version) = file.package.as_ref().zip(file.version.as_ref())?;
        Self::named(repository, file, (name.as_str().to_owned(), version.as_str().to_owned()))
    }

    fn named(repository: &RepositoryName, file: &File, (name, version): (String, String)) -> Option<Self> {
        let format = repository.plugin()?;
        let own_type = file.artifact_type.as_str().strip_prefix("application/vnd.gossamer.");
        let kind = own_type.and_then(|rest| rest.strip_prefix(format.as_str()));
        let upstream = kind.is_some_and(|kind| kind.starts_with(".upstream.v1"));
        let source = (upstream && format.as_str() == "apt").then(|| debian_source(file, &version)).flatten();
        Some(Self {
            format,
            name,
            version,
            published: None,
            upstream,
            file: file.name.as_str().to_owned(),
            source,
        })
    }

    /// A mirror stores an RPM just like an upload, so none is known to come from an upstream.
    pub(super) fn of_rpm(repository: &RepositoryName, Header { name, version }: Header) -> Option<Self> {
        Some(Self {
            format: repository.plugin()?,
            name,
            version,
            published: None,
            upstream: false,
            file: String::new(),
            source: None,
        })
    }
}

/// Whether a file belongs to a version of a package, as far as its row tells.
pub(super) fn is_package_file(file: &File) -> bool {
    let is_rpm = file.media_type == RPM_FILE || file.name.as_str().ends_with(".rpm");
    file.version.is_some() || file.media_type == PYPI_FILE || is_rpm
}

/// The layer that yum serves as a package. A mirror keeps some among its other files, without the media type.
pub(super) fn rpm_layer<'m>(repository: &RepositoryName, manifest: &'m Manifest) -> Option<&'m Descriptor> {
    if !repository.as_str().starts_with("artifacts/yum/") {
        return None;
    }
    let layers = manifest.layers();
    let has_name =
        |layer: &&Descriptor| layer.annotations.get(TITLE).is_some_and(|title| title.ends_with(".rpm"));
    layers.iter().find(|layer| layer.media_type == RPM_FILE).or_else(|| layers.iter().find(has_name))
}

/// From the index's field `Source`. 0.2.0 has not kept that, but a distribution has `pool/main/o/openssl/FILE`.
fn debian_source(file: &File, version: &str) -> Option<(String, String)> {
    let described =
        file.facts.as_ref().and_then(|facts| serde_json::from_str::<Described>(facts.as_str()).ok());
    if let Some(field) = described.as_ref().and_then(|it| it.description.strip_prefix("Source: ")) {
        let (name, own) = field.split_once('(').unwrap_or((field, version));
        return Some((name.trim().to_owned(), own.trim_matches([')', ' ']).to_owned()));
    }
    let mut directories = file.name.as_str().split_once("/pool/")?.1.rsplit('/').skip(1);
    let (name, initial) = directories.next().zip(directories.next())?;
    (initial.len() <= 4 && name.starts_with(initial)).then(|| (name.to_owned(), version.to_owned()))
}

/// Rego counts nanoseconds in 64 bits. A time beyond those would make a rule undefined, and so admit the file.
fn published(facts: Option<&Facts>, manifest: &Manifest) -> Option<OffsetDateTime> {
    let dated = facts.and_then(|facts| serde_json::from_str::<Dated>(facts.as_str()).ok());
    let text = dated.as_ref().map(|dated| &dated.published).or(manifest.annotations().get(CREATED))?;
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    i64::try_from(time.unix_timestamp_nanos()).is_ok().then(|| time.to_offset(UtcOffset::UTC))
}

/// pypi has a repository for each project, and its stored manifests are never rewritten.
fn of_pypi(repository: &RepositoryName, manifest: &Manifest, file: &str) -> Option<(String, String)> {
    let last = repository.as_str().rsplit('/').next()?;
    let project = last.strip_suffix(".upstream").unwrap_or(last);
    let stated = manifest.annotations().get(VERSION).map(String::as_str);
    let version = stated.or_else(|| pypi_version(project, file.strip_suffix(".metadata").unwrap_or(file)))?;
    Some((project.to_owned(), version.to_owned()))
}

/// Names and old versions both have hyphens, so the words of the project tell where the version begins.
fn pypi_version<'f>(project: &str, file: &'f str) -> Option<&'f str> {
    const SEPARATORS: [char; 3] = ['-', '_', '.'];
    let stem = PYPI_SOURCES.iter().find_map(|ending| file.strip_suffix(ending));
    let Some(stem) = stem else { return file.split('-').nth(1) };
    project
        .split('-')
        .try_fold(stem, |rest, _| Some(rest.split_once(SEPARATORS)?.1.trim_start_matches(SEPARATORS)))
}

#[cfg(test)]
mod tests;
