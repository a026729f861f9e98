//! The element of a package in the list of files.

use rpm::{FileFlags, IndexTag};

use super::Stored;
use super::xml::Xml;
use crate::rpm_file::RpmFile;

/// The bits of a file's mode that hold its type, and their value for a directory.
const TYPE_BITS: u16 = 0o170_000;
const DIRECTORY: u16 = 0o040_000;

/// The type of a file, as far as metadata distinguishes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    File,
    Directory,
    /// The package owns it but does not contain it.
    Ghost,
}

pub(super) fn element(file: &RpmFile, stored: Stored<'_>) -> Result<String, rpm::Error> {
    let mut xml = Xml::default();
    open_package(&mut xml, file, stored);
    for (path, kind) in files(file)? {
        write_file(&mut xml, &path, kind);
    }
    Ok(xml.finish())
}

/// Opens the element of a package in the lists other than the primary one.
pub(super) fn open_package(xml: &mut Xml, file: &RpmFile, stored: Stored<'_>) {
    let (id, name) = (stored.id.hex(), file.text(IndexTag::RPMTAG_NAME));
    xml.open("package", &[("pkgid", &id), ("name", name), ("arch", file.architecture())]);
    write_version(xml, file);
}

pub(super) fn write_version(xml: &mut Xml, file: &RpmFile) {
    let epoch = file.number(IndexTag::RPMTAG_EPOCH).unwrap_or_default().to_string();
    let (version, release) = (file.text(IndexTag::RPMTAG_VERSION), file.text(IndexTag::RPMTAG_RELEASE));
    xml.empty("version", &[("epoch", &epoch), ("ver", version), ("rel", release)]);
}

pub(super) fn write_file(xml: &mut Xml, path: &str, kind: Kind) {
    match kind {
        Kind::File => xml.text("file", &[], path),
        Kind::Directory => xml.text("file", &[("type", "dir")], path),
        Kind::Ghost => xml.text("file", &[("type", "ghost")], path),
    }
}

/// The path and type of every file, in the order of the header.
pub(super) fn files(file: &RpmFile) -> Result<Vec<(String, Kind)>, rpm::Error> {
    let header = &file.metadata.header;
    let paths = file.metadata.get_file_paths_split()?;
    if paths.is_empty() {
        return Ok(Vec::new());
    }
    let modes = header.get_entry_data_as_u16_array(IndexTag::RPMTAG_FILEMODES)?;
    let flags = header.get_entry_data_as_u32_array(IndexTag::RPMTAG_FILEFLAGS)?;
    let described = paths.into_iter().zip(modes.into_iter().zip(flags));
    Ok(described.map(|((directory, name), about)| (format!("{directory}{name}"), kind(about))).collect())
}

fn kind((mode, flags): (u16, u32)) -> Kind {
    if mode & TYPE_BITS == DIRECTORY {
        Kind::Directory
    } else if FileFlags::from_bits_retain(flags).contains(FileFlags::GHOST) {
        Kind::Ghost
    } else {
        Kind::File
    }
}
