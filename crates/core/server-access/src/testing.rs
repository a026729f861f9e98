//! Access for tests. Other crates compile this file too, because test code cannot be imported.

#[path = "testing/evaluator.rs"]
pub(crate) mod evaluator;

use crate::access::{self, Access, AdminToken, Proofs};

/// The administrator's token in tests.
pub(crate) const ADMIN_TOKEN: &str = "0123456789abcdef";

/// Access decided by the real `authz.rego`.
pub(crate) async fn access(config: &access::Config) -> Access {
    let proofs = Proofs { admin: AdminToken::of(ADMIN_TOKEN), identity: None };
    Access::new(evaluator::policies().await, config, proofs).unwrap()
}
