//! Reads metadata in every compression that dnf reads.

use std::io::{self, BufRead, BufReader, Read};

use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use lzma_rust2::{LzmaReader, XzReader};

/// Twice what `xz -9` needs.
const XZ_MEMORY_KIB_MAX: u32 = 128 << 10;

/// zchunk's dictionaries have about 100 KB.
const DICTIONARY_BYTES_MAX: u64 = 16 << 20;

/// The content, and the ending of names for its compression, which the first bytes tell. Anything else is not compressed.
pub(crate) fn open<'a>(mut content: impl Read + 'a) -> io::Result<(Box<dyn Read + 'a>, &'static str)> {
    let mut magic = Vec::new();
    content.by_ref().take(6).read_to_end(&mut magic)?;
    let content = BufReader::with_capacity(64 << 10, io::Cursor::new(magic.clone()).chain(content));
    Ok(match magic.as_slice() {
        [0x1f, 0x8b, ..] => (Box::new(MultiGzDecoder::new(content)), ".gz"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => (Box::new(zstd::Decoder::with_buffer(content)?), ".zst"),
        b"\xfd7zXZ\0" => (Box::new(XzReader::new_mem_limit(content, true, XZ_MEMORY_KIB_MAX)), ".xz"),
        [0x5d, 0, 0, ..] => (Box::new(LzmaReader::new_mem_limit(content, XZ_MEMORY_KIB_MAX, None)?), ".lzma"),
        [b'B', b'Z', b'h', ..] => (Box::new(MultiBzDecoder::new(content)), ".bz2"),
        [0, b'Z', b'C', b'K', b'1', ..] => (zchunk(content)?, ".zck"),
        _ => (Box::new(content), ""),
    })
}

/// After its header, a zchunk file is a dictionary and then frames of zstd that use it.
fn zchunk<'a>(mut content: impl BufRead + 'a) -> io::Result<Box<dyn Read + 'a>> {
    skip(&mut content, 5)?;
    let checksum_bytes = checksum_length(number(&mut content)?)?;
    let header_bytes = number(&mut content)?;
    skip(&mut content, checksum_bytes)?;
    let mut header = content.by_ref().take(header_bytes);
    skip(&mut header, checksum_bytes)?;
    let (flags, compression) = (number(&mut header)?, number(&mut header)?);
    if flags != 0 || compression != 2 {
        return Err(io::Error::other("it uses a feature of zchunk that createrepo_c does not"));
    }
    let (_index_bytes, chunk_checksum, _chunks) =
        (number(&mut header)?, number(&mut header)?, number(&mut header)?);
    skip(&mut header, checksum_length(chunk_checksum)?)?;
    let dictionary_bytes = number(&mut header)?;
    io::copy(&mut header, &mut io::sink())?;
    let mut dictionary = Vec::new();
    if dictionary_bytes > 0 {
        let packed = zstd::Decoder::with_buffer(content.by_ref().take(dictionary_bytes))?;
        packed.take(DICTIONARY_BYTES_MAX).read_to_end(&mut dictionary)?;
    }
    Ok(Box::new(zstd::Decoder::with_dictionary(content, &dictionary)?))
}

/// Seven bits to a byte, the lowest first. The last byte has its highest bit set.
fn number(content: &mut impl Read) -> io::Result<u64> {
    let mut value = 0;
    for shift in (0..63).step_by(7) {
        let mut byte = 0;
        content.read_exact(std::slice::from_mut(&mut byte))?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 != 0 {
            return Ok(value);
        }
    }
    Err(io::Error::other("its zchunk header is damaged"))
}

/// SHA-1, SHA-256, SHA-512, and the first 128 bits of that.
fn checksum_length(kind: u64) -> io::Result<u64> {
    [20, 32, 64, 16]
        .get(kind as usize)
        .copied()
        .ok_or_else(|| io::Error::other("its zchunk header is damaged"))
}

fn skip(content: &mut impl Read, bytes: u64) -> io::Result<()> {
    io::copy(&mut content.take(bytes), &mut io::sink()).map(drop)
}
