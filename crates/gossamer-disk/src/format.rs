//! The version of a stored format, and the refusal of a newer one.

use std::path::Path;
use std::{fs, io};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::{Readers, replace};

/// The file with the version of a directory's layout and of the files in it that have none of their own.
const FILE: &str = "format";

/// A stored format, and the newest version of it that this program reads.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    name: &'static str,
    version: u32,
}

/// A newer program stored the data. Nothing was changed.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{} has format version {found}, but this program reads versions up to {}: run the newer release that wrote it, \
     or restore a backup from before the upgrade",
    format.name,
    format.version
)]
pub struct NewerFormat {
    format: Format,
    found: u32,
}

#[derive(Deserialize)]
struct Versioned {
    format: Option<u32>,
}

// === impl Format ===

impl Format {
    /// `name` is the subject of a sentence, such as "the token ledger".
    pub const fn new(name: &'static str, version: u32) -> Self {
        Self { name, version }
    }

    /// The version that this program writes.
    pub const fn version(self) -> u32 {
        self.version
    }

    /// The version that was found, if this program reads it. None means 1.
    pub fn check(self, found: Option<u32>) -> Result<u32, NewerFormat> {
        let found = found.unwrap_or(1);
        if found <= self.version { Ok(found) } else { Err(NewerFormat { format: self, found }) }
    }

    /// Parses a JSON object whose key `format` has the version. That is read first, since all else may have changed.
    pub fn from_json<T: DeserializeOwned>(self, json: &[u8]) -> io::Result<T> {
        // serde would take an array for a struct, and fill an empty one with defaults.
        if !json.trim_ascii_start().starts_with(b"{") {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "expected a JSON object"));
        }
        self.check(serde_json::from_slice::<Versioned>(json)?.format)?;
        Ok(serde_json::from_slice(json)?)
    }

    /// Refuses only a JSON object of a newer version, for callers that have their own way with damaged ones.
    pub fn check_json(self, json: &[u8]) -> Result<u32, NewerFormat> {
        self.check(serde_json::from_slice::<Versioned>(json).ok().and_then(|versioned| versioned.format))
    }

    /// The version of a directory, if this program reads it. Writes nothing.
    pub fn check_directory(self, directory: &Path) -> io::Result<u32> {
        Ok(self.check(version_of(directory)?)?)
    }

    /// Checks a directory that this program is about to write to, and marks it with this version.
    pub fn open_directory(self, directory: &Path) -> io::Result<()> {
        let marked = version_of(directory)?;
        let found = self.check(marked)?;
        if marked == Some(self.version) {
            return Ok(());
        }
        let text = format!("{}\n", self.version);
        let written = replace(&directory.join(FILE), text.as_bytes(), Readers::Everybody);
        // A missing file means 1, too, so a full disk need not stop the program.
        if found == self.version { Ok(()) } else { written }
    }
}

fn version_of(directory: &Path) -> io::Result<Option<u32>> {
    let path = directory.join(FILE);
    match fs::read_to_string(&path) {
        Ok(text) => text.trim().parse().map(Some).map_err(|_| {
            let message =
                format!("{} does not hold a format version: restore it from a backup", path.display());
            io::Error::new(io::ErrorKind::InvalidData, message)
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

// === impl NewerFormat ===

impl From<NewerFormat> for io::Error {
    fn from(newer: NewerFormat) -> Self {
        Self::new(io::ErrorKind::InvalidData, newer)
    }
}

#[cfg(test)]
mod tests;
