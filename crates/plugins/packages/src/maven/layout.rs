//! The paths of a Maven repository. Pure.

use gossamer_format::{Error, File, Kind, Result};

use super::version::{self, Build, SNAPSHOT};

pub(super) const METADATA: &str = "/maven-metadata.xml";
/// With their lengths in hex. Nearly every upstream has the first.
pub(super) const CHECKSUMS: [(&str, usize); 4] = [("sha1", 40), ("sha256", 64), ("sha512", 128), ("md5", 32)];

/// That of a version, or else of an artifact, which may also be that of a group.
#[derive(Clone, Copy)]
pub(super) struct Directory<'a> {
    /// Without the version.
    pub path: &'a str,
    pub group_path: &'a str,
    pub artifact_id: &'a str,
    pub version: Option<&'a str>,
}

/// One file of a version.
pub(super) struct Artifact<'a> {
    pub path: &'a str,
    pub directory: Directory<'a>,
    /// As in the file's name, so with a snapshot's timestamp.
    pub version: &'a str,
    pub classifier: &'a str,
    pub extension: &'a str,
}

impl<'a> Directory<'a> {
    pub(super) fn new(path: &'a str, version: Option<&'a str>) -> Option<Self> {
        let (group_path, artifact_id) = path.rsplit_once('/').unwrap_or(("", path));
        // With dots, one group would have several paths.
        let is_valid = !group_path.contains('.') && path.split('/').chain(version).all(is_segment);
        is_valid.then_some(Self { path, group_path, artifact_id, version })
    }

    pub(super) fn of_metadata(path: &'a str) -> Option<Self> {
        let path = path.strip_suffix(METADATA)?;
        match path.rsplit_once('/') {
            Some((path, version)) if version.ends_with(SNAPSHOT) => Self::new(path, Some(version)),
            Some(_) | None => Self::new(path, None),
        }
    }

    pub(super) fn package(&self) -> String {
        format!("{}:{}", self.group_path.replace('/', "."), self.artifact_id)
    }

    pub(super) fn file_name(&self, version: &str, suffix: &str) -> String {
        let base = self.version.map_or_else(|| version::base(version), str::to_owned);
        format!("{}/{base}/{}-{version}{suffix}", self.path, self.artifact_id)
    }
}

impl<'a> Artifact<'a> {
    pub(super) fn parse(path: &'a str) -> Result<Self> {
        Self::split(path).ok_or_else(|| invalid(path))
    }

    /// Builds that are named by a commit have no order, so only an upstream may have them.
    pub(super) fn parse_upload(path: &'a str) -> Result<Self> {
        let is_ordered = |it: &Self| it.directory.version == Some(&version::base(it.version));
        Self::split(path).filter(is_ordered).ok_or_else(|| invalid(path))
    }

    fn split(path: &'a str) -> Option<Self> {
        let mut parts = path.rsplitn(3, '/');
        let (name, base) = (parts.next().filter(|name| is_segment(name))?, parts.next()?);
        let directory = Directory::new(parts.next().filter(|path| path.contains('/'))?, Some(base))?;
        let after = |stem: &str| name.strip_prefix(stem)?.strip_prefix('-');
        let rest = after(directory.artifact_id).or_else(|| after(sbt_plugin(directory.artifact_id)?))?;
        let build = base.strip_suffix(SNAPSHOT).and_then(|stem| rest.strip_prefix(stem));
        let fits =
            |suffix: &&str| rest.strip_suffix(suffix).is_some_and(|version| version::base(version) == base);
        let suffix = rest.strip_prefix(base).or_else(|| Some(Build::split(build?)?.1)).filter(fits);
        let suffix = suffix.or_else(|| version::after_commit(build?))?;
        let version = rest.strip_suffix(suffix)?;
        // A dot before a digit belongs to a classifier such as `jdk1.8`.
        let mut dots = suffix.match_indices('.').filter_map(|(at, _)| suffix.split_at_checked(at + 1));
        let (before, extension) =
            dots.find(|(_, it)| !it.starts_with(char::is_numeric) || it.starts_with("7z"))?;
        let classifier = if before == "." { "" } else { before.strip_prefix('-')?.strip_suffix('.')? };
        let is_valid = before != "-." && !extension.is_empty();
        is_valid.then_some(Self { path, directory, version, classifier, extension })
    }

    pub(super) fn file(&self) -> File {
        let mut file = File::new(self.path, self.directory.package(), self.version);
        file.kind = if self.version.ends_with(SNAPSHOT) { Kind::Mutable } else { Kind::Immutable };
        file.group = version::retention_group(self.directory.version.unwrap_or(self.version));
        file
    }
}

/// The name of a plugin of sbt, from `NAME_SCALA_SBT`. Before sbt 1.9 its files and its POM had only that.
pub(super) fn sbt_plugin(artifact_id: &str) -> Option<&str> {
    let is_version =
        |text: &str| text.starts_with(|first: char| first.is_ascii_digit()) && text.contains('.');
    let (rest, sbt) = artifact_id.rsplit_once('_')?;
    let (name, scala) = rest.rsplit_once('_')?;
    (is_version(scala) && is_version(sbt) && !name.is_empty()).then_some(name)
}

/// The path that a checksum file is about, and its algorithm.
pub(super) fn split_checksum(path: &str) -> Option<(&str, &str)> {
    path.rsplit_once('.').filter(|(_, extension)| CHECKSUMS.iter().any(|(name, _)| name == extension))
}

/// Where the prefixes of a group's plugins are kept. No client can write there.
pub(super) fn plugins(group_path: &str) -> String {
    format!(".plugins/{group_path}/.prefixes/")
}

fn invalid(path: &str) -> Error {
    let layout = "GROUP/WITH/SLASHES/ARTIFACT/VERSION/ARTIFACT-VERSION[-CLASSIFIER].EXTENSION";
    Error::invalid(format!("{path:?} is not {layout}"))
}

fn is_segment(text: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || "-_.+~ ,=!#$%&'()@".contains(letter);
    (1..=255).contains(&text.len()) && !text.starts_with('.') && text.chars().all(is_allowed)
}
