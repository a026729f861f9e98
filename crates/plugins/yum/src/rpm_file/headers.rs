//! Finds the end of an RPM's headers and checks that they are safe to parse, before anything is allocated for them.
//!
//! An RPM begins with a lead, a signature header and the main header. A header has an introduction, an index with 16
//! bytes per entry, and the data that the index points into.

use super::NotAnRpm;

/// The longest headers that are read, in bytes. Those of packages with hundreds of thousands of files have about 30 MB.
pub(super) const BYTES_MAX: usize = 64 * 1024 * 1024;

/// Entries per header. RPM knows about 400 tags, and packages have about a hundred.
const ENTRIES_MAX: usize = 4096;

/// The texts of one entry, and of a whole header. The parser takes up to 64 bytes for each, even if it is empty. A file
/// has one in each of about seven entries.
const ENTRY_TEXTS_MAX: usize = 1_000_000;
const TEXTS_MAX: usize = 5_000_000;

/// A string, strings, and translated strings.
pub(super) const TEXT_KINDS: [u32; 3] = [STRING_KIND, 8, 9];
const STRING_KIND: u32 = 6;

pub(super) const LEAD_BYTES: usize = 96;
const LEAD_MAGIC: [u8; 4] = [0xed, 0xab, 0xee, 0xdb];
const HEADER_MAGIC: [u8; 4] = [0x8e, 0xad, 0xe8, 0x01];
pub(super) const INTRODUCTION_BYTES: usize = 16;
pub(super) const ENTRY_BYTES: usize = 16;

/// The main header begins at a multiple of this.
const ALIGNMENT: usize = 8;

/// Where the payload begins; none while the headers are incomplete. Errors are reported as soon as they are detected.
pub(super) fn end(beginning: &[u8]) -> Result<Option<usize>, NotAnRpm> {
    let magic = beginning.iter().zip(LEAD_MAGIC);
    if magic.clone().any(|(byte, expected)| *byte != expected) {
        return Err(NotAnRpm::Magic);
    }
    main_start(beginning)?.map_or(Ok(None), |start| header_end(beginning, start))
}

/// Where the payload begins by the introduction of the main header; none until that has arrived.
pub(super) fn stated_end(beginning: &[u8]) -> Option<usize> {
    let start = main_start(beginning).ok()??;
    let [_, _, entries, data_bytes] = words(beginning.get(start..)?)?;
    Some(start + INTRODUCTION_BYTES + entries as usize * ENTRY_BYTES + data_bytes as usize)
}

/// Where the main header begins; none while the signature header is incomplete.
pub(super) fn main_start(beginning: &[u8]) -> Result<Option<usize>, NotAnRpm> {
    Ok(header_end(beginning, LEAD_BYTES)?.map(|end| end.next_multiple_of(ALIGNMENT)))
}

/// The end of the header that begins at `start`, if it is complete and its index is consistent with its data.
fn header_end(beginning: &[u8], start: usize) -> Result<Option<usize>, NotAnRpm> {
    let Some(introduction) = beginning.get(start..start + INTRODUCTION_BYTES) else { return Ok(None) };
    let [magic, _, entries, data_bytes] = words(introduction).ok_or(NotAnRpm::Malformed)?;
    if magic != u32::from_be_bytes(HEADER_MAGIC) {
        return Err(NotAnRpm::Malformed);
    }
    let (entries, data_bytes) = (entries as usize, data_bytes as usize);
    if entries > ENTRIES_MAX {
        return Err(NotAnRpm::Malformed);
    }
    let index_start = start + INTRODUCTION_BYTES;
    let data_start = index_start + entries * ENTRY_BYTES;
    let end = data_start.saturating_add(data_bytes);
    if end > BYTES_MAX {
        return Err(NotAnRpm::TooLarge);
    }
    if beginning.len() < end {
        return Ok(None);
    }
    let index = beginning.get(index_start..data_start).unwrap_or_default();
    check_index(index, data_bytes)?;
    Ok(Some(end))
}

/// Checks that the texts of the complete header at `start` are not too many, and together no longer than its data. Entries
/// that overlap would multiply what is made of them.
pub(super) fn check_texts(headers: &[u8], start: usize) -> Result<(), NotAnRpm> {
    let header = headers.get(start..).unwrap_or_default();
    let [_, _, entries, data_bytes] = words(header).ok_or(NotAnRpm::Malformed)?;
    let rest = header.get(INTRODUCTION_BYTES..).unwrap_or_default();
    let (index, data) = rest.split_at_checked(entries as usize * ENTRY_BYTES).ok_or(NotAnRpm::Malformed)?;
    let mut bytes_left = data_bytes as usize;
    let mut all_texts = 0;
    for [_, kind, offset, count] in index.as_chunks::<ENTRY_BYTES>().0.iter().filter_map(|entry| words(entry))
    {
        if !TEXT_KINDS.contains(&kind) {
            continue;
        }
        // The parser reads a string even if its count is zero.
        let count = (count as usize).max((kind == STRING_KIND).into());
        all_texts += count;
        if count > ENTRY_TEXTS_MAX || all_texts > TEXTS_MAX {
            return Err(NotAnRpm::Excessive("more than a million files or other items"));
        }
        let texts = data.get(offset as usize..).unwrap_or_default().split_inclusive(|byte| *byte == 0);
        let bytes = texts.take(count).map(<[u8]>::len).sum();
        bytes_left = bytes_left.checked_sub(bytes).ok_or(NotAnRpm::Malformed)?;
    }
    Ok(())
}

/// Checks that every entry lies within the data, and that all of them together are not larger than the data.
fn check_index(index: &[u8], data_bytes: usize) -> Result<(), NotAnRpm> {
    let mut taken = 0_usize;
    for entry in index.as_chunks::<ENTRY_BYTES>().0 {
        let [_tag, kind, offset, count] = words(entry).ok_or(NotAnRpm::Malformed)?;
        let bytes = (count as usize).saturating_mul(item_bytes_min(kind)?);
        if (offset as usize).saturating_add(bytes) > data_bytes {
            return Err(NotAnRpm::Malformed);
        }
        taken = taken.saturating_add(bytes);
    }
    if taken > data_bytes { Err(NotAnRpm::Malformed) } else { Ok(()) }
}

/// The minimum size of one item of a type. A text takes at least its terminating byte.
fn item_bytes_min(kind: u32) -> Result<usize, NotAnRpm> {
    match kind {
        0 => Ok(0),                     // null
        1 | 2 | 6 | 7 | 8 | 9 => Ok(1), // char, int8, string, bytes, strings, translated strings
        3 => Ok(2),
        4 => Ok(4),
        5 => Ok(8),
        _ => Err(NotAnRpm::Malformed),
    }
}

pub(super) fn words(bytes: &[u8]) -> Option<[u32; 4]> {
    let mut words = bytes.as_chunks().0.iter().copied().map(u32::from_be_bytes);
    Some([words.next()?, words.next()?, words.next()?, words.next()?])
}
