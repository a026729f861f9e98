//! Source distributions (PEP 625): a compressed tar with one directory, whose PKG-INFO describes it.

use std::fs::File;
use std::io::{self, Read};

use flate2::bufread::MultiGzDecoder;
use tar::{Archive, Entry, EntryType, PaxExtensions};

use super::{Flaw, METADATA_BYTES_MAX, is_inside, unpacked_max};

/// Longest name that an entry may have outside its header, in bytes; it is held in memory.
const NAME_BYTES_MAX: u64 = 64 * 1024;

/// Twice what `xz -9` needs.
const XZ_MEMORY_KIB_MAX: u32 = 128 << 10;

/// Readers disagree about the end of such an entry.
const TWO_SIZES: Flaw = Flaw::Structure("it states two different sizes for a file");

/// A reader that returns an error, rather than the end of the file, at its limit.
struct Bounded<R> {
    source: R,
    left: u64,
}

/// What does not fit into a header, such as a long name, precedes it in separate entries.
#[derive(Default)]
struct Extensions {
    path: Option<String>,
    link: Option<String>,
    /// uv repeats the header's.
    size: Option<u64>,
}

/// Checks an archive and returns its PKG-INFO.
pub(super) fn metadata(file: &File, size: u64, name: &str) -> Result<Vec<u8>, Flaw> {
    let packed = io::BufReader::new(file);
    let source: Box<dyn Read> = match name.rsplit('.').next() {
        Some("bz2") => Box::new(bzip2::bufread::MultiBzDecoder::new(packed)),
        Some("xz") => Box::new(lzma_rust2::XzReader::new_mem_limit(packed, true, XZ_MEMORY_KIB_MAX)),
        Some("tar") => Box::new(packed),
        _ => Box::new(MultiGzDecoder::new(packed)),
    };
    let unpacked = Bounded { source, left: unpacked_max(size) };
    let mut archive = Archive::new(unpacked);
    let (mut extensions, mut top, mut metadata) = (Extensions::default(), None, None);
    for entry in archive.entries().map_err(flaw)?.raw(true) {
        let mut entry = entry.map_err(flaw)?;
        if extensions.take(&mut entry)? {
            continue;
        }
        let Extensions { path, link, size } = std::mem::take(&mut extensions);
        if size.is_some_and(|size| size != entry.size()) {
            return Err(TWO_SIZES);
        }
        let path = path.map_or_else(|| text(&entry.path_bytes()), Ok)?;
        let path = path.strip_prefix("./").unwrap_or(&path);
        if path.is_empty() {
            continue; // the directory that was packed
        }
        if !is_inside(path) {
            return Err(Flaw::Path(path.to_owned()));
        }
        let link = match link {
            Some(link) => Some(link),
            None => entry.link_name_bytes().map(|link| text(&link)).transpose()?,
        };
        check_kind(entry.header().entry_type(), path, link.as_deref())?;
        let (directory, rest) = path.split_once('/').unwrap_or((path, ""));
        if *top.get_or_insert_with(|| directory.to_owned()) != directory {
            return Err(Flaw::Structure("a source distribution has exactly one directory"));
        }
        if rest == "PKG-INFO" {
            metadata = Some(content(&mut entry, METADATA_BYTES_MAX)?);
        }
    }
    metadata.ok_or(Flaw::Structure("it has no PKG-INFO"))
}

/// Allows files, directories, and links that stay inside.
fn check_kind(kind: EntryType, path: &str, link: Option<&str>) -> Result<(), Flaw> {
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    let is_fine = kind.is_file()
        || kind.is_contiguous()
        || kind.is_dir()
        || kind.is_symlink() && leads_inside(directory, link.unwrap_or_default())
        || kind.is_hard_link() && leads_inside("", link.unwrap_or_default());
    if is_fine { Ok(()) } else { Err(Flaw::Path(path.to_owned())) }
}

/// Whether a link in `directory` never leaves the archive's own directory on the way to its target.
fn leads_inside(directory: &str, link: &str) -> bool {
    let depth = directory.split('/').filter(|part| !part.is_empty()).count();
    let mut steps = link.split('/').filter(|part| !matches!(*part, "" | "."));
    let end = steps.try_fold(depth, |depth, part| {
        let depth = if part == ".." { depth.checked_sub(1)? } else { depth + 1 };
        (depth > 0).then_some(depth)
    });
    !link.starts_with('/') && !link.contains(['\\', ':']) && end.is_some()
}

fn content(entry: &mut impl Read, bytes_max: u64) -> Result<Vec<u8>, Flaw> {
    let mut content = Vec::new();
    entry.take(bytes_max + 1).read_to_end(&mut content).map_err(flaw)?;
    if content.len() as u64 > bytes_max {
        return Err(Flaw::Bomb);
    }
    Ok(content)
}

fn text(bytes: &[u8]) -> Result<String, Flaw> {
    let unreadable = || Flaw::Path(String::from_utf8_lossy(bytes).into_owned());
    std::str::from_utf8(bytes).map(str::to_owned).map_err(|_| unreadable())
}

/// Reports a decompression bomb as such, wherever in the file it is detected.
fn flaw(error: io::Error) -> Flaw {
    if error.kind() == io::ErrorKind::FileTooLarge { Flaw::Bomb } else { error.into() }
}

// === impl Extensions ===

impl Extensions {
    /// Whether the entry only describes the next one. What it says is then remembered.
    fn take<R: Read>(&mut self, entry: &mut Entry<'_, R>) -> Result<bool, Flaw> {
        let kind = entry.header().entry_type();
        let is_extension = kind.is_gnu_longname()
            || kind.is_gnu_longlink()
            || kind.is_pax_local_extensions()
            || kind.is_pax_global_extensions();
        // Some readers would take the size for that of this entry.
        if is_extension && self.size.is_some() {
            return Err(TWO_SIZES);
        }
        if kind.is_gnu_longname() {
            self.path = Some(long_name(entry)?);
        } else if kind.is_gnu_longlink() {
            self.link = Some(long_name(entry)?);
        } else if kind.is_pax_local_extensions() {
            self.extend(&content(entry, NAME_BYTES_MAX)?)?;
        }
        Ok(is_extension)
    }

    fn extend(&mut self, extensions: &[u8]) -> Result<(), Flaw> {
        for extension in PaxExtensions::new(extensions) {
            let extension = extension?;
            match extension.key_bytes() {
                b"path" => self.path = Some(text(extension.value_bytes())?),
                b"linkpath" => self.link = Some(text(extension.value_bytes())?),
                b"size" => {
                    let size = text(extension.value_bytes())?.parse().map_err(|_| TWO_SIZES)?;
                    if *self.size.get_or_insert(size) != size {
                        return Err(TWO_SIZES);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

fn long_name(entry: &mut impl Read) -> Result<String, Flaw> {
    let mut name = content(entry, NAME_BYTES_MAX)?;
    name.retain(|byte| *byte != 0);
    text(&name)
}

// === impl Bounded ===

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.source.read(buffer)?;
        let left = self.left.checked_sub(read as u64);
        self.left = left.ok_or_else(|| io::Error::from(io::ErrorKind::FileTooLarge))?;
        Ok(read)
    }
}
