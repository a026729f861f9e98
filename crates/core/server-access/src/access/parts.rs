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

type FindPart = Box<dyn Fn(&RepositoryName) -> Option<Part> + Send + Sync>;

/// Empty where there are no plugins.
#[derive(Default)]
pub(super) struct PartFinder(OnceLock<FindPart>);

impl Access {
    /// Only the first call counts.
    #[doc(hidden)]
    pub fn find_parts_by(&self, find: impl Fn(&RepositoryName) -> Option<Part> + Send + Sync + 'static) {
        self.parts.0.get_or_init(|| Box::new(find));
    }

    /// None unless `stored` is a part of a repository, and its plugin declares what its parts are.
    #[doc(hidden)]
    pub fn part(&self, stored: &RepositoryName) -> Option<Part> {
        // Every request for an image asks this, and must not wait for the directory.
        let find = self.parts.0.get().filter(|_| stored.as_str().starts_with("artifacts/"))?;
        find(stored)
    }

    /// Whether `principal` may perform `action` on a plugin's repository as a whole, as its users name it.
    #[doc(hidden)]
    pub async fn may_on_whole(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
    ) -> bool {
        self.answer(principal, Question::of(principal, action, Some(repository))).await
    }

    /// Like [`require`](Self::require), for a plugin's repository as a whole.
    #[doc(hidden)]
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
        let is_part = stored.and_then(|stored| self.part(stored)).is_some_and(|part| part.is_ambiguous);
        Question { is_part, is_stored: true, ..Question::of(principal, action, stored) }
    }
}

impl fmt::Debug for PartFinder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartFinder").finish_non_exhaustive()
    }
}
