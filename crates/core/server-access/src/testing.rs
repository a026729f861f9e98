//! Access for tests. Other crates compile this file too, because test code cannot be imported.

#[path = "testing/evaluator.rs"]
pub(crate) mod evaluator;

use crate::access::{Access, AdminToken, Administrators, Rules, settings::Settings};

/// The administrator's token in tests.
pub(crate) const ADMIN_TOKEN: &str = "0123456789abcdef";

/// Access decided by the real `authz.rego`.
pub(crate) async fn access(settings: &Settings) -> Access {
    let rules = Rules::new(evaluator::policies().await, settings, true).unwrap();
    let administrators =
        Administrators::OfCores { own: AdminToken::of(ADMIN_TOKEN), others: Default::default(), file: None };
    Access::with(rules, &settings.tokens, administrators, None)
}
