//! The versions of policies, and their rollouts.

use serde_json::{Map, Value};

use super::{Conflict, Decision};

answers! {
    struct Policies {
        policies: Vec<Policy>,
        conflicts: Vec<Conflict>,
        overlaps: Vec<Conflict>,
    }

    struct Policy {
        name: String,
        active: Option<String>,
        plan: Plan,
        versions: Vec<PolicyVersion>,
        not_routed: Vec<NotRouted>,
    }

    struct PolicyDetails {
        #[serde(flatten)]
        policy: Policy,
        guard: Option<Tallies>,
        shadows: Vec<Shadow>,
        sources: Vec<Source>,
        overlaps: Vec<Conflict>,
    }

    struct PolicyVersion {
        version: String,
        policy: String,
        trusted: bool,
        quarantined_s: Option<u64>,
    }

    struct NotRouted {
        version: String,
        policy: String,
        /// `held_back` or `not_routed`.
        standing: String,
        reason: String,
        obstacle: Option<Obstacle>,
    }

    struct Obstacle {
        media_type: String,
        holder: String,
    }

    struct Source {
        version: String,
        policy: String,
        module: String,
        data: String,
        /// The value of the policy's rule `gossamer_routes`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        routes: Vec<serde_json::Value>,
    }

    /// What the operator has asked for.
    struct Plan {
        #[serde(skip_serializing_if = "Option::is_none")]
        pin: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        previous: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        shadow: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        canary: Option<Canary>,
        #[serde(skip_serializing_if = "Option::is_none")]
        ended: Option<EndedCanary>,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    struct Canary {
        version: String,
        percent: u8,
        guard: Guard,
    }

    struct EndedCanary {
        version: String,
        /// `promoted` or `rolled_back`.
        verdict: String,
        reason: String,
    }

    struct Planned {
        /// What keeps the plan from having its effect.
        warning: Option<String>,
        name: String,
        plan: Plan,
    }

    struct Tallies {
        canary: Tally,
        active: Tally,
        canary_events: Option<EventTally>,
        active_events: Option<EventTally>,
    }

    struct EventTally {
        attempts: u64,
        failures: u64,
    }

    struct Tally {
        requests: u64,
        evaluation_failures: u64,
        server_errors: u64,
    }

    struct Shadow {
        active: String,
        shadow: String,
        requests: u64,
        different: u64,
        others: u64,
        differences: Vec<DifferenceGroup>,
    }

    struct DifferenceGroup {
        from: String,
        to: String,
        count: u64,
        witness: Difference,
        #[serde(flatten)]
        more: Map<String, Value>,
    }

    /// A request that two versions decide differently.
    struct Difference {
        method: String,
        path: String,
        ours: Decision,
        theirs: Outcome,
        rules: Vec<RuleDifference>,
    }

    struct Outcome {
        #[serde(rename = "Ok", skip_serializing_if = "Option::is_none")]
        decision: Option<Decision>,
        #[serde(rename = "Err", skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    }

    struct RuleDifference {
        rule: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        ours: Option<RuleValue>,
        #[serde(skip_serializing_if = "Option::is_none")]
        theirs: Option<RuleValue>,
    }

    struct RuleValue {
        name: String,
        line: u32,
        value: Option<Value>,
    }

    struct Diff {
        name: String,
        from: Source,
        to: Source,
        requests: usize,
        different: usize,
        differences: Vec<Difference>,
    }
}

requests! {
    struct DiffQuery {
        /// By default the active version.
        #[serde(skip_serializing_if = "Option::is_none")]
        from: Option<String>,
        to: String,
    }

    /// When a canary is rolled back or promoted by itself.
    struct Guard {
        #[serde(skip_serializing_if = "Option::is_none")]
        window_ms: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        requests_min: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        evaluation_failures_percent_max: Option<u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        server_errors_percent_max: Option<u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        counts_anonymous: Option<bool>,
        #[serde(skip_serializing_if = "Option::is_none")]
        promote_after_ms: Option<u64>,
    }
}

/// What an operator can request for a plugin's versions.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(tag = "command", rename_all = "snake_case")]
#[non_exhaustive]
pub enum PolicyCommand {
    Pin {
        version: String,
    },
    Unpin,
    Shadow {
        version: String,
    },
    Unshadow,
    Canary {
        version: String,
        percent: u8,
        #[serde(default)]
        guard: Guard,
    },
    Promote,
    Rollback {
        #[serde(default)]
        reason: Option<String>,
    },
}
