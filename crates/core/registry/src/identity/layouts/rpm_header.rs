//! Finds the package and the source package in an RPM. Pure.
//!
//! An RPM begins with a lead, a signature header and the main header. A header has an introduction, an index, and the
//! data that the index points into. The crate `rpm` parses only whole headers, which can have 30 MB.

use std::borrow::Cow;
use std::ffi::CStr;

use crate::identity::Release;

const LEAD_BYTES: usize = 96;
const INTRODUCTION_BYTES: usize = 16;
const ENTRY_BYTES: usize = 16;
const HEADER_MAGIC: u32 = 0x8ead_e801;
const ALIGNMENT: u64 = 8;

const NAME: u32 = 1000;
const VERSION: u32 = 1001;
const RELEASE: u32 = 1002;
const EPOCH: u32 = 1003;
const SOURCE_RPM: u32 = 1044;

/// Each is a part of a file name, which has 255 bytes at most.
const TEXT_BYTES_MAX: usize = 255;

/// How much of the file [`main_start`] needs.
pub(crate) const BEGINNING_BYTES: u64 = (LEAD_BYTES + INTRODUCTION_BYTES) as u64;

/// How much of the main header [`Header::parse`] needs: the longest index that yum accepts, and the data of the lowest
/// tags, which come first.
pub(crate) const MAIN_BYTES: u64 = 80 << 10;

/// How much [`source`] needs.
pub(crate) const SOURCE_BYTES: u64 = TEXT_BYTES_MAX as u64 + 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    /// Its version is `VERSION-RELEASE`, after `EPOCH:` unless that is zero.
    pub(crate) package: Release,
    /// Where the main header names the source RPM. That follows the lists of files, so it can be beyond [`MAIN_BYTES`].
    pub(crate) source_start: Option<u64>,
}

/// Where the main header begins. None if this is no RPM.
pub(crate) fn main_start(beginning: &[u8]) -> Option<u64> {
    let [HEADER_MAGIC, _, entries, data_bytes] = words(beginning.get(LEAD_BYTES..)?)? else { return None };
    let end = BEGINNING_BYTES + u64::from(entries) * ENTRY_BYTES as u64 + u64::from(data_bytes);
    Some(end.next_multiple_of(ALIGNMENT))
}

impl Header {
    pub(crate) fn parse(main: &[u8]) -> Option<Self> {
        let [HEADER_MAGIC, _, entries, _] = words(main)? else { return None };
        let index_bytes = (entries as usize).checked_mul(ENTRY_BYTES)?;
        let (index, data) = main.get(INTRODUCTION_BYTES..)?.split_at_checked(index_bytes)?;
        let offset = |wanted: u32| {
            let mut entries = index.as_chunks::<ENTRY_BYTES>().0.iter().filter_map(|entry| words(entry));
            entries.find(|[tag, ..]| *tag == wanted).map(|[_, _, offset, _]| offset)
        };
        let value = |tag: u32| Some(data.get(offset(tag)? as usize..).unwrap_or_default());
        let epoch = match value(EPOCH).map_or(Some(0), word)? {
            0 => String::new(),
            epoch => format!("{epoch}:"),
        };
        let version = format!("{epoch}{}-{}", text(value(VERSION)?)?, text(value(RELEASE)?)?);
        let data_start = (INTRODUCTION_BYTES + index_bytes) as u64;
        Some(Self {
            package: Release::new(&text(value(NAME)?)?, &version),
            source_start: offset(SOURCE_RPM).map(|offset| data_start + u64::from(offset)),
        })
    }
}

/// Reads `NAME-VERSION-RELEASE.src.rpm`.
pub(crate) fn source(bytes: &[u8]) -> Option<Release> {
    let file = text(bytes)?;
    let (stem, _) = file.strip_suffix(".rpm")?.rsplit_once('.')?;
    let (rest, release) = stem.rsplit_once('-')?;
    let (name, version) = rest.rsplit_once('-')?;
    Some(Release::new(name, &format!("{version}-{release}")))
}

fn text(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let text = CStr::from_bytes_until_nul(bytes).ok()?;
    (text.count_bytes() <= TEXT_BYTES_MAX).then(|| text.to_string_lossy())
}

fn word(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().copied().map(u32::from_be_bytes)
}

fn words(bytes: &[u8]) -> Option<[u32; 4]> {
    let mut words = bytes.as_chunks().0.iter().copied().map(u32::from_be_bytes);
    Some([words.next()?, words.next()?, words.next()?, words.next()?])
}

#[cfg(test)]
mod tests {
    use rand::prelude::*;

    use super::*;

    fn rpm(epoch: u32) -> Vec<u8> {
        let mut builder = rpm::PackageBuilder::new("xz-libs", "5.6.0", "MIT", "noarch", "A library");
        builder.release("1.el9");
        builder.epoch(epoch);
        let mut file = Vec::new();
        builder.build().unwrap().write(&mut file).unwrap();
        file
    }

    fn read(file: &[u8]) -> Option<Release> {
        Header::parse(file.get(main_start(file)? as usize..)?).map(|header| header.package)
    }

    #[test]
    fn a_version_is_written_as_dnf_shows_it() {
        for (epoch, version) in [(0, "5.6.0-1.el9"), (2, "2:5.6.0-1.el9")] {
            let expected = Release::new("xz-libs", version);
            assert_eq!(read(&rpm(epoch)), Some(expected));
        }
    }

    #[test]
    fn a_cut_file_never_gives_a_part_of_a_name() {
        let file = rpm(1);
        for length in 0..file.len() {
            let header = read(file.get(..length).unwrap());
            assert!(header.is_none() || header == read(&file), "{length}: {header:?}");
        }
    }

    #[test]
    fn a_damaged_file_gives_a_bounded_name_or_none() {
        let whole = rpm(1);
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..2000 {
            let mut file = whole.clone();
            for _ in 0..50 {
                *file.choose_mut(&mut random).unwrap() = random.random();
            }
            assert!(read(&file).is_none_or(|header| header.name.chars().count() <= TEXT_BYTES_MAX));
        }
    }
}
