//! What a rule gives to whoever gets a name next. Pure.

use gossamer_wildcard::Syntax;

use crate::access::Principal;
use crate::access::settings::{OWN_NAMESPACE, Rule};

impl Rule {
    /// The end of a sentence that begins with the rule's name. None if the user's name makes no difference to it.
    pub fn left_to(&self, user: &Principal) -> Option<String> {
        let name = user.name();
        if self.principals.iter().any(|meant| *meant == name) {
            return Some(format!(
                "still names {name}: remove it there, or the next {name} gets those rights"
            ));
        }
        let pattern = self.principals.iter().find(|it| it.contains('*') && Syntax::Rule.matches(it, &name));
        // `${user}` never stands for the name again.
        if self.repositories.iter().all(|it| it.contains(OWN_NAMESPACE)) && !self.repositories.is_empty() {
            return None;
        }
        pattern.map(|pattern| format!("still matches {name}, by {pattern}"))
    }
}
