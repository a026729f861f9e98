//! A file, directory or link of a mirror, in the registry and in the API. Pure.

use gossamer_sdk::beskar::{ApiError, written};
use gossamer_sdk::files::{DETAILS, File, FileFormat as _};
use gossamer_sdk::layout::{FileName, name_tag};
use gossamer_sdk::{Digest, Image, Manifest, Tag};
use serde::{Deserialize, Serialize};
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

use crate::plugin::{Format, Repository};

/// The bits of a mode that hold the type, and their values.
const TYPE: u32 = 0o170_000;
pub(crate) const REGULAR: u32 = 0o100_000;
pub(crate) const DIRECTORY: u32 = 0o040_000;
pub(crate) const LINK: u32 = 0o120_000;

/// The type of the empty layer of a directory or link, which the policy does not serve.
const NO_CONTENT_TYPE: &str = "application/vnd.gossamer.mirror.entry.v1";

/// What an upstream says of an entry. If any of it changes, the entry is downloaded again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Details {
    pub(crate) mode: u32,
    /// Seconds since 1970, UTC; 0 if unknown.
    pub(crate) modified: i64,
    pub(crate) size: Option<u64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) etag: String,
    /// Which of `mirror_configs` it comes from.
    pub(crate) config: u64,
}

/// An entry of an upstream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Below the upstream's URL.
    pub(crate) path: String,
    pub(crate) details: Details,
}

/// An entry as Beskar's API lists it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    tag: String,
    name: String,
    reference: String,
    parent: String,
    link: String,
    link_reference: String,
    modified_time: String,
    mode: u32,
    size: u64,
    config_id: u64,
}

impl Details {
    pub(crate) fn kind(&self) -> u32 {
        self.mode & TYPE
    }

    /// What was pushed without details is a plain file.
    pub(crate) fn of(file: &File) -> Self {
        let plain = || Self {
            mode: REGULAR | 0o644,
            modified: file.uploaded.unix_timestamp(),
            size: Some(file.size),
            ..Self::default()
        };
        serde_json::from_str(&file.details).unwrap_or_else(|_| plain())
    }

    pub(crate) fn in_manifest(manifest: &Manifest) -> Option<Self> {
        serde_json::from_str(manifest.annotations().get(DETAILS)?).ok()
    }

    /// Whether both describe the same state of an entry. Without a time or an entity tag, nobody can tell. Servers may
    /// say less for a HEAD than for a GET.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let time = (self.modified != 0 && other.modified != 0).then_some(self.modified == other.modified);
        let etag = (!self.etag.is_empty() && !other.etag.is_empty()).then(|| self.etag == other.etag);
        (self.mode, &self.link, self.config) == (other.mode, &other.link, other.config)
            && self.fits(other.size)
            && time.into_iter().chain(etag).min().unwrap_or(self.kind() != REGULAR)
    }

    /// False only if both sizes are known, and differ.
    pub(crate) fn fits(&self, size: Option<u64>) -> bool {
        self.size.zip(size).is_none_or(|(one, other)| one == other)
    }

    pub(crate) fn is_comparable(&self) -> bool {
        self.kind() != REGULAR || self.modified != 0 || !self.etag.is_empty()
    }

    /// The manifest of the entry with this name. Only a regular file has content.
    pub(crate) fn image(
        &self,
        name: &FileName,
        content: Option<(Digest, u64)>,
    ) -> Result<(Tag, Image), ApiError> {
        let (tag, mut image) = Format::image(name.as_str(), content.unwrap_or((Digest::sha256(b""), 0)))?;
        for layer in image.layers.iter_mut().filter(|_| content.is_none()) {
            layer.media_type = NO_CONTENT_TYPE.parse().map_err(ApiError::internal)?;
        }
        Ok((tag, image.annotated(DETAILS, serde_json::to_string(self).map_err(ApiError::internal)?)))
    }
}

impl Record {
    pub(crate) fn of(repository: &Repository, file: &File) -> Self {
        let (details, name) = (Details::of(file), file.name.clone());
        let parent = name.rsplit_once('/').map_or(".", |(parent, _)| parent).to_owned();
        let full = |path: &str| format!("{repository}/{}", path.to_lowercase());
        let is_link = details.kind() == LINK;
        let reference = if is_link { name.clone() } else { full(&name) };
        let modified =
            OffsetDateTime::from_unix_timestamp(details.modified).ok().filter(|_| details.modified != 0);
        Self {
            tag: name_tag(&reference).map(|tag| tag.to_string()).unwrap_or_default(),
            link_reference: follow(&name, &details.link)
                .filter(|_| is_link)
                .map(|target| full(&target))
                .unwrap_or_default(),
            modified_time: modified.map(written).unwrap_or_default(),
            size: details.size.unwrap_or(file.size),
            mode: details.mode,
            config_id: details.config,
            link: details.link,
            name,
            reference,
            parent,
        }
    }

    /// None for the root, which every mirror has.
    pub(crate) fn entry(&self) -> Option<Entry> {
        // The zone is a name such as CEST, which nobody can convert. It only has to stay the same.
        let time = PrimitiveDateTime::parse(
            self.modified_time.get(..19).unwrap_or_default(),
            format_description!("[year]-[month]-[day] [hour]:[minute]:[second]"),
        );
        let (modified, link) = (time.map_or(0, |time| time.assume_utc().unix_timestamp()), self.link.clone());
        let details = Details {
            mode: self.mode,
            modified,
            size: Some(self.size),
            link,
            etag: String::new(),
            config: self.config_id,
        };
        (self.name != ".").then(|| Entry { path: self.name.clone(), details })
    }

    /// For a regular file: the repository of Beskar's registry that has it, below that of the mirror, and its tag there.
    pub fn stored_at(&self) -> Option<(String, Tag)> {
        let name = self.name.to_lowercase();
        let (directory, file) = name.split_at(name.rfind('/').map_or(0, |slash| slash + 1));
        name_tag(file).filter(|_| self.mode & TYPE == REGULAR).map(|tag| (format!("{directory}files"), tag))
    }

    /// The tag and the manifest of this entry in the part `files` of a mirror here. None for the root.
    pub fn image(&self, content: Option<(Digest, u64)>) -> Result<Option<(Tag, Image)>, ApiError> {
        self.entry().map(|Entry { path, details }| details.image(&path.parse()?, content)).transpose()
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn size(&self) -> u64 {
        self.size
    }
}

/// Whether a file is likely to name others, with their checksums: the metadata of apt, dnf, apk, pacman and OSTree.
pub(crate) fn is_index(name: &str) -> bool {
    const FILES: [&str; 7] =
        ["InRelease", "Release", "Packages", "Sources", "APKINDEX", "summary", "SHA256SUMS"];
    let is_below = |directory| name.split('/').any(|component| component == directory);
    let mut words = name.rsplit('/').next().unwrap_or_default().split('.');
    ["dists", "repodata", "refs"].into_iter().any(is_below) && !is_below("by-hash")
        || words.next().is_some_and(|stem| FILES.contains(&stem))
        || words.any(|extension| extension == "db")
}

/// 1 for an index, and 2 for one that names other indexes or signs such a one.
pub(crate) fn index_level(name: &str) -> u8 {
    let stem = name.rsplit('/').next().and_then(|file| file.split('.').next());
    let is_top = matches!(stem, Some("InRelease" | "Release" | "repomd" | "summary"));
    if is_index(name) { 1 + u8::from(is_top) } else { 0 }
}

/// The directories above a name, from the top.
pub(crate) fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('/').filter_map(|(end, _)| name.get(..end))
}

/// The path to which the link at `name` leads. None if that is outside the mirror.
pub(crate) fn follow(name: &str, link: &str) -> Option<String> {
    let mut path: Vec<&str> = name.split('/').collect();
    path.pop();
    for component in link.split('/') {
        match component {
            "" | "." => {}
            ".." => drop(path.pop()?),
            other => path.push(other),
        }
    }
    (!link.starts_with('/')).then(|| path.join("/"))
}

#[cfg(test)]
mod tests {
    use super::{follow, index_level};

    #[test]
    fn a_file_comes_after_those_that_it_names() {
        assert_eq!(
            ["pool/a.deb", "dists/a/main/Packages.xz", "dists/a/InRelease"].map(index_level),
            [0, 1, 2]
        );
        assert_eq!(
            ["a.rpm", "repodata/updateinfo.xml", "repodata/repomd.xml.asc"].map(index_level),
            [0, 1, 2]
        );
    }

    #[test]
    fn a_link_leads_from_its_directory_and_never_outside() {
        for (name, link, target) in [
            ("9", "9.4/", Some("9.4")),
            ("a/b", "../c/./d", Some("c/d")),
            ("a/b", "..", Some("")),
            ("a", "../x", None),
            ("a", "/etc", None),
        ] {
            assert_eq!(follow(name, link).as_deref(), target, "{name} -> {link}");
        }
    }
}
