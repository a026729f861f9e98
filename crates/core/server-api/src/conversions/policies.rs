//! Rollouts, the commands that change them, and the requests that two versions decide differently.

use gossamer_policy::rollout::{Canary, Command, Ended, Guard, Percent, Plan, Tally, Verdict};
use gossamer_policy::{Difference, RuleDifference, RuleOutcome};
use semver::Version;
use serde_json::Map;

use super::{each, text};
use crate::api;

impl From<&Plan> for api::Plan {
    fn from(Plan { pin, previous, shadow, canary, ended }: &Plan) -> Self {
        Self {
            pin: text(pin.as_ref()),
            previous: text(previous.as_ref()),
            shadow: text(shadow.as_ref()),
            canary: canary.as_ref().map(Into::into),
            ended: ended.as_ref().map(Into::into),
            more: Map::new(),
        }
    }
}

impl From<&Canary> for api::Canary {
    fn from(Canary { version, percent, guard }: &Canary) -> Self {
        Self { version: version.to_string(), percent: percent.get(), guard: guard.into() }
    }
}

impl From<&Ended> for api::EndedCanary {
    fn from(Ended { version, verdict, reason }: &Ended) -> Self {
        let verdict = match verdict {
            Verdict::Promoted => "promoted",
            Verdict::RolledBack => "rolled_back",
        };
        Self { version: version.to_string(), verdict: verdict.to_owned(), reason: reason.clone() }
    }
}

impl From<&Guard> for api::Guard {
    fn from(guard: &Guard) -> Self {
        let Guard {
            window_ms,
            requests_min,
            evaluation_failures_percent_max,
            server_errors_percent_max,
            counts_anonymous,
            promote_after_ms,
        } = *guard;
        Self {
            window_ms: Some(window_ms),
            requests_min: Some(requests_min),
            evaluation_failures_percent_max: Some(evaluation_failures_percent_max),
            server_errors_percent_max: Some(server_errors_percent_max),
            counts_anonymous: counts_anonymous.then_some(true),
            promote_after_ms,
        }
    }
}

/// What the operator has not set gets its default.
impl From<api::Guard> for Guard {
    fn from(guard: api::Guard) -> Self {
        let api::Guard {
            window_ms,
            requests_min,
            evaluation_failures_percent_max,
            server_errors_percent_max,
            counts_anonymous,
            promote_after_ms,
        } = guard;
        let default = Self::default();
        Self {
            window_ms: window_ms.unwrap_or(default.window_ms),
            requests_min: requests_min.unwrap_or(default.requests_min),
            evaluation_failures_percent_max: evaluation_failures_percent_max
                .unwrap_or(default.evaluation_failures_percent_max),
            server_errors_percent_max: server_errors_percent_max.unwrap_or(default.server_errors_percent_max),
            counts_anonymous: counts_anonymous.unwrap_or(default.counts_anonymous),
            promote_after_ms: promote_after_ms.or(default.promote_after_ms),
        }
    }
}

impl TryFrom<api::PolicyCommand> for Command {
    /// For the client: the field, and what is wrong with it.
    type Error = String;

    fn try_from(command: api::PolicyCommand) -> Result<Self, String> {
        let parse = |version: String| Version::parse(&version).map_err(|error| format!("version: {error}"));
        Ok(match command {
            api::PolicyCommand::Pin { version } => Self::Pin(parse(version)?),
            api::PolicyCommand::Unpin => Self::Unpin,
            api::PolicyCommand::Shadow { version } => Self::Shadow(parse(version)?),
            api::PolicyCommand::Unshadow => Self::Unshadow,
            api::PolicyCommand::Canary { version, percent, guard } => Self::Canary(Canary {
                version: parse(version)?,
                percent: Percent::try_from(percent).map_err(|error| format!("percent: {error}"))?,
                guard: guard.into(),
            }),
            api::PolicyCommand::Promote => Self::Promote,
            api::PolicyCommand::Rollback { reason } => {
                Self::Rollback { reason: reason.unwrap_or_else(|| "an operator asked for it".to_owned()) }
            }
        })
    }
}

impl From<Tally> for api::Tally {
    fn from(Tally { requests, evaluation_failures, server_errors }: Tally) -> Self {
        Self { requests, evaluation_failures, server_errors }
    }
}

impl From<&Difference> for api::Difference {
    fn from(Difference { method, path, ours, theirs, rules }: &Difference) -> Self {
        let theirs = api::Outcome {
            decision: theirs.as_ref().ok().map(Into::into),
            error: theirs.as_ref().err().cloned(),
        };
        Self { method: method.clone(), path: path.clone(), ours: ours.into(), theirs, rules: each(rules) }
    }
}

impl From<&RuleDifference> for api::RuleDifference {
    fn from(RuleDifference { rule, ours, theirs }: &RuleDifference) -> Self {
        Self {
            rule: rule.clone(),
            ours: ours.as_ref().map(Into::into),
            theirs: theirs.as_ref().map(Into::into),
        }
    }
}

impl From<&RuleOutcome> for api::RuleValue {
    fn from(RuleOutcome { name, line, value }: &RuleOutcome) -> Self {
        Self { name: name.clone(), line: *line, value: value.clone() }
    }
}
