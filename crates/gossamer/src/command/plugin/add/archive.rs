//! Packs a plugin's files, and uploads them. The same files always give the same archive.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use gossamer_oci::push::Step;
use gossamer_oci::{Algorithm, Digest, Hasher, PLUGIN_ARCHIVES};
use reqwest::header::CONTENT_LENGTH;
use tar::{Builder, EntryType, Header};
use tempfile::NamedTempFile;

use crate::api::Api;
use crate::command::push::progress::Progress;
use crate::program::MANIFEST;

/// Unpacking drops the one directory that has everything in it.
const OUTER: &str = "plugin";

/// What agents unpack at most. A directory beyond that was named by mistake, as a home directory is.
const FILES_MAX: usize = 200_000;
const BYTES_MAX: u64 = 16 << 30;

/// An archive in a temporary file.
pub(super) struct Packed {
    file: NamedTempFile,
    pub(super) digest: Digest,
    pub(super) bytes: u64,
    /// Where its files are on this machine.
    places: Vec<PathBuf>,
}

/// Files by their paths in the archive, each with its place on this machine.
pub(super) type Files = Vec<(PathBuf, PathBuf)>;

/// The files below a plugin's directory. What is hidden at its top is left out, since that is where `.git` and `.env`
/// are, and so is what Python has cached.
pub(super) fn files_below(directory: &Path) -> anyhow::Result<Files> {
    let mut files = Files::new();
    let mut bytes = 0;
    let mut open = vec![PathBuf::new()];
    while let Some(below) = open.pop() {
        let place = directory.join(&below);
        for entry in fs::read_dir(&place).with_context(|| format!("cannot read {}", place.display()))? {
            let entry = entry?;
            let name = below.join(entry.file_name());
            let is_hidden = name.as_os_str().as_encoded_bytes().starts_with(b".");
            if is_hidden || name.ends_with("__pycache__") || name == Path::new(MANIFEST) {
                continue;
            }
            let about = entry.metadata()?;
            if about.is_dir() {
                open.push(name);
            } else if about.is_file() || about.is_symlink() {
                bytes += about.len();
                files.push((name, entry.path()));
            }
            if files.len() + open.len() >= FILES_MAX || bytes > BYTES_MAX {
                bail!(
                    "{} has more than {FILES_MAX} files or {} GiB: give the plugin a directory of its own",
                    directory.display(),
                    BYTES_MAX >> 30
                );
            }
        }
    }
    files.sort();
    Ok(files)
}

impl Packed {
    /// `manifest` becomes the archive's `plugin.json`.
    pub(super) fn of(manifest: &str, files: &Files) -> anyhow::Result<Self> {
        let file = NamedTempFile::new().context("cannot create a temporary file")?;
        let hashing =
            Hashing { inner: BufWriter::new(file.reopen()?), hasher: Hasher::new(Algorithm::Sha256) };
        let mut archive = Builder::new(GzEncoder::new(hashing, Compression::fast()));
        let mut of_manifest = header(manifest.len() as u64, false);
        archive.append_data(&mut of_manifest, Path::new(OUTER).join(MANIFEST), manifest.as_bytes())?;
        for (name, place) in files {
            append(&mut archive, &Path::new(OUTER).join(name), place)
                .with_context(|| format!("cannot pack {}", place.display()))?;
        }
        let mut hashing = archive.into_inner()?.finish()?;
        hashing.flush()?;
        let bytes = file.as_file().metadata()?.len();
        let places = files.iter().map(|(_, place)| place.clone()).collect();
        Ok(Self { file, digest: hashing.hasher.finish(), bytes, places })
    }

    /// How many files it has, with the manifest.
    pub(super) fn files(&self) -> usize {
        self.places.len() + 1
    }

    /// Whether the content of this file is in the archive.
    pub(super) fn has(&self, file: &Path) -> bool {
        let Ok(real) = file.canonicalize() else { return false };
        let mut alike = self.places.iter().filter(|place| place.file_name() == real.file_name());
        alike.any(|place| place.canonicalize().is_ok_and(|it| it == real))
    }

    pub(super) fn path(&self) -> &Path {
        self.file.path()
    }

    pub(super) async fn upload(&self, api: &Api) -> anyhow::Result<()> {
        let progress = Progress::new(1, self.bytes);
        let body = progress.body(tokio::fs::File::open(self.path()).await?);
        let request = api.request_for(&Step::put_blob(PLUGIN_ARCHIVES, &self.digest));
        progress.during(api.send(request.header(CONTENT_LENGTH, self.bytes).body(body))).await.map(drop)
    }
}

fn append(archive: &mut Builder<impl Write>, name: &Path, place: &Path) -> anyhow::Result<()> {
    if place.is_symlink() {
        let mut header = header(0, false);
        header.set_entry_type(EntryType::Symlink);
        return Ok(archive.append_link(&mut header, name, fs::read_link(place)?)?);
    }
    let file = File::open(place)?;
    let about = file.metadata()?;
    let mut content = io::Read::take(file, about.len());
    archive.append_data(
        &mut header(about.len(), about.permissions().mode() & 0o111 != 0),
        name,
        &mut content,
    )?;
    ensure!(content.limit() == 0, "it has shrunk meanwhile");
    Ok(())
}

fn header(bytes: u64, is_executable: bool) -> Header {
    let mut header = Header::new_gnu();
    header.set_size(bytes);
    header.set_mode(if is_executable { 0o755 } else { 0o644 });
    header.set_mtime(0);
    header
}

struct Hashing<W> {
    inner: W,
    hasher: Hasher,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write_all(bytes)?;
        self.hasher.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_depends_only_on_the_files_and_has_nothing_hidden_at_the_top() {
        let pack = |names: &[&str]| {
            let directory = tempfile::tempdir().unwrap();
            for name in names {
                let path = directory.path().join(name);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, name).unwrap();
            }
            Packed::of("{}", &files_below(directory.path()).unwrap()).unwrap()
        };
        let plain = pack(&["plugin.py", "lib/.keep", "lib/a.py"]);
        let cluttered =
            pack(&["lib/a.py", ".env", ".git/HEAD", "lib/__pycache__/a.pyc", "lib/.keep", "plugin.py"]);
        assert_eq!((plain.digest, plain.files()), (cluttered.digest, 4));
        assert_eq!(plain.digest, Digest::sha256(&fs::read(plain.path()).unwrap()));
    }
}
