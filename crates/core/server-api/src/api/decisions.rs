//! How a request was, or would be, routed.

use std::fmt;

use serde_json::{Map, Value};

answers! {
    /// What a policy has said. The further fields depend on the action.
    struct Decision {
        /// `blob`, `redirect`, `forward`, `deny` or `not_found`.
        action: String,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    /// The newest first.
    struct Decisions {
        decisions: Vec<DecisionSummary>,
    }

    struct DecisionSummary {
        id: String,
        time: String,
        method: String,
        target: String,
        principal: String,
        plugin: Option<String>,
        action: Option<String>,
        status: u16,
        micros: u64,
    }

    struct Explanation {
        id: String,
        time: String,
        method: String,
        target: String,
        principal: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        client: Option<String>,
        selected: Option<Selected>,
        decision: Option<Decision>,
        #[serde(skip_serializing_if = "Option::is_none")]
        trail: Option<Trail>,
        /// What an evaluation without a decision depended on.
        #[serde(skip_serializing_if = "Option::is_none")]
        attempt: Option<Value>,
        /// That of a request that no policy decided.
        #[serde(skip_serializing_if = "Option::is_none")]
        input: Option<Value>,
        /// In the order in which they are tried.
        replicas: Vec<Replica>,
        /// What the client was told.
        #[serde(skip_serializing_if = "Option::is_none")]
        detail: Option<String>,
        status: u16,
        #[serde(skip_serializing_if = "Option::is_none")]
        failure: Option<String>,
        micros: u64,
        /// For a request that was not made: `core`, `admin_api`, `registry` or `gateway`.
        #[serde(skip_serializing_if = "Option::is_none")]
        handler: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        replay: Option<Replay>,
        passed_over: Option<Vec<PassedOver>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        why_not: Option<WhyNot>,
        /// Those that held.
        #[serde(skip_serializing_if = "Option::is_none")]
        rules: Option<Vec<Rule>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        bodies: Option<Vec<RuleBody>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        lines: Option<Vec<SourceLine>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        prints: Option<Vec<String>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        denied_by: Option<DeniedBy>,
        #[serde(skip_serializing_if = "Option::is_none")]
        rules_unknown: Option<String>,
        /// The team that owns the repository, and the user's role in it.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<String>,
        #[doc(hidden)]
        #[serde(skip_serializing_if = "Option::is_none")]
        role: Option<String>,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    struct Selected {
        plugin: String,
        version: String,
        policy: String,
        because: String,
    }

    /// What a decision depended on.
    struct Trail {
        policy: String,
        /// If the policy read the time or blobs, its key `observed` has `now_ns`, and `blobs` with the `repository`,
        /// `digest` and `size` of each. The size of a blob that was not found is null.
        input: Value,
        /// Each question to the registry, with its answer.
        lookups: Vec<(Value, Value)>,
        micros: u64,
        /// `route`, `memo`, `trusted` or `isolated`.
        how: String,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    struct Replica {
        node: String,
        service: String,
        version: String,
        verdict: ReplicaVerdict,
    }

    struct ReplicaVerdict {
        /// `chosen`, `failed` or `not_needed`.
        verdict: String,
        because: String,
    }

    /// The decision, repeated from its record alone.
    struct Replay {
        #[serde(skip_serializing_if = "Option::is_none")]
        equal: Option<bool>,
        #[serde(skip_serializing_if = "Option::is_none")]
        decision: Option<Decision>,
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        impossible: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        policy_is_active: Option<bool>,
    }

    struct PassedOver {
        plugin: String,
        version: String,
        because: String,
    }

    struct WhyNot {
        plugin: String,
        first_failed: Option<Condition>,
        conditions: Vec<Condition>,
        versions: Vec<OtherVersion>,
        bodies: Option<Vec<RuleBody>>,
    }

    struct Condition {
        condition: String,
        held: bool,
        because: String,
    }

    struct OtherVersion {
        version: String,
        policy: String,
        because: String,
    }

    struct Rule {
        rule: String,
        line: u32,
        value: Option<Value>,
    }

    struct RuleBody {
        rule: String,
        line: u32,
        /// `held`, `failed`, `not_reached` or `unknown`.
        verdict: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        failed_line: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        condition: Option<String>,
        /// The line of the body that held instead.
        #[serde(skip_serializing_if = "Option::is_none")]
        held: Option<u32>,
        #[serde(skip_serializing_if = "Option::is_none")]
        because: Option<String>,
    }

    struct SourceLine {
        number: u32,
        text: String,
        reached: bool,
    }

    /// The rule of the core's own policy that refused the request.
    struct DeniedBy {
        /// `authz` or `admission`.
        policy: String,
        rule: String,
        line: Option<u32>,
        allow: bool,
        allow_bodies: Vec<RuleBody>,
        decision: Option<Decision>,
    }
}

requests! {
    /// A request to explain.
    struct ExplainQuery {
        /// By default `GET`.
        #[serde(skip_serializing_if = "Option::is_none")]
        method: Option<String>,
        /// A path with its query, or a complete URL, whose host is then used.
        url: String,
        /// Such as `anonymous` or `user/ann`. By default the caller.
        #[serde(skip_serializing_if = "Option::is_none")]
        principal: Option<String>,
        /// Those of a user without an account, one per line.
        #[serde(skip_serializing_if = "Option::is_none")]
        groups: Option<String>,
        /// `Name: value`, one per line.
        #[serde(skip_serializing_if = "Option::is_none")]
        headers: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        body: Option<String>,
        /// A plugin that does not get the request, to explain why.
        #[serde(skip_serializing_if = "Option::is_none")]
        why_not: Option<String>,
    }

    struct DecisionQuery {
        #[serde(skip_serializing_if = "Option::is_none")]
        why_not: Option<String>,
    }

    struct DecisionsQuery {
        /// By default 100, at most 1 000.
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<usize>,
    }
}

/// The action, then its fields.
impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.action)?;
        self.more.iter().filter(|(_, value)| !value.is_null()).try_for_each(|(name, value)| {
            match value.as_str() {
                Some(text) => write!(f, " {name}={text}"),
                None => write!(f, " {name}={value}"),
            }
        })
    }
}
