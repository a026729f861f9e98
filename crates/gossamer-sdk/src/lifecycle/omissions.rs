//! Decides whether a promotion may go on although its target would not serve and refuse what its source does. Pure.

use std::collections::BTreeSet;

use crate::beskar::ApiError;

/// A message names this many omissions, and counts the rest.
const SHOWN_MAX: usize = 10;

/// What a promotion would leave out, each as a clause that names the cause.
#[derive(Default)]
pub(super) struct Omissions(BTreeSet<String>);

impl Omissions {
    pub(super) fn add(&mut self, omissions: impl IntoIterator<Item = String>) {
        self.0.extend(omissions);
    }

    /// Every promotion of files passes here before it copies anything, also a dry run.
    pub(super) fn require_allowed(&self, allows_incomplete: bool) -> Result<(), ApiError> {
        match self.list() {
            Some(list) if !allows_incomplete => Err(ApiError::Aborted(format!(
                "the promotion would be incomplete, so nothing is copied: {list}; \
                 to promote the rest, use --allow-incomplete (in the API: allow_incomplete)"
            ))),
            Some(_) | None => Ok(()),
        }
    }

    /// None if nothing is left out.
    pub(super) fn list(&self) -> Option<String> {
        if self.0.is_empty() {
            return None;
        }
        let mut shown: Vec<_> = self.0.iter().take(SHOWN_MAX).cloned().collect();
        if self.0.len() > SHOWN_MAX {
            shown.push(format!("and {} more", self.0.len() - SHOWN_MAX));
        }
        Some(shown.join("; "))
    }
}
