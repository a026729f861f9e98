//! Explains why a request does not reach a plugin, by checking the conditions in order until one fails.

use gossamer_oci::PluginName;
use gossamer_policy::{
    BodyOutcome, BodyVerdict, Decision, Explanation, Request, RouteTable, Selection, WhyNot,
};
use gossamer_server_api::{Fields, api};
use gossamer_server_routing::decisions::Record;
use gossamer_server_routing::directory::{AnnouncementState, Snapshot, media_types};
use http::StatusCode;

use super::explain::{asked, because, why_chosen, why_passed_over};

/// A condition and its outcome. Only the last condition of a list can have failed.
struct Condition {
    name: &'static str,
    outcome: Result<String, String>,
}

/// Returns the conditions that were checked, the one that failed, other versions, and the bodies of the policy's rules.
pub(super) fn why_not(
    snapshot: &Snapshot,
    record: &Record,
    plugin: &PluginName,
    explanation: Option<&Explanation>,
) -> api::WhyNot {
    let now = snapshot.table();
    let table = record.routes.as_ref().unwrap_or(&now);
    let is_chosen = record.selected.as_ref().is_some_and(|chosen| chosen.plugin == *plugin);
    let explanation = explanation.filter(|_| is_chosen);
    let looks: [&dyn Fn() -> Condition; 6] = [
        &|| announced(snapshot, table, plugin),
        &|| admitted(snapshot, table, plugin),
        &|| selected(table, record, plugin),
        &|| permitted(record),
        &|| decided(record, explanation),
        &|| answered(record),
    ];
    let mut conditions = Vec::new();
    for look in looks {
        let condition = look();
        let has_failed = condition.outcome.is_err();
        conditions.push(condition);
        if has_failed {
            break;
        }
    }
    let failed = conditions.iter().find(|condition| condition.outcome.is_err()).map(Condition::shown);
    Fields::<api::WhyNot> {
        plugin: plugin.to_string(),
        first_failed: failed,
        conditions: conditions.iter().map(Condition::shown).collect(),
        versions: versions(table, plugin),
        bodies: explanation.map(|explanation| explanation.bodies.iter().map(Into::into).collect()),
    }
    .build()
}

// === impl Condition ===

impl Condition {
    fn shown(&self) -> api::Condition {
        let (Ok(because) | Err(because)) = &self.outcome;
        Fields::<api::Condition> {
            condition: self.name.to_owned(),
            held: self.outcome.is_ok(),
            because: because.clone(),
        }
        .build()
    }
}

fn announced(snapshot: &Snapshot, table: &RouteTable, plugin: &PluginName) -> Condition {
    let nodes = snapshot.plugins().get(plugin).map_or(0, |known| known.announced.len());
    let outcome = match (table.plugin(plugin), nodes) {
        (None, 0) => Err(format!("no node announces {plugin}")),
        (Some(_), 0) => Ok("no node announces it now, so its last route is kept".to_owned()),
        (Some(_) | None, 1) => Ok("one node announces it".to_owned()),
        (Some(_) | None, nodes) => Ok(format!("{nodes} nodes announce it")),
    };
    Condition { name: "announced", outcome }
}

fn admitted(snapshot: &Snapshot, table: &RouteTable, plugin: &PluginName) -> Condition {
    let pinned = || {
        table
            .passed_over()
            .iter()
            .find(|other| other.route.plugin == *plugin)
            .map(|other| because(&other.why))
    };
    let outcome = match table.plugin(plugin) {
        Some(route) => Ok(format!("version {} is active, with the policy {}", route.version, route.policy)),
        None => Err(pinned().unwrap_or_else(|| standing(snapshot, plugin))),
    };
    Condition { name: "admitted", outcome }
}

/// The progress of the announcements of a plugin that has no active version.
fn standing(snapshot: &Snapshot, plugin: &PluginName) -> String {
    let announced = snapshot.plugins().get(plugin).into_iter().flat_map(|known| known.announced.iter());
    let each = announced.map(|(hint, announced)| match &announced.standing {
        AnnouncementState::Pulling => format!("the announcement of {} is being pulled", hint.node),
        AnnouncementState::Retrying { reason, .. } => {
            format!("the announcement of {} will be tried again: {reason}", hint.node)
        }
        AnnouncementState::Judging => format!("the policy of {} is being checked", hint.node),
        AnnouncementState::Admitted => format!("{} has been admitted since", hint.node),
        AnnouncementState::HeldBack(obstacle) => {
            format!("the announcement of {} is held back: {obstacle}", hint.node)
        }
        AnnouncementState::Refused { reason } => {
            format!("the announcement of {} was refused: {reason}", hint.node)
        }
    });
    each.collect::<Vec<_>>().join("; ")
}

fn selected(table: &RouteTable, record: &Record, plugin: &PluginName) -> Condition {
    if let Some(chosen) = record.selected.as_ref().filter(|chosen| chosen.plugin == *plugin) {
        return Condition { name: "selected", outcome: Ok(why_chosen(record, chosen)) };
    }
    let Some(input) = asked(record) else {
        return Condition { name: "request", outcome: Err("the request names no path".to_owned()) };
    };
    if record.routes.is_none() && input.path.starts_with("/v2/") {
        let because = record.detail.clone().unwrap_or_else(|| "the registry answers".to_owned());
        return Condition { name: "selected", outcome: Err(because) };
    }
    let media_types = media_types(&input);
    let request = Request { path: &input.path, host: &input.host, media_types: &media_types };
    let others = table.why_not(&request);
    let why = others.iter().find(|other| other.route.plugin == *plugin).map(|other| &other.why);
    let name = match why {
        Some(WhyNot::Addressed { .. }) if table.mount(&request).is_some() => "mount",
        Some(WhyNot::Addressed { .. }) => "path",
        Some(WhyNot::Conflict { .. }) => "conflict",
        Some(WhyNot::NotClaimed | WhyNot::ClaimedLater { .. }) => "media_type",
        Some(WhyNot::Older { .. } | WhyNot::Pinned { .. } | WhyNot::Superseded { .. }) => "version",
        None => "selected",
    };
    let outcome = match (why, table.select(&request)) {
        (Some(why), _) => Err(why_passed_over(record, why)),
        (None, Selection::Route { route, .. }) if route.plugin == *plugin => {
            // The table selects the plugin, but the request was refused earlier.
            Err(record.detail.clone().unwrap_or_else(|| "the request was refused earlier".to_owned()))
        }
        (None, _) => Err("nothing in the request selects it".to_owned()),
    };
    Condition { name, outcome }
}

fn permitted(record: &Record) -> Condition {
    let is_refused = matches!(record.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
        && !matches!(record.decision.get(), Some(Decision::Deny { .. }));
    let outcome = match &record.detail {
        Some(detail) if is_refused => Err(detail.clone()),
        Some(_) | None => Ok(format!("{} may", record.principal)),
    };
    Condition { name: "access", outcome }
}

fn decided(record: &Record, explanation: Option<&Explanation>) -> Condition {
    let first = || {
        let bodies = explanation.into_iter().flat_map(|explanation| &explanation.bodies);
        bodies.filter(|body| body.rule == "output").find_map(failed).map(|text| format!("; {text}"))
    };
    let outcome = match record.decision.get() {
        Some(Decision::Blob { .. }) => Ok("its policy chose a blob".to_owned()),
        Some(Decision::Forward { .. }) => Ok("its policy forwards the request to it".to_owned()),
        Some(Decision::Redirect { location }) => Ok(format!("its policy redirects to {location}")),
        Some(Decision::Deny { status, reason }) => Err(format!("its policy denies with {status}: {reason}")),
        Some(Decision::NotFound { reason }) => {
            Err(format!("its policy finds nothing: {reason}{}", first().unwrap_or_default()))
        }
        None => Err(record.failure.clone().unwrap_or_else(|| "its policy was not evaluated".to_owned())),
    };
    Condition { name: "policy", outcome }
}

/// Describes the first condition of a rule body that failed.
fn failed(body: &BodyOutcome) -> Option<String> {
    match &body.verdict {
        BodyVerdict::Failed { line, condition } => Some(format!("line {line} did not hold: {condition}")),
        BodyVerdict::Held | BodyVerdict::NotReached { .. } | BodyVerdict::Unknown { .. } => None,
    }
}

fn answered(record: &Record) -> Condition {
    let said = record.failure.as_ref().or(record.detail.as_ref());
    let outcome = match said {
        Some(said) if record.status.is_client_error() || record.status.is_server_error() => Err(said.clone()),
        Some(_) | None => Ok(format!("it was answered with {}", record.status.as_u16())),
    };
    Condition { name: "answer", outcome }
}

/// The announced versions that are not active.
fn versions(table: &RouteTable, plugin: &PluginName) -> Vec<api::OtherVersion> {
    let others = table.passed_over().iter().filter(|other| other.route.plugin == *plugin);
    let shown = others.map(|other| {
        Fields::<api::OtherVersion> {
            version: other.route.version.to_string(),
            policy: other.route.policy.to_string(),
            because: because(&other.why),
        }
        .build()
    });
    shown.collect()
}
