//! Checks that a file is the distribution that its name says, and safe to unpack. Its name and size were checked
//! before.

mod facts;
mod metadata;
mod source;
mod wheel;

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};

use bytes::Bytes;
use gossamer_sdk::budget::{self, UPLOADS};
use gossamer_sdk::text;

use crate::error::ApiError;
use crate::filename::{FileName, Kind};
use metadata::Metadata;

/// Longest metadata, in bytes: a description is a whole README.
const METADATA_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The unpacked size that is always allowed, in bytes. Above it, the ratio counts.
const UNPACKED_BYTES: u64 = 64 * 1024 * 1024;

/// The maximum ratio of unpacked to packed size. Legitimate files grow tenfold at most; PyPI has the same limits.
const UNPACKED_RATIO_MAX: u64 = 50;

/// What the index and the console need to know about the content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Inspected {
    pub(crate) requires_python: Option<String>,
    /// The METADATA of a wheel, which installers read instead of the wheel. That of a source distribution may change
    /// when it is built.
    pub(crate) metadata: Option<Bytes>,
    pub(crate) facts: String,
}

/// What is wrong with a file.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Flaw {
    #[error("it cannot be read: {0}")]
    Unreadable(String),
    #[error("it unpacks to far more than its size")]
    Bomb,
    #[error("it contains {0:?}, which leads out of its directory or is not a valid path")]
    Path(String),
    #[error("{0}")]
    Structure(&'static str),
    #[error("{0:?} is only in its RECORD, or only in the archive")]
    Record(String),
    #[error("its metadata {0}")]
    Metadata(String),
}

/// Inspects a file on a separate thread, and returns the file.
pub(crate) async fn inspect(
    mut file: File,
    size: u64,
    name: &FileName,
) -> Result<(File, Inspected), ApiError> {
    let expected = name.clone();
    // Of the file, only a zip archive's list of entries is held in memory.
    let held = size.min(wheel::DIRECTORY_BYTES_MAX);
    let memory = UPLOADS.reserve(budget::inspection_bytes(held)).await;
    let look = move || {
        let _memory = memory;
        let looked = look(&mut file, size, &expected);
        (file, looked)
    };
    let (file, looked) = tokio::task::spawn_blocking(look).await.map_err(ApiError::internal)?;
    let inspected =
        looked.map_err(|flaw| ApiError::Invalid(format!("{:?} is refused: {flaw}", name.as_str())))?;
    Ok((file, inspected))
}

/// What a stored distribution, or its file of metadata, says of itself.
pub(crate) fn about(name: &str, file: &mut File) -> gossamer_format::Result<gossamer_format::About> {
    if name.ends_with(".metadata") {
        return facts::about(&gossamer_format::xml::decode(file)?);
    }
    facts::about(&text::lossy_utf8(&metadata_of(name, file)?))
}

/// The metadata in a stored distribution.
pub(crate) fn metadata_of(name: &str, file: &File) -> gossamer_format::Result<Vec<u8>> {
    use gossamer_format::Error;
    let name: FileName = name.parse().map_err(Error::invalid)?;
    metadata_in(file, file.metadata()?.len(), &name).map_err(Error::invalid)
}

fn metadata_in(file: &File, size: u64, name: &FileName) -> Result<Vec<u8>, Flaw> {
    match name.kind {
        Kind::Wheel => wheel::metadata(file, size, name),
        Kind::Source if name.as_str().ends_with(".zip") => wheel::source_metadata(file, size),
        Kind::Source => source::metadata(file, size, name.as_str()),
    }
}

fn look(file: &mut File, size: u64, name: &FileName) -> Result<Inspected, Flaw> {
    file.seek(SeekFrom::Start(0))?;
    let bytes = metadata_in(file, size, name)?;
    let text = text::lossy_utf8(&bytes); // old ones name their authors in Latin-1
    let Metadata { project, version, requires_python } = Metadata::parse(&text)?;
    if project != name.project || version != name.version {
        return Err(Flaw::Metadata(format!("is that of {project} {version}")));
    }
    let facts = facts::of(&text, requires_python.as_deref());
    let metadata = (name.kind == Kind::Wheel).then(|| bytes.into());
    Ok(Inspected { requires_python, metadata, facts })
}

/// The maximum unpacked size for a file of this size, in bytes.
fn unpacked_max(size: u64) -> u64 {
    size.saturating_mul(UNPACKED_RATIO_MAX).max(UNPACKED_BYTES)
}

/// Whether a path stays below the directory where it is unpacked, on every system.
fn is_inside(path: &str) -> bool {
    let path = path.strip_suffix('/').unwrap_or(path);
    !path.is_empty()
        && !path.contains('\\')
        && !path.contains(char::is_control)
        && path.split('/').all(|part| !matches!(part, "" | "." | "..") && !names_drive(part))
}

fn names_drive(part: &str) -> bool {
    part.chars().nth(1) == Some(':')
}

// === impl Flaw ===

impl From<io::Error> for Flaw {
    fn from(error: io::Error) -> Self {
        Self::Unreadable(error.to_string())
    }
}

#[cfg(test)]
mod tests;
