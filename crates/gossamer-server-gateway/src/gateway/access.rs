//! Authorises a routed request, once the plugin's policy has decided which repository it is about.

mod overwrite;

use gossamer_oci::{PluginName, RepositoryName};
use gossamer_policy::{Body, Decision, Trail};
use gossamer_server_access::access::{self, Access, Action, Missing, Principal};
use http::request::Parts;
use http::{Method, StatusCode};
use serde_json::Value;
use url::Url;

use crate::responses::problem::Problem;

pub(super) use overwrite::DeferredRefusal;

/// The rights for a mirror, whose syncs replace a repository's content with that of an upstream.
const MIRROR: &[Action] = &[Action::Push, Action::Create, Action::Update, Action::Delete];

/// Checks that the client has the rights that the policy's decision requires.
///
/// For one of the plugin's repositories, rights on that repository are enough. If the decision names no repository, or
/// one outside the plugin's namespace, the client needs rights on the plugin as a whole: a management call whose body
/// the policy cannot read might affect any repository.
pub(super) async fn check_decision(
    access: &Access,
    head: &Parts,
    plugin: &PluginName,
    trail: &Trail,
) -> Result<(), Problem> {
    let (actions, repository) = match &trail.decision {
        Decision::Blob { repository, .. } => (&[Action::Pull][..], Some(repository.clone())),
        Decision::Forward { key } => {
            let actions = if sets_up_mirror(head, &trail.input.body) { MIRROR } else { actions(head) };
            (actions, key.as_ref().and_then(|key| key.parse().ok()))
        }
        Decision::Redirect { location } if trail.looked_into().is_none() && leads_back(location) => {
            return Ok(());
        }
        Decision::Redirect { .. } | Decision::Deny { .. } | Decision::NotFound { .. } => {
            (actions(head), trail.looked_into().cloned())
        }
    };
    if repository.as_ref().and_then(RepositoryName::plugin).as_ref() != Some(plugin) {
        check_plugin(access, head, plugin).await?;
    }
    let Some(repository) = repository else { return Ok(()) };
    check(access, head, actions, &repository).await
}

/// Checks for rights on the plugin as a whole, represented by its namespace `artifacts/<plugin>`.
pub(super) async fn check_plugin(access: &Access, head: &Parts, plugin: &PluginName) -> Result<(), Problem> {
    check(access, head, actions(head), &authorised(plugin, None)?).await
}

/// What a request that is forwarded with this key is authorised for: one of the plugin's repositories, or all.
pub(super) fn authorised(plugin: &PluginName, key: Option<&str>) -> Result<RepositoryName, Problem> {
    let named = key.and_then(|key| key.parse::<RepositoryName>().ok());
    let own = named.filter(|name| name.plugin().as_ref() == Some(plugin));
    own.or_else(|| access::namespace(plugin)).ok_or_else(internal)
}

/// Whether a redirect leads back to this server, which authorises the client again when it follows.
fn leads_back(location: &str) -> bool {
    !location.starts_with("//") && Url::parse(location) == Err(url::ParseError::RelativeUrlWithoutBase)
}

async fn check(
    access: &Access,
    head: &Parts,
    actions: &[Action],
    repository: &RepositoryName,
) -> Result<(), Problem> {
    access.require(principal(head)?, actions, repository).await.map_err(|missing| refusal(&missing))
}

pub(super) fn principal(head: &Parts) -> Result<&Principal, Problem> {
    head.extensions.get().ok_or_else(internal)
}

fn refusal(missing: &Missing) -> Problem {
    Problem::lacking(&missing.principal, missing)
}

/// The rights that a request needs, as far as its method and path show.
///
/// The management API requires push even to read, because some of its calls change state with a GET. A PUT elsewhere
/// may create or update: see [`overwrite`].
fn actions(head: &Parts) -> &'static [Action] {
    let is_management = is_management(head.uri.path());
    match head.method {
        Method::DELETE => &[Action::Delete],
        _ if ["repository/sync", "repository/sync:url", "repository/sync:config"]
            .iter()
            .any(|call| is_call(head, call)) =>
        {
            MIRROR
        }
        Method::GET | Method::HEAD | Method::OPTIONS if is_management => &[Action::Push, Action::Pull],
        Method::GET | Method::HEAD | Method::OPTIONS => &[Action::Pull],
        Method::PUT if is_management => &[Action::Push, Action::Update],
        Method::PATCH => &[Action::Push, Action::Update],
        _ => &[Action::Push],
    }
}

/// Whether the request is this call of Beskar's API, whatever its version.
fn is_call(head: &Parts, call: &str) -> bool {
    let path = percent_encoding::percent_decode_str(head.uri.path()).decode_utf8_lossy();
    let segments = path.split('/').filter(|segment| !segment.is_empty()).skip(4);
    segments.eq(call.split('/')) && is_management(head.uri.path())
}

/// Whether a `GET` of this path starts a sync, as it does in Beskar's API.
pub fn changes_by_get(path: &str) -> bool {
    path.contains("repository")
        && is_management(path)
        && ["/sync", "/sync:url", "/sync:config", "/sync%3Aurl"].iter().any(|call| path.ends_with(call))
}

/// Whether a call of Beskar's API may make a repository a mirror, or change what or when it syncs. The registry checks
/// that too, but only for plugins that send the delegation back.
fn sets_up_mirror(head: &Parts, body: &Body) -> bool {
    let (&Method::POST | &Method::PUT, Body::Whole(body)) = (&head.method, body) else { return false };
    if !is_call(head, "repository") {
        return false;
    }
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    match body.get("properties") {
        None | Some(Value::Null) => false,
        Some(Value::Object(properties)) => {
            let is_set = |key| properties.get(key).is_some_and(|value| !value.is_null());
            properties.get("mirror") != Some(&Value::Bool(false))
                && ["mirror", "mirror_urls", "mirror_configs", "sync_every_seconds"].into_iter().any(is_set)
        }
        Some(_) => true, // serde reads a struct from an array, too
    }
}

/// Whether the path is below `/artifacts/<plugin>/api/` and not the API's documentation. The path is decoded in the
/// same way as for the policy, so that no encoding can hide it.
pub fn is_management(path: &str) -> bool {
    let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
    let mut segments = path.split('/').filter(|segment| !segment.is_empty());
    let artifacts = segments.next();
    let _plugin = segments.next();
    let api = segments.next();
    let _version = segments.next();
    let doc = segments.next();
    artifacts == Some("artifacts") && api == Some("api") && doc != Some("doc")
}

fn internal() -> Problem {
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "cannot determine who sent the request")
}

#[cfg(test)]
mod tests;
