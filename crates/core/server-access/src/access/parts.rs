//! Tells a question about a plugin's repository from one about a part of it.
//!
//! Where repositories can be nested, one name can mean both: `artifacts/pypi/acme/tools` is the repository `acme/tools`,
//! and the part of the repository `acme` that has its project `tools`. A rule for `artifacts/pypi/acme/tools/**` covers
//! only the first. Every question is about the OCI repository of its name, unless it says otherwise.

use std::fmt;
use std::sync::OnceLock;

use gossamer_oci::RepositoryName;
use gossamer_policy::parts::Part;

use super::authz::Question;
use super::{Access, Action, Missing, Principal};

type Find<T> = Box<dyn Fn(&RepositoryName) -> T + Send + Sync>;

/// Empty where there are no plugins.
#[derive(Default)]
pub(super) struct PartFinder {
    part: OnceLock<Find<Option<Part>>>,
    /// For the parts that a plugin presents without declaring them.
    is_ambiguous: OnceLock<Find<bool>>,
}

impl Access {
    /// Only the first call counts.
    pub fn find_parts_by(&self, find: impl Fn(&RepositoryName) -> Option<Part> + Send + Sync + 'static) {
        self.parts.part.get_or_init(|| Box::new(find));
    }

    /// Only the first call counts.
    pub fn find_ambiguous_parts_by(&self, find: impl Fn(&RepositoryName) -> bool + Send + Sync + 'static) {
        self.parts.is_ambiguous.get_or_init(|| Box::new(find));
    }

    /// None unless `stored` is a part of a repository, and its plugin declares what its parts are.
    pub fn part(&self, stored: &RepositoryName) -> Option<Part> {
        ask(&self.parts.part, stored)?
    }

    /// Whether `stored` is a part of a repository, and its name can also be that of a nested repository.
    pub fn is_ambiguous_part(&self, stored: &RepositoryName) -> bool {
        let declared = self.part(stored).map(|part| part.is_ambiguous);
        declared.or_else(|| ask(&self.parts.is_ambiguous, stored)).unwrap_or(false)
    }

    /// Whether `principal` may perform `action` on a plugin's repository as a whole, as its users name it.
    pub async fn may_on_whole(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
    ) -> bool {
        self.answer(principal, Question::of(principal, action, Some(repository))).await
    }

    /// Like [`require`](Self::require), for a plugin's repository as a whole.
    pub async fn require_on_whole(
        &self,
        principal: &Principal,
        needed: &[Action],
        repository: &RepositoryName,
    ) -> Result<(), Box<Missing>> {
        let mut lacking = Vec::new();
        for action in needed {
            if !self.may_on_whole(principal, *action, repository).await {
                lacking.push(*action);
            }
        }
        Missing::unless_none(principal, &lacking, repository)
    }

    /// The question about the OCI repository of this name.
    pub(super) fn question<'a>(
        &self,
        principal: &Principal,
        action: Action,
        stored: Option<&'a RepositoryName>,
    ) -> Question<'a> {
        let is_part = stored.is_some_and(|stored| self.is_ambiguous_part(stored));
        Question { is_part, is_stored: true, ..Question::of(principal, action, stored) }
    }
}

/// Every request for an image asks, and must not wait for the directory.
fn ask<T>(find: &OnceLock<Find<T>>, stored: &RepositoryName) -> Option<T> {
    find.get().filter(|_| stored.as_str().starts_with("artifacts/")).map(|find| find(stored))
}

impl fmt::Debug for PartFinder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartFinder").finish_non_exhaustive()
    }
}
