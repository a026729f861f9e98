//! The version of a stored format, and the refusal of a newer one.

use std::io;

use serde::Deserialize;
use serde::de::DeserializeOwned;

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
        #[derive(Deserialize)]
        struct Versioned {
            format: Option<u32>,
        }
        self.check(serde_json::from_slice::<Versioned>(json)?.format)?;
        Ok(serde_json::from_slice(json)?)
    }
}

// === impl NewerFormat ===

impl From<NewerFormat> for io::Error {
    fn from(newer: NewerFormat) -> Self {
        Self::new(io::ErrorKind::InvalidData, newer)
    }
}
