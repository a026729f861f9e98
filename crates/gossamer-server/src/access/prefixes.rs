//! How the names begin that a principal may pull from, so that a search need not ask the policy about all others.

use gossamer_oci::RepositoryName;

use super::authz::Question;
use super::{Access, Action, Principal};

/// Has a meaning in a pattern.
const SPECIAL: [char; 5] = ['*', '?', '[', '{', '\\'];

impl Access {
    /// Every repository that `principal` may pull from begins with one of these, and others may, too.
    ///
    /// The policy that ships with the core treats all names alike that match a pattern. So if it refuses one of them,
    /// that pattern grants this principal nothing.
    pub(crate) fn pull_prefixes(&self, principal: &Principal) -> Vec<String> {
        let rules = self.rules.load();
        let may_grant = |pattern: &&str| {
            let example = pattern.replace('*', "x").parse::<RepositoryName>();
            example.ok().is_none_or(|example| {
                let question = Question::of(principal, Action::Pull, Some(&example));
                rules.memo.get_or(&question, || rules.authz.evaluate(&question))
            })
        };
        // The administrator, plugins and `anonymous_pull` need no rule.
        if rules.has_own_policy || may_grant(&"**") {
            return vec![String::new()];
        }
        let prefix = |pattern: &str| {
            pattern.split(SPECIAL).next().unwrap_or_default().trim_end_matches('/').to_owned()
        };
        rules.patterns.iter().map(String::as_str).filter(may_grant).map(prefix).collect()
    }
}
