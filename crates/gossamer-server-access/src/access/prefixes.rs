//! How the names begin that a principal may pull from, so that a search need not ask the policy about all others.

use super::{Access, Principal};

impl Access {
    /// Every repository that `principal` may pull from begins with one of these, and others may, too.
    #[doc(hidden)]
    pub fn pull_prefixes(&self, principal: &Principal) -> Vec<String> {
        let rules = self.rules.load();
        let holder = principal.owner();
        // The administrator and nodes need no rule.
        let needs_rule = matches!(holder, Principal::User(_) | Principal::Anonymous) && !rules.is_all_public;
        match rules.authz.index().filter(|_| needs_rule) {
            Some(index) => index.pull_starts(&holder).into_iter().map(str::to_owned).collect(),
            None => vec![String::new()],
        }
    }
}
