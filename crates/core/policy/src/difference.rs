//! Where two policies differ on one request: the decisions, and the rules with different values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;
use serde_json::{Value, json};

use crate::recorded::Recorded;
use crate::routes::{Forwarding, Right};
use crate::{Decision, EvalError, Explanation, Lookups, Policies, Policy, RuleOutcome, Trail};

/// The difference between two policies that decide one request differently.
#[derive(Clone, Debug, Serialize)]
pub struct Difference {
    pub method: String,
    pub path: String,
    pub ours: Decision,
    /// The other policy's decision, or why it made none.
    pub theirs: Result<Decision, String>,
    /// Sorted by name. Empty if neither policy could be explained.
    pub rules: Vec<RuleDifference>,
}

/// A rule that has different values in the two policies, or that only one of them has.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RuleDifference {
    pub rule: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ours: Option<RuleOutcome>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub theirs: Option<RuleOutcome>,
}

impl Policies {
    /// Decides the request of `trail` by another policy, with the answers that the first one got. Returns `None` if
    /// they agree, also on the rights for a forwarded request and on whether the core commits its body.
    ///
    /// Fails with [`EvalError::BodyWanted`] if `other` reads a body that was not kept.
    pub async fn compare(
        &self,
        policy: &Arc<Policy>,
        trail: &Trail,
        other: &Arc<Policy>,
        live: Arc<dyn Lookups>,
    ) -> Result<Option<Difference>, EvalError> {
        let lookups = Arc::new(Recorded::of(trail).or(live));
        let (theirs, explained) = match self.decide(other, trail.input.clone(), lookups).await {
            Ok((theirs, _)) if theirs == trail.decision && terms(policy, trail) == terms(other, trail) => {
                return Ok(None);
            }
            Ok((theirs, trail)) => (Ok(theirs), self.explain(other, &trail).await.ok()),
            Err(EvalError::BodyWanted) => return Err(EvalError::BodyWanted),
            Err(error) => (Err(error.to_string()), None),
        };
        let ours = self.explain(policy, trail).await.ok();
        Ok(Some(Difference {
            method: trail.input.method.to_string(),
            path: trail.input.path.clone(),
            ours: trail.decision.clone(),
            theirs,
            rules: rules(ours.as_ref(), explained.as_ref()),
        }))
    }
}

/// What the decision to forward does not show. Whether the core stores the body first makes no difference to the client.
fn terms(policy: &Policy, trail: &Trail) -> Option<Value> {
    let Decision::Forward { .. } = trail.decision else { return None };
    let Some(Forwarding { rights, upload }) = policy.forwarding(&trail.input) else {
        // Calls of Beskar's API have rights that this crate does not know, so no route is taken to need the same.
        let is_call = trail.input.path.split('/').nth(3) == Some("api");
        return (!is_call).then(|| json!([Right::of_method(&trail.input.method), null, null]));
    };
    let bytes_max = upload.as_ref().and_then(|upload| upload.bytes_max);
    Some(json!([rights, bytes_max, upload.and_then(|upload| Some((upload.commit?, upload.location)))]))
}

/// The rules with different values. Their position in the module does not matter.
fn rules(ours: Option<&Explanation>, theirs: Option<&Explanation>) -> Vec<RuleDifference> {
    let (ours, theirs) = (by_name(ours), by_name(theirs));
    let names: BTreeSet<&str> = ours.keys().chain(theirs.keys()).copied().collect();
    let differences = names.into_iter().filter_map(|name| {
        let (left, right) = (ours.get(name), theirs.get(name));
        let value = |rule: Option<&&RuleOutcome>| rule.and_then(|rule| rule.value.clone());
        let is_same = left.is_some() == right.is_some() && value(left) == value(right);
        (!is_same).then(|| RuleDifference {
            rule: name.to_owned(),
            ours: left.copied().cloned(),
            theirs: right.copied().cloned(),
        })
    });
    differences.collect()
}

fn by_name(explanation: Option<&Explanation>) -> BTreeMap<&str, &RuleOutcome> {
    let rules = explanation.map(|explanation| explanation.rules.as_slice()).unwrap_or_default();
    rules.iter().map(|rule| (rule.name.as_str(), rule)).collect()
}
