//! Remembers the decisions of `authz.rego`.

use std::collections::HashMap;
use std::sync::{PoisonError, RwLock};

use gossamer_oci::{RepositoryName, Tag};

use super::authz::Question;
use super::{Action, Principal};

/// Decisions kept at once, about 100 bytes each: enough for every repository in use.
const ANSWERS_MAX: usize = 16_384;

type Key = (Principal, Action, Option<RepositoryName>, Option<Tag>);

/// A bounded cache of decisions. It is emptied when full, because a decision takes only microseconds to repeat.
#[derive(Debug, Default)]
pub(super) struct Memo {
    answers: RwLock<HashMap<Key, bool>>,
}

// === impl Memo ===

impl Memo {
    /// Returns the remembered decision, or calls `evaluate`. If that returns `None`, the policy has failed: this counts
    /// as a refusal and is not remembered.
    pub(super) fn get_or(&self, question: &Question<'_>, evaluate: impl FnOnce() -> Option<bool>) -> bool {
        let Question { principal, action, repository, tag, is_deploy: _ } = question;
        let key = (principal.clone(), *action, repository.cloned(), tag.cloned());
        if let Some(answer) = self.answers.read().unwrap_or_else(PoisonError::into_inner).get(&key) {
            return *answer;
        }
        let Some(answer) = evaluate() else { return false };
        let mut answers = self.answers.write().unwrap_or_else(PoisonError::into_inner);
        if answers.len() >= ANSWERS_MAX {
            answers.clear();
        }
        answers.insert(key, answer);
        answer
    }
}
