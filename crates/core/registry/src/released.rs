//! A released name keeps its digest for good. This says which names are released, and what keeps them. Pure.
//!
//! Tags, plain files, files of mirrors, indexes and whatever a format declares as changing are no released names.

use std::fmt;

use gossamer_events::owner_key;
use gossamer_oci::files::released::Released;
use gossamer_oci::files::{File, Name, Naming, Package, Version};
use gossamer_oci::{Digest, Manifest, RepositoryName, Tag};
use serde::Deserialize;

use crate::identity::layouts;
use crate::identity::{Identity, Origin};

/// Follows the name of a deleted file in the name of the empty file that formats leave in its place.
const TOMBSTONE: &str = "/.deleted";

/// The kinds of parts that can have released names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Holder {
    /// The own files of a package format or of a Python project.
    Own,
    Fetched,
    Rpms,
}

/// What one tag adds to the records.
#[derive(Debug, Default)]
pub(crate) struct Records {
    pub(crate) file: Option<Released>,
    /// Whether only a tombstone tells of the file. That carries a record into a copy, but never replaces one.
    pub(crate) is_deleted: bool,
    pub(crate) package: Option<Released>,
    /// The standard name of an RPM that is stored under another. dnf takes both for one package. Of the records of RPMs,
    /// only these have a package.
    pub(crate) alias: Option<Released>,
}

/// Other content was to get a released name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameTaken {
    pub(crate) part: RepositoryName,
    pub(crate) record: Released,
    pub(crate) whereabouts: Whereabouts,
}

/// Where the content is that has the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whereabouts {
    Stored,
    /// It is deleted, or is an RPM under another name.
    Recorded,
    InSameChange,
}

/// What the host of package formats states of a file, and pypi of a deleted one.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Facts {
    format: u32,
    kind: String,
    group: String,
    /// The version of a deleted file.
    deleted: Option<Version>,
    checksums: Checksums,
    /// It is a part of an RPM's standard name.
    architecture: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Checksums {
    sha256: String,
}

// === impl Holder ===

impl Holder {
    pub(crate) fn of(part: &RepositoryName) -> Option<Self> {
        let (_, last) = part.as_str().rsplit_once('/')?;
        match (part.plugin()?.as_str(), last) {
            ("yum", "packages") => Some(Self::Rpms),
            ("yum" | "static" | "ostree" | "mirror", _) => None,
            _ if layouts::is_fetched_part(part) => Some(Self::Fetched),
            ("pypi", project) if !project.contains('.') => Some(Self::Own),
            (_, "files") => Some(Self::Own),
            _ => None,
        }
    }

    /// The key of the record that a tag with these files must agree with.
    pub(crate) fn key(self, part: &RepositoryName, tag: &Tag, files: &[File]) -> Option<Tag> {
        match self {
            Self::Own | Self::Rpms => Some(tag.clone()),
            Self::Fetched => Some(Naming::Sha256.tag(fetched_name(part, files.first()?)?.as_str())),
        }
    }

    /// `files` are those of one tag.
    pub(crate) fn records(self, part: &RepositoryName, files: &[File]) -> Records {
        let records = match self {
            Self::Own => own(part, files),
            Self::Fetched => files.first().and_then(|file| fetched(part, file)),
            Self::Rpms => rpm(part, files),
        };
        records.unwrap_or_default()
    }
}

/// Whether clients get this content from the manifest, whichever layer a route chooses.
pub(crate) fn has_content(part: &RepositoryName, manifest: &Manifest, digest: Digest) -> bool {
    let mut served =
        manifest.layers().iter().filter(|layer| !layouts::is_python_metadata(part, layer)).peekable();
    served.peek().is_some() && served.all(|layer| layer.digest == digest)
}

/// The key of the record which says that a part has or had a package.
pub(crate) fn package_key(package: &Package) -> Tag {
    Naming::Sha256.tag(&package_name(package))
}

fn package_name(package: &Package) -> String {
    // Not every package's name is a valid path.
    format!(".package/{}", Digest::sha256(package.as_str().as_bytes()).hex())
}

fn of_package(package: &Package, version: Option<Version>) -> Option<Released> {
    let name = package_name(package).parse().ok()?;
    Some(Released { key: package_key(package), name, package: Some(package.clone()), version, digest: None })
}

fn own(part: &RepositoryName, files: &[File]) -> Option<Records> {
    let file = files.iter().find(|file| file.naming.is_some())?;
    let facts = Facts::of(file);
    let deleted = file.name.as_str().strip_suffix(TOMBSTONE);
    let name = deleted.unwrap_or(file.name.as_str());
    let (package, version, is_fixed) = if let Some(project) = layouts::python_project(part) {
        if deleted.is_none() && !layouts::is_python_file(file) {
            return None;
        }
        (project.parse().ok()?, python_version(project, name), true)
    } else if facts.is_of_host(part, file, "file") {
        let version = file.version.clone().or(facts.deleted.clone());
        (file.package.clone()?, version, facts.is_fixed(part, name))
    } else {
        return None;
    };
    let digest = match deleted {
        Some(_) => format!("sha256:{}", facts.checksums.sha256).parse().ok()?,
        None => file.digest,
    };
    let record = Released {
        key: file.naming?.tag(name),
        name: name.parse().ok()?,
        package: Some(package),
        version,
        digest: Some(digest),
    };
    let package = record.package.as_ref().and_then(|package| of_package(package, None));
    Some(Records { file: is_fixed.then_some(record), is_deleted: deleted.is_some(), package, alias: None })
}

fn fetched(part: &RepositoryName, file: &File) -> Option<Records> {
    let name = fetched_name(part, file)?;
    let (package, version) = if let Some(project) = layouts::python_project(part) {
        if !layouts::is_python_file(file) {
            return None;
        }
        let version = file.version.clone().or_else(|| python_version(project, name.as_str()));
        (project.parse().ok()?, version?)
    } else {
        let facts = Facts::of(file);
        if !facts.is_of_host(part, file, "upstream") {
            return None;
        }
        let (package, version) = file.package.clone().zip(file.version.clone())?;
        if !facts.is_fixed(part, name.as_str()) {
            // Its content may change, but the package has been served.
            return Some(Records { package: of_package(&package, Some(version)), ..Records::default() });
        }
        (package, version)
    };
    let key = Naming::Sha256.tag(name.as_str());
    let record =
        Released { key, name, package: Some(package), version: Some(version), digest: Some(file.digest) };
    Some(Records { file: Some(record), ..Records::default() })
}

fn rpm(part: &RepositoryName, files: &[File]) -> Option<Records> {
    let file = files.iter().find(|file| file.naming.is_some() && layouts::is_rpm(file))?;
    if Identity::of_file(part, file).origin == Origin::Mirrored {
        return None;
    }
    Some(Records {
        file: Some(of_rpm(file.tag.clone(), file.name.clone(), file.digest)),
        alias: alias(file),
        ..Records::default()
    })
}

/// Only an RPM under another name states its package and its version.
fn alias(rpm: &File) -> Option<Released> {
    let (package, version) = rpm.package.clone().zip(rpm.version.clone())?;
    let name: Name = format!("{package}-{version}.{}.rpm", Facts::of(rpm).architecture).parse().ok()?;
    let key = Naming::Md5.tag(name.as_str());
    Some(Released { key, name, package: Some(package), version: Some(version), digest: Some(rpm.digest) })
}

/// The name of an RPM tells its package and its version.
pub(crate) fn of_rpm(key: Tag, name: Name, digest: Digest) -> Released {
    Released { key, name, package: None, version: None, digest: Some(digest) }
}

/// The name that clients ask for. The host of package formats puts a hash of the upstream before it.
fn fetched_name(part: &RepositoryName, file: &File) -> Option<Name> {
    if layouts::python_project(part).is_some() {
        return Some(file.name.clone());
    }
    file.name.as_str().split_once('/')?.1.parse().ok()
}

fn python_version(project: &str, name: &str) -> Option<Version> {
    layouts::python_version(project, name.strip_suffix(".metadata").unwrap_or(name))?.parse().ok()
}

// === impl Facts ===

impl Facts {
    /// Anybody who may push can write facts, so invalid ones count as missing.
    fn of(file: &File) -> Self {
        file.facts.as_ref().and_then(|facts| serde_json::from_str(facts.as_str()).ok()).unwrap_or_default()
    }

    fn is_of_host(&self, part: &RepositoryName, file: &File, role: &str) -> bool {
        let own_type = part.plugin().map(|plugin| format!("application/vnd.gossamer.{plugin}.{role}.v1"));
        self.format == 1 && own_type.as_deref() == Some(file.artifact_type.as_str())
    }

    fn is_fixed(&self, part: &RepositoryName, name: &str) -> bool {
        matches!(self.kind.as_str(), "immutable" | "once") && !layouts::is_unreleased(part, name, &self.group)
    }
}

// === impl NameTaken ===

impl fmt::Display for NameTaken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { part, record: Released { name, package, version, .. }, whereabouts } = self;
        let repository = owner_key(part).trim_start_matches("artifacts/");
        let holder = Holder::of(part);
        if let (Some(Holder::Fetched), Some(package)) = (holder, package) {
            return write!(
                f,
                "{name} was served with other content; to accept the new one, run `gossamer package purge {repository} {package}`"
            );
        }
        if *whereabouts == Whereabouts::InSameChange {
            return write!(
                f,
                "two of the files are different builds of {name}; leave out or delete one of them"
            );
        }
        if *whereabouts == Whereabouts::Stored {
            write!(f, "{name} already exists with other content, and a published file never changes")?;
        } else if holder == Some(Holder::Rpms) && package.is_some() {
            write!(f, "another build of {name} has been published, under another file name")?;
        } else {
            write!(f, "{name} was published and deleted, and cannot be used again")?;
        }
        let release = match (package, version) {
            (Some(package), Some(version)) => format!("{package}@{version}"),
            (Some(package), None) => package.to_string(),
            (None, _) => name.to_string(),
        };
        write!(f, "; choose a new version, or run `gossamer package delete {repository} {release} --forget`")
    }
}
