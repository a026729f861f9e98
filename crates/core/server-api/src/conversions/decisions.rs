//! What a policy has decided, and how.

use gossamer_policy::{BodyOutcome, BodyVerdict, Decision, RuleOutcome, SourceLine, Trail};
use serde_json::Value;

use super::{json, more};
use crate::api;

impl From<&Decision> for api::Decision {
    fn from(decision: &Decision) -> Self {
        let (action, more) = match decision {
            Decision::Blob { repository, digest, media_type, cache_control } => {
                let fields = [
                    ("repository", json(repository)),
                    ("digest", json(digest)),
                    ("media_type", json(media_type)),
                    ("cache_control", json(cache_control)),
                ];
                ("blob", more(fields))
            }
            Decision::Redirect { location } => ("redirect", more([("location", json(location))])),
            Decision::Forward { key } => ("forward", more([("key", json(key))])),
            Decision::Deny { status, reason } => {
                ("deny", more([("status", json(status)), ("reason", json(reason))]))
            }
            Decision::NotFound { reason } => ("not_found", more([("reason", json(reason))])),
        };
        Self { action: action.to_owned(), more }
    }
}

impl From<&Trail> for api::Trail {
    fn from(trail: &Trail) -> Self {
        let Trail { policy, input, lookups, body_read, decision, micros, how } = trail;
        Self {
            policy: policy.to_string(),
            input: json(input),
            lookups: lookups.iter().map(|(lookup, answer)| (json(lookup), json(answer))).collect(),
            micros: *micros,
            how: how.as_str().to_owned(),
            more: more([("body_read", Value::Bool(*body_read)), ("decision", json(decision))]),
        }
    }
}

impl From<&RuleOutcome> for api::Rule {
    fn from(RuleOutcome { name, line, value }: &RuleOutcome) -> Self {
        Self { rule: name.clone(), line: *line, value: value.clone() }
    }
}

impl From<&BodyOutcome> for api::RuleBody {
    fn from(BodyOutcome { rule, line, verdict }: &BodyOutcome) -> Self {
        let body = |verdict: &str| Self {
            rule: rule.clone(),
            line: *line,
            verdict: verdict.to_owned(),
            failed_line: None,
            condition: None,
            held: None,
            because: None,
        };
        match verdict {
            BodyVerdict::Held => body("held"),
            BodyVerdict::Failed { line, condition } => {
                Self { failed_line: Some(*line), condition: Some(condition.clone()), ..body("failed") }
            }
            BodyVerdict::NotReached { held } => Self { held: Some(*held), ..body("not_reached") },
            BodyVerdict::Unknown { because } => Self { because: Some(because.clone()), ..body("unknown") },
        }
    }
}

impl From<&SourceLine> for api::SourceLine {
    fn from(SourceLine { number, text, reached }: &SourceLine) -> Self {
        Self { number: *number, text: text.clone(), reached: *reached }
    }
}
