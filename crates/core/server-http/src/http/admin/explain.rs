//! `GET /api/v1/explain` and `/api/v1/decisions/{id}`: how a request would be, or was, routed, and why.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::{Extension, Json};
use gossamer_node::Chain;
use gossamer_oci::{MediaType, PluginName};
use gossamer_policy::{
    Attempt, Explanation, Input, Policy, Request, Route, Selected, Selection, Trail, WhyNot,
};
use gossamer_server_access::access::{Access, Principal, User, UserKind};
use gossamer_server_api::{Fields, api};
use gossamer_server_cache::cache::Caches;
use gossamer_server_gateway::admission::Admission;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::gateway::input::input;
use gossamer_server_gateway::listeners::path_token::PathToken;
use gossamer_server_routing::decisions::{Chosen, DecisionId, Record};
use gossamer_server_routing::directory::media_types;
use http::{Extensions, HeaderMap, StatusCode, Uri};

use super::dry_run::{self, Handler};
use super::input::{QueryOf, bad as invalid, field, query};
use super::other_cores::{self, Answers};
use super::{Admin, record, why_not};
use crate::http::image_names::Images;
use crate::http::problem::Problem;

/// The paths on which a media type selects the plugin begin with this.
const BY_MEDIA_TYPE: &str = "/artifacts/-/";

const RECENT: usize = 100;
const RECENT_MAX: usize = 1000;

pub(super) async fn recent(
    State(admin): State<Arc<Admin>>,
    wanted: QueryOf<api::DecisionsQuery>,
) -> Result<Json<api::Decisions>, Problem> {
    let limit = query(wanted)?.limit.unwrap_or(RECENT).min(RECENT_MAX);
    let decisions = &admin.gateway.decisions;
    let summary =
        |record: Record| record::summary(&Record { target: decisions.masked_target(&record), ..record });
    Ok(Json(
        Fields::<api::Decisions> { decisions: decisions.newest(limit).into_iter().map(summary).collect() }
            .build(),
    ))
}

/// Decides the request as if it had been made, without sending anything, and explains the decision in full.
pub(super) async fn explain(
    State(admin): State<Arc<Admin>>,
    Extension(asker): Extension<Principal>,
    extensions: Extensions,
    question: QueryOf<api::ExplainQuery>,
) -> Result<Json<api::Explanation>, Problem> {
    let question = query(question)?;
    let why_not: Option<PluginName> = field("why_not", &question.why_not)?;
    let admission = extensions.get::<Admission>().cloned();
    let mut request = request(&question)?;
    PathToken::conceal(&mut request);
    admin.gateway.move_token(&mut request);
    request.headers_mut().remove(http::header::AUTHORIZATION); // the question names the user
    let (principal, is_known) = principal(&question, &admin.gateway.access, asker).await?;
    request.extensions_mut().insert(principal.clone());
    if let Some(admission) = &admission {
        request.extensions_mut().insert(admission.clone());
    }
    if let Some(caches) = extensions.get::<Caches>() {
        request.extensions_mut().insert(caches.clone());
    }
    if let Some(images) = extensions.get::<Images>() {
        images.clone().provide_to(&mut request, true);
    }
    let (handler, record) = if is_known {
        dry_run::run(&admin, request).await
    } else {
        let status = StatusCode::UNAUTHORIZED;
        let detail = Some("there is no such account".to_owned());
        (Handler::Core, Record { status, detail, ..dry_run::begin(&request) })
    };
    let mut shown = shown(&admin.gateway, admission.as_ref(), &record, why_not.as_ref()).await;
    shown.handler = Some(handler.word().to_owned());
    // A path has the name of its repository at its beginning, below `/v2` and below `/artifacts`.
    let path = record.target.split('?').next().unwrap_or_default();
    let name = path.strip_prefix("/v2").unwrap_or(path).trim_start_matches('/');
    shown.team = admin.gateway.registry.team_shares().owner(name).map(|share| share.team.to_string());
    let role = shown.team.as_ref().and_then(|team| admin.gateway.access.role_of(&principal, team));
    shown.role = role.map(|role| role.word().to_owned());
    Ok(Json(shown))
}

/// The request that the question describes.
fn request(question: &api::ExplainQuery) -> Result<http::Request<Body>, Problem> {
    let api::ExplainQuery { method, url, headers, body, .. } = question;
    let uri: Uri = url.parse().map_err(|error| invalid(format!("{url:?} is not a URL: {error}")))?;
    let mut request = http::Request::builder().method(method.as_deref().unwrap_or("GET")).uri(uri);
    for line in headers.iter().flat_map(|headers| headers.lines()) {
        let (name, value) = line.split_once(':').ok_or_else(|| invalid("a header must be NAME: VALUE"))?;
        if name.trim().eq_ignore_ascii_case("authorization") {
            return Err(invalid("name the user instead of giving credentials"));
        }
        request = request.header(name.trim(), value.trim());
    }
    request.body(Body::from(body.clone().unwrap_or_default())).map_err(|error| invalid(error.to_string()))
}

/// The principal with its groups, and whether it could log in.
async fn principal(
    question: &api::ExplainQuery,
    access: &Access,
    asker: Principal,
) -> Result<(Principal, bool), Problem> {
    let named = question
        .principal
        .as_ref()
        .map(|name| name.parse().map_err(|error| invalid(format!("{name:?}: {error}"))));
    let groups: Vec<String> =
        question.groups.iter().flat_map(|groups| groups.lines()).map(str::to_owned).collect();
    match named.transpose()? {
        Some(Principal::User(user)) if user.kind == UserKind::Oidc && groups.is_empty() => {
            Ok((access.with_groups(Principal::User(user)).await, true))
        }
        Some(Principal::User(user)) if user.kind != UserKind::Password => {
            Ok((Principal::User(Arc::new(User { groups, ..User::clone(&user) })), true))
        }
        _ if !groups.is_empty() => {
            Err(invalid("groups can be given only for oidc/…, ldap/… and certificate/… users"))
        }
        Some(Principal::User(user)) => {
            Ok(access.account(&user.name).map_or((Principal::User(user), false), |known| (known, true)))
        }
        named => Ok((named.unwrap_or(asker), true)),
    }
}

/// A recent decision of any core, by id.
pub(super) async fn decision(
    State(admin): State<Arc<Admin>>,
    Path(id): Path<String>,
    admission: Option<Extension<Admission>>,
    question: QueryOf<api::DecisionQuery>,
    head: http::request::Parts,
) -> Result<Json<serde_json::Value>, Problem> {
    let why_not: Option<PluginName> = field("why_not", &query(question)?.why_not)?;
    let id: DecisionId =
        id.parse().map_err(|error| Problem::new(StatusCode::BAD_REQUEST, format!("{id:?}: {error}")))?;
    let Some(record) = admin.gateway.decisions.get(id) else {
        let Answers { mut found, unheard } = other_cores::ask(&admin.cluster, &head).await;
        let silent: String = unheard.iter().map(|core| format!("; the core {core} did not answer")).collect();
        let detail = format!("decision {id} is not known to any core, or is no longer kept{silent}");
        return found.pop().map(Json).ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, detail));
    };
    let mut shown =
        serde_json::json!(shown(&admin.gateway, admission.as_deref(), &record, why_not.as_ref()).await);
    admin.gateway.decisions.mask(&record, &mut shown);
    Ok(Json(shown))
}

/// Describes a record. The decision is replayed in the policy that made it, active or not, with the rules that held. If
/// `plugin` is given, the description says why that plugin did not get the request.
async fn shown(
    gateway: &Gateway,
    admission: Option<&Admission>,
    record: &Record,
    plugin: Option<&PluginName>,
) -> api::Explanation {
    let admission = admission.and_then(Admission::policy);
    let access = gateway.access.current_policy();
    let admission = admission.as_ref();
    let mut shown = record::explanation(record);
    shown.passed_over = passed_over(record);
    if let Some((selected, chosen)) = shown.selected.as_mut().zip(record.selected.as_ref()) {
        selected.because = why_chosen(record, chosen);
    }
    if let Some(trail) = shown.trail.as_mut().filter(|_| is_by_route(gateway, record)) {
        "route".clone_into(&mut trail.how);
    }
    let explained = match &record.trail {
        Some(trail) => Some(replayed(gateway, admission, trail).await),
        None => None,
    };
    if let Some(attempt) = &record.attempt {
        shown.replay = Some(retried(gateway, attempt).await);
    }
    if let Some(plugin) = plugin {
        let explanation = explained.as_ref().and_then(|(_, explanation)| explanation.as_ref().ok());
        shown.why_not = Some(why_not::why_not(&gateway.directory.snapshot(), record, plugin, explanation));
    }
    if let Some((replay, explanation)) = explained {
        shown.replay = Some(replay);
        match explanation {
            Ok(explanation) => {
                insert(&mut shown, &explanation);
                let decided = record.trail.as_ref().map(|trail| trail.policy);
                let ours = [("authz", Some(&access)), ("admission", admission)];
                let is_it =
                    |(_, policy): &(_, Option<&Arc<Policy>>)| policy.map(|policy| policy.digest()) == decided;
                if let Some((name, _)) = ours.into_iter().find(is_it) {
                    shown.denied_by = Some(denied_by(name, record, &explanation));
                }
            }
            Err(reason) => shown.rules_unknown = Some(reason),
        }
    }
    shown
}

fn is_by_route(gateway: &Gateway, record: &Record) -> bool {
    record.trail.as_ref().is_some_and(|trail| {
        let policy = gateway.directory.snapshot().policy(trail.policy);
        policy
            .or_else(|| gateway.decisions.policy(trail.policy))
            .is_some_and(|policy| policy.is_by_route(trail))
    })
}

/// Repeats the decision from its record alone. Returns the result and what the policy did.
async fn replayed(
    gateway: &Gateway,
    admission: Option<&Arc<Policy>>,
    trail: &Trail,
) -> (api::Replay, Result<Explanation, String>) {
    let access = gateway.access.current_policy();
    let mut ours = admission.into_iter().chain([&access]);
    let of_access = ours.find(|policy| policy.digest() == trail.policy);
    let active = gateway.directory.snapshot().policy(trail.policy).or_else(|| of_access.cloned());
    let is_active = active.is_some();
    let Some(policy) = active.or_else(|| gateway.decisions.policy(trail.policy)) else {
        let reason = "the policy is no longer loaded".to_owned();
        return (impossible(&reason, None), Err(reason));
    };
    let replay = match gateway.policies.replay(&policy, trail).await {
        Ok(again) => repeated(again == trail.decision, &again, is_active),
        Err(error) => impossible(&Chain(&error).to_string(), Some(is_active)),
    };
    let explanation = gateway.policies.explain(&policy, trail).await;
    (replay, explanation.map_err(|error| Chain(&error).to_string()))
}

fn repeated(equal: bool, decision: &gossamer_policy::Decision, is_active: bool) -> api::Replay {
    Fields::<api::Replay> {
        equal: Some(equal),
        decision: Some(decision.into()),
        error: None,
        impossible: None,
        policy_is_active: Some(is_active),
    }
    .build()
}

fn impossible(reason: &str, policy_is_active: Option<bool>) -> api::Replay {
    Fields::<api::Replay> {
        equal: None,
        decision: None,
        error: None,
        impossible: Some(reason.to_owned()),
        policy_is_active,
    }
    .build()
}

/// The rule of the core's own policy that refused the request, and the allowing rules that did not hold.
fn denied_by(policy: &str, record: &Record, explanation: &Explanation) -> api::DeniedBy {
    let held = |name: &str| {
        let rule = explanation.rules.iter().find(|rule| rule.name == name)?;
        rule.value.as_ref().map(|_| rule.line)
    };
    let allows = explanation.bodies.iter().filter(|body| body.rule == "allow");
    Fields::<api::DeniedBy> {
        policy: policy.to_owned(),
        rule: "output".to_owned(),
        line: held("output"),
        allow: held("allow").is_some(),
        allow_bodies: allows.map(Into::into).collect(),
        decision: record.decision.get().map(Into::into),
    }
    .build()
}

/// Repeats a failed evaluation from its record alone.
async fn retried(gateway: &Gateway, attempt: &Attempt) -> api::Replay {
    let active = gateway.directory.snapshot().policy(attempt.policy);
    let is_active = active.is_some();
    let Some(policy) = active.or_else(|| gateway.decisions.policy(attempt.policy)) else {
        return impossible("the policy is no longer loaded", None);
    };
    if !attempt.was_run() {
        let reason = format!("the policy was not run: {}", attempt.error);
        return impossible(&reason, Some(is_active));
    }
    match gateway.policies.retry(&policy, attempt).await {
        Ok(decision) => repeated(false, &decision, is_active),
        Err(error) => Fields::<api::Replay> {
            equal: Some(error == attempt.error),
            decision: None,
            error: Some(Chain(&error).to_string()),
            impossible: None,
            policy_is_active: Some(is_active),
        }
        .build(),
    }
}

fn insert(shown: &mut api::Explanation, explanation: &Explanation) {
    let held = explanation.rules.iter().filter(|rule| rule.value.is_some());
    shown.rules = Some(held.map(Into::into).collect());
    shown.bodies = Some(explanation.bodies.iter().map(Into::into).collect());
    shown.lines = Some(explanation.lines.iter().map(Into::into).collect());
    shown.prints = Some(explanation.prints.clone());
}

/// All other plugins, and why they were not selected.
fn passed_over(record: &Record) -> Option<Vec<api::PassedOver>> {
    let input = asked(record)?;
    let media_types = media_types(&input);
    let request = Request { path: &input.path, host: &input.host, media_types: &media_types };
    let others = record.routes.iter().flat_map(|routes| routes.why_not(&request));
    let shown = others.map(|other| {
        Fields::<api::PassedOver> {
            plugin: other.route.plugin.to_string(),
            version: other.route.version.to_string(),
            because: why_passed_over(record, &other.why),
        }
        .build()
    });
    Some(shown.collect())
}

/// The input of a record. If the request was refused before it had one, the input is derived from its target.
pub(super) fn asked(record: &Record) -> Option<Arc<Input>> {
    let outline = || {
        let target = record.target.parse().ok()?;
        input(record.method.as_str(), &target, &HeaderMap::new(), &Principal::Anonymous).ok().map(Arc::new)
    };
    let Some(recorded) = record.input() else { return outline() };
    // A policy gets the path with its own plugin's name, as if that had selected it.
    match outline().filter(|sent| sent.path.starts_with(BY_MEDIA_TYPE)) {
        Some(sent) => {
            let mut input = Input::clone(recorded);
            input.path.clone_from(&sent.path);
            Some(Arc::new(input))
        }
        None => Some(Arc::clone(recorded)),
    }
}

/// The media type that has selected a plugin, and that plugin's route.
fn deciding(record: &Record) -> Option<(MediaType, Arc<Route>)> {
    let input = asked(record)?;
    let media_types = media_types(&input);
    let request = Request { path: &input.path, host: &input.host, media_types: &media_types };
    let Selection::Route { route, by: Selected::MediaType } = record.routes.as_ref()?.select(&request) else {
        return None;
    };
    let claimed = media_types.iter().find(|media_type| route.media_types.contains(*media_type))?;
    Some((claimed.clone(), route))
}

pub(super) fn why_chosen(record: &Record, chosen: &Chosen) -> String {
    let Some((media_type, active)) = deciding(record) else { return chosen.because.to_string() };
    let claim = format!("it claims the media type {media_type}");
    // A canary also has a reason of its own.
    if chosen.version == active.version { claim } else { format!("{claim}; {}", chosen.because) }
}

pub(super) fn why_passed_over(record: &Record, why: &WhyNot) -> String {
    match (why, deciding(record)) {
        (WhyNot::NotClaimed, Some((deciding, route))) => {
            format!("it claims no media type of the request, and {deciding} leads to {}", route.plugin)
        }
        (WhyNot::ClaimedLater { media_type }, Some((deciding, route))) => {
            format!("it claims {media_type}, but {deciding} comes first, and leads to {}", route.plugin)
        }
        _ => because(why),
    }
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
