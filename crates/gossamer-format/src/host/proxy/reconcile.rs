//! Keeps a new index of the upstream consistent with the last one, and with the files that are stored. Pure.

use std::collections::{HashMap, HashSet};

use super::stored_index::UpstreamIndex;
use crate::host::functions;
use crate::{File, Format, Kind, Result};

pub(super) fn share_a_version(some: &[File], others: &[File]) -> bool {
    let versions: HashSet<_> = some.iter().map(|file| &file.version).collect();
    others.iter().any(|file| versions.contains(&file.version))
}

/// The last entries of the stored files that are no longer listed.
pub(super) fn dropped(listed: &[File], last: &[File], stored: &[File]) -> Vec<File> {
    let mut names: HashSet<_> = stored.iter().map(|file| &file.name).collect();
    for file in listed {
        names.remove(&file.name);
    }
    last.iter().filter(|file| names.contains(&file.name)).cloned().collect()
}

/// The last entries of the packages that clients have fetched, and of which an index of many lists nothing any more.
///
/// Versions that were never fetched are left out, since nobody could download them. An entry without a version only
/// names its package.
pub(super) fn of_vanished(listed: &[File], last: &[File], stored: &[File]) -> Vec<File> {
    let stored = stored.iter().filter(|file| !file.version.is_empty());
    let versions: HashSet<_> = stored.map(|file| (&file.package, &file.version)).collect();
    let mut packages: HashSet<_> = versions.iter().map(|(package, _)| *package).collect();
    for file in listed {
        packages.remove(&file.package);
    }
    let is_served =
        |file: &&File| file.version.is_empty() || versions.contains(&(&file.package, &file.version));
    last.iter().filter(|file| packages.contains(&file.package)).filter(is_served).cloned().collect()
}

/// Returns the `known` entries that lead to a stored file, and are no longer listed. An entry without a URL stands for
/// its whole version.
pub(super) fn withdrawn<'a>(
    listed: &[File],
    known: impl Iterator<Item = &'a File>,
    stored: &'a [File],
) -> Vec<File> {
    let mut names: HashSet<_> = stored.iter().map(|file| &file.name).collect();
    let mut versions: HashSet<_> = stored.iter().map(|file| (&file.package, &file.version)).collect();
    for file in listed.iter().filter(|file| file.kind != Kind::Pointer) {
        names.remove(&file.name);
        versions.remove(&(&file.package, &file.version));
    }
    let is_withdrawn = |file: &&File| match file.url {
        Some(_) => names.contains(&file.name),
        None => versions.contains(&(&file.package, &file.version)),
    };
    let mut seen = HashSet::new();
    let versioned = known.filter(|file| !file.version.is_empty() && file.kind != Kind::Pointer);
    versioned.filter(is_withdrawn).filter(|file| seen.insert(&file.name)).cloned().collect()
}

/// Adds those that have made room for a higher version. Any other was taken down, and must not stay the latest.
pub(super) fn with_superseded(
    format: &dyn Format,
    mut listed: Vec<File>,
    mut dropped: Vec<File>,
) -> Result<Vec<File>> {
    let packages: HashSet<_> = dropped.iter().map(|file| &file.package).collect();
    let others: Vec<_> = listed.iter().filter(|file| packages.contains(&file.package)).collect();
    let ranks = functions::ranks(
        format,
        others.iter().copied().chain(&dropped).map(|file| file.version.as_str()).collect(),
    )?;
    let is_higher = |one: &File, other: &File| {
        one.package == other.package && ranks.get(&one.version) > ranks.get(&other.version)
    };
    dropped.retain(|file| others.iter().any(|other| is_higher(other, file)));
    listed.append(&mut dropped);
    Ok(listed)
}

/// Returns the name of a stored file that the upstream has changed. Clients get the stored bytes, so it keeps its entry.
pub(super) fn with_stored(files: &mut Vec<File>, last: &UpstreamIndex, stored: &[File]) -> Option<String> {
    let stored = stored.iter().filter(|file| file.kind != Kind::Mutable);
    let stored: HashMap<_, _> = stored.map(|file| (&file.name, file)).collect();
    let before: HashMap<_, _> =
        last.withdrawn.iter().chain(&last.files).map(|file| (&file.name, file)).collect();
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
