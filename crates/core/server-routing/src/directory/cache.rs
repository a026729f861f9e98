//! Verified announcements on disk, so that blobs are served while a plugin is away.

mod keeper;
#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gossamer_disk::Readers;
use gossamer_oci::{Algorithm, Digest, Hasher};
use gossamer_server_base::warn;
use gossamer_wire::Announcement;

use super::roster::{Kept, Part, Since};

pub(super) use self::keeper::Writer;

/// What precedes the announcement in a file: the seal, since when the core routes by it, what it is kept for, and the
/// length of the reason that follows.
const SEAL_BYTES: usize = 32;
const SINCE_BYTES: usize = 8;
const PART_BYTES: usize = 1;
const LENGTH_BYTES: usize = 4;

/// What an announcement is kept for, as stored in the file.
const LAST_GOOD: u8 = 0;
const PLANNED: u8 = 1;
const UNROUTED: u8 = 2;

/// One file per announcement, named after the hexadecimal digits of its digest and sealed with a secret of this node,
/// so that only announcements that this core checked itself are loaded from its disk.
#[derive(Clone, Debug)]
pub(super) struct Cache {
    directory: PathBuf,
    seal: Seal,
}

/// The secret by which this node recognises its own files.
#[derive(Clone)]
pub struct Seal([u8; 64]);

// === impl Cache ===

impl Cache {
    /// Opens a cache in `directory`, which is created if it is missing.
    pub(super) fn open(directory: PathBuf, seal: Seal) -> io::Result<Self> {
        fs::create_dir_all(&directory)?;
        Ok(Self { directory, seal })
    }

    /// Returns every intact announcement that this node stored. Others are skipped and logged; they are pulled again.
    pub(super) fn load(&self) -> io::Result<Vec<Kept>> {
        let mut kept = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let path = entry?.path();
            match self.read(&path) {
                Ok(announcement) => kept.push(announcement),
                Err(reason) => warn!(path = %path.display(), reason, "Cached announcement is ignored"),
            }
        }
        Ok(kept)
    }

    /// Stores exactly these announcements. New ones are on disk when this returns.
    pub(super) fn keep(&self, announcements: &[Kept]) -> io::Result<()> {
        let mut wanted = BTreeSet::new();
        for kept in announcements {
            let content = kept.announcement.encode();
            let path = self.directory.join(Digest::sha256(&content).hex());
            // An announcement can be kept for two reasons; the first one takes precedence.
            if !wanted.insert(path.clone()) || self.read(&path).is_ok_and(|on_disk| on_disk == *kept) {
                continue;
            }
            let head = head(kept);
            let seal = self.seal.of(&head, &content);
            gossamer_disk::replace(&path, &[seal.as_bytes(), &head, &content].concat(), Readers::ByUmask)?;
        }
        for entry in fs::read_dir(&self.directory)? {
            let path = entry?.path();
            if !wanted.contains(&path) {
                fs::remove_file(&path)?;
            }
        }
        gossamer_disk::sync_directory(&self.directory)
    }

    fn read(&self, path: &Path) -> Result<Kept, String> {
        let bytes = fs::read(path).map_err(|error| error.to_string())?;
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let (seal, rest) = bytes.split_at_checked(SEAL_BYTES).ok_or("it is truncated")?;
        let (since, after) = rest.split_first_chunk::<SINCE_BYTES>().ok_or("it is truncated")?;
        let ([part], after) = after.split_first_chunk::<PART_BYTES>().ok_or("it is truncated")?;
        let (length, after) = after.split_first_chunk::<LENGTH_BYTES>().ok_or("it is truncated")?;
        let length = usize::try_from(u32::from_be_bytes(*length)).map_err(|error| error.to_string())?;
        let (reason, content) = after.split_at_checked(length).ok_or("it is truncated")?;
        if Digest::sha256(content).hex() != name {
            return Err("its content does not hash to its name".to_owned());
        }
        let head = rest.get(..rest.len() - content.len()).unwrap_or_default();
        if self.seal.of(head, content).as_bytes() != seal {
            return Err("it was not sealed by this node".to_owned());
        }
        let part = match *part {
            LAST_GOOD => Part::LastGood,
            PLANNED => Part::Planned,
            UNROUTED => Part::Shelved { reason: String::from_utf8_lossy(reason).into_owned() },
            other => return Err(format!("it is kept for an unknown reason: {other}")),
        };
        let announcement = Announcement::decode(content).map_err(|error| error.to_string())?;
        let since = Since::from_millis(u64::from_be_bytes(*since));
        Ok(Kept { since, announcement: Arc::new(announcement), part })
    }
}

/// Encodes what is stored besides the seal and the announcement.
fn head(kept: &Kept) -> Vec<u8> {
    let (part, reason) = match &kept.part {
        Part::LastGood => (LAST_GOOD, ""),
        Part::Planned => (PLANNED, ""),
        Part::Shelved { reason } => (UNROUTED, reason.as_str()),
    };
    let length = u32::try_from(reason.len()).unwrap_or(0);
    let reason = if length == 0 { "" } else { reason };
    let since = kept.since.as_millis().to_be_bytes();
    [since.as_slice(), &[part], &length.to_be_bytes(), reason.as_bytes()].concat()
}

// === impl Seal ===

impl Seal {
    /// `secret` is derived from the node's key.
    pub fn new(secret: [u8; 64]) -> Self {
        Self(secret)
    }

    /// The head includes its own length, so that nothing can be moved between it and the content.
    fn of(&self, head: &[u8], content: &[u8]) -> Digest {
        let mut hasher = Hasher::new(Algorithm::Sha256);
        hasher.update(b"gossamer announcement cache 2");
        hasher.update(&self.0);
        hasher.update(head);
        hasher.update(content);
        hasher.finish()
    }
}

impl std::fmt::Debug for Seal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Seal")
    }
}
