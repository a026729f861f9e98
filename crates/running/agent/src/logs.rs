//! The log of a seat: one file that its runs append to, whose beginning is returned to the disk.
//!
//! Writers need not know about this, and offsets stay valid forever: the removed part is a hole, not a shift.

pub(crate) mod choice;
pub(crate) mod pieces;

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};
use serde::Serialize;
use tracing::warn;

/// How often the size of logs is checked. A program that does nothing but write produces some hundred megabytes in this
/// time.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How much is read at a time.
const PIECE_BYTES: usize = 64 * 1024;

/// The unit in which the kernel counts blocks (stat(2)), and the least that file systems free.
const BLOCK_BYTES: u64 = 512;
const PAGE_BYTES: u64 = 4 * 1024;

/// Longer lines are split.
const LINE_BYTES_MAX: usize = PIECE_BYTES;

/// Frees the beginning of a log that takes up more than `bytes_max` and a quarter on the disk.
pub(crate) fn bound(path: &Path, bytes_max: u64) -> io::Result<()> {
    let about = match std::fs::metadata(path) {
        Ok(about) => about,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if about.blocks() * BLOCK_BYTES <= bytes_max + bytes_max / 4 {
        return Ok(());
    }
    let file = OpenOptions::new().write(true).open(path)?;
    let begin = about.size().saturating_sub(bytes_max) / PAGE_BYTES * PAGE_BYTES;
    match fallocate(&file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, 0, begin) {
        Ok(()) => Ok(()),
        Err(rustix::io::Errno::OPNOTSUPP) => {
            warn!(log = %path.display(), "This file system cannot free part of a file, truncating the log");
            file.set_len(0)
        }
        Err(error) => Err(error.into()),
    }
}

/// A reader of one log.
#[derive(Debug)]
pub(crate) struct Reader {
    file: File,
    offset: u64,
}

/// A line and its offset in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Line {
    offset: u64,
    line: String,
}

/// Splits the pieces that a reader returns into lines.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    /// An incomplete line, and its offset.
    pending: Vec<u8>,
    begin: u64,
}

/// Where to start reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum From {
    Offset(u64),
    /// This many bytes before the end, at the beginning of a line.
    End(u64),
}

// === impl Reader ===

impl Reader {
    pub(crate) fn open(path: &Path, from: From) -> io::Result<Self> {
        let mut file = File::open(path)?;
        let size = file.metadata()?.size();
        let offset = match from {
            From::Offset(offset) => offset,
            From::End(bytes) => size.saturating_sub(bytes),
        };
        let mut reader = Self { offset: present(&mut file, offset, size)?, file };
        let is_cut = match from {
            From::Offset(asked) => reader.offset != asked,
            From::End(_) => reader.offset != 0,
        };
        if is_cut {
            reader.skip_line()?;
        }
        Ok(reader)
    }

    /// The offset of the next piece.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the currently available data, which may be empty. Data that was freed before it could be read is
    /// skipped.
    pub(crate) fn next(&mut self) -> io::Result<Vec<u8>> {
        let size = self.file.metadata()?.size();
        if size < self.offset {
            self.offset = 0; // the log was truncated
        }
        let begin = present(&mut self.file, self.offset, size)?;
        let mut piece = vec![0; PIECE_BYTES];
        self.file.seek(SeekFrom::Start(begin))?;
        let length = self.file.read(&mut piece)?;
        piece.truncate(length);
        self.offset = begin + length as u64;
        Ok(piece)
    }

    /// Skips to the next line, because the beginning of this one is gone.
    fn skip_line(&mut self) -> io::Result<()> {
        let begin = self.offset;
        let piece = self.next()?;
        let rest = piece.iter().position(|byte| *byte == b'\n').map_or(0, |newline| newline as u64 + 1);
        self.offset = begin + rest;
        Ok(())
    }
}

// === impl Lines ===

impl Lines {
    /// Returns the lines that are completed by `piece`, which starts at offset `begin`.
    pub(crate) fn push(&mut self, begin: u64, piece: &[u8]) -> Vec<Line> {
        let mut lines = Vec::new();
        if begin != self.begin + self.pending.len() as u64 {
            lines.extend(self.rest()); // the text in between was discarded
            self.begin = begin;
        }
        for part in piece.split_inclusive(|byte| *byte == b'\n') {
            self.pending.extend_from_slice(part);
            if part.ends_with(b"\n") || self.pending.len() >= LINE_BYTES_MAX {
                lines.extend(self.rest());
            }
        }
        lines
    }

    /// The incomplete line, if there is one.
    pub(crate) fn rest(&mut self) -> Option<Line> {
        let pending = std::mem::take(&mut self.pending);
        let text = String::from_utf8_lossy(pending.strip_suffix(b"\n").unwrap_or(&pending));
        let line = Line { offset: self.begin, line: text.into_owned() };
        self.begin += pending.len() as u64;
        (!pending.is_empty()).then_some(line)
    }
}

/// The first byte at or after `offset` that is not in a hole.
fn present(file: &mut File, offset: u64, size: u64) -> io::Result<u64> {
    if offset >= size {
        return Ok(size);
    }
    match rustix::fs::seek(&*file, rustix::fs::SeekFrom::Data(offset)) {
        Ok(data) => Ok(data),
        Err(rustix::io::Errno::NXIO) => Ok(size),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests;
