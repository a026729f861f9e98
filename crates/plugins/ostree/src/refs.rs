//! The names of refs. Pure.

use std::collections::BTreeMap;

use crate::object::Id;

pub(crate) const HEADS: &str = "refs/heads/";

/// The refs of other collections, each below its collection's ID.
pub(crate) const MIRRORS: &str = "refs/mirrors/";

/// The refs that a message names.
const SHOWN_MAX: usize = 5;

/// Commits by the paths of their refs, such as `refs/heads/os/main`.
pub(crate) type Refs = BTreeMap<String, Id>;

pub(crate) fn is_ref(path: &str) -> bool {
    path.starts_with(HEADS) || path.starts_with(MIRRORS)
}

/// As users know it.
pub(crate) fn name(path: &str) -> &str {
    path.strip_prefix(HEADS).unwrap_or(path)
}

/// The architecture of a Flatpak application or runtime. None for any other ref.
pub(crate) fn architecture(path: &str) -> Option<&str> {
    match *name(path).split('/').collect::<Vec<_>>() {
        ["app" | "runtime", _, architecture, _] => Some(architecture),
        _ => None,
    }
}

/// Whether it is Flatpak's catalogue of the applications in a repository.
pub(crate) fn is_appstream(path: &str) -> bool {
    matches!(name(path).split_once('/'), Some(("appstream" | "appstream2", _)))
}

pub(crate) fn has_flatpaks(refs: &Refs) -> bool {
    refs.keys().any(|path| architecture(path).is_some())
}

/// The file of a ref.
pub(crate) fn content(commit: &Id) -> String {
    format!("{}\n", commit.hex())
}

pub(crate) fn parse(content: &[u8]) -> Option<Id> {
    Id::parse(std::str::from_utf8(content).ok()?)
}

/// The first few names, for a message.
pub(crate) fn shown<'a>(paths: impl IntoIterator<Item = &'a String>) -> String {
    let mut names = paths.into_iter().map(|path| name(path));
    let first = names.by_ref().take(SHOWN_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
