//! Keeps a new index of the upstream consistent with the last one, and with the files that are stored. Pure.

use std::collections::{HashMap, HashSet};

use super::stored_index::UpstreamIndex;
use crate::{File, Kind};

pub(super) fn share_a_version(some: &[File], others: &[File]) -> bool {
    let versions: HashSet<_> = some.iter().map(|file| &file.version).collect();
    others.iter().any(|file| versions.contains(&file.version))
}

/// Adds the last entries of the stored files that are no longer listed.
pub(super) fn add_dropped(files: &mut Vec<File>, last: &[File], stored: &[File]) {
    let mut dropped: HashSet<_> = stored.iter().map(|file| file.name.clone()).collect();
    for file in files.iter() {
        dropped.remove(&file.name);
    }
    files.extend(last.iter().filter(|file| dropped.contains(&file.name)).cloned());
}

/// Returns the name of a stored file that the upstream has changed. Clients get the stored bytes, so it keeps its entry.
pub(super) fn with_stored(files: &mut Vec<File>, last: &UpstreamIndex, stored: &[File]) -> Option<String> {
    let stored = stored.iter().filter(|file| file.kind != Kind::Mutable);
    let stored: HashMap<_, _> = stored.map(|file| (&file.name, file)).collect();
    let before: HashMap<_, _> = last.files.iter().map(|file| (&file.name, file)).collect();
    let mut changed = None;
    files.retain_mut(|file| {
        let old = before.get(&file.name).copied().filter(|old| old.version == file.version);
        if let Some(stored) = stored.get(&file.name)
            && has_changed(stored, old, file)
        {
            changed = Some(file.name.clone());
            let Some(old) = old.filter(|old| !differ(stored, old)) else { return false };
            file.clone_from(old);
        } else if let Some(old) = old.filter(|old| !differ(old, file) && last.dates.time(old).is_none()) {
            // One answer without times does not make a version young.
            file.published = file.published.or(old.published);
        }
        true
    });
    changed
}

/// If the stored file lacks the index's kind of checksum, its old entry stands for it.
fn has_changed(stored: &File, old: Option<&File>, new: &File) -> bool {
    let is_comparable = new.checksums.keys().any(|algorithm| stored.checksums.contains_key(algorithm));
    if is_comparable { differ(stored, new) } else { old.is_some_and(|old| differ(old, new)) }
}

/// Whether a checksum of the same kind says so.
pub(super) fn differ(one: &File, other: &File) -> bool {
    one.checksums
        .iter()
        .any(|(name, hash)| other.checksums.get(name).is_some_and(|other| !other.eq_ignore_ascii_case(hash)))
}
