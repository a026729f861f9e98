//! What the checks of a request have relied on. Other requests go on while those run, so the transaction that commits
//! refuses the change if it no longer holds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_oci::{Digest, RepositoryName, Tag};

use crate::audit::Requester;

/// A client is shown only the first tags of an image.
pub const TAGS_SEEN_MAX: usize = 1_000;

/// The premises of one request.
#[derive(Debug, Default)]
pub struct Premises {
    for_all: Premise,
    by_repository: Mutex<BTreeMap<RepositoryName, Premise>>,
}

/// The premises of the changes in one OCI repository.
#[derive(Clone, Debug, Default)]
pub(crate) struct Premise {
    /// The repository of which it is a part exists.
    pub(crate) exists: bool,
    pub(crate) is_no_snapshot: bool,
    /// The only tags that a deletion may remove or leave incomplete. None if it may do so with any.
    pub(crate) deletable: Option<Arc<BTreeSet<Tag>>>,
}

impl Premises {
    /// `only_if_exists` is for a request that must not create a repository.
    pub fn new(only_if_exists: bool) -> Self {
        Self { for_all: Premise { exists: only_if_exists, ..Premise::default() }, ..Self::default() }
    }

    pub(crate) fn of(&self, repository: &RepositoryName) -> Premise {
        self.by_repository().get(repository).unwrap_or(&self.for_all).clone()
    }

    fn by_repository(&self) -> MutexGuard<'_, BTreeMap<RepositoryName, Premise>> {
        self.by_repository.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The current request's changes in the repository fail with [`Error::Snapshot`](crate::Error::Snapshot) once it is one.
pub fn rely_on_no_snapshot(repository: &RepositoryName) {
    update(repository, |premise| premise.is_no_snapshot = true);
}

/// The current request's deletions in the repository fail with [`Error::Unchecked`](crate::Error::Unchecked) if they
/// would affect other tags than these, and those of earlier calls.
pub fn limit_deletions(repository: &RepositoryName, tags: impl IntoIterator<Item = Tag>) {
    update(repository, |premise| Arc::make_mut(premise.deletable.get_or_insert_default()).extend(tags));
}

/// With this, a client states which tags it has seen. An image can have more of them than fit into a URL.
pub fn digest_of_tags<'a>(tags: impl IntoIterator<Item = &'a str>) -> Digest {
    let lines: String =
        BTreeSet::from_iter(tags).into_iter().take(TAGS_SEEN_MAX).flat_map(|tag| [tag, "\n"]).collect();
    Digest::sha256(lines.as_bytes())
}

fn update(repository: &RepositoryName, change: impl FnOnce(&mut Premise)) {
    let Some(requester) = Requester::current() else { return };
    let Premises { for_all, .. } = &requester.premises;
    let mut all = requester.premises.by_repository();
    change(all.entry(repository.clone()).or_insert_with(|| for_all.clone()));
}

#[cfg(test)]
mod tests;
