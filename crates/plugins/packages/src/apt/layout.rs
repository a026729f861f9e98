//! Names, and where a repository has what. Pure.

use gossamer_format::{Error, File, Result};

use super::version::Version;

/// Where a package is listed. Its name in the pool says so, because a deleted file has no facts.
pub(super) struct Place<'a> {
    pub(super) suite: &'a str,
    pub(super) component: &'a str,
    pub(super) architecture: &'a str,
}

impl<'a> Place<'a> {
    pub(super) fn of(file: &'a File) -> Option<Self> {
        let (suite, rest) = file.name.strip_prefix("pool/")?.split_once("/-/")?;
        let (_, architecture) = rest.strip_suffix(".deb")?.rsplit_once('_')?;
        Some(Self { suite, component: rest.split_once('/')?.0, architecture })
    }

    pub(super) fn file(&self, package: &str, version: &str) -> Result<File> {
        let Self { suite, component, architecture } = *self;
        let is_valid = suite.split('/').chain([component]).all(|name| is_name(name, "+-._~"));
        if !is_valid || suite_of(&format!("dists/{suite}/{component}/binary-all/Packages")) != Some(suite) {
            return Err(Error::invalid(format!(
                "the suite {suite:?} or the component {component:?} is invalid: use letters, digits and +-._~, \
                 slashes only within the suite, and no directory of indexes, such as source or binary-all"
            )));
        }
        // File names omit the epoch, so a directory tells 1:1.0 from 1.0.
        let (epoch, short) = version.split_once(':').unwrap_or(("", version));
        let directory = format!("{}{component}/{package}/{epoch}", pool(suite));
        let name = format!("{}/{package}_{short}_{architecture}.deb", directory.trim_end_matches('/'));
        let mut file = File::new(name, package, version);
        let stage = if Version::new(version).is_prerelease() { "pre-release" } else { "release" };
        file.group = format!("{suite} {component} {architecture} {stage}");
        Ok(file)
    }
}

/// The hyphen keeps `stable` apart from `stable/updates`, and from an upstream's pool.
pub(super) fn pool(suite: &str) -> String {
    format!("pool/{suite}/-/")
}

/// A suite may have slashes, so it ends before the component, which a directory of indexes follows.
pub(super) fn suite_of(path: &str) -> Option<&str> {
    let path = path.strip_prefix("dists/")?;
    let indexes =
        "/binary- /source/ /i18n/ /dep11/ /cnf/ /Contents- /by-hash/ /installer- /debian-installer/";
    let end = indexes.split(' ').filter_map(|index| path.find(index)).min();
    let before = path.get(..end.unwrap_or(path.len()))?;
    Some(before.rsplit_once('/').map_or(before, |(suite, _)| suite))
}

/// The directory with its last slash, and the file.
pub(super) fn split(path: &str) -> (&str, &str) {
    path.split_at(path.rfind('/').map_or(0, |slash| slash + 1))
}

pub(super) fn is_name(text: &str, punctuation: &str) -> bool {
    text.len() <= 200
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || punctuation.contains(letter))
}

pub(super) fn is_architecture(text: &str) -> bool {
    is_name(text, "-") && text == text.to_ascii_lowercase() && !matches!(text, "any" | "source")
}
