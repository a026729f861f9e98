//! A package of a repository: its manifest, and the content of its headers.

use gossamer_sdk::{Image, InvalidMediaType};
use rpm::IndexTag;
use serde::{Deserialize, Serialize};

use crate::event::Pushed;
use crate::media_types::{PACKAGE_CONFIG_TYPE, RPM_TYPE};
use crate::repomd::Blob;
use crate::rpm_file::RpmFile;

/// A package of a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Package {
    pub(crate) pushed: Pushed,
    pub(crate) about: About,
}

/// Information about a package for people, from its headers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct About {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) release: String,
    pub(crate) architecture: String,
    /// Seconds since 1970, UTC.
    pub(crate) built: i64,
    /// Total size of the installed files, in bytes.
    pub(crate) installed_size: u64,
    pub(crate) source_rpm: String,
    pub(crate) group: String,
    pub(crate) license: String,
    pub(crate) vendor: String,
    pub(crate) summary: String,
    pub(crate) description: String,
    /// Whether it is signed with a key of the repository.
    #[serde(default)]
    pub(crate) verified: bool,
    /// Who signed it and when, for people; empty if that was not checked.
    #[serde(default)]
    pub(crate) signature: String,
}

/// A package in the form in which Beskar's clients push it.
pub(crate) fn image(title: &str, content: Blob) -> Result<Image, InvalidMediaType> {
    Image::of_file((PACKAGE_CONFIG_TYPE, RPM_TYPE), title, content)
}

// === impl About ===

impl About {
    pub(crate) fn of(file: &RpmFile) -> Self {
        let text = |tag| file.text(tag).to_owned();
        Self {
            name: text(IndexTag::RPMTAG_NAME),
            version: text(IndexTag::RPMTAG_VERSION),
            release: text(IndexTag::RPMTAG_RELEASE),
            architecture: file.architecture().to_owned(),
            built: file.number(IndexTag::RPMTAG_BUILDTIME).unwrap_or_default().cast_signed(),
            installed_size: file.installed_size(),
            source_rpm: text(IndexTag::RPMTAG_SOURCERPM),
            group: text(IndexTag::RPMTAG_GROUP),
            license: text(IndexTag::RPMTAG_LICENSE),
            vendor: text(IndexTag::RPMTAG_VENDOR),
            summary: text(IndexTag::RPMTAG_SUMMARY),
            description: text(IndexTag::RPMTAG_DESCRIPTION),
            verified: false,
            signature: String::new(),
        }
    }
}
