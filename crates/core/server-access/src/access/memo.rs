//! Remembers the decisions of `authz.rego`.

use std::collections::HashMap;
use std::sync::{PoisonError, RwLock};

use gossamer_oci::{RepositoryName, Tag};

use super::authz::Question;
use super::settings::Right;
use super::{Action, Principal};

/// Decisions kept at once, about 100 bytes each: enough for every repository in use.
const ANSWERS_MAX: usize = 16_384;

type Key = (Principal, Action, Option<RepositoryName>, Option<Tag>, Option<Right>, [bool; 4]);

/// A bounded cache of decisions. It is emptied when full, because a decision takes only microseconds to repeat.
#[derive(Debug, Default)]
pub(super) struct Memo {
    answers: RwLock<HashMap<Key, bool>>,
}

// === impl Memo ===

impl Memo {
    pub(super) fn get(&self, question: &Question<'_>) -> Option<bool> {
        self.answers.read().unwrap_or_else(PoisonError::into_inner).get(&key(question)).copied()
    }

    pub(super) fn keep(&self, question: &Question<'_>, answer: bool) {
        let mut answers = self.answers.write().unwrap_or_else(PoisonError::into_inner);
        if answers.len() >= ANSWERS_MAX {
            answers.clear();
        }
        answers.insert(key(question), answer);
    }
}

fn key(question: &Question<'_>) -> Key {
    let Question { principal, action, repository, tag, right, is_included, is_part, is_stored, is_wanted } =
        question;
    (
        principal.clone(),
        *action,
        repository.cloned(),
        tag.cloned(),
        *right,
        [*is_included, *is_part, *is_stored, *is_wanted],
    )
}
