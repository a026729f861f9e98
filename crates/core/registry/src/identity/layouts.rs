//! All that the core knows of the files of single formats, in the layouts that releases and their clients store. Pure.
//!
//! A new format needs nothing here. Where yum and pypi index a file by its header or its name, that outranks what the
//! manifest states, which anybody who may push can choose.

pub(super) mod rpm_header;

use std::sync::LazyLock;

use gossamer_events::owner_key;
use gossamer_oci::files::{File, VERSION};
use gossamer_oci::{Descriptor, Manifest, Reference, RepositoryName};
use gossamer_settings::stub;
use regex::Regex;
use serde_json::Value;

use super::Release;

const TITLE: &str = "org.opencontainers.image.title";
const IMAGE_VERSION: &str = "org.opencontainers.image.version";

const RPM_FILE: &str = "application/vnd.ciq.rpm.package.v1.rpm";
const PYPI_FILE: &str = "application/vnd.gossamer.pypi.file.v1";
const PYPI_METADATA: &str = "application/vnd.gossamer.pypi.metadata.v1";
const YUM_PROPERTIES: &str = "dev.gossamer.yum.properties";
const PYPI_SOURCES: [&str; 6] = [".tar.gz", ".zip", ".tgz", ".tar.bz2", ".tar.xz", ".tar"];
const PYPI_SEPARATORS: [char; 3] = ['-', '_', '.'];

fn is_of(part: &RepositoryName, format: &str) -> bool {
    part.plugin().is_some_and(|plugin| plugin.as_str() == format)
}

/// Whether a list of files can be limited to a package.
pub fn states_packages(part: &RepositoryName) -> bool {
    !is_of(part, "pypi") && !is_of(part, "yum")
}

// === origins ===

/// This goes by names, to hold also while the plugin is gone.
pub(crate) fn is_fetched_part(part: &RepositoryName) -> bool {
    part.as_str().ends_with(if is_of(part, "pypi") { ".upstream" } else { "/upstream" })
}

pub(super) fn is_fetched(part: &RepositoryName, file: &File) -> bool {
    let Some(format) = part.plugin() else { return false };
    let own_type = file.artifact_type.as_str().strip_prefix("application/vnd.gossamer.");
    let kind = own_type.and_then(|rest| rest.strip_prefix(format.as_str()));
    is_fetched_part(part) || kind.is_some_and(|kind| kind.starts_with(".upstream.v1"))
}

/// Whether advisories apply to all packages of the part, whatever their origin. A distribution's RPMs are also uploaded.
pub fn is_public(part: &RepositoryName) -> bool {
    is_of(part, "yum") || is_fetched_part(part)
}

/// Where a format serves a file that it has fetched.
pub fn download_path(part: &RepositoryName, file: &str) -> Option<String> {
    let (owner, last) = part.as_str().rsplit_once('/')?;
    if let Some(project) = last.strip_suffix(".upstream") {
        return Some(format!("/{owner}/simple/{project}/{file}"));
    }
    let (_, name) = file.split_once('/')?;
    let separator = if is_of(part, "static") { "/file/" } else { "/" };
    is_fetched_part(part).then(|| format!("/{owner}{separator}{name}"))
}

/// Whether the part's plugin has nothing but mirrors.
pub(super) fn is_always_mirror(part: &RepositoryName) -> bool {
    is_of(part, "mirror")
}

/// Where the settings are that tell whether the part belongs to a mirror.
pub(crate) fn mirror_settings(part: &RepositoryName) -> Option<(RepositoryName, Reference)> {
    let place = match part.plugin()?.as_str() {
        "yum" => "repodata",
        "ostree" => "settings",
        _ => return None,
    };
    let place = format!("{}/{place}", owner_key(part)).parse().ok()?;
    Some((place, Reference::Tag("properties".parse().ok()?)))
}

/// The files of an earlier release are identified before its settings have become stubs.
pub(crate) fn is_mirror(settings: &Manifest) -> bool {
    let keys = [(YUM_PROPERTIES, "mirror"), ("dev.gossamer.ostree.properties", "sync")];
    settings.annotations().contains_key(stub::MIRRORS)
        || keys.into_iter().any(|(annotation, key)| is_set(settings, annotation, key))
}

fn is_set(settings: &Manifest, annotation: &str, key: &str) -> bool {
    let text = settings.annotations().get(annotation);
    let properties: Value = text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    matches!(properties.get(key), Some(Value::Bool(true) | Value::Object(_)))
}

// === released names ===

/// Whether a file is no released name, although its format never replaces it. Each proxy of Go words a version's
/// `.info` in its own way, and no checksum covers it.
pub(crate) fn is_unreleased(part: &RepositoryName, name: &str, group: &str) -> bool {
    (is_of(part, "maven") && group.ends_with("SNAPSHOT")) || (is_of(part, "go") && name.ends_with(".info"))
}

/// Whether the deletion of the version `typed` also takes this other one: a build of a Maven snapshot, or another
/// spelling in Python.
pub fn is_deleted_with(part: &RepositoryName, typed: &str, version: &str) -> bool {
    static BUILD: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"^[0-9]{8}\.[0-9]{6}-[0-9]+$").ok());
    if is_of(part, "maven") {
        let build = typed.strip_suffix("SNAPSHOT").and_then(|stem| version.strip_prefix(stem));
        return build.zip(BUILD.as_ref()).is_some_and(|(build, grammar)| grammar.is_match(build));
    }
    is_of(part, "pypi") && significant_words(typed).is_some_and(|it| Some(it) == significant_words(version))
}

// === yum ===

/// Whether the settings let an upload replace a published RPM, as in Beskar.
pub(crate) fn replaces_rpms(settings: &Manifest) -> bool {
    settings.annotations().contains_key(stub::REPLACES_PACKAGES)
        || is_set(settings, YUM_PROPERTIES, "replace_packages")
}

pub(crate) fn is_rpm(file: &File) -> bool {
    file.media_type == RPM_FILE
}

/// The layer that yum serves as a package. A mirror keeps some among its other files, without the media type.
pub(super) fn rpm_layer<'m>(part: &RepositoryName, manifest: &'m Manifest) -> Option<&'m Descriptor> {
    if !is_of(part, "yum") {
        return None;
    }
    let layers = manifest.layers();
    let has_name =
        |layer: &&Descriptor| layer.annotations.get(TITLE).is_some_and(|title| title.ends_with(".rpm"));
    layers.iter().find(|layer| layer.media_type == RPM_FILE).or_else(|| layers.iter().find(has_name))
}

/// An RPM does not tell the epoch of its source package, which can differ from its own.
pub fn lacks_source_epochs(part: &RepositoryName) -> bool {
    is_of(part, "yum")
}

// === apt ===

/// Debian's advisories name only source packages, and a binary package can have the name of an unrelated one.
pub fn has_debian_packages(part: &RepositoryName) -> bool {
    is_of(part, "apt") && is_fetched_part(part)
}

/// From the index's field `Source`. 0.2.0 has not kept that, but a distribution has `pool/main/o/openssl/FILE`.
pub(super) fn debian_source(part: &RepositoryName, file: &File) -> Option<Release> {
    if !is_of(part, "apt") || !is_fetched(part, file) {
        return None;
    }
    let version = file.version.as_ref()?.as_str();
    let description: String = super::fact(file, "description").unwrap_or_default();
    if let Some(field) = description.strip_prefix("Source: ") {
        let (name, own) = field.split_once('(').unwrap_or((field, version));
        return Some(Release::new(name.trim(), own.trim_matches([')', ' '])));
    }
    let mut directories = file.name.as_str().split_once("/pool/")?.1.rsplit('/').skip(1);
    let (name, initial) = directories.next().zip(directories.next())?;
    (initial.len() <= 4 && name.starts_with(initial)).then(|| Release::new(name, version))
}

// === pypi ===

/// The project whose own or fetched files a part of pypi has.
pub(crate) fn python_project(part: &RepositoryName) -> Option<&str> {
    let last = part.as_str().rsplit('/').next()?;
    is_of(part, "pypi").then(|| last.strip_suffix(".upstream").unwrap_or(last))
}

pub(crate) fn is_python_file(file: &File) -> bool {
    file.media_type == PYPI_FILE
}

pub(crate) fn is_python_metadata(part: &RepositoryName, layer: &Descriptor) -> bool {
    is_of(part, "pypi") && layer.media_type == PYPI_METADATA
}

/// The layer that pypi serves as a distribution.
pub(super) fn python_layer<'m>(part: &RepositoryName, manifest: &'m Manifest) -> Option<&'m Descriptor> {
    let layer = manifest.layers().iter().find(|layer| layer.media_type == PYPI_FILE)?;
    is_of(part, "pypi").then_some(layer)
}

/// pypi has a part for each project. It states the normal form of the version in the file's name.
pub(super) fn python_package(part: &RepositoryName, manifest: &Manifest) -> Option<Release> {
    let layer = python_layer(part, manifest)?;
    let project = python_project(part)?;
    let file = layer.annotations.get(TITLE)?;
    let named = python_version(project, file.strip_suffix(".metadata").unwrap_or(file));
    let stated = layer.annotations.get(VERSION).or(manifest.annotations().get(IMAGE_VERSION));
    let version = match (named, stated) {
        (Some(named), Some(stated)) if version_words(named) != version_words(stated) => named,
        (_, Some(stated)) => stated,
        (named, None) => named?,
    };
    Some(Release::new(project, version))
}

/// Names and old versions both have hyphens, so the words of the project tell where the version begins.
pub(crate) fn python_version<'f>(project: &str, file: &'f str) -> Option<&'f str> {
    let stem = PYPI_SOURCES.iter().find_map(|ending| file.strip_suffix(ending));
    let Some(stem) = stem else { return file.split('-').nth(1) };
    project.split('-').try_fold(stem, |rest, _| {
        Some(rest.split_once(PYPI_SEPARATORS)?.1.trim_start_matches(PYPI_SEPARATORS))
    })
}

/// The words that all spellings of a version share (PEP 440, "Normalization"). None if it is no version.
fn version_words(version: &str) -> Option<Vec<String>> {
    static GRAMMAR: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let grammar = r"(?x) ^v? ([0-9]+!)? ([0-9]+(?:\.[0-9]+)*)
            (?:[-_.]? (alpha|a|beta|b|preview|pre|rc|c) [-_.]? ([0-9]*))?
            (?:-([0-9]+) | [-_.]? (?:post|rev|r) [-_.]? ([0-9]*))?
            (?:[-_.]? dev [-_.]? ([0-9]*))?
            (\+[a-z0-9]+(?:[-_.][a-z0-9]+)*)? $";
        Regex::new(grammar).ok()
    });
    let lowercase = version.to_ascii_lowercase();
    let groups = GRAMMAR.as_ref()?.captures(&lowercase)?;
    let labels = ["epoch", "release", "pre", "pre", "post", "post", "dev", "local"];
    let mut words = Vec::new();
    for (label, group) in labels.into_iter().zip(groups.iter().skip(1)) {
        let text = match group.map(|group| group.as_str()) {
            None => continue,
            Some("alpha") => "a",
            Some("beta") => "b",
            Some("preview" | "pre" | "c") => "rc",
            Some(text) => text,
        };
        words.extend(
            text.split(PYPI_SEPARATORS).map(|word| format!("{label} {}", word.trim_start_matches('0'))),
        );
    }
    Some(words)
}

/// Without the zeros at the end of the release, since `1.0` is `1.0.0`.
fn significant_words(version: &str) -> Option<Vec<String>> {
    let mut words = version_words(version)?;
    let is_number = |word: &String| word.starts_with("release ");
    while let Some(last) = words.iter().rposition(is_number)
        && words.get(last).is_some_and(|word| word == "release ")
    {
        words.remove(last);
    }
    Some(words)
}

/// Where pypi serves the distribution that another server has at `path`. It is known by its name, in whichever directory.
pub fn python_path(path: &str) -> Option<String> {
    let (_, file) = path.rsplit_once('/')?;
    let name = file.strip_suffix(".metadata").unwrap_or(file);
    let project = if name.ends_with(".whl") || name.ends_with(".egg") {
        name.split_once('-')?.0
    } else {
        let is_version =
            |(at, _): &(usize, &str)| name.as_bytes().get(at + 1).is_some_and(u8::is_ascii_digit);
        name.get(..name.rmatch_indices('-').find(is_version)?.0)?
    };
    let words: Vec<_> = project.split(PYPI_SEPARATORS).filter(|word| !word.is_empty()).collect();
    Some(format!("simple/{}/{file}", words.join("-").to_ascii_lowercase()))
}
