//! `GET /api/v1/explain` and `/api/v1/decisions/{id}`: how a request would be, or was, routed, and why.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::{Extension, Json};
use gossamer_oci::PluginName;
use gossamer_policy::{Attempt, Explanation, Input, Policy, Request, Trail, WhyNot};
use http::{HeaderMap, StatusCode, Uri};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::dry_run::{self, Handler};
use super::other_cores::{self, Answers};
use super::{Admin, why_not};
use crate::access::{Access, Principal, User, UserKind};
use crate::admission::Admission;
use crate::decisions::{DecisionId, Record};
use crate::directory::media_types;
use crate::gateway::{Gateway, input::input};
use crate::http::problem::Problem;
use gossamer_node::Chain;

/// The request to explain.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Question {
    #[serde(default = "get")]
    method: String,
    /// A path with its query, or a complete URL, whose host is then used.
    url: String,
    /// The principal of the request, such as `anonymous` or `user/ann`. Defaults to the caller.
    principal: Option<String>,
    /// The groups of a user without an account, one per line.
    #[serde(default)]
    groups: String,
    /// `Name: value`, one per line.
    #[serde(default)]
    headers: String,
    #[serde(default)]
    body: String,
    /// A plugin that does not get the request, to explain why.
    why_not: Option<PluginName>,
}

/// Options for explaining a past decision.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WhyNotQuestion {
    why_not: Option<PluginName>,
}

fn get() -> String {
    "GET".to_owned()
}

/// Decides the request as if it had been made, without sending anything, and explains the decision in full.
pub(super) async fn explain(
    State(admin): State<Arc<Admin>>,
    Extension(asker): Extension<Principal>,
    admission: Option<Extension<Admission>>,
    question: Result<Query<Question>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let Query(question) = question.map_err(|rejection| malformed(&rejection))?;
    let admission = admission.map(|Extension(admission)| admission);
    let mut request = question.request()?;
    let (principal, is_known) = question.principal(&admin.gateway.access, asker)?;
    request.extensions_mut().insert(principal);
    if let Some(admission) = &admission {
        request.extensions_mut().insert(admission.clone());
    }
    let (handler, record) = if is_known {
        dry_run::run(&admin, request).await
    } else {
        let (status, detail) = (StatusCode::UNAUTHORIZED, Some("there is no such account".to_owned()));
        (Handler::Core, Record { status, detail, ..dry_run::begin(&request) })
    };
    let mut shown = shown(&admin.gateway, admission.as_ref(), &record, question.why_not.as_ref()).await?;
    shown.as_object_mut().map(|fields| fields.insert("handler".to_owned(), json!(handler)));
    Ok(Json(shown))
}

// === impl Question ===

impl Question {
    fn request(&self) -> Result<http::Request<Body>, Problem> {
        let Self { method, url, headers, body, .. } = self;
        let uri: Uri = url.parse().map_err(|error| invalid(format!("{url:?} is not a URL: {error}")))?;
        let mut request = http::Request::builder().method(method.as_str()).uri(uri);
        for line in headers.lines() {
            let (name, value) =
                line.split_once(':').ok_or_else(|| invalid("a header must be NAME: VALUE"))?;
            if name.trim().eq_ignore_ascii_case("authorization") {
                return Err(invalid("name the user instead of giving credentials"));
            }
            request = request.header(name.trim(), value.trim());
        }
        request.body(Body::from(body.clone())).map_err(|error| invalid(error.to_string()))
    }

    /// The principal with its groups, and whether it could log in.
    fn principal(&self, access: &Access, asker: Principal) -> Result<(Principal, bool), Problem> {
        let named = self
            .principal
            .as_ref()
            .map(|name| name.parse().map_err(|error| invalid(format!("{name:?}: {error}"))));
        let groups: Vec<String> = self.groups.lines().map(str::to_owned).collect();
        match named.transpose()? {
            Some(Principal::User(user)) if user.kind != UserKind::Password => {
                Ok((Principal::User(Arc::new(User { groups, ..User::clone(&user) })), true))
            }
            _ if !groups.is_empty() => {
                Err(invalid("groups can be given only for oidc/… and certificate/… users"))
            }
            Some(Principal::User(user)) => {
                Ok(access.account(&user.name).map_or((Principal::User(user), false), |known| (known, true)))
            }
            named => Ok((named.unwrap_or(asker), true)),
        }
    }
}

fn invalid(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, detail)
}

/// A recent decision of any core, by id.
pub(super) async fn decision(
    State(admin): State<Arc<Admin>>,
    Path(id): Path<String>,
    admission: Option<Extension<Admission>>,
    question: Result<Query<WhyNotQuestion>, QueryRejection>,
    head: http::request::Parts,
) -> Result<Json<Value>, Problem> {
    let Query(WhyNotQuestion { why_not }) = question.map_err(|rejection| malformed(&rejection))?;
    let id: DecisionId =
        id.parse().map_err(|error| Problem::new(StatusCode::BAD_REQUEST, format!("{id:?}: {error}")))?;
    let Some(record) = admin.gateway.decisions.get(id) else {
        let Answers { mut found, unheard } = other_cores::ask(&admin.cluster, &head).await;
        let silent: String = unheard.iter().map(|core| format!("; the core {core} did not answer")).collect();
        let detail = format!("decision {id} is not known to any core, or is no longer kept{silent}");
        return found.pop().map(Json).ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, detail));
    };
    shown(&admin.gateway, admission.as_deref(), &record, why_not.as_ref()).await.map(Json)
}

fn malformed(rejection: &QueryRejection) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, rejection.body_text())
}

/// Describes a record. The decision is replayed in the policy that made it, active or not, with the rules that held. If
/// `plugin` is given, the description says why that plugin did not get the request.
async fn shown(
    gateway: &Gateway,
    admission: Option<&Admission>,
    record: &Record,
    plugin: Option<&PluginName>,
) -> Result<Value, Problem> {
    let (admission, access) = (admission.map(Admission::policy), gateway.access.current_policy());
    let admission = admission.as_ref();
    let mut shown = serde_json::to_value(record)
        .map_err(|_| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot write the decision as JSON"))?;
    let explained = match &record.trail {
        Some(trail) => Some(replayed(gateway, admission, trail).await),
        None => None,
    };
    let Value::Object(fields) = &mut shown else { return Ok(shown) };
    if let Some(attempt) = &record.attempt {
        fields.insert("replay".to_owned(), retried(gateway, attempt).await);
    }
    fields.insert("passed_over".to_owned(), passed_over(record));
    if let Some(plugin) = plugin {
        let explanation = explained.as_ref().and_then(|(_, explanation)| explanation.as_ref().ok());
        let why_not = why_not::why_not(&gateway.directory.snapshot(), record, plugin, explanation);
        fields.insert("why_not".to_owned(), why_not);
    }
    if let Some((replay, explanation)) = explained {
        fields.insert("replay".to_owned(), replay);
        match explanation {
            Ok(explanation) => {
                insert(fields, &explanation);
                let decided = record.trail.as_ref().map(|trail| trail.policy);
                let ours = [("authz", Some(&access)), ("admission", admission)];
                let is_it =
                    |(_, policy): &(_, Option<&Arc<Policy>>)| policy.map(|policy| policy.digest()) == decided;
                if let Some((name, _)) = ours.into_iter().find(is_it) {
                    fields.insert("denied_by".to_owned(), denied_by(name, record, &explanation));
                }
            }
            Err(reason) => drop(fields.insert("rules_unknown".to_owned(), Value::String(reason))),
        }
    }
    Ok(shown)
}

/// Repeats the decision from its record alone. Returns the result and what the policy did.
async fn replayed(
    gateway: &Gateway,
    admission: Option<&Arc<Policy>>,
    trail: &Trail,
) -> (Value, Result<Explanation, String>) {
    let access = gateway.access.current_policy();
    let mut ours = admission.into_iter().chain([&access]);
    let of_access = ours.find(|policy| policy.digest() == trail.policy);
    let active = gateway.directory.snapshot().policy(trail.policy).or_else(|| of_access.cloned());
    let is_active = active.is_some();
    let Some(policy) = active.or_else(|| gateway.decisions.policy(trail.policy)) else {
        let reason = "the policy is no longer loaded".to_owned();
        return (json!({ "impossible": reason }), Err(reason));
    };
    let replay = match gateway.policies.replay(&policy, trail).await {
        Ok(again) => json!({
            "equal": again == trail.decision, "decision": again, "policy_is_active": is_active,
        }),
        Err(error) => json!({ "impossible": Chain(&error).to_string(), "policy_is_active": is_active }),
    };
    let explanation = gateway.policies.explain(&policy, trail).await;
    (replay, explanation.map_err(|error| Chain(&error).to_string()))
}

/// The rule of the core's own policy that refused the request, and the allowing rules that did not hold.
fn denied_by(policy: &str, record: &Record, explanation: &Explanation) -> Value {
    let held = |name: &str| {
        let rule = explanation.rules.iter().find(|rule| rule.name == name)?;
        rule.value.as_ref().map(|_| rule.line)
    };
    let allows = explanation.bodies.iter().filter(|body| body.rule == "allow");
    json!({
        "policy": policy,
        "rule": "output",
        "line": held("output"),
        "allow": held("allow").is_some(),
        "allow_bodies": allows.collect::<Vec<_>>(),
        "decision": record.decision,
    })
}

/// Repeats a failed evaluation from its record alone.
async fn retried(gateway: &Gateway, attempt: &Attempt) -> Value {
    let active = gateway.directory.snapshot().policy(attempt.policy);
    let is_active = active.is_some();
    let Some(policy) = active.or_else(|| gateway.decisions.policy(attempt.policy)) else {
        return json!({ "impossible": "the policy is no longer loaded" });
    };
    if !attempt.was_run() {
        let reason = format!("the policy was not run: {}", attempt.error);
        return json!({ "impossible": reason, "policy_is_active": is_active });
    }
    match gateway.policies.retry(&policy, attempt).await {
        Ok(decision) => json!({ "equal": false, "decision": decision, "policy_is_active": is_active }),
        Err(error) => json!({
            "equal": error == attempt.error, "error": Chain(&error).to_string(), "policy_is_active": is_active,
        }),
    }
}

fn insert(fields: &mut Map<String, Value>, explanation: &Explanation) {
    let held = explanation.rules.iter().filter(|rule| rule.value.is_some());
    let rules: Vec<Value> =
        held.map(|rule| json!({ "rule": rule.name, "line": rule.line, "value": rule.value })).collect();
    fields.insert("rules".to_owned(), Value::Array(rules));
    fields.insert("bodies".to_owned(), json!(explanation.bodies));
    fields.insert("lines".to_owned(), json!(explanation.lines));
    fields.insert("prints".to_owned(), json!(explanation.prints));
}

/// All other plugins, and why they were not selected.
fn passed_over(record: &Record) -> Value {
    let Some(input) = asked(record) else { return Value::Null };
    let media_types = media_types(&input);
    let request = Request { path: &input.path, host: &input.host, media_types: &media_types };
    let others = record.routes.iter().flat_map(|routes| routes.why_not(&request));
    others
        .map(|other| {
            json!({
                "plugin": other.route.plugin,
                "version": other.route.version.to_string(),
                "because": because(&other.why),
            })
        })
        .collect()
}

/// The input of a record. If the request was refused before it had one, the input is derived from its target.
pub(super) fn asked(record: &Record) -> Option<Arc<Input>> {
    let outline = || {
        let target = record.target.parse().ok()?;
        input(record.method.as_str(), &target, &HeaderMap::new(), &Principal::Anonymous).ok().map(Arc::new)
    };
    record.input().cloned().or_else(outline)
}

/// The route table's reason as a sentence.
pub(super) fn because(why: &WhyNot) -> String {
    match why {
        WhyNot::Older { than } => format!("version {than} is announced too"),
        WhyNot::Pinned { to } => format!("the plugin is pinned to version {to}"),
        WhyNot::Superseded { by } => format!("a newer instance announced this version with the policy {by}"),
        WhyNot::Addressed { to } => format!("the path or a mount leads to {to}"),
        WhyNot::NotClaimed => "nothing in the request selects it".to_owned(),
        WhyNot::ClaimedLater { media_type } => {
            format!("it claims {media_type}, but another plugin claims a media type that comes first")
        }
        WhyNot::Conflict { media_type } => format!("another plugin also claims {media_type}"),
    }
}
