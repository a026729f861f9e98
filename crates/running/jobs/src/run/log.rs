//! A log of bounded size: its beginning, its end, and the count of the bytes between them.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

/// Marks are part of a run's record. Beyond this number, those in the middle are dropped.
const MARKS_MAX: usize = 100;
const MARK_CHARS_MAX: usize = 300;

/// Says that a step began or ended at a place in the log. It is no part of the output, which programs read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Mark {
    /// The bytes of the log before it.
    pub offset: usize,
    #[serde(with = "time::serde::rfc3339")]
    pub at: OffsetDateTime,
    pub text: String,
}

/// Kept in memory, so that a full disk loses nothing of it. Clones write to the same log.
#[derive(Clone, Debug, Default)]
pub struct Log(Arc<Mutex<Kept>>);

#[derive(Debug, Default)]
struct Kept {
    head: Vec<u8>,
    left_out: usize,
    tail: VecDeque<u8>,
    /// Their offsets count all that was written, also what is left out.
    marks: Vec<Mark>,
    /// The file with a copy, or the first error in writing it.
    copy: Option<io::Result<File>>,
}

const GAP_START: &str = "\n[";
const GAP_END: &str = " bytes are left out]\n";

impl Log {
    /// What is kept of the beginning, and again of the end.
    pub const HALF_BYTES: usize = 8 << 20;

    /// Continues what [`whole`](Self::whole) has returned.
    pub fn continuing(whole: &[u8]) -> Self {
        let log = Self::default();
        let (head, left_out, tail) = split_at_gap(whole).unwrap_or((whole, 0, &[]));
        log.write(head);
        log.kept().left_out += left_out;
        log.write(tail);
        log
    }

    /// The file gets the beginning as it arrives, and the rest at [`close`](Self::close).
    pub(super) fn copied_to(path: &Path) -> Self {
        let copy = Some(File::options().create(true).append(true).open(path));
        Self(Arc::new(Mutex::new(Kept { copy, ..Kept::default() })))
    }

    pub fn write(&self, bytes: &[u8]) {
        let mut kept = self.kept();
        let (head, tail) = bytes.split_at(bytes.len().min(Self::HALF_BYTES - kept.head.len()));
        kept.head.extend_from_slice(head);
        if let Some(Ok(file)) = &mut kept.copy
            && let Err(error) = file.write_all(head)
        {
            kept.copy = Some(Err(error));
        }
        for piece in tail.chunks(Self::HALF_BYTES) {
            let excess = (kept.tail.len() + piece.len()).saturating_sub(Self::HALF_BYTES);
            kept.tail.drain(..excess);
            kept.left_out += excess;
            let room = Self::HALF_BYTES - kept.tail.len();
            kept.tail.reserve_exact(room);
            kept.tail.extend(piece);
        }
    }

    /// Adds a line that no step has printed.
    pub fn note(&self, text: &str) {
        let line_break = if self.kept().is_within_line() { "\n" } else { "" };
        self.write(format!("{line_break}gossamer: {text}\n").as_bytes());
    }

    pub fn mark(&self, text: &str) {
        let mut kept = self.kept();
        if kept.marks.len() >= MARKS_MAX {
            kept.marks.remove(MARKS_MAX / 2);
        }
        let offset = kept.head.len() + kept.left_out + kept.tail.len();
        let text = text.chars().take(MARK_CHARS_MAX).collect();
        kept.marks.push(Mark { offset, at: OffsetDateTime::now_utc(), text });
    }

    /// With their offsets in [`whole`](Self::whole).
    pub fn marks(&self) -> Vec<Mark> {
        let kept = self.kept();
        kept.marks.iter().map(|mark| mark.moved(kept.left_out, kept.gap().len())).collect()
    }

    /// Takes the [`marks`](Self::marks) of the log that this one continues.
    pub fn continue_marks(&self, marks: &[Mark]) {
        let mut kept = self.kept();
        kept.marks = marks.iter().map(|mark| mark.moved(kept.gap().len(), kept.left_out)).collect();
    }

    /// The part after `from` that later output does not change.
    pub fn so_far(&self, from: usize) -> Vec<u8> {
        self.kept().head.get(from..).unwrap_or_default().to_vec()
    }

    pub fn whole(&self) -> Vec<u8> {
        let kept = self.kept();
        [kept.head.as_slice(), &kept.rest()].concat()
    }

    /// Completes the file, if there is one.
    pub(super) fn close(&self) -> io::Result<()> {
        let mut kept = self.kept();
        kept.copy.take().map_or(Ok(()), |file| file?.write_all(&kept.rest()))
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Mark {
    /// Where it is when the part between head and tail gets another length.
    fn moved(&self, old_gap: usize, new_gap: usize) -> Self {
        let offset = match self.offset.saturating_sub(Log::HALF_BYTES) {
            0 => self.offset,
            beyond => Log::HALF_BYTES + new_gap + beyond.saturating_sub(old_gap),
        };
        Self { offset, ..self.clone() }
    }
}

impl Kept {
    fn gap(&self) -> String {
        if self.left_out == 0 { String::new() } else { format!("{GAP_START}{}{GAP_END}", self.left_out) }
    }

    fn is_within_line(&self) -> bool {
        self.tail.back().or(self.head.last()).is_some_and(|last| *last != b'\n')
    }

    /// All that follows the head.
    fn rest(&self) -> Vec<u8> {
        let gap = self.gap();
        let (older, newer) = self.tail.as_slices();
        [gap.as_bytes(), older, newer].concat()
    }
}

fn split_at_gap(whole: &[u8]) -> Option<(&[u8], usize, &[u8])> {
    let (head, rest) = whole.split_at_checked(Log::HALF_BYTES)?;
    let (gap, tail) = rest.split_at(rest.len().checked_sub(Log::HALF_BYTES)?);
    let count = std::str::from_utf8(gap).ok()?.strip_prefix(GAP_START)?.strip_suffix(GAP_END)?;
    Some((head, count.parse().ok()?, tail))
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::Log;

    #[test]
    fn long_output_keeps_its_beginning_and_its_end_however_it_is_continued() {
        let half = Log::HALF_BYTES;
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        let mut log = Log::default();
        let mut printed = Vec::new();
        for byte in 0..10 {
            let piece = vec![byte; random.random_range(0..half + half / 4)];
            log.write(&piece);
            log.mark("end");
            printed.extend_from_slice(&piece);
            let expected = match printed.len().saturating_sub(2 * half) {
                0 => printed.clone(),
                gap => [
                    &printed[..half],
                    format!("\n[{gap} bytes are left out]\n").as_bytes(),
                    &printed[half + gap..],
                ]
                .concat(),
            };
            assert!(log.whole() == expected && log.so_far(3) == expected[3..half.min(expected.len())]);
            if byte % 2 == 0 {
                let marks = log.marks();
                assert_eq!(marks.last().unwrap().offset, expected.len());
                log = Log::continuing(&expected);
                log.continue_marks(&marks);
                assert_eq!(log.marks(), marks);
            }
        }
        assert!(printed.len() > 3 * half);
    }

    #[test]
    fn a_full_disk_is_reported_and_loses_no_output() {
        let log = Log::copied_to("/dev/full".as_ref());
        log.write(b"half a line");
        log.note("a note");
        assert_eq!(log.close().unwrap_err().kind(), std::io::ErrorKind::StorageFull);
        assert_eq!(log.whole(), b"half a line\ngossamer: a note\n");
    }
}
