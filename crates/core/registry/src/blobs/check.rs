//! Hashes a blob while it is read whole, unless this core has done that within a day.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use gossamer_oci::{Digest, Hasher};
use tokio::time::Instant;

use crate::Error;

/// How long a blob that was hashed is served without that.
const VALID_MINUTES: u64 = 24 * 60;

/// With [`WAYS`], this makes 131 072 entries in 1 MiB. A blob that is displaced is only hashed again.
const SETS: usize = 1 << 14;

/// The entries of a set fill one cache line.
const WAYS: usize = 8;

/// An entry has the minute at which it expires in these bits, which last 31 years. The others are bits of the digest.
const MINUTE_MASK: u64 = (1 << 24) - 1;

/// The blobs that were found intact recently. Every download asks, so it takes no lock.
pub(crate) struct Checked {
    sets: Box<[[AtomicU64; WAYS]]>,
    began: Instant,
}

/// The hash of one read of a whole blob.
pub(super) struct Check {
    digest: Digest,
    hasher: Hasher,
    remaining: u64,
    checked: Arc<Checked>,
}

// === impl Checked ===

impl Checked {
    pub(crate) fn new() -> Self {
        Self { sets: (0..SETS).map(|_| Default::default()).collect(), began: Instant::now() }
    }

    fn minute(&self) -> u64 {
        self.began.elapsed().as_secs() / 60
    }

    fn contains(&self, digest: &Digest, minute: u64) -> bool {
        let Some((set, fingerprint)) = self.place(digest) else { return false };
        let mut entries = set.iter().map(|entry| entry.load(Ordering::Relaxed));
        entries.any(|entry| entry & !MINUTE_MASK == fingerprint && minute < entry & MINUTE_MASK)
    }

    fn insert(&self, digest: &Digest, minute: u64) {
        let Some((set, fingerprint)) = self.place(digest) else { return };
        // Several first downloads may end together, and one entry is enough.
        if self.contains(digest, minute) {
            return;
        }
        if let Some(oldest) = set.iter().min_by_key(|entry| entry.load(Ordering::Relaxed) & MINUTE_MASK) {
            oldest.store(fingerprint | ((minute + VALID_MINUTES) & MINUTE_MASK), Ordering::Relaxed);
        }
    }

    /// The set of a digest, and the bits that tell it from the others there.
    fn place(&self, digest: &Digest) -> Option<(&[AtomicU64; WAYS], u64)> {
        let (index, rest) = digest.as_bytes().split_first_chunk()?;
        let set = self.sets.get(usize::from(u16::from_le_bytes(*index)) % SETS)?;
        Some((set, u64::from_le_bytes(*rest.first_chunk()?) & !MINUTE_MASK))
    }
}

// === impl Check ===

impl Check {
    /// `None` if the blob was hashed recently.
    pub(super) fn unless_recent(checked: &Arc<Checked>, digest: Digest, size: u64) -> Option<Box<Self>> {
        if checked.contains(&digest, checked.minute()) {
            return None;
        }
        let hasher = Hasher::new(digest.algorithm());
        Some(Box::new(Self { digest, hasher, remaining: size, checked: Arc::clone(checked) }))
    }

    /// Takes the next piece before it is passed on. The last one fails for a damaged blob, so no reader gets all of that.
    pub(super) fn absorb(&mut self, piece: &[u8]) -> Result<(), Error> {
        self.hasher.update(piece);
        self.remaining = self.remaining.saturating_sub(piece.len() as u64);
        if self.remaining > 0 {
            return Ok(());
        }
        if self.hasher.clone().finish() != self.digest {
            return Err(Error::Damaged(self.digest));
        }
        self.checked.insert(&self.digest, self.checked.minute());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blob_counts_as_hashed_for_a_day_and_for_no_other() {
        let checked = Checked::new();
        let (digest, other) = (Digest::sha256(b"x"), Digest::sha256(b"y"));
        assert!(!checked.contains(&digest, 0));
        checked.insert(&digest, 5);
        assert!(checked.contains(&digest, 4 + VALID_MINUTES));
        assert!(!checked.contains(&digest, 5 + VALID_MINUTES));
        assert!(!checked.contains(&other, 5));
    }
}
