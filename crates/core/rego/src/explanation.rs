//! What a policy did, line by line and rule by rule.

use serde::{Deserialize, Serialize};

/// How a policy reached its decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// The rules that the decision evaluated, except functions, in the order of the module.
    pub rules: Vec<RuleOutcome>,
    /// The bodies of those rules, with the first condition of each that did not hold.
    pub bodies: Vec<BodyOutcome>,
    /// The lines that contain something to evaluate, and whether the evaluation reached them.
    pub lines: Vec<SourceLine>,
    /// The policy's `print` output, up to a limit.
    pub prints: Vec<String>,
}

/// The result of one rule for this request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RuleOutcome {
    pub name: String,
    /// The line where its first definition starts, from 1.
    pub line: u32,
    /// Its value, if the rule held. For a value that is too large to show, its size.
    pub value: Option<serde_json::Value>,
}

/// The result of one body of a rule for this request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BodyOutcome {
    /// The name of the rule, as in its definition.
    pub rule: String,
    /// The line where the body starts, from 1.
    pub line: u32,
    #[serde(flatten)]
    pub verdict: BodyVerdict,
}

/// Whether all conditions of a body held, and if not, which one failed first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum BodyVerdict {
    Held,
    /// This condition failed; those before it held. The line is that of the module.
    Failed {
        #[serde(rename = "failed_line")]
        line: u32,
        condition: String,
    },
    /// The body was not needed, because the body at line `held` held.
    NotReached {
        held: u32,
    },
    /// The result cannot be determined. Only cores of earlier versions say this.
    Unknown {
        because: String,
    },
}

/// One line of the module.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceLine {
    /// From 1.
    pub number: u32,
    pub text: String,
    pub reached: bool,
}

// === impl Explanation ===

impl Explanation {
    /// Enough for a person to read.
    pub(crate) const PRINTS_MAX: usize = 100;
}
