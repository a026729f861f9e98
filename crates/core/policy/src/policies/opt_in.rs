//! Whether a router asks for a path of the registry, or only forwards whatever it does not know.

use std::sync::Arc;

use super::Policies;
use crate::recorded::Recorded;
use crate::{Decision, Input, Lookups, Policy, Trail};

impl Policies {
    /// Whether the policy singles out the request of `trail`, a path below `/v2/`: it forwards it, and decides otherwise
    /// for the same path below a prefix that means nothing. Most routers end in a `default` or `else` that forwards,
    /// written with their own paths in mind.
    pub async fn asks_for_registry_path(
        &self,
        policy: &Arc<Policy>,
        trail: &Trail,
        lookups: &Arc<dyn Lookups>,
    ) -> bool {
        let (Decision::Forward { .. }, Some(rest)) = (&trail.decision, trail.input.path.strip_prefix("/v2/"))
        else {
            return false;
        };
        if policy.facts().reads == Default::default() {
            return is_unconditional_forward(policy.source().module());
        }
        let mut control = Input::clone(&trail.input);
        control.path = format!("/-/{rest}");
        // At the same time, so that only the path can make a difference.
        let lookups = Arc::new(Recorded::of(trail).or(Arc::clone(lookups)));
        let decided = self.decide(policy, control, lookups).await;
        decided.is_ok_and(|(decision, _)| decision != trail.decision)
    }
}

/// Of a policy that forwards without reading its input: whether it is `output := {"action": "forward"}`, which takes
/// every request for the plugin's media types. Beskar's `found` has never meant a path of the registry.
fn is_unconditional_forward(module: &str) -> bool {
    let code = || module.lines().map(|line| line.split('#').next().unwrap_or_default().trim_start());
    code().any(|line| line.contains("\"forward\"")) && !code().any(|line| line.starts_with("default"))
}
