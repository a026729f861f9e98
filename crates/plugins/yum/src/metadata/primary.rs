//! The element of a package in the primary list: everything that a dependency solver needs.

use rpm::IndexTag;

use super::xml::Xml;
use super::{Stored, dependencies, filelists};
use crate::rpm_file::RpmFile;

pub(super) fn element(file: &RpmFile, stored: Stored<'_>) -> Result<String, rpm::Error> {
    let mut xml = Xml::default();
    xml.open("package", &[("type", "rpm")]);
    xml.text("name", &[], file.text(IndexTag::RPMTAG_NAME));
    xml.text("arch", &[], file.architecture());
    filelists::write_version(&mut xml, file);
    xml.text("checksum", &[("type", "sha256"), ("pkgid", "YES")], &stored.id.hex());
    for (name, tag) in [
        ("summary", IndexTag::RPMTAG_SUMMARY),
        ("description", IndexTag::RPMTAG_DESCRIPTION),
        ("packager", IndexTag::RPMTAG_PACKAGER),
        ("url", IndexTag::RPMTAG_URL),
    ] {
        xml.text(name, &[], file.text(tag));
    }
    let built = file.number(IndexTag::RPMTAG_BUILDTIME).unwrap_or_default().to_string();
    xml.empty("time", &[("file", &stored.uploaded.unix_timestamp().to_string()), ("build", &built)]);
    let sizes = [stored.size, file.installed_size(), file.archive_size()].map(|size| size.to_string());
    let [package, installed, archive] = &sizes;
    xml.empty("size", &[("package", package), ("installed", installed), ("archive", archive)]);
    xml.empty("location", &[("href", &stored.name.location())]);
    write_format(&mut xml, file)?;
    Ok(xml.finish())
}

fn write_format(xml: &mut Xml, file: &RpmFile) -> Result<(), rpm::Error> {
    xml.open("format", &[]);
    for (name, tag) in [
        ("rpm:license", IndexTag::RPMTAG_LICENSE),
        ("rpm:vendor", IndexTag::RPMTAG_VENDOR),
        ("rpm:group", IndexTag::RPMTAG_GROUP),
        ("rpm:buildhost", IndexTag::RPMTAG_BUILDHOST),
        ("rpm:sourcerpm", IndexTag::RPMTAG_SOURCERPM),
    ] {
        xml.text(name, &[], file.text(tag));
    }
    let (start, end) = file.header_range;
    xml.empty("rpm:header-range", &[("start", &start.to_string()), ("end", &end.to_string())]);

    let metadata = &file.metadata;
    let files = filelists::files(file)?;
    let files: Vec<_> = files.iter().filter(|(path, _)| is_primary(path)).collect();
    dependencies::write(xml, metadata, &files.iter().map(|(path, _)| path.as_str()).collect())?;
    for (path, kind) in files {
        filelists::write_file(xml, path, *kind);
    }
    xml.close();
    Ok(())
}

/// Files that packages commonly require by path. All others are only in the list of files.
fn is_primary(path: &str) -> bool {
    path.starts_with("/etc/") || path == "/usr/lib/sendmail" || path.contains("bin/")
}
