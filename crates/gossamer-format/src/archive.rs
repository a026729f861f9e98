//! Reads archives to their end, and refuses those that are cut off, inflate without end or lead out of their directory.

mod directory;

use std::io::{self, BufReader, Read, Seek, SeekFrom};

use crate::{Error, Result};
#[doc(hidden)]
pub use directory::{ZipReader, open_zip};

/// An archive may unpack to this, plus [`RATIO_MAX`] times its size. Source code reaches a ratio of about 30.
const UNPACKED_BYTES_MIN: u64 = 128 << 20;
const RATIO_MAX: u64 = 100;
const MEMBERS_MAX: usize = 1_000_000;
/// For the names and attributes of one member of a tar archive, which the reader holds in memory.
const HEADER_BYTES_MAX: u64 = 1 << 20;
/// The list of entries of a zip archive. A jar that bundles a whole SDK has some hundred thousand, of about 150 bytes.
const DIRECTORY_BYTES_MAX: u64 = 96 << 20;
const METADATA_BYTES_MAX: u64 = 16 << 20;
/// Twice what `xz -9` needs.
const XZ_MEMORY_KIB_MAX: u32 = 136 << 10;

/// An entry of an archive. Directories are left out.
#[non_exhaustive]
pub struct Member<'a> {
    /// Without `./` in front.
    pub path: &'a str,
    /// False for a link or a device.
    pub is_file: bool,
    pub size: u64,
    pub content: &'a mut dyn Read,
}

/// Fails where [`Read::take`] would end in silence.
struct Bounded<'a, R> {
    inner: R,
    left: &'a std::cell::Cell<u64>,
}

/// Why an archive was not read to its end.
enum Stop {
    Unreadable(Error),
    /// The archive may be intact, but a limit or the visitor refuses it.
    Refused(Error),
}

impl Stop {
    fn into_error(self) -> Error {
        let (Self::Unreadable(error) | Self::Refused(error)) = self;
        error
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        let is_limit = error.kind() == io::ErrorKind::FileTooLarge;
        if is_limit { Self::Refused(error.into()) } else { Self::Unreadable(error.into()) }
    }
}

impl Member<'_> {
    /// The content of a file of metadata, which has at most 16 MiB.
    pub fn bytes(&mut self) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        if self.content.take(METADATA_BYTES_MAX + 1).read_to_end(&mut content)? as u64 > METADATA_BYTES_MAX {
            return Err(Error::invalid(format!("{} has more than 16 MiB", self.path)));
        }
        Ok(content)
    }

    /// The same without the member's own compression, as for `metadata.gz`.
    pub fn decompressed(&mut self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        decompress(self.content, self.size, &mut |content| {
            bytes = Member { path: self.path, is_file: self.is_file, size: self.size, content }.bytes()?;
            Ok(())
        })?;
        Ok(bytes)
    }
}

/// Passes `size` bytes to `read`, without their gzip, xz, zstd or bzip2 if they have one.
pub fn decompress(
    packed: &mut dyn Read,
    size: u64,
    read: &mut dyn FnMut(&mut dyn Read) -> Result<()>,
) -> Result<()> {
    unpack(packed, size, &mut |content| read(content).map_err(Stop::Refused)).map_err(Stop::into_error)
}

fn unpack(
    packed: &mut dyn Read,
    size: u64,
    read: &mut dyn FnMut(&mut dyn Read) -> Result<(), Stop>,
) -> Result<(), Stop> {
    let mut packed = packed.take(size);
    let mut magic = Vec::new();
    packed.by_ref().take(6).read_to_end(&mut magic)?;
    let whole = BufReader::new(magic.as_slice().chain(&mut packed));
    let inner: Box<dyn Read> = match magic.as_slice() {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(whole)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(whole)?),
        b"\xfd7zXZ\0" => Box::new(lzma_rust2::XzReader::new_mem_limit(whole, true, XZ_MEMORY_KIB_MAX)),
        [b'B', b'Z', b'h', ..] => Box::new(bzip2::bufread::MultiBzDecoder::new(whole)),
        _ => Box::new(whole),
    };
    let left = unpacked_max(size).into();
    let mut unpacked = Bounded { inner, left: &left };
    read(&mut unpacked)?;
    io::copy(&mut unpacked, &mut io::sink())?; // the checksum is at the end
    drop(unpacked);
    if packed.limit() > 0 { Err(Stop::Unreadable(cut_off())) } else { Ok(()) }
}

/// Visits the members of a tar archive of `size` bytes, which may be compressed.
pub fn tar(packed: &mut dyn Read, size: u64, visit: &mut dyn FnMut(Member<'_>) -> Result<()>) -> Result<()> {
    walk_tar(packed, size, visit).map_err(Stop::into_error)
}

fn walk_tar(
    packed: &mut dyn Read,
    size: u64,
    visit: &mut dyn FnMut(Member<'_>) -> Result<()>,
) -> Result<(), Stop> {
    unpack(packed, size, &mut |inner| {
        let left = HEADER_BYTES_MAX.into();
        let mut archive = tar::Archive::new(Bounded { inner, left: &left });
        for (count, entry) in archive.entries()?.enumerate() {
            let mut entry = entry?;
            let (kind, size) = (entry.header().entry_type(), entry.size());
            // Its holes are not read, so no bound would count them.
            if kind.is_gnu_sparse() {
                return Err(Stop::Refused(Error::invalid("the archive has a sparse file")));
            }
            left.set(u64::MAX);
            let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            let path = checked(&path, count).map_err(Stop::Refused)?;
            if !kind.is_dir() && !kind.is_pax_global_extensions() {
                visit(Member { path, is_file: kind.is_file(), size, content: &mut entry })
                    .map_err(Stop::Refused)?;
            }
            io::copy(&mut entry, &mut io::sink())?;
            left.set(HEADER_BYTES_MAX);
        }
        // The reader also stops without the block of zeros that ends an archive.
        if HEADER_BYTES_MAX - left.get() < 512 { Err(Stop::Unreadable(cut_off())) } else { Ok(()) }
    })
}

/// Visits the members of a zip archive.
pub fn zip(packed: &mut std::fs::File, visit: &mut dyn FnMut(Member<'_>) -> Result<()>) -> Result<()> {
    zip_in(packed, visit)
}

/// The same for one that is a part of a form or of another archive.
pub fn zip_in(mut packed: impl Read + Seek, visit: &mut dyn FnMut(Member<'_>) -> Result<()>) -> Result<()> {
    let left = unpacked_max(packed.seek(SeekFrom::End(0))?).into();
    let mut archive = open_zip(BufReader::new(packed), DIRECTORY_BYTES_MAX).map_err(damaged)?;
    for count in 0..archive.len() {
        let entry = archive.by_index(count).map_err(damaged)?;
        let path = String::from_utf8_lossy(entry.name_raw()).into_owned();
        let path = checked(&path, count)?;
        let (is_directory, is_file, size) = (entry.is_dir(), !entry.is_symlink(), entry.size());
        let mut content = Bounded { inner: entry, left: &left };
        if !is_directory {
            visit(Member { path, is_file, size, content: &mut content })?;
        }
        io::copy(&mut content, &mut io::sink())?;
    }
    Ok(())
}

/// Refuses only a damaged zip archive, for a format whose clients need not unpack it. Entries that are encrypted, have
/// an unknown compression or lie beyond the limit are not read. Returns the content of the one that is `wanted`.
#[doc(hidden)]
pub fn check_zip(packed: &mut std::fs::File, wanted: &str) -> Result<Option<Vec<u8>>> {
    let mut left = unpacked_max(packed.seek(SeekFrom::End(0))?);
    let mut archive = open_zip(BufReader::new(packed), DIRECTORY_BYTES_MAX).map_err(damaged)?;
    let mut found = None;
    for position in 0..archive.len() {
        let compression = archive.by_index_raw(position).map_err(damaged)?.compression();
        if !zip::SUPPORTED_COMPRESSION_METHODS.contains(&compression) {
            continue;
        }
        // The entry was found, so only its encryption can fail this.
        let Ok(mut entry) = archive.by_index(position) else { continue };
        if found.is_none() && entry.name_raw() == wanted.as_bytes() {
            entry.by_ref().take(METADATA_BYTES_MAX).read_to_end(found.insert(Vec::new()))?;
        }
        left -= io::copy(&mut entry.take(left), &mut io::sink())?;
    }
    Ok(found)
}

/// The same for a tar archive, which is read up to the first thing that [`tar`] would refuse.
#[doc(hidden)]
pub fn check_tar(packed: &mut dyn Read, size: u64) -> Result<()> {
    match walk_tar(packed, size, &mut |_| Ok(())) {
        Ok(()) | Err(Stop::Refused(_)) => Ok(()),
        Err(Stop::Unreadable(error)) => Err(error),
    }
}

/// The names of all entries of a zip archive, as they are written. It refuses one that occurs twice.
pub fn zip_names(packed: &mut std::fs::File) -> Result<Vec<String>> {
    let archive = open_zip(BufReader::new(packed), DIRECTORY_BYTES_MAX).map_err(damaged)?;
    if archive.has_duplicate_names() {
        return Err(Error::invalid("the zip archive has a name twice"));
    }
    Ok(archive.file_names_raw().map(|name| String::from_utf8_lossy(name).into_owned()).collect())
}

fn damaged(error: zip::result::ZipError) -> Error {
    if let zip::result::ZipError::Io(cause) = &error
        && cause.kind() == io::ErrorKind::FileTooLarge
    {
        return Error::invalid(format!("the zip archive is refused: {cause}"));
    }
    Error::invalid(format!("the zip archive is cut off or damaged: {error}"))
}

/// Visits the name, size and content of each member of an ar archive, such as a Debian package.
pub fn ar(
    packed: &mut dyn Read,
    mut visit: impl FnMut(&str, u64, &mut dyn Read) -> Result<()>,
) -> Result<()> {
    let mut header = Vec::new();
    packed.take(8).read_to_end(&mut header)?;
    if header != b"!<arch>\n" {
        return Err(Error::invalid("the content is no ar archive, as a .deb is"));
    }
    for _ in 0..=MEMBERS_MAX {
        header.clear();
        if packed.take(60).read_to_end(&mut header)? == 0 {
            return Ok(());
        }
        let fields =
            str::from_utf8(&header).ok().and_then(|text| text.strip_suffix("`\n")).unwrap_or_default();
        let size = fields.get(48..58).and_then(|size| size.trim().parse::<u64>().ok());
        let (name, size) = fields.get(..16).zip(size).ok_or_else(cut_off)?;
        let mut padded = packed.take(size + size % 2);
        visit(name.trim_end_matches([' ', '/']), size, &mut padded.by_ref().take(size))?;
        if padded.limit() != io::copy(&mut padded, &mut io::sink())? {
            return Err(cut_off());
        }
    }
    Err(Error::invalid(format!("the archive has more than {MEMBERS_MAX} entries")))
}

fn checked(path: &str, count: usize) -> Result<&str> {
    if count >= MEMBERS_MAX {
        return Err(Error::invalid(format!("the archive has more than {MEMBERS_MAX} entries")));
    }
    if path.starts_with('/') || path.split(['/', '\\']).any(|segment| segment == "..") {
        return Err(Error::invalid(format!("{path:?} leads out of the archive")));
    }
    Ok(path.trim_start_matches("./"))
}

fn unpacked_max(size: u64) -> u64 {
    size.saturating_mul(RATIO_MAX).saturating_add(UNPACKED_BYTES_MIN)
}

fn cut_off() -> Error {
    Error::invalid("the archive is cut off")
}

impl<R: Read> Read for Bounded<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        let left = self.left.get().checked_sub(length as u64).ok_or_else(|| {
            let reason = "the archive inflates too much: it may unpack to 128 MiB plus 100 times its size";
            io::Error::new(io::ErrorKind::FileTooLarge, reason)
        })?;
        self.left.set(left);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    fn gzip(content: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(content).unwrap();
        encoder.finish().unwrap()
    }

    fn archive(name: &str) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_size(5);
        header.set_cksum();
        let mut builder = tar::Builder::new(Vec::new());
        builder.append(&header, b"hello".as_slice()).unwrap();
        builder.into_inner().unwrap()
    }

    fn paths(mut packed: &[u8]) -> Result<Vec<String>> {
        let (mut paths, size) = (Vec::new(), packed.len() as u64);
        tar(&mut packed, size, &mut |member| {
            paths.push(member.path.to_owned());
            Ok(())
        })?;
        Ok(paths)
    }

    #[test]
    fn no_beginning_of_an_archive_passes() {
        let plain = archive("./a/b");
        for packed in [gzip(&plain), zstd::encode_all(&*plain, 1).unwrap(), plain[..1536].to_vec()] {
            assert_eq!(paths(&packed).unwrap(), ["a/b"]);
            for length in 0..packed.len() {
                assert_eq!(paths(&packed[..length]).unwrap_err().status(), 400, "{length}");
            }
        }
    }

    #[test]
    fn an_archive_stays_within_its_bounds() {
        let endless = [gzip(&archive("a")), gzip(&vec![0; 1 << 20]).repeat(200)].concat();
        assert!(paths(&endless).unwrap_err().to_string().contains("inflates too much"));
        for name in ["/etc/passwd", "a/../../b"] {
            assert!(paths(&archive(name)).unwrap_err().to_string().contains("leads out"));
        }
    }
}
