//! Passes a call of the admin API to the other cores, for what only one of them knows.

use std::sync::Weak;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::{Cluster, Refusal, RefusalKind};
use gossamer_server_access::access::Principal;
use gossamer_wire::{AdminRequest, AdminResponse, NodeId, Role, method};
use http::request::Parts;
use http::{Request, StatusCode, Uri};
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tower::ServiceExt as _;

/// An explanation evaluates a policy several times.
const ANSWER_MAX: Duration = Duration::from_secs(8);

const BODY_BYTES_MAX: usize = 3 << 20;

/// In the extensions of a call that another core has passed on.
#[derive(Clone, Copy, Debug)]
struct Relayed;

/// What the other cores have answered.
pub(super) struct Answers<T> {
    pub(super) found: Vec<T>,
    /// The cores that answered neither with 200 nor with 404.
    pub(super) unheard: Vec<NodeId>,
}

/// Makes the same call at every other core, unless it came from one. The caller must be an administrator.
pub(super) async fn ask<T: DeserializeOwned>(cluster: &Cluster, head: &Parts) -> Answers<T> {
    let mut answers = Answers { found: Vec::new(), unheard: Vec::new() };
    for (core, answer) in relay(cluster, head).await {
        match answer.map(|AdminResponse { status, body }| (status, serde_json::from_slice(&body))) {
            Some((200, Ok(found))) => answers.found.push(found),
            Some((404, _)) => {}
            Some(_) | None => answers.unheard.push(core),
        }
    }
    answers
}

/// Reads `path` at every other core, for a call of this core that has another path and was not passed on to it.
pub(super) async fn read<T: DeserializeOwned>(cluster: &Cluster, path: &'static str) -> Answers<T> {
    let (mut head, ()) = Request::new(()).into_parts();
    head.uri = Uri::from_static(path);
    ask(cluster, &head).await
}

/// Like [`ask`], for a change that all must make. Returns those that have not.
pub(super) async fn tell(cluster: &Cluster, head: &Parts) -> Vec<NodeId> {
    let answers = relay(cluster, head).await.into_iter();
    answers
        .filter(|(_, answer)| answer.as_ref().is_none_or(|answer| answer.status != 200))
        .map(|(core, _)| core)
        .collect()
}

pub(super) fn is_relayed(head: &Parts) -> bool {
    head.extensions.get::<Relayed>().is_some()
}

async fn relay(cluster: &Cluster, head: &Parts) -> Vec<(NodeId, Option<AdminResponse>)> {
    let target = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    let request = AdminRequest { method: head.method.to_string(), target }.encode();
    let view = cluster.view();
    let cores: Vec<NodeId> = view
        .having(&Role::Core)
        .map(|core| core.node)
        .filter(|core| !is_relayed(head) && *core != view.me())
        .collect();
    let calls = cores.into_iter().map(|core| call(cluster, core, request.clone()));
    join_all(calls.collect::<Vec<_>>()).await
}

async fn call(cluster: &Cluster, core: NodeId, request: Bytes) -> (NodeId, Option<AdminResponse>) {
    let answer = timeout(ANSWER_MAX, cluster.call_having(core, Role::Core, method::ADMIN, request)).await;
    (core, answer.ok().and_then(Result::ok).and_then(|answer| AdminResponse::decode(&answer).ok()))
}

/// Answers another core with the admin API of this one.
pub async fn answer(admin: &Weak<Router>, request: &[u8]) -> Result<Bytes, Refusal> {
    let invalid = |reason: String| Refusal::new(RefusalKind::Invalid, reason);
    let AdminRequest { method, target } =
        AdminRequest::decode(request).map_err(|error| invalid(error.to_string()))?;
    let request = Request::builder().method(method.as_str()).uri(target).extension(Principal::Admin);
    let request =
        request.extension(Relayed).body(Body::empty()).map_err(|error| invalid(error.to_string()))?;
    let admin =
        admin.upgrade().ok_or_else(|| Refusal::new(RefusalKind::Unavailable, "the core is stopping"))?;
    let Ok(response) = Router::clone(&admin).oneshot(request).await;
    let (head, body) = response.into_parts();
    let body = to_bytes(body, BODY_BYTES_MAX).await;
    let (status, body) =
        body.map_or((StatusCode::INSUFFICIENT_STORAGE, Bytes::new()), |body| (head.status, body));
    Ok(AdminResponse { status: status.as_u16(), body }.encode())
}
