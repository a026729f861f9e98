//! The names of packages, versions and dist-tags, and the files that stand for them.

use gossamer_format::{Error, File, Kind, Request, Result};
use semver::{Version, VersionReq};

pub(super) const ATTESTATIONS: &str = "-/npm/v1/attestations/";

/// Whether it can be a segment of a URL as it is.
pub(super) fn is_word(text: &str) -> bool {
    let is_safe = |letter: char| letter.is_ascii_alphanumeric() || "-._~!'()*+".contains(letter);
    (1..=214).contains(&text.len()) && !text.starts_with('.') && text.chars().all(is_safe)
}

/// Old packages have capitals, so case is neither refused nor folded.
pub(super) fn is_package(name: &str) -> bool {
    let has_words = match name.strip_prefix('@').and_then(|scoped| scoped.split_once('/')) {
        Some((scope, name)) => is_word(scope) && is_word(name),
        None => is_word(name) && !name.starts_with('_') && !["-", "node_modules"].contains(&name),
    };
    has_words && name.len() <= 214 && !name.contains('+')
}

/// The package that a path begins with, and the segments after it.
pub(super) fn split(path: &str) -> (&str, Vec<&str>) {
    let path = path.strip_prefix("-/package/").unwrap_or(path).trim_matches('/');
    let slash = path.match_indices('/').nth(path.starts_with('@').into());
    let (package, rest) = path.split_at(slash.map_or(path.len(), |(end, _)| end));
    (package, rest.split('/').skip(1).collect())
}

/// As npm publishes it: without `v` and build metadata.
pub(super) fn version(text: &str) -> Result<String> {
    let version = Version::parse(text.trim().trim_start_matches(['=', 'v']));
    let version = version.map_err(|_| Error::invalid(format!("{text:?} is no semantic version")))?;
    Ok(Version { build: semver::BuildMetadata::EMPTY, ..version }.to_string())
}

pub(super) fn user(request: &Request) -> &str {
    request.user.strip_prefix("user/").unwrap_or(&request.user)
}

pub(super) fn tarball(package: &str, version: &str) -> File {
    File::new(tarball_name(package, version), package, version)
}

/// The path that yarn computes.
fn tarball_name(package: &str, version: &str) -> String {
    let unscoped = package.rsplit('/').next().unwrap_or(package);
    format!("{package}/-/{unscoped}-{version}.tgz")
}

/// A file of another name can come only through `/v2`, and must not stand in for a published version.
pub(super) fn tarballs(files: &[File]) -> impl DoubleEndedIterator<Item = &File> {
    files
        .iter()
        .filter(|file| file.kind != Kind::Pointer && file.name == tarball_name(&file.package, &file.version))
}

pub(super) fn pointer(package: &str, tag: &str, version: &str) -> Result<File> {
    if !is_word(tag) || VersionReq::parse(tag.trim_start_matches('v')).is_ok() {
        return Err(Error::invalid(format!("the tag {tag:?} must be URL-safe, and no range of versions")));
    }
    let mut file = File::new(format!("{package}/-/tags/{tag}"), package, version);
    file.kind = Kind::Pointer;
    Ok(file)
}

pub(super) fn tag(file: &File) -> Option<&str> {
    file.name.rsplit('/').next().filter(|_| file.kind == Kind::Pointer)
}

pub(super) fn attestations(tarball: &File) -> String {
    format!("{ATTESTATIONS}{}@{}", tarball.package, tarball.version)
}
