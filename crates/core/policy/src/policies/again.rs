//! Decides a request again, without the memo and counting against nobody: to replay it, or to explain it.

use std::sync::Arc;

use super::Policies;
use crate::evaluation::Evaluation;
use crate::recorded::Recorded;
use crate::recorder::Recorder;
use crate::{Body, Decision, EvalError, Explanation, Input, Policy, Trail};

/// What a policy has made of a request.
pub(crate) struct Repeated {
    /// An error if the output cannot be used, which can still be explained.
    pub(crate) decision: Result<Decision, EvalError>,
    pub(crate) is_by_route: bool,
    explanation: Option<Explanation>,
}

impl Policies {
    /// Explains how the policy reached the decision of `trail`, by replaying it.
    pub async fn explain(&self, policy: &Arc<Policy>, trail: &Trail) -> Result<Explanation, EvalError> {
        let repeated = self.repeat(policy, &trail.input, &recorded(trail), true).await?;
        repeated.explanation.ok_or_else(|| EvalError::Evaluator("it gave no explanation".to_owned()))
    }

    /// Repeats the decision from the record alone. If the result differs from the decision in `trail`, something is
    /// broken.
    pub async fn replay(&self, policy: &Arc<Policy>, trail: &Trail) -> Result<Decision, EvalError> {
        self.repeat(policy, &trail.input, &recorded(trail), false).await?.decision
    }

    /// Asks the routes, and then `output`. `host` records the lookups of both.
    pub(crate) async fn repeat(
        &self,
        policy: &Arc<Policy>,
        input: &Input,
        host: &Recorder,
        explain: bool,
    ) -> Result<Repeated, EvalError> {
        let routes = policy.routes();
        let matched = routes.find(input);
        let routed = matched.as_ref().map(|matched| matched.decide(&mut host.clone())).transpose()?.flatten();
        let is_by_route = routed.is_some();
        let (decision, of_output) = match routed {
            Some(decision) => (Ok(decision), None),
            None => {
                let input = policy.facts().reads.project(input);
                let (output, explanation) =
                    self.run(policy, Evaluation { input, host: host.clone(), explain }).await?;
                (output.decide(&host.lookups()), explanation)
            }
        };
        let explanation = match matched.filter(|_| explain) {
            Some(matched) => Some(routes.explain(&matched, of_output)),
            None => of_output,
        };
        Ok(Repeated { decision, is_by_route, explanation })
    }
}

impl Policy {
    /// Whether a route has made the decision of `trail`.
    pub fn is_by_route(&self, trail: &Trail) -> bool {
        let matched = self.routes().find(&trail.input);
        matched.is_some_and(|matched| matches!(matched.decide(&mut recorded(trail)), Ok(Some(_))))
    }
}

fn recorded(trail: &Trail) -> Recorder {
    // If the decision did not read the body, its replay does not see it either.
    let body = if trail.body_read { trail.input.body.clone() } else { Body::Absent };
    Recorder::new(Arc::new(Recorded::of(trail)), body)
}
