//! Wheels (PEP 427): a zip whose RECORD lists its content.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufReader, Read};

use gossamer_format::archive::{ZipReader, open_zip};
use zip::ZipArchive;
use zip::result::ZipError;

use super::{Flaw, METADATA_BYTES_MAX, is_inside, unpacked_max};
use crate::filename::FileName;
use crate::names::Project;

/// Limit on the bytes read to list the content of a file, which are held in memory: a few hundred thousand names.
pub(super) const DIRECTORY_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Longest RECORD, in bytes.
const RECORD_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// The reader of a RECORD keeps eight bytes for each field of a row. A row has three.
const RECORD_FIELDS_MAX: usize = 2_000_000;

/// Files that a RECORD does not list: itself and its signatures.
const UNRECORDED: [&str; 3] = ["RECORD", "RECORD.jws", "RECORD.p7s"];

type Archive<'a> = ZipArchive<ZipReader<BufReader<&'a File>>>;

/// Checks a wheel and returns its METADATA.
pub(super) fn metadata(file: &File, size: u64, name: &FileName) -> Result<Vec<u8>, Flaw> {
    let (mut archive, names) = open(file, size)?;
    let information = information(&names, name)?;
    let mut read = |name: &str, bytes_max| read(&mut archive, &format!("{information}/{name}"), bytes_max);
    check_record(&names, &information, &read("RECORD", RECORD_BYTES_MAX)?)?;
    read("WHEEL", METADATA_BYTES_MAX)?;
    read("METADATA", METADATA_BYTES_MAX)
}

/// Checks a source distribution that is a zip, and returns its PKG-INFO.
pub(super) fn source_metadata(file: &File, size: u64) -> Result<Vec<u8>, Flaw> {
    let (mut archive, names) = open(file, size)?;
    let directories: BTreeSet<_> =
        names.iter().map(|name| name.split('/').next().unwrap_or_default()).collect();
    match directories.first().filter(|_| directories.len() == 1) {
        Some(directory) => read(&mut archive, &format!("{directory}/PKG-INFO"), METADATA_BYTES_MAX),
        None => Err(Flaw::Structure("a source distribution has exactly one directory")),
    }
}

fn open(file: &File, size: u64) -> Result<(Archive<'_>, BTreeSet<String>), Flaw> {
    let mut archive = open_zip(BufReader::new(file), DIRECTORY_BYTES_MAX)?;
    let names = names(&mut archive, unpacked_max(size))?;
    archive.validate_header_consistency()?;
    Ok((archive, names))
}

/// The names of all files. Checks that none leads out of the archive and that their total size is within the limit.
fn names(archive: &mut Archive<'_>, unpacked_max: u64) -> Result<BTreeSet<String>, Flaw> {
    let mut names = BTreeSet::new();
    let mut unpacked: u64 = 0;
    for index in 0..archive.len() {
        let entry = archive.by_index_raw(index)?;
        let name = entry.name()?.into_owned();
        if entry.is_symlink() || !is_inside(&name) {
            return Err(Flaw::Path(name));
        }
        unpacked = unpacked.saturating_add(entry.size());
        if unpacked > unpacked_max {
            return Err(Flaw::Bomb);
        }
        if !entry.is_dir() {
            names.insert(name);
        }
    }
    Ok(names)
}

/// The only .dist-info directory.
fn information(names: &BTreeSet<String>, file: &FileName) -> Result<String, Flaw> {
    let directories: BTreeSet<&str> = names
        .iter()
        .filter_map(|name| name.split_once('/'))
        .map(|(directory, _)| directory)
        .filter(|directory| directory.ends_with(".dist-info"))
        .collect();
    let mut directories = directories.into_iter();
    let (Some(directory), None) = (directories.next(), directories.next()) else {
        return Err(Flaw::Structure("a wheel has exactly one .dist-info directory"));
    };
    let stem = directory.strip_suffix(".dist-info").and_then(|stem| stem.rsplit_once('-'));
    let is_same = stem.is_some_and(|(name, version)| {
        name.parse::<Project>().is_ok_and(|project| project == file.project)
            && version.parse::<pep440_rs::Version>().is_ok_and(|version| version == file.version)
    });
    if !is_same {
        return Err(Flaw::Structure("its .dist-info directory belongs to another project or version"));
    }
    Ok(directory.to_owned())
}

/// Tools that install by the RECORD and tools that unpack the archive must get the same files.
fn check_record(names: &BTreeSet<String>, information: &str, record: &[u8]) -> Result<(), Flaw> {
    let is_recorded = |name: &str| {
        !UNRECORDED.iter().any(|file| name.strip_prefix(information) == Some(&format!("/{file}")))
    };
    if record.iter().filter(|byte| **byte == b',').count() > RECORD_FIELDS_MAX {
        return Err(Flaw::Structure("its RECORD has more than two million fields"));
    }
    let mut rows = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(record);
    let mut listed = BTreeSet::new();
    for row in rows.records() {
        let row = row.map_err(|error| Flaw::Unreadable(format!("RECORD: {error}")))?;
        // Old tools wrote `/a`, `./a` and `a\b`, and listed directories.
        let name = row.get(0).unwrap_or_default().replace('\\', "/");
        let name = name.trim_start_matches("./").trim_start_matches('/');
        if is_recorded(name) && !name.is_empty() && !name.ends_with('/') {
            listed.insert(names.get(name).ok_or_else(|| Flaw::Record(format!("{name:.1000}")))?);
        }
    }
    match names.iter().find(|name| is_recorded(name) && !listed.contains(name)) {
        None => Ok(()),
        Some(name) => Err(Flaw::Record(name.clone())),
    }
}

fn read(archive: &mut Archive<'_>, name: &str, bytes_max: u64) -> Result<Vec<u8>, Flaw> {
    let missing = || Flaw::Unreadable(format!("it has no {name}"));
    let entry = archive.by_name(name);
    let entry = entry
        .map_err(|error| if matches!(error, ZipError::FileNotFound) { missing() } else { error.into() })?;
    let mut content = Vec::new();
    entry.take(bytes_max + 1).read_to_end(&mut content)?;
    if content.len() as u64 > bytes_max {
        return Err(Flaw::Bomb);
    }
    Ok(content)
}

// === impl Flaw ===

impl From<ZipError> for Flaw {
    fn from(error: ZipError) -> Self {
        Self::Unreadable(error.to_string())
    }
}
