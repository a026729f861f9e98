//! What the checks of a request have relied on. Other requests go on while those run, so the transaction that commits
//! refuses the change if it no longer holds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use gossamer_keep::rivals::{HEAD_HEADER, NO_RIVAL_HEADER, NoRival, RIVAL_HEADER};
use gossamer_oci::{Digest, RepositoryName, Tag};
use time::OffsetDateTime;

use crate::audit::Requester;
use crate::deleted::Deleted;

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
    /// It holds the marks of a repository that has no content.
    pub(crate) is_unused: bool,
    pub(crate) no_rival: Option<Arc<NoRival>>,
    /// It is a snapshot whose marks still exist.
    pub(crate) is_snapshot: bool,
    /// Unless it exists itself, none of these does.
    pub(crate) absent: Vec<RepositoryName>,
    /// The only tags that a deletion may remove or leave incomplete. None if it may do so with any.
    pub(crate) deletable: Option<Arc<BTreeSet<Tag>>>,
    /// When each of these tags was last deleted or overwritten.
    pub(crate) last_deleted: Option<Arc<BTreeMap<Tag, OffsetDateTime>>>,
}

/// The premises that a request states itself.
#[derive(Debug, Default)]
pub struct Stated {
    /// It must not create a repository.
    pub if_exists: bool,
    /// See [`rely_on_unused`].
    pub if_unused: bool,
    pub no_rival: Option<NoRival>,
}

impl Premises {
    pub fn new(Stated { if_exists, if_unused, no_rival }: Stated) -> Self {
        let no_rival = no_rival.map(Arc::new);
        let for_all = Premise { exists: if_exists, is_unused: if_unused, no_rival, ..Premise::default() };
        Self { for_all, ..Self::default() }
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

/// The current request's changes in a snapshot fail with [`Error::Deleted`](crate::Error::Deleted) once its marks are gone.
pub fn rely_on_snapshot(repository: &RepositoryName) {
    update(repository, |premise| premise.is_snapshot = true);
}

/// While it is so, the current request's changes of a snapshot's marks fail with [`Error::Used`](crate::Error::Used) if
/// the snapshot has content.
pub fn rely_on_unused(marks: &RepositoryName, is_so: bool) {
    update(marks, |premise| premise.is_unused = is_so);
}

/// The current request's changes in the part fail with [`Error::Rival`](crate::Error::Rival) unless this holds.
/// It replaces an earlier condition, since each check is followed by its own commit.
pub fn rely_on_no_rival(part: &RepositoryName, condition: NoRival) {
    update(part, |premise| premise.no_rival = Some(Arc::new(condition)));
}

/// For a commit that follows several checks: call it after each, with the same `earlier`, and all their conditions hold.
pub fn also_rely_on_no_rival(part: &RepositoryName, earlier: &mut Option<Arc<NoRival>>) {
    update(part, |premise| {
        if let Some((last, earlier)) = premise.no_rival.as_mut().zip(earlier.as_ref())
            && last != earlier
        {
            Arc::make_mut(last).include(earlier);
        }
        earlier.clone_from(&premise.no_rival);
    });
}

/// The current request cannot create the repository, and fails with [`Error::Deleted`](crate::Error::Deleted) instead.
pub fn rely_on_existence(repository: &RepositoryName) {
    update(repository, |premise| premise.exists = true);
}

/// The current request cannot create the repository once one of the `others` exists, and then fails with
/// [`Error::Rival`](crate::Error::Rival).
pub fn rely_on_absent(repository: &RepositoryName, others: Vec<RepositoryName>) {
    update(repository, |premise| premise.absent = others);
}

/// The current request's deletions in the repository fail with [`Error::Unchecked`](crate::Error::Unchecked) if they
/// would affect other tags than these, and those of earlier calls.
pub fn limit_deletions(repository: &RepositoryName, tags: impl IntoIterator<Item = Tag>) {
    update(repository, |premise| Arc::make_mut(premise.deletable.get_or_insert_default()).extend(tags));
}

/// The current request's undo of one of these fails with [`Error::Rival`](crate::Error::Rival) once its tag has a later
/// deletion, which the name then stands for.
pub fn rely_on_last_deletions(repository: &RepositoryName, listed: &[Deleted]) {
    let times = listed.iter().filter_map(|deleted| Some((deleted.tag.clone()?, deleted.last_at))).collect();
    update(repository, |premise| premise.last_deleted = Some(Arc::new(times)));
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
pub(crate) mod tests;
