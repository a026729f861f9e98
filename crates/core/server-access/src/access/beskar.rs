//! All that authorisation knows of particular plugins, which have Beskar's layout and cannot name their rights in routes.
//!
//! The calls of Beskar's management API, below `/artifacts/<plugin>/api/<version>/`, need other rights than their methods
//! suggest; that applies only to what a policy's `output` forwards. Two tags of yum start syncs, however they are pushed.

use gossamer_oci::{Manifest, RepositoryName, Tag};
use gossamer_policy::Body;
use http::Method;
use http::request::Parts;
use serde_json::Value;

use super::Action;

/// What a sync does to a mirror.
const SYNC: [Action; 3] = [Action::Create, Action::Update, Action::Delete];

/// The rights for a mirror, whose syncs replace a repository's content with that of an upstream.
pub const MIRROR: &[Action] = &[Action::Push, Action::Create, Action::Update, Action::Delete];

/// The calls that start a sync, whatever their method.
const SYNCS: [&str; 3] = ["repository/sync", "repository/sync:url", "repository/sync:config"];

/// The other calls that do something with a GET: one compares the index with the registry, the other reads every
/// upstream with the operator's credentials.
const WORKING_GETS: [&str; 2] = ["repository/generate:web", "repository/sync:plan"];

/// The rights for a call of the API, if its method does not tell them.
pub fn actions(head: &Parts) -> Option<&'static [Action]> {
    let call = Call::of(head.uri.path())?;
    let is_read = [Method::GET, Method::HEAD, Method::OPTIONS].contains(&head.method);
    match head.method {
        Method::DELETE => None,
        _ if is_read && call.is_status_of_ostree() => None,
        _ if SYNCS.contains(&call.name.as_str()) => Some(MIRROR),
        _ if is_read && WORKING_GETS.contains(&call.name.as_str()) => Some(&[Action::Push, Action::Pull]),
        Method::PUT => Some(&[Action::Push, Action::Update]),
        _ => None,
    }
}

/// Whether a `GET` of this path does more than read.
pub fn changes_by_get(path: &str) -> bool {
    // Most requests are downloads, for which nothing is decoded.
    (path.contains("/repository/") || path.contains('%'))
        && Call::of(path).is_some_and(|call| {
            WORKING_GETS.contains(&call.name.as_str())
                || (SYNCS.contains(&call.name.as_str()) && !call.is_status_of_ostree())
        })
}

/// Whether a call may make a repository a mirror, or change what or when it syncs. The registry checks that too, but
/// only for plugins that send the delegation back.
pub fn sets_up_mirror(head: &Parts, body: &Body) -> bool {
    let (&Method::POST | &Method::PUT, Body::Whole(body)) = (&head.method, body) else { return false };
    if Call::of(head.uri.path()).is_none_or(|call| call.name != "repository") {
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

/// Whether the request promotes files into the repository that it names.
pub fn is_promotion(head: &Parts) -> bool {
    head.method == Method::POST
        && Call::of(head.uri.path()).is_some_and(|call| call.name == "repository/promote")
}

/// Whether the caller stands in for the upstream of the repository that the request names.
pub fn fills_cache(head: &Parts) -> bool {
    head.method == Method::PUT
        && Call::of(head.uri.path()).is_some_and(|call| call.name == "repository/import-fetched")
}

/// Whether the tag has the settings of a repository, in a plugin that does not declare its parts.
pub(super) fn is_settings(repository: &RepositoryName, tag: &Tag) -> bool {
    let is_of = |plugin: &str| repository.plugin().is_some_and(|name| name.as_str() == plugin);
    tag.as_str() == "properties" && ["yum", "ostree", "mirror"].into_iter().any(is_of)
}

/// Whether the path is below `/artifacts/<plugin>/api/` and not the API's documentation.
pub fn is_management(path: &str) -> bool {
    Call::of(path).is_some()
}

const ABOUT_UPSTREAM: [&str; 13] = [
    "repository",
    "repository/fetched",
    "repository/import-fetched",
    "repository/last-sync",
    "repository/logs",
    "repository/remote",
    "repository/settings",
    "repository/sync",
    "repository/sync:config",
    "repository/sync:plan",
    "repository/sync:status",
    "repository/sync:url",
    "repository/try-upstream",
];

/// Whether the answer to this call may have the URL of an upstream.
pub fn is_about_upstream(path: &str) -> bool {
    // Most requests are downloads, for which nothing is decoded.
    (path.contains("/api/") || path.contains('%'))
        && Call::of(path).is_some_and(|call| ABOUT_UPSTREAM.contains(&call.name.as_str()))
}

/// A call of the API, whatever its version.
struct Call {
    plugin: String,
    /// Such as `repository/sync`.
    name: String,
}

impl Call {
    /// The path is decoded in the same way as for the policy, so that no encoding can hide a call.
    fn of(path: &str) -> Option<Self> {
        let path = percent_encoding::percent_decode_str(path).decode_utf8_lossy();
        let mut segments = path.split('/').filter(|segment| !segment.is_empty());
        let (Some("artifacts"), Some(plugin), Some("api")) =
            (segments.next(), segments.next(), segments.next())
        else {
            return None;
        };
        let name: Vec<_> = segments.skip(1).collect();
        (name.first() != Some(&"doc")).then(|| Self { plugin: plugin.to_owned(), name: name.join("/") })
    }

    /// In ostree's API, a POST starts the sync, and a GET of the same path tells how it goes.
    fn is_status_of_ostree(&self) -> bool {
        self.plugin == "ostree" && self.name == "repository/sync"
    }
}

/// The yum plugin obeys settings without the annotation, because its first release stored them so. Its schedule follows
/// from two tags: the properties, and the record of the last sync.
pub(super) fn required_by_yum(
    repository: &RepositoryName,
    tags: &[Tag],
    manifest: &Manifest,
) -> Option<[(RepositoryName, Vec<Action>); 2]> {
    let whole =
        repository.as_str().strip_suffix("/repodata").filter(|name| name.starts_with("artifacts/yum/"))?;
    let is_tagged = |name: &str| tags.iter().any(|tag| tag.as_str() == name);
    let may_mirror = || {
        let properties = manifest.annotations().get("dev.gossamer.yum.properties");
        properties.is_some_and(|text| !is_hosted(text))
    };
    let packages = format!("{whole}/packages").parse().ok()?;
    let syncs = is_tagged("sync") || (is_tagged("properties") && may_mirror());
    syncs.then(|| [(packages, SYNC.to_vec()), (repository.clone(), SYNC.to_vec())])
}

/// Whether the properties are certainly not those of a mirror.
fn is_hosted(properties: &str) -> bool {
    let Ok(Value::Object(properties)) = serde_json::from_str(properties) else { return false };
    properties.get("mirror").is_none_or(|mirror| *mirror == Value::Bool(false))
}
