//! The content of an upstream as listed in `repomd.xml` and the primary list. Pure.
//!
//! None of it is trusted: nothing becomes a path on this machine, and every file must have its checksum.

use std::io::{self, Read};

use gossamer_sdk::Checksum;
use quick_xml::events::BytesStart;
use serde::{Deserialize, Serialize};

use super::location::Location;
use super::walk::{Unreadable, Visit, attribute, walk};
use crate::compressed;

/// Lists and other metadata files of one repository. Those with translations have about a hundred.
const FILES_MAX: usize = 1024;

/// Packages of one repository; the largest existing ones have a few hundred thousand.
const PACKAGES_MAX: usize = 1_000_000;

/// Size of the uncompressed primary list, in bytes; real ones have about 2 KB per package.
pub(super) const PRIMARY_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// A file that metadata lists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Listed {
    pub(crate) location: Location,
    pub(crate) checksum: Checksum,
    /// In bytes, if stated.
    pub(crate) size: Option<u64>,
}

/// What is known about an entry while its elements are parsed.
#[derive(Debug, Default)]
struct Entry {
    checksum_type: Option<String>,
    checksum: Option<String>,
    location: Option<Location>,
    size: Option<u64>,
}

impl Entry {
    fn open(&mut self, element: &BytesStart<'_>) -> Result<(), Unreadable> {
        match element.local_name().as_ref() {
            "checksum" => self.checksum_type = attribute(element, "type")?,
            "location" => self.location = Some(Location::of(element)?),
            "size" => self.size = attribute(element, "package")?.and_then(|size| size.parse().ok()),
            _ => {}
        }
        Ok(())
    }

    fn close(&mut self, name: &str, text: &str) {
        match name {
            "checksum" => self.checksum = Some(text.to_owned()),
            "size" if !text.is_empty() => self.size = text.parse().ok(),
            _ => {}
        }
    }

    fn finish(&mut self) -> Result<Listed, Unreadable> {
        let Self { checksum_type, checksum, location, size } = std::mem::take(self);
        let location = location.ok_or_else(|| Unreadable::Content("an entry has no location".to_owned()))?;
        let checksum = Checksum::new(&checksum_type.unwrap_or_default(), &checksum.unwrap_or_default());
        let checksum =
            checksum.map_err(|error| Unreadable::Content(format!("{:?}: {error}", location.href())))?;
        Ok(Listed { location, checksum, size: size.filter(|size| *size > 0) })
    }
}

/// Reads `repomd.xml`: each file with its type.
pub(super) fn files(repomd: &[u8]) -> Result<Vec<(String, Listed)>, Unreadable> {
    let (mut files, mut kind, mut entry) = (Vec::new(), None, Entry::default());
    walk(repomd, |visit| {
        match visit {
            Visit::Open(element) if element.local_name().as_ref() == "data" => {
                kind = attribute(element, "type")?
            }
            Visit::Open(element) => entry.open(element)?,
            Visit::Close("data", _) if files.len() >= FILES_MAX => {
                return Err(Unreadable::Content(format!("it names more than {FILES_MAX} files")));
            }
            Visit::Close("data", _) => files.push((kind.take().unwrap_or_default(), entry.finish()?)),
            Visit::Close(name, text) => entry.close(name, text),
        }
        Ok(())
    })?;
    Ok(files)
}

/// Visits each package of the primary list, which may be compressed.
pub(super) fn packages(
    primary: impl Read,
    mut visit: impl FnMut(Listed) -> io::Result<()>,
) -> Result<(), Unreadable> {
    let (mut count, mut entry, mut is_list) = (0, Entry::default(), false);
    // The content and the dependencies of a package have elements with the same names.
    let mut is_within_format = false;
    walk(compressed::open(primary)?.0.take(PRIMARY_BYTES_MAX), |step| {
        match step {
            Visit::Open(element) => match element.local_name().as_ref() {
                "metadata" => is_list = true,
                "format" => is_within_format = true,
                _ if is_within_format => {}
                _ => entry.open(element)?,
            },
            Visit::Close("format", _) => is_within_format = false,
            Visit::Close(_, _) if is_within_format => {}
            Visit::Close("package", _) if count >= PACKAGES_MAX => {
                return Err(Unreadable::Content(format!("it has more than {PACKAGES_MAX} packages")));
            }
            Visit::Close("package", _) => {
                count += 1;
                visit(entry.finish()?)?;
            }
            Visit::Close(name, text) => entry.close(name, text),
        }
        Ok(())
    })?;
    // What cannot be read must not look like an empty repository.
    is_list
        .then_some(())
        .ok_or_else(|| Unreadable::Content("it is no list of packages in a known compression".to_owned()))
}

#[cfg(test)]
mod tests;
