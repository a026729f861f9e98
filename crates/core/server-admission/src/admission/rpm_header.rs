//! Finds the name and the version in an RPM. Pure.
//!
//! An RPM begins with a lead, a signature header and the main header. A header has an introduction, an index, and the
//! data that the index points into. The crate `rpm` parses only whole headers, which can have 30 MB.

use std::ffi::CStr;

const LEAD_BYTES: usize = 96;
const INTRODUCTION_BYTES: usize = 16;
const ENTRY_BYTES: usize = 16;
const HEADER_MAGIC: u32 = 0x8ead_e801;
const ALIGNMENT: u64 = 8;

const NAME: u32 = 1000;
const VERSION: u32 = 1001;
const RELEASE: u32 = 1002;
const EPOCH: u32 = 1003;

/// Each is a part of a file name, which has 255 bytes at most.
const TEXT_BYTES_MAX: usize = 255;

/// How much of the file [`main_start`] needs.
pub(super) const BEGINNING_BYTES: u64 = (LEAD_BYTES + INTRODUCTION_BYTES) as u64;

/// How much of the main header [`Header::parse`] needs: the longest index that yum accepts, and the data of the lowest
/// tags, which come first.
pub(super) const MAIN_BYTES: u64 = 80 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) name: String,
    /// `VERSION-RELEASE`, after `EPOCH:` unless that is zero.
    pub(super) version: String,
}

/// Where the main header begins. None if this is no RPM.
pub(super) fn main_start(beginning: &[u8]) -> Option<u64> {
    let [HEADER_MAGIC, _, entries, data_bytes] = words(beginning.get(LEAD_BYTES..)?)? else { return None };
    let end = BEGINNING_BYTES + u64::from(entries) * ENTRY_BYTES as u64 + u64::from(data_bytes);
    Some(end.next_multiple_of(ALIGNMENT))
}

impl Header {
    pub(super) fn parse(main: &[u8]) -> Option<Self> {
        let [HEADER_MAGIC, _, entries, _] = words(main)? else { return None };
        let index_bytes = (entries as usize).checked_mul(ENTRY_BYTES)?;
        let (index, data) = main.get(INTRODUCTION_BYTES..)?.split_at_checked(index_bytes)?;
        let value = |wanted: u32| {
            let mut entries = index.chunks_exact(ENTRY_BYTES).filter_map(words);
            let [_, _, offset, _] = entries.find(|[tag, ..]| *tag == wanted)?;
            Some(data.get(offset as usize..).unwrap_or_default())
        };
        let text = |tag: u32| {
            let text = CStr::from_bytes_until_nul(value(tag)?).ok()?;
            (text.count_bytes() <= TEXT_BYTES_MAX).then(|| text.to_string_lossy())
        };
        let epoch = match value(EPOCH).map_or(Some(0), word)? {
            0 => String::new(),
            epoch => format!("{epoch}:"),
        };
        let version = format!("{epoch}{}-{}", text(VERSION)?, text(RELEASE)?);
        Some(Self { name: text(NAME)?.into_owned(), version })
    }
}

fn word(bytes: &[u8]) -> Option<u32> {
    bytes.first_chunk().copied().map(u32::from_be_bytes)
}

fn words(bytes: &[u8]) -> Option<[u32; 4]> {
    let mut words = bytes.chunks_exact(4).filter_map(word);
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

    fn read(file: &[u8]) -> Option<Header> {
        Header::parse(file.get(main_start(file)? as usize..)?)
    }

    #[test]
    fn a_version_is_written_as_dnf_shows_it() {
        for (epoch, version) in [(0, "5.6.0-1.el9"), (2, "2:5.6.0-1.el9")] {
            let expected = Header { name: "xz-libs".to_owned(), version: version.to_owned() };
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
