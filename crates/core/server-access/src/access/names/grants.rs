//! What a rule gives to whoever gets a name next. Pure.

use gossamer_wildcard::Syntax;

use crate::access::Principal;
use crate::access::settings::{OWN_NAMESPACE, Rule};

impl Rule {
    /// The end of a sentence that begins with the rule's name. None if the user's name makes no difference to it.
    #[doc(hidden)]
    pub fn left_to(&self, user: &Principal) -> Option<String> {
        let name = user.name();
        if self.principals.iter().any(|meant| *meant == name) {
            return Some(format!(
                "still names {name}: remove it there, or the next {name} gets those rights"
            ));
        }
        let pattern = self.principals.iter().find(|it| it.contains('*') && Syntax::Rule.matches(it, &name));
        // The next user's groups are not known yet.
        let may_mean = self.principals.iter().any(|it| it == "authenticated" || it.starts_with("group/"));
        let own = self.repositories.iter().find(|repository| repository.contains(OWN_NAMESPACE));
        if let Some((own, namespace)) = own.zip(user.own_namespace())
            && (may_mean || pattern.is_some())
        {
            let own = own.replace(OWN_NAMESPACE, &namespace);
            return Some(format!("can give {own} to the next {name}: move or delete what is stored there"));
        }
        pattern.map(|pattern| format!("still matches {name}, by {pattern}"))
    }
}
