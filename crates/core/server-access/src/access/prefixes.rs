//! How the names begin that a principal may pull from, so that a search need not ask the policy about all others.

use super::{Access, Action, Principal};

impl Access {
    /// Whether a rule may grant `create` on some name with this prefix. It decides what is offered, and allows nothing.
    pub fn might_create_below(&self, principal: &Principal, prefix: &str) -> bool {
        if principal.is_anonymous()
            || principal.restrictions().is_some_and(|restrictions| !restrictions.grants(Action::Create))
        {
            return false;
        }
        let rules = self.rules.load();
        let owner = principal.owner();
        let overlaps = |start: &str| start.starts_with(prefix) || prefix.starts_with(start);
        let index = rules.authz.index().filter(|_| matches!(owner, Principal::User(_)));
        index.is_none_or(|index| index.starts(&owner, Action::Create).into_iter().any(overlaps))
    }

    /// Every repository that `principal` may pull from begins with one of these, and others may, too.
    pub fn pull_prefixes(&self, principal: &Principal) -> Vec<String> {
        let rules = self.rules.load();
        let holder = principal.owner();
        // The administrator and nodes need no rule.
        let is_private = rules.settings.mode == super::Mode::Private;
        let needs_rule = is_private && matches!(holder, Principal::User(_) | Principal::Anonymous);
        match rules.authz.index().filter(|_| needs_rule) {
            Some(index) => index.starts(&holder, Action::Pull).into_iter().map(str::to_owned).collect(),
            None => vec![String::new()],
        }
    }
}
