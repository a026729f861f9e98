//! Access for tests. Other crates compile this file too, because test code cannot be imported.

#[path = "testing/evaluator.rs"]
pub(crate) mod evaluator;

use crate::access::managed::Managed;
use crate::access::settings::{Rule, Settings};
use crate::access::{Access, AdminToken, Administrators, Rules};

/// The administrator's token in tests.
pub(crate) const ADMIN_TOKEN: &str = "0123456789abcdef";

/// Access decided by the real `authz.rego`.
pub(crate) async fn access(settings: &Settings) -> Access {
    let rules = Rules::new(evaluator::policies().await, settings, true).unwrap();
    let administrators =
        Administrators::OfCores { own: AdminToken::of(ADMIN_TOKEN), others: Default::default(), file: None };
    Access::with(rules, &settings.tokens, administrators, None)
}

/// A private registry whose catalog has these rules.
#[allow(dead_code, clippy::allow_attributes, reason = "not every crate that compiles this file uses it")]
pub(crate) async fn access_by(rules: Vec<Rule>) -> Access {
    let access = access(&Settings::default()).await;
    access.adopt(std::sync::Arc::new(Managed { rules, ..Managed::default() })).unwrap();
    access
}
