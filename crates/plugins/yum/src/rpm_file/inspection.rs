//! Inspects an RPM that arrives in chunks: buffers it until its headers are complete.

use super::{NotAnRpm, RpmFile, headers};

/// The headers of most packages end before this.
const USUAL_BYTES_MAX: usize = 256 << 10;

/// Headers, their parsed form and the description made of them take up to this many times the headers' size.
const MEMORY_FACTOR: u64 = 48;

/// An RPM that arrives in chunks.
#[derive(Debug, Default)]
pub(crate) struct Inspection {
    beginning: Vec<u8>,
    /// Where the payload begins, once that is known.
    payload: Option<usize>,
}

// === impl Inspection ===

impl Inspection {
    /// Enough for most packages, and to take any until it has an estimate.
    pub(crate) const USUAL_MEMORY_BYTES: u64 = MEMORY_FACTOR * USUAL_BYTES_MAX as u64;

    /// Takes the next chunk. Returns whether the headers are complete, so that no more is needed.
    pub(crate) fn take(&mut self, piece: &[u8]) -> Result<bool, NotAnRpm> {
        if self.payload.is_none() {
            self.beginning.extend_from_slice(piece);
            self.payload = headers::end(&self.beginning)?;
        }
        Ok(self.payload.is_some())
    }

    /// Whether enough was taken to estimate the memory. No more should be taken before that is reserved.
    pub(crate) fn has_estimate(&self) -> bool {
        self.payload.is_some() || self.beginning.len() >= USUAL_BYTES_MAX
    }

    /// The memory that reading and describing the package may take.
    pub(crate) fn memory_bytes(&self) -> u64 {
        MEMORY_FACTOR * headers::stated_end(&self.beginning).unwrap_or(headers::BYTES_MAX) as u64
    }

    /// Everything that was taken until the headers were complete: the headers, and perhaps some of the payload.
    pub(crate) fn beginning(&self) -> &[u8] {
        &self.beginning
    }

    /// Parses the headers. Large ones take a while.
    pub(crate) fn read(&self) -> Result<RpmFile, NotAnRpm> {
        let payload = self.payload.ok_or(NotAnRpm::Truncated)?;
        RpmFile::read(self.beginning.get(..payload).ok_or(NotAnRpm::Truncated)?)
    }
}
