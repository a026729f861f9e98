//! The facade: admits policies, and decides by them.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::counter;
use serde::Deserialize;
use tokio::sync::Semaphore;

use crate::evaluation::Evaluation;
use crate::evaluator::Pool;
use crate::memo::{Key, Memo, Remembered};
use crate::meter::DecisionMeter;
use crate::policy::{Permits, Place};
use crate::recorder::Recorder;
use crate::trusted::{TrustedPolicy, TrustedThreads};
use crate::{
    Answer, Attempt, Decision, EvalError, How, Input, Lookup, Lookups, Observed, Policy, PolicySource,
    Refused, StartError, Trail, Unanswered, clock,
};

mod again;
mod dispatch;
mod opt_in;
mod trial;

/// The only package that an announced policy may have.
const ROUTER: &str = "router";

/// What is needed to evaluate policies.
#[derive(Clone, Debug)]
pub struct Config {
    /// A program that calls [`crate::evaluator_main`] when run with `arguments`: normally this program itself.
    pub program: PathBuf,
    pub arguments: Vec<OsString>,
    pub tuning: Tuning,
}

/// Limits on the resources of policies. The defaults suit a core with about twenty plugins.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tuning {
    /// How many evaluator processes run untrusted policies. One policy can occupy all but one of them, so it takes two
    /// to keep a slow policy from holding up the others.
    pub children: usize,
    /// How many threads run trusted policies. 0 means one for each processor, but at most 8.
    pub threads: usize,
    /// How long one evaluation of a policy may take by the clock. A busy machine needs at least 250.
    pub evaluation_ms_max: u64,
    /// How much memory the policies in one evaluator process may allocate together.
    pub memory_bytes_max: u64,
    /// How many decisions the core remembers, so that it need not evaluate a policy again; 0 for none.
    pub memo_entries: usize,
}

/// Decides requests by policies. Cheap to clone; all clones share threads, children and memory.
#[derive(Clone)]
pub struct Policies {
    shared: Arc<Shared>,
}

struct Shared {
    trusted: TrustedThreads,
    isolated: Pool,
    memo: Memo,
    meter: DecisionMeter,
    evaluation: Duration,
    /// Number of children that one policy may use at once.
    share: usize,
    /// One admission at a time: a policy that takes forever to parse must not block all children.
    admissions: Semaphore,
}

// === impl Config ===

impl Config {
    /// Starts the threads and the first evaluator child. Needs a tokio runtime.
    pub async fn start(self) -> Result<Policies, StartError> {
        let Self { program, arguments, tuning } = self;
        let Tuning { children, threads, evaluation_ms_max, memory_bytes_max, memo_entries } = tuning;
        let evaluation = Duration::from_millis(evaluation_ms_max);
        let isolated = Pool::start(program, arguments, children, memory_bytes_max, evaluation).await;
        let isolated =
            isolated.map_err(|error| StartError::Evaluator(EvalError::Evaluator(error.to_string())))?;
        let shared = Shared {
            trusted: TrustedThreads::start(if threads == 0 { processors() } else { threads })?,
            isolated,
            memo: Memo::new(memo_entries),
            meter: DecisionMeter::new(),
            evaluation,
            share: children.saturating_sub(1).max(1),
            admissions: Semaphore::new(1),
        };
        Ok(Policies { shared: Arc::new(shared) })
    }
}

/// More threads would only keep more engines, as a decision takes 100 µs.
const THREADS_MAX: usize = 8;

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX)
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            children: 2,
            threads: 0,
            evaluation_ms_max: 500,
            memory_bytes_max: 256 * 1024 * 1024,
            memo_entries: 16 * 1024,
        }
    }
}

// === impl Policies ===

impl Policies {
    /// Admits a policy that ships with this program or that an operator has pinned. It runs in this process.
    ///
    /// Its package need not be `router`: the core's own policies have other names.
    pub fn trust(&self, source: &PolicySource) -> Result<Arc<Policy>, Refused> {
        let trusted = TrustedPolicy::new(source.clone(), self.shared.evaluation)?;
        let facts = trusted.facts().clone();
        Policy::new(source.clone(), facts, Place::Trusted(Box::new(trusted)))
    }

    /// Admits an untrusted policy: parses, checks and tries it in an evaluator child, where it will always run.
    pub async fn admit(&self, source: &PolicySource) -> Result<Arc<Policy>, Refused> {
        let turn = self.shared.admissions.acquire().await;
        let _turn = turn.map_err(|_| Refused::Unchecked(EvalError::Busy))?;
        let facts = self.shared.isolated.load(Arc::new(source.clone())).await?;
        if facts.package != ROUTER {
            return Err(Refused::Package(facts.package));
        }
        let permits = Permits::new(self.shared.share);
        let policy = Policy::new(source.clone(), facts, Place::Isolated(permits))?;
        trial::run(self, &policy).await?;
        Ok(policy)
    }

    /// Decides one request. A request that equals an earlier one is decided immediately, without awaiting anything.
    pub async fn decide(
        &self,
        policy: &Arc<Policy>,
        input: impl Into<Arc<Input>>,
        lookups: Arc<dyn Lookups>,
    ) -> Result<(Decision, Arc<Trail>), EvalError> {
        self.attempt(policy, input, lookups).await.map_err(|attempt| attempt.error.clone())
    }

    /// Like [`Policies::decide`], but a failure comes with everything that it depended on.
    pub async fn attempt(
        &self,
        policy: &Arc<Policy>,
        input: impl Into<Arc<Input>>,
        lookups: Arc<dyn Lookups>,
    ) -> Result<(Decision, Arc<Trail>), Arc<Attempt>> {
        let started = clock::now();
        let input = input.into();
        let recorder = || Recorder::new(Arc::clone(&lookups), input.body.clone());
        let mut host = None;
        if let Some(matched) = policy.routes().find(&input) {
            let mut asked = recorder();
            if let Some(decided) = matched.decide(&mut asked).transpose() {
                return self.conclude(policy, input, decided, Provenance::of(asked, started, None));
            }
            host = Some(asked);
        }
        let shown = policy.facts().reads.project(&input);
        let key = Key::new(policy.digest(), &shown);
        if let Some(remembered) = key.as_ref().and_then(|key| self.shared.memo.recall(key, &*lookups)) {
            let Remembered { decision, lookups } = remembered;
            let how = Some(How::Memo);
            let provenance =
                Provenance { started, how, lookups, body_read: false, unanswered: None, observed: None };
            return Ok(self.trail(policy, input, decision, provenance));
        }
        let host = host.unwrap_or_else(recorder);
        let evaluation = Evaluation { input: shown, host: host.clone(), explain: false };
        let outcome = self.evaluate(policy, evaluation, &input).await;
        let provenance = Provenance::of(host, started, Some(policy.how()));
        let decided = outcome.and_then(|(output, _)| output.decide(&provenance.lookups));
        if let (Ok(decision), Some(key), true) = (&decided, key, provenance.is_reusable()) {
            let lookups = Arc::clone(&provenance.lookups);
            self.shared.memo.remember(key, Remembered { decision: decision.clone(), lookups });
        }
        self.conclude(policy, input, decided, provenance)
    }

    /// Counts a decision or a failure, and returns it with its record.
    fn conclude(
        &self,
        policy: &Policy,
        input: Arc<Input>,
        decided: Result<Decision, EvalError>,
        provenance: Provenance,
    ) -> Result<(Decision, Arc<Trail>), Arc<Attempt>> {
        let error = match decided {
            Ok(decision) => return Ok(self.trail(policy, input, decision, provenance)),
            Err(error) => error,
        };
        refused(policy, &error);
        let Provenance { started, how, lookups, body_read, unanswered, observed } = provenance;
        let input = input.having(observed);
        let micros = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        let how = how.unwrap_or(How::Memo);
        let policy = policy.digest();
        Err(Arc::new(Attempt { policy, input, lookups, unanswered, body_read, error, micros, how }))
    }

    /// Decides a made-up request. If this breaks an evaluator, the policy is not scanned for a while; nothing else
    /// follows.
    pub(crate) async fn scan(
        &self,
        policy: &Arc<Policy>,
        input: Input,
        lookups: Arc<dyn Lookups>,
    ) -> Result<(Decision, Arc<Trail>), EvalError> {
        if policy.rests_from_scans() {
            return Err(EvalError::Busy);
        }
        let started = clock::now();
        let host = Recorder::new(lookups, input.body.clone());
        let outcome = self.repeat(policy, &input, &host, false).await;
        if outcome.as_ref().is_err_and(EvalError::is_strike) {
            policy.strike_in_scan();
        }
        let repeated = outcome?;
        let provenance = Provenance::of(host, started, (!repeated.is_by_route).then(|| policy.how()));
        Ok(self.trail(policy, Arc::new(input), repeated.decision?, provenance))
    }

    /// Counts a decision and returns it with its record.
    fn trail(
        &self,
        policy: &Policy,
        input: Arc<Input>,
        decision: Decision,
        Provenance { started, how, lookups, body_read, unanswered: _, observed }: Provenance,
    ) -> (Decision, Arc<Trail>) {
        let took = started.elapsed();
        self.shared.meter.count(how, took);
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let how = how.unwrap_or(How::Memo);
        let policy = policy.digest();
        let input = input.having(observed);
        let trail = Trail { policy, input, lookups, body_read, decision: decision.clone(), micros, how };
        (decision, Arc::new(trail))
    }
}

fn refused(policy: &Policy, error: &EvalError) {
    // If the policy reads the body, the caller fetches it and tries again, so this is not a failure.
    if *error != EvalError::BodyWanted {
        counter!("gossamer_policy_failures_total", "cause" => error.cause()).increment(1);
    }
    tracing::debug!(policy = %policy.digest(), %error, "A policy gave no decision");
}

/// How a decision came about.
struct Provenance {
    started: Instant,
    /// None if a route has decided. Programs match on [`How`], so it cannot get a further variant.
    how: Option<How>,
    /// What the policy asked the registry, with the answers.
    lookups: Arc<[(Lookup, Answer)]>,
    body_read: bool,
    unanswered: Option<Unanswered>,
    observed: Option<Arc<Observed>>,
}

impl Provenance {
    fn of(host: Recorder, started: Instant, how: Option<How>) -> Self {
        let (unanswered, observed) = (host.unanswered(), host.observed());
        let (lookups, body_read) = host.finish();
        Self { started, how, lookups, body_read, unanswered, observed }
    }

    /// The memo checks only lookups. The time is never the same again, and it has no room for blobs.
    fn is_reusable(&self) -> bool {
        !self.body_read && self.observed.is_none()
    }
}
