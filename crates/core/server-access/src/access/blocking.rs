//! The released questions that block their thread. The core itself awaits its decisions.

use gossamer_access::scope::Scope;
use gossamer_oci::{RepositoryName, Tag};

use super::compat::Principal;
use super::{Access, Action};

impl Access {
    /// Whether `principal` may perform `action` in `repository`. Blocks the thread while the policy is evaluated.
    pub fn allows(&self, principal: &Principal, action: Action, repository: &RepositoryName) -> bool {
        wait(self.may(&principal.into(), action, repository))
    }

    /// Like [`allows`](Self::allows), for one tag.
    pub fn allows_tag(
        &self,
        principal: &Principal,
        action: Action,
        repository: &RepositoryName,
        tag: &Tag,
    ) -> bool {
        wait(self.may_tag(&principal.into(), action, repository, tag))
    }

    /// Like [`allows`](Self::allows), for the mesh as a whole: the catalog and the admin API.
    pub fn allows_everywhere(&self, principal: &Principal, action: Action) -> bool {
        wait(self.may_everywhere(&principal.into(), action))
    }

    /// Reduces the requested scopes to what `principal` may do. Blocks like [`allows`](Self::allows).
    pub fn granted(&self, principal: &Principal, asked: Vec<Scope>) -> Vec<Scope> {
        wait(self.grant(&principal.into(), asked))
    }
}

/// A decision waits only for the policy's own threads, and for the runtime only if it reads a blob.
/// It must be unconstrained, because a task
/// that has used up its budget is woken only by the runtime, whose thread this may be.
#[expect(clippy::disallowed_methods, reason = "these functions were released as blocking ones")]
fn wait<T>(decision: impl Future<Output = T>) -> T {
    futures::executor::block_on(tokio::task::unconstrained(decision))
}
