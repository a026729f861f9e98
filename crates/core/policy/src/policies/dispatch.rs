//! Sends an evaluation to where its policy runs, and keeps the policy's permits and strikes.

use std::sync::Arc;
use std::time::Duration;

use metrics::counter;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tracing::warn;

use super::Policies;
use crate::evaluation::{Evaluated, Evaluation};
use crate::evaluator::Task;
use crate::policy::Place;
use crate::strikes::{Account, HasBody};
use crate::{Body, EvalError, Input, Policy};

/// Longest wait for one of the policy's permits: ten times the default limit of an evaluation.
const PERMIT_WAIT_MAX: Duration = Duration::from_secs(5);

/// Whom an evaluation is for.
#[derive(Clone, Copy)]
struct Caller {
    account: Account,
    is_anonymous: bool,
}

impl Policies {
    /// Evaluates for a caller: refused during a quarantine, and counted as a strike if it breaks an evaluator.
    pub(super) async fn evaluate(
        &self,
        policy: &Arc<Policy>,
        evaluation: Evaluation,
        input: &Input,
    ) -> Result<Evaluated, EvalError> {
        let account = input.client.map(|client| (client, HasBody(input.body != Body::Absent)));
        let is_anonymous = account.is_some() && input.principal == "anonymous";
        self.dispatch(policy, evaluation, Some(Caller { account, is_anonymous })).await
    }

    /// Runs an evaluation that counts against nobody.
    pub(super) async fn run(
        &self,
        policy: &Arc<Policy>,
        evaluation: Evaluation,
    ) -> Result<Evaluated, EvalError> {
        self.dispatch(policy, evaluation, None).await
    }

    /// An evaluation that needs a blob from a store is broken off, and starts over with all its answers once the blob is
    /// read. So the wait takes no thread, child or permit, and nothing of the time limit.
    async fn dispatch(
        &self,
        policy: &Arc<Policy>,
        mut evaluation: Evaluation,
        caller: Option<Caller>,
    ) -> Result<Evaluated, EvalError> {
        loop {
            let again = policy.facts().reads_blobs.then(|| evaluation.clone());
            let outcome = self.dispatch_once(policy, evaluation, caller).await;
            match again.filter(|_| matches!(outcome, Err(EvalError::Lookup(_)))) {
                Some(again) if again.host.read_wanted().await => evaluation = again,
                Some(_) | None => return outcome,
            }
        }
    }

    /// The evaluation, not the caller, holds the policy's permit and records its strike: a client that hangs up must
    /// neither free the permit early nor hide the strike.
    async fn dispatch_once(
        &self,
        policy: &Arc<Policy>,
        evaluation: Evaluation,
        caller: Option<Caller>,
    ) -> Result<Evaluated, EvalError> {
        let permits = match policy.place() {
            Place::Trusted(trusted) => return self.shared.trusted.evaluate(trusted, evaluation).await,
            Place::Isolated(permits) => permits,
        };
        refuse_if_resting(policy, caller)?;
        let turn = match caller {
            Some(Caller { is_anonymous: true, .. }) => Some(acquire(&permits.anonymous).await?),
            Some(_) | None => None,
        };
        let permit = acquire(&permits.all).await?;
        refuse_if_resting(policy, caller)?; // a quarantine may have begun in the meantime
        let source = Arc::clone(policy.source());
        let policy = Arc::clone(policy);
        let over = move |failure: Option<&EvalError>| {
            if let Some(caller) = caller.filter(|_| failure.is_some_and(EvalError::is_strike)) {
                strike(&policy, caller.account);
            }
            // After the strike, so that the next in line sees it.
            drop(permit);
            drop(turn);
        };
        self.shared.isolated.evaluate(Task::Evaluate { source, evaluation }, over).await
    }
}

async fn acquire(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, EvalError> {
    let permit = timeout(PERMIT_WAIT_MAX, Arc::clone(permits).acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or(EvalError::Busy)
}

fn refuse_if_resting(policy: &Policy, caller: Option<Caller>) -> Result<(), EvalError> {
    match caller.and_then(|caller| policy.resting(caller.account)) {
        // One second more, so that a caller that comes back after this time is let in.
        Some(left) => Err(EvalError::Quarantined { seconds: left.as_secs() + 1 }),
        None => Ok(()),
    }
}

fn strike(policy: &Policy, account: Account) {
    counter!("gossamer_policy_strikes_total").increment(1);
    let Some(rest) = policy.strike(account) else { return };
    let rest_s = rest.as_secs();
    if account.is_some() {
        warn!(policy = %policy.digest(), rest_s, "Refusing a client whose requests break a policy's evaluators");
    } else {
        counter!("gossamer_policy_quarantines_total").increment(1);
        warn!(policy = %policy.digest(), rest_s, "Quarantined a policy that breaks its evaluators");
    }
}
