//! The repository metadata of one package: its element in each of the three lists that clients read. Pure.
//!
//! The output is formatted like that of createrepo_c, so that both can be compared byte by byte.

mod dependencies;
mod filelists;
mod other;
mod primary;
mod xml;

use gossamer_sdk::Digest;
use time::OffsetDateTime;

use crate::repository::FileName;
use crate::rpm_file::RpmFile;

pub(crate) use xml::Xml;

/// The lists that every repository has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum List {
    /// What a dependency solver needs.
    Primary,
    /// The files of each package.
    Filelists,
    /// The changelogs.
    Other,
}

/// A package's file as stored in the repository.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stored<'a> {
    pub(crate) name: &'a FileName,
    /// Digest of the content.
    pub(crate) id: &'a Digest,
    /// In bytes.
    pub(crate) size: u64,
    pub(crate) uploaded: OffsetDateTime,
}

/// The element of a package in each list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Elements {
    pub(crate) primary: String,
    pub(crate) filelists: String,
    pub(crate) other: String,
}

// === impl List ===

impl List {
    pub(crate) const ALL: [Self; 3] = [Self::Primary, Self::Filelists, Self::Other];

    /// The type in `repomd.xml`, and the name of the file.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Filelists => "filelists",
            Self::Other => "other",
        }
    }

    /// What precedes the elements, for this number of packages.
    pub(crate) fn beginning(self, packages: u64) -> String {
        let (element, namespaces) = match self {
            Self::Primary => (
                "metadata",
                "xmlns=\"http://linux.duke.edu/metadata/common\" xmlns:rpm=\"http://linux.duke.edu/metadata/rpm\"",
            ),
            Self::Filelists => ("filelists", "xmlns=\"http://linux.duke.edu/metadata/filelists\""),
            Self::Other => ("otherdata", "xmlns=\"http://linux.duke.edu/metadata/other\""),
        };
        format!("{}<{element} {namespaces} packages=\"{packages}\">\n", xml::DECLARATION)
    }

    /// What follows the elements.
    pub(crate) fn end(self) -> &'static str {
        match self {
            Self::Primary => "</metadata>",
            Self::Filelists => "</filelists>",
            Self::Other => "</otherdata>",
        }
    }
}

// === impl Elements ===

impl Elements {
    pub(crate) fn of(file: &RpmFile, stored: Stored<'_>) -> Result<Self, rpm::Error> {
        Ok(Self {
            primary: primary::element(file, stored)?,
            filelists: filelists::element(file, stored)?,
            other: other::element(file, stored)?,
        })
    }
}

#[cfg(test)]
pub(crate) mod tests;
