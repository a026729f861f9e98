//! Tests and dry runs for policy authors: in this process, with answers from a file.
//!
//! Only for policies that you have written or read: nothing here protects the process from an untrusted one.

mod fixtures;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossamer_oci::Digest;
use gossamer_rego::{TestRun, Tests, files, join_files};
use serde::Serialize;

use crate::engine::dialect::DIALECT;
use crate::engine::functions::Functions;
use crate::engine::{Engine, Prepared, relocated};
use crate::facts::Facts;
use crate::output::Output;
use crate::recorder::Recorder;
use crate::{Answer, Decision, EvalError, Explanation, Input, Lookup, Observed, PolicySource, Refused};

pub use fixtures::{Fixtures, InvalidFixtures};

/// Time limit of one test: the patience of a person, not of a client.
const TEST_MAX: Duration = Duration::from_secs(10);

/// Stack size of the evaluating thread, in bytes: enough for any chain of calls that the static checks allow.
const STACK_BYTES: usize = 64 * 1024 * 1024;

/// A policy with its tests.
#[derive(Clone, Debug)]
pub struct Suite {
    /// Name and text of each file, one of the policy first. A later one is not part of the policy if it has tests or
    /// its name ends in `_test.rego`.
    pub modules: Vec<(String, String)>,
    /// The data document.
    pub data: serde_json::Value,
    pub fixtures: Fixtures,
}

/// The result of one test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TestOutcome {
    /// Its full path, such as `data.router_test.test_files`.
    pub test: String,
    /// The name of its module.
    pub file: String,
    /// Counted from 1.
    pub line: u32,
    pub verdict: Verdict,
    /// Why the test could not be evaluated, if it could not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prints: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Passed,
    Failed,
    Broken,
}

/// What a policy would do with one request.
#[derive(Clone, Debug, Serialize)]
pub struct DryRun {
    pub decision: Decision,
    pub lookups: Vec<(Lookup, Answer)>,
    pub explanation: Explanation,
}

/// Why a policy could not be tested.
#[derive(Debug, thiserror::Error)]
pub enum SuiteError {
    #[error("a core would refuse this policy")]
    Refused(#[source] Refused),
    #[error("{0}")]
    Syntax(String),
    #[error("the request cannot be decided")]
    Undecided(#[source] EvalError),
    #[error("cannot start a thread for the evaluation")]
    Thread(#[source] std::io::Error),
    #[error("the interpreter panicked")]
    Panicked,
}

// === impl Suite ===

impl Suite {
    /// Checks the policy as a core would, without trying it on requests, then runs every rule whose name begins with
    /// `test_`. A test passes if its rule is true. Each of [`Self::unknown_keys`] follows as a failed test.
    pub fn run(&self) -> Result<Vec<TestOutcome>, SuiteError> {
        with_stack(|| {
            self.prepare()?;
            let (text, mut tests) = self.tests(&self.modules)?;
            let ran = tests.run(|| self.host());
            Ok(ran.into_iter().map(|ran| outcome(&text, ran)).chain(unknown_keys(&text, &tests)).collect())
        })
    }

    /// A failed outcome for each key that the output is written with and that means nothing to a core.
    pub fn unknown_keys(&self) -> Result<Vec<TestOutcome>, SuiteError> {
        with_stack(|| self.tests(self.policy()).map(|(text, tests)| unknown_keys(&text, &tests)))
    }

    /// Why a core would ignore the rule of the refusals or of the presentation.
    pub fn warning(&self) -> Result<Option<String>, SuiteError> {
        with_stack(|| Ok(self.prepare()?.facts().warning.clone()))
    }

    /// A sentence for each route that never matches, with the cause.
    pub fn dead_routes(&self) -> Result<Vec<String>, SuiteError> {
        with_stack(|| Ok(self.prepare()?.facts().routes.dead_routes()))
    }

    /// Decides one request. If the input has no body, the fixtures provide it.
    pub fn dry_run(&self, input: Input) -> Result<DryRun, SuiteError> {
        self.observed_dry_run(input).map(|(run, _)| run)
    }

    /// The same, with the time and the blobs that the policy has read.
    pub fn observed_dry_run(&self, mut input: Input) -> Result<(DryRun, Option<Arc<Observed>>), SuiteError> {
        if input.body == crate::Body::Absent {
            input.body = self.fixtures.body();
        }
        with_stack(|| {
            let prepared = self.prepare()?;
            let Facts { reads, routes, .. } = prepared.facts().clone();
            let mut host = Recorder::new(Arc::new(self.fixtures.clone()), input.body.clone());
            let matched = routes.find(&input);
            if let Some(matched) = &matched
                && let Some(decision) = matched.decide(&mut host).map_err(SuiteError::Undecided)?
            {
                let explanation = routes.explain(matched, None);
                return Ok((DryRun { decision, lookups: host.lookups(), explanation }, None));
            }
            let mut engine = Engine::new(Arc::new(prepared));
            let evaluated = engine.evaluate(&reads.project(&input), Box::new(host.clone()), true);
            let (output, explanation) = evaluated.map_err(SuiteError::Undecided)?;
            let lookups = host.lookups();
            let decision = output.decide(&lookups).map_err(SuiteError::Undecided)?;
            let explanation = match &matched {
                Some(matched) => routes.explain(matched, explanation),
                None => explanation.ok_or(SuiteError::Panicked)?,
            };
            Ok((DryRun { decision, lookups, explanation }, host.observed()))
        })
    }

    fn policy(&self) -> Vec<&(String, String)> {
        let is_test = |(name, text): &(String, String)| {
            name.ends_with(crate::files::TESTS) || text.lines().any(|line| line.starts_with("test_"))
        };
        self.modules
            .iter()
            .take(1)
            .chain(self.modules.iter().skip(1).filter(|module| !is_test(module)))
            .collect()
    }

    fn prepare(&self) -> Result<Prepared, SuiteError> {
        let text = match self.policy().as_slice() {
            [(_, only)] => only.clone(),
            several => joined(several.iter().copied())?,
        };
        let source = PolicySource::new(Digest::sha256(text.as_bytes()), text, self.data.clone());
        let source = source.map_err(|error| SuiteError::Refused(error.into()))?;
        Prepared::new(&source, TEST_MAX).map_err(SuiteError::Refused)
    }

    fn tests<'a>(
        &self,
        modules: impl IntoIterator<Item = &'a (String, String)>,
    ) -> Result<(String, Tests), SuiteError> {
        let text = joined(modules)?;
        let tests = Tests::new(&text, self.data.clone().into(), &DIALECT, TEST_MAX);
        Ok((text, tests.map_err(|refused| SuiteError::Syntax(refused.to_string()))?))
    }

    fn host(&self) -> Functions {
        Functions(Box::new(Recorder::new(Arc::new(self.fixtures.clone()), self.fixtures.body())))
    }
}

fn joined<'a>(modules: impl IntoIterator<Item = &'a (String, String)>) -> Result<String, SuiteError> {
    join_files(modules).map_err(|name| SuiteError::Syntax(format!("{name} does not start with `package`")))
}

fn outcome(text: &str, TestRun { name, line, held, prints }: TestRun<EvalError>) -> TestOutcome {
    let (verdict, error) = match held {
        Ok(true) => (Verdict::Passed, None),
        Ok(false) => (Verdict::Failed, None),
        Err(error) => (Verdict::Broken, Some(relocated(text, error).to_string())),
    };
    let (file, line) = files::locate(text, line).unwrap_or(("", line));
    TestOutcome { test: name, file: file.to_owned(), line, verdict, error, prints }
}

fn unknown_keys(text: &str, tests: &Tests) -> Vec<TestOutcome> {
    let name = tests.output_name();
    // Each key keeps the line where it is first seen.
    let mut keys = BTreeMap::new();
    for (key, line) in tests.output_keys() {
        if !key.as_string().is_ok_and(|key| Output::has_key(key)) {
            keys.entry(key.to_string()).or_insert(*line);
        }
    }
    let failure = |(key, line)| TestOutcome {
        error: Some(format!("the output has the key {key}, which a core ignores: correct or remove it")),
        ..outcome(text, TestRun { name: name.clone(), line, held: Ok(false), prints: Vec::new() })
    };
    keys.into_iter().map(failure).collect()
}

pub(crate) fn with_stack<T: Send>(
    work: impl FnOnce() -> Result<T, SuiteError> + Send,
) -> Result<T, SuiteError> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.map_err(SuiteError::Thread)?.join().unwrap_or(Err(SuiteError::Panicked))
    })
}

#[cfg(test)]
mod tests;
