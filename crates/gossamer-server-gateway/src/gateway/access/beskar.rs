//! What the gateway knows of Beskar's management API, below `/artifacts/<plugin>/api/<version>/`: its calls need other
//! rights than their methods suggest.

use gossamer_policy::Body;
use gossamer_server_access::access::Action;
use http::Method;
use http::request::Parts;
use serde_json::Value;

/// The rights for a mirror, whose syncs replace a repository's content with that of an upstream.
pub(super) const MIRROR: &[Action] = &[Action::Push, Action::Create, Action::Update, Action::Delete];

/// The calls that start a sync, whatever their method.
const SYNCS: [&str; 3] = ["repository/sync", "repository/sync:url", "repository/sync:config"];

/// The other calls that do something with a GET: one compares the index with the registry, the other reads every
/// upstream with the operator's credentials.
const WORKING_GETS: [&str; 2] = ["repository/generate:web", "repository/sync:plan"];

/// The rights for a call of the API, if its method does not tell them.
pub(super) fn actions(head: &Parts) -> Option<&'static [Action]> {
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
pub(super) fn sets_up_mirror(head: &Parts, body: &Body) -> bool {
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

/// Whether the path is below `/artifacts/<plugin>/api/` and not the API's documentation.
pub fn is_management(path: &str) -> bool {
    Call::of(path).is_some()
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
