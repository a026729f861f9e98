//! Which instance of a plugin receives the events of a repository, and the fence that keeps former owners from writing.

use std::fmt;

use gossamer_oci::RepositoryName;

use crate::SubscriberName;

/// The length of a node's random ID, in bytes.
const NODE_BYTES: usize = 16;

/// Ends the name of the marks of a snapshot.
const MARKS: &str = "/gossamer.snapshot";

/// The node that owns something: the 16 bytes of its ID, written as 32 lower-case hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner([u8; NODE_BYTES]);

/// A unit of ownership: the repositories of one plugin that belong together according to [`owner_key`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Holding {
    pub subscriber: SubscriberName,
    /// What [`owner_key`] returns for its repositories.
    pub key: String,
}

/// Who owns something, and the number of that change of ownership.
///
/// `fence` increases by one with each change. An owner's writes carry it, and the registry refuses a write with an
/// outdated fence, in the transaction of that write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ownership {
    pub holding: Holding,
    pub owner: Owner,
    pub fence: u64,
}

/// The key that determines the owner of a repository: its name without the last component, below a plugin's path.
///
/// To a plugin, `artifacts/yum/epel/packages` and `artifacts/yum/epel/repodata` are one thing, `artifacts/yum/epel`.
/// Its policy forwards requests by the same key, so that requests and events reach the same instance.
pub fn owner_key(repository: &RepositoryName) -> &str {
    let whole = repository.as_str();
    let parent = whole.rsplit_once('/').map(|(parent, _)| parent);
    let is_below_plugin = |parent: &&str| parent.splitn(3, '/').count() == 3;
    parent.filter(|_| repository.plugin().is_some()).filter(is_below_plugin).unwrap_or(whole)
}

/// The part of a plugin's repository whose tags say that it is a snapshot, or is becoming one. `repository` is any part.
pub fn snapshot_marks(repository: &RepositoryName) -> Option<RepositoryName> {
    repository.plugin().and_then(|_| snapshot_marks_of_any(repository))
}

/// Like [`snapshot_marks`], also for a repository of images, directly below which its marks are.
#[doc(hidden)]
pub fn snapshot_marks_of_any(repository: &RepositoryName) -> Option<RepositoryName> {
    if is_marks_of_images(repository) {
        return Some(repository.clone());
    }
    format!("{}{MARKS}", owner_key(repository)).parse().ok()
}

/// Whether these are the marks of a snapshot of a repository of images. They are no repository to users.
#[doc(hidden)]
pub fn is_marks_of_images(repository: &RepositoryName) -> bool {
    repository.as_str().ends_with(MARKS) && repository.plugin().is_none()
}

// === impl Owner ===

impl Owner {
    pub const fn from_bytes(bytes: [u8; NODE_BYTES]) -> Self {
        Self(bytes)
    }

    pub const fn as_bytes(&self) -> &[u8; NODE_BYTES] {
        &self.0
    }

    /// Parses an owner in the format that [`Display`](fmt::Display) writes.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() != 2 * NODE_BYTES {
            return None;
        }
        u128::from_str_radix(text, 16).ok().map(|number| Self(number.to_be_bytes()))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Owner({self})")
    }
}

// === impl Holding ===

impl Holding {
    pub fn of(subscriber: SubscriberName, repository: &RepositoryName) -> Self {
        Self { subscriber, key: owner_key(repository).to_owned() }
    }
}

impl fmt::Display for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.key, self.subscriber)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_events_of_a_repository_meet() {
        for (repository, key) in [
            ("artifacts/yum/epel/9/packages", "artifacts/yum/epel/9"),
            ("artifacts/static/files", "artifacts/static/files"),
            ("artifacts/static", "artifacts/static"),
            ("library/debian/base/x", "library/debian/base/x"),
            ("x", "x"),
        ] {
            assert_eq!(owner_key(&repository.parse().unwrap()), key);
        }
    }

    #[test]
    fn the_marks_of_a_snapshot_are_directly_below_it() {
        for (repository, snapshot) in [
            ("artifacts/yum/then/packages", "artifacts/yum/then"),
            ("artifacts/yum/then/gossamer.snapshot", "artifacts/yum/then"),
            ("shop/then", "shop/then"),
            ("shop/then/gossamer.snapshot", "shop/then"),
            ("shop/then/below", "shop/then/below"),
        ] {
            let marks = snapshot_marks_of_any(&repository.parse().unwrap()).unwrap();
            assert_eq!(marks.as_str().strip_suffix(MARKS), Some(snapshot));
        }
    }

    #[test]
    fn an_owner_is_written_in_one_way() {
        let owner = Owner::from_bytes([7; 16]);
        assert_eq!(Owner::parse(&owner.to_string()), Some(owner));
        assert_eq!(Owner::parse("07"), None);
    }
}
