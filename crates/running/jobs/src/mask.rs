//! Replaces secrets in output with `***`, however the output is cut into pieces. Pure.
//!
//! This guards against a step that prints a secret by accident. One that wants to can always encode it in another way.

mod forms;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use gossamer_drivers::Secret;

const REPLACEMENT: &[u8] = b"***";

/// Shorter texts occur everywhere, and the places of the replacements would tell what they are.
const BYTES_MIN: usize = 4;

/// Longer texts are looked for in parts of this size. That bounds the work for each byte, and what is held back.
const PART_BYTES: usize = 64;

/// Programs wrap base64 after 60, 64 or 76 characters.
const WRAPPED_BYTES_MIN: usize = 60;

/// The texts that give some secrets away. Cheap to clone.
#[derive(Clone, Default)]
pub struct Mask {
    /// Sorted.
    patterns: Arc<[Vec<u8>]>,
}

/// One stream of output that is being masked.
pub struct MaskedStream {
    mask: Mask,
    /// What may be the beginning of a secret.
    held: Vec<Byte>,
    /// How many of the held bytes belong to a secret that began before them.
    covered: usize,
    /// Whether the last output was a replacement, which then also stands for a secret that follows at once.
    is_replacing: bool,
    /// The characters of base64 with which the current line ends.
    base64_bytes: usize,
    last: u8,
}

#[derive(Clone, Copy)]
struct Byte {
    value: u8,
    /// It breaks a line of base64, so an encoded secret may continue after it.
    is_wrap: bool,
}

/// What begins at one place of the output.
struct Found {
    /// Of the longest secret; 0 if there is none.
    bytes: usize,
    /// Further output could complete a longer one.
    is_open: bool,
}

// === impl Mask ===

impl Mask {
    /// Also masks these secrets, their lines, and the usual encodings of both.
    #[must_use]
    pub fn with<'a>(&self, secrets: impl IntoIterator<Item = &'a Secret>) -> Self {
        let mut patterns: BTreeSet<_> = self.patterns.iter().cloned().collect();
        for form in secrets.into_iter().flat_map(|secret| forms::all(secret.expose())) {
            let form = form.as_bytes();
            let (parts, _) = form.as_chunks::<PART_BYTES>();
            patterns.extend(parts.iter().map(Vec::from));
            patterns.extend(form.rchunks(PART_BYTES).next().map(Vec::from));
        }
        Self { patterns: patterns.into_iter().collect() }
    }

    /// Returns `text` without the secrets.
    pub fn apply(&self, text: &str) -> String {
        let mut stream = self.stream();
        let mut masked = stream.push(text.as_bytes());
        masked.extend(stream.finish());
        String::from_utf8_lossy(&masked).into_owned()
    }

    pub fn stream(&self) -> MaskedStream {
        MaskedStream {
            mask: self.clone(),
            held: Vec::new(),
            covered: 0,
            is_replacing: false,
            base64_bytes: 0,
            last: 0,
        }
    }

    /// Narrows the sorted patterns down to those that agree with `text`, one byte after the other.
    fn find(&self, text: &[Byte]) -> Found {
        let mut candidates = &*self.patterns;
        let mut longest = 0;
        let compared = text.iter().enumerate().filter(|(place, byte)| *place == 0 || !byte.is_wrap);
        for (depth, (place, byte)) in compared.enumerate() {
            let start = candidates.partition_point(|pattern| pattern.get(depth) < Some(&byte.value));
            let end = candidates.partition_point(|pattern| pattern.get(depth) <= Some(&byte.value));
            candidates = candidates.get(start..end).unwrap_or_default();
            if let Some((_, longer)) = candidates.split_first().filter(|(first, _)| first.len() == depth + 1)
            {
                longest = place + 1;
                candidates = longer;
            }
            if candidates.is_empty() {
                break;
            }
        }
        Found { bytes: longest, is_open: !candidates.is_empty() }
    }
}

impl fmt::Debug for Mask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mask").finish_non_exhaustive()
    }
}

// === impl MaskedStream ===

impl MaskedStream {
    /// Returns what can be shown after this piece. An end that may begin a secret is held back until more is known.
    pub fn push(&mut self, piece: &[u8]) -> Vec<u8> {
        if self.mask.patterns.is_empty() {
            return piece.to_vec();
        }
        for &value in piece {
            let is_wrap = matches!(value, b'\r' | b'\n') && self.base64_bytes >= WRAPPED_BYTES_MIN;
            let is_base64 = value.is_ascii_alphanumeric() || b"+/-_".contains(&value);
            let continues_line = is_base64 || (value == b'\r' && self.last != b'\r');
            self.base64_bytes = if continues_line { self.base64_bytes.saturating_add(1) } else { 0 };
            self.last = value;
            self.held.push(Byte { value, is_wrap });
        }
        self.release(false)
    }

    /// Returns what was held back, at the end of the output.
    pub fn finish(mut self) -> Vec<u8> {
        self.release(true)
    }

    fn release(&mut self, has_ended: bool) -> Vec<u8> {
        let mut shown = Vec::with_capacity(self.held.len());
        let mut rest = self.held.as_slice();
        while let Some((byte, after)) = rest.split_first() {
            let found = self.mask.find(rest);
            if found.is_open && !has_ended {
                break;
            }
            self.covered = self.covered.max(found.bytes);
            if self.covered == 0 {
                shown.push(byte.value);
            } else if !self.is_replacing {
                shown.extend(REPLACEMENT);
            }
            self.is_replacing = self.covered > 0;
            self.covered = self.covered.saturating_sub(1);
            rest = after;
        }
        self.held = rest.to_vec();
        shown
    }
}

impl fmt::Debug for MaskedStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MaskedStream").finish_non_exhaustive()
    }
}
