//! Unpacks what strangers have packed. Nothing is written outside the given directory, or beyond the limits.
//!
//! Links are created last, so no file is ever written through one.

use std::cell::Cell;
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _, symlink};
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use flate2::read::MultiGzDecoder;
use zip::ZipArchive;

/// The bounds of one archive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// In total, unpacked.
    pub(crate) bytes: u64,
    pub(crate) entries: usize,
}

/// Long names and extended attributes, which are kept in memory. They have some hundred bytes.
const HEADER_BYTES_MAX: u64 = 1 << 20;

/// Linux has no longer paths.
const LINK_BYTES_MAX: u64 = 4096;

/// Removing a directory takes one open file for each level, and processes may often have only 1024. Packages within
/// packages reach some 40 levels.
const LEVELS_MAX: usize = 128;

/// Why an archive is not unpacked. Nothing of it is installed.
#[derive(Debug, thiserror::Error)]
pub enum InvalidArchive {
    #[error("it is damaged, or cannot be written")]
    Io(#[from] io::Error),
    #[error("its format is {0}; use tar.gz or zip")]
    Format(&'static str),
    #[error("{0:?} is not a path inside the archive")]
    Outside(PathBuf),
    #[error("the link {name:?} leads out of the archive, to {target:?}")]
    Link { name: PathBuf, target: PathBuf },
    #[error("{0:?} is neither a file nor a directory nor a symbolic link")]
    Kind(PathBuf),
    #[error("it has directories on more than {LEVELS_MAX} levels")]
    TooDeep,
    #[error("it has {0:?} twice")]
    Twice(PathBuf),
    #[error("it has more than {0} entries")]
    TooMany(usize),
    #[error("its files have more than {0} bytes")]
    TooLarge(u64),
    #[error("it is empty")]
    Empty,
}

struct Tree<'a> {
    root: &'a Path,
    limits: Limits,
    bytes: u64,
    entries: usize,
    links: Vec<(PathBuf, PathBuf)>,
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            bytes: 16 << 30,  // a Python plugin with a model
            entries: 200_000, // a Python environment has some 30 000
        }
    }
}

/// Like [`unpack`] with the usual limits, for a file that must be an archive.
pub fn unpack_archive(archive: &Path, root: &Path) -> Result<PathBuf, InvalidArchive> {
    unpack(archive, "plugin.tar.gz", root, Limits::default())
}

/// Unpacks a tar.gz, tar or zip into the empty directory `root`. Any other file is copied there under its `name`.
///
/// Returns the directory that has the files: a level below `root` if everything in the archive is in one directory.
pub(crate) fn unpack(
    artifact: &Path,
    name: &str,
    root: &Path,
    limits: Limits,
) -> Result<PathBuf, InvalidArchive> {
    let mut file = File::open(artifact)?;
    let mut head = Vec::new();
    file.by_ref().take(512).read_to_end(&mut head)?;
    let file = || File::open(artifact).map(BufReader::new);
    let mut tree = Tree { root, limits, bytes: 0, entries: 0, links: Vec::new() };
    if head.starts_with(b"\x1f\x8b") {
        tree.tar(MultiGzDecoder::new(file()?))?;
    } else if head.starts_with(b"PK\x03\x04") || head.starts_with(b"PK\x05\x06") {
        tree.zip(file()?)?;
    } else if head.get(257..262) == Some(b"ustar") {
        tree.tar(file()?)?;
    } else if let Some((_, format)) = FOREIGN.iter().find(|(magic, _)| head.starts_with(magic)) {
        return Err(InvalidArchive::Format(format));
    } else if let Some(format) = unexpected(name, &head) {
        return Err(InvalidArchive::Format(format));
    } else {
        let name = Path::new(name);
        if name.components().count() != 1 {
            return Err(InvalidArchive::Outside(name.to_owned()));
        }
        tree.file(name, false, &mut file()?)?;
        return Ok(root.to_owned());
    }
    tree.finish()
}

/// What a file that is no archive is, if its name promises something else. Servers answer 200 with a page to sign in.
fn unexpected(name: &str, head: &[u8]) -> Option<&'static str> {
    let (name, text) = (name.to_ascii_lowercase(), gossamer_disk::text::lossy(head).to_ascii_lowercase());
    let text = text.trim_start();
    if ["<!doctype html", "<html", "<head", "<body"].iter().any(|tag| text.starts_with(tag))
        && !name.ends_with(".html")
    {
        return Some("that of a web page, perhaps an error or a login");
    }
    [".tar", ".gz", ".tgz", ".zip", ".xz", ".bz2", ".zst"]
        .iter()
        .any(|ending| name.ends_with(ending))
        .then_some("not what its name says")
}

/// Archives that would otherwise be taken for programs.
const FOREIGN: [(&[u8], &str); 3] = [(b"\x28\xb5\x2f\xfd", "zstd"), (b"\xfd7zXZ", "xz"), (b"BZh", "bzip2")];

// === impl Tree ===

impl Tree<'_> {
    fn tar(&mut self, content: impl Read) -> Result<(), InvalidArchive> {
        let allowance = Rc::new(Cell::new(HEADER_BYTES_MAX));
        let metered = Metered { content, allowance: Rc::clone(&allowance) };
        let mut archive = tar::Archive::new(metered);
        for entry in archive.entries()? {
            let mut entry = entry?;
            let name = entry.path()?.into_owned();
            let kind = entry.header().entry_type();
            if kind.is_dir() {
                self.directory(&name)?;
            } else if kind.is_symlink() {
                let target = entry.link_name()?.unwrap_or_default().into_owned();
                self.link(&name, target)?;
            } else if kind.is_file() || kind.is_contiguous() || kind.is_gnu_sparse() {
                let is_executable = entry.header().mode()? & 0o111 != 0;
                // Only of files: the limits do not count what other entries have.
                allowance.set(entry.size().saturating_add(HEADER_BYTES_MAX));
                self.file(&name, is_executable, &mut entry)?;
            } else if !kind.is_pax_global_extensions() {
                return Err(InvalidArchive::Kind(name));
            }
            allowance.set(HEADER_BYTES_MAX);
        }
        Ok(())
    }

    fn zip(&mut self, file: BufReader<File>) -> Result<(), InvalidArchive> {
        let mut archive = ZipArchive::new(file).map_err(io::Error::from)?;
        if archive.len() > self.limits.entries {
            return Err(InvalidArchive::TooMany(self.limits.entries));
        }
        for number in 0..archive.len() {
            let mut entry = archive.by_index(number).map_err(io::Error::from)?;
            let name = PathBuf::from(&*entry.name().map_err(io::Error::from)?);
            if entry.is_dir() {
                self.directory(&name)?;
            } else if entry.is_symlink() {
                let mut target = String::new();
                entry.take(LINK_BYTES_MAX).read_to_string(&mut target)?;
                self.link(&name, target.into())?;
            } else {
                let is_executable = entry.unix_mode().is_some_and(|mode| mode & 0o111 != 0);
                self.file(&name, is_executable, &mut entry)?;
            }
        }
        Ok(())
    }

    /// Counts an entry and checks its name. The empty path is the archive itself.
    fn admit(&mut self, name: &Path) -> Result<PathBuf, InvalidArchive> {
        self.count(1)?;
        let mut inside = PathBuf::new();
        for part in name.components() {
            match part {
                Component::Normal(part) => inside.push(part),
                Component::CurDir => {}
                Component::Prefix(_) | Component::RootDir | Component::ParentDir => {
                    return Err(InvalidArchive::Outside(name.to_owned()));
                }
            }
        }
        if inside.components().count() > LEVELS_MAX {
            return Err(InvalidArchive::TooDeep);
        }
        Ok(inside)
    }

    fn count(&mut self, entries: usize) -> Result<(), InvalidArchive> {
        self.entries += entries;
        if self.entries > self.limits.entries {
            return Err(InvalidArchive::TooMany(self.limits.entries));
        }
        Ok(())
    }

    fn directory(&mut self, name: &Path) -> Result<(), InvalidArchive> {
        let name = self.admit(name)?;
        let path = self.root.join(name);
        self.parents(&path)?;
        Ok(fs::create_dir_all(path)?)
    }

    /// Creates the directories above `path`. They count as well, because an archive need not list them.
    fn parents(&mut self, path: &Path) -> Result<(), InvalidArchive> {
        let Some(parent) = path.parent() else { return Ok(()) };
        self.count(parent.ancestors().take_while(|directory| !directory.exists()).count())?;
        Ok(fs::create_dir_all(parent)?)
    }

    fn link(&mut self, name: &Path, target: PathBuf) -> Result<(), InvalidArchive> {
        let name = self.admit(name)?;
        self.links.push((name, target));
        Ok(())
    }

    fn file(
        &mut self,
        name: &Path,
        is_executable: bool,
        content: &mut dyn Read,
    ) -> Result<(), InvalidArchive> {
        let name = self.admit(name)?;
        let path = self.root.join(&name);
        if name.as_os_str().is_empty() {
            return Err(InvalidArchive::Outside(name));
        }
        self.parents(&path)?;
        let file = File::options().read(true).write(true).create_new(true).open(&path);
        let mut file = match file {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                return Err(InvalidArchive::Twice(name));
            }
            file => file?,
        };
        let left = self.limits.bytes.saturating_sub(self.bytes);
        let written = io::copy(&mut content.take(left.saturating_add(1)), &mut file)?;
        if written > left {
            return Err(InvalidArchive::TooLarge(self.limits.bytes));
        }
        self.bytes += written;
        // Archives from Windows, and single files, do not say what is a program.
        let mut head = [0; 4];
        let count = file.read_at(&mut head, 0)?;
        let is_program = head.get(..count).is_some_and(|head| head == b"\x7fELF" || head.starts_with(b"#!"));
        let mode = if is_executable || is_program { 0o755 } else { 0o644 };
        Ok(file.set_permissions(Permissions::from_mode(mode))?)
    }

    /// Creates the links.
    fn finish(mut self) -> Result<PathBuf, InvalidArchive> {
        let outer = self.outer()?;
        let root = outer.as_ref().map_or_else(|| self.root.to_owned(), |outer| self.root.join(outer));
        let mut links = Vec::new();
        for (name, target) in std::mem::take(&mut self.links) {
            let inside = outer.as_ref().and_then(|outer| name.strip_prefix(outer).ok()).unwrap_or(&name);
            if !stays_inside(inside, &target) {
                return Err(InvalidArchive::Link { name, target });
            }
            let place = root.join(inside);
            // All parents become directories before the first link exists, so none of them is a link.
            self.parents(&place)?;
            links.push((name, target, place));
        }
        for (name, target, place) in links {
            match symlink(target, place) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    return Err(InvalidArchive::Twice(name));
                }
                linked => linked?,
            }
        }
        Ok(root)
    }

    /// The directory that everything is in, if there is one.
    fn outer(&self) -> Result<Option<OsString>, InvalidArchive> {
        let top = fs::read_dir(self.root)?.take(2).collect::<Result<Vec<_>, _>>()?;
        if top.is_empty() && self.links.is_empty() {
            return Err(InvalidArchive::Empty);
        }
        let [only] = &top[..] else { return Ok(None) };
        let name = only.file_name();
        let has_links =
            self.links.iter().all(|(link, _)| link.starts_with(&name) && *link != Path::new(&name));
        Ok((only.file_type()?.is_dir() && has_links).then_some(name))
    }
}

/// Whether a link at `name` leads to a place in the archive, whatever other links do.
///
/// Its target may first go up, through directories that are none of the archive's links, and then only down.
fn stays_inside(name: &Path, target: &Path) -> bool {
    let mut above = name.components().count().saturating_sub(1);
    let mut is_down = false;
    for part in target.components() {
        match part {
            Component::CurDir => {}
            Component::Normal(_) => is_down = true,
            Component::ParentDir if !is_down && above > 0 => above -= 1,
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return false,
        }
    }
    is_down
}

/// Fails if the reader of an archive wants more than it is allowed, which it would keep in memory.
struct Metered<R> {
    content: R,
    allowance: Rc<Cell<u64>>,
}

impl<R: Read> Read for Metered<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let allowed = usize::try_from(self.allowance.get()).unwrap_or(usize::MAX).min(buffer.len());
        if allowed == 0 && !buffer.is_empty() {
            return Err(io::Error::other("a header is too large"));
        }
        let count = self.content.read(buffer.get_mut(..allowed).unwrap_or_default())?;
        self.allowance.set(self.allowance.get().saturating_sub(count as u64));
        Ok(count)
    }
}

#[cfg(test)]
mod tests;
