//! Finds out what a request would be answered, on whichever path, without changing or recording anything.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::response::Response;
use gossamer_server_access::access::Principal;
use gossamer_server_browse::search::Search;
use gossamer_server_gateway::admission;
use gossamer_server_gateway::gateway::input::input;
use gossamer_server_routing::decisions::{self, Decided, Record};
use http::{Method, Request, StatusCode, header};
use serde_json::Value;
use tower::ServiceExt as _;

use super::Admin;
use crate::http::denied::Denials;
use crate::http::image_names::Prefix;
use crate::http::{DryRun, artifacts, v2};

/// More than any error has.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// The part of a core that answers, in the order in which the router for clients asks them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handler {
    /// Health, metrics, tokens and the bare root.
    Core,
    AdminApi,
    Registry,
    Gateway,
}

impl Handler {
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Core => "core",
            Self::AdminApi => "admin_api",
            Self::Registry => "registry",
            Self::Gateway => "gateway",
        }
    }
}

/// The request must have a principal in its extensions.
pub(super) async fn run(admin: &Arc<Admin>, mut request: Request<Body>) -> (Handler, Record) {
    request.extensions_mut().insert(DryRun);
    let gateway = &admin.gateway;
    let path = request.uri().path();
    let is_ours = matches!(path, "/livez" | "/readyz" | "/metrics" | "/token");
    if !is_ours && request.extensions().get::<Prefix>().is_none() && gateway.is_on_mounted_host(&request) {
        return (Handler::Gateway, gateway.dry_respond(request).await);
    }
    if is_ours || (path == "/" && !gateway.directory.snapshot().is_mounted("/")) {
        (Handler::Core, begin(&request))
    } else if path.strip_prefix("/api/").is_some_and(|rest| !rest.is_empty()) {
        (Handler::AdminApi, admin_api(admin, request).await)
    } else if path == "/v2" || path.starts_with("/v2/") {
        registry(admin, request).await
    } else {
        (Handler::Gateway, gateway.dry_respond(request).await)
    }
}

pub(super) fn begin(request: &Request<Body>) -> Record {
    let principal = request.extensions().get().map(Principal::name).unwrap_or_default();
    Record::begin(decisions::Request { principal, ..decisions::asked(request) })
}

/// Asks with OPTIONS, which no handler takes: the router checks the right, and then lists the path's methods.
async fn admin_api(admin: &Arc<Admin>, mut request: Request<Body>) -> Record {
    let mut record = begin(&request);
    let method = std::mem::replace(request.method_mut(), Method::OPTIONS);
    request.extensions_mut().insert(method);
    // No handler runs, so nothing is ever read into this index.
    let search = Search::new(Arc::clone(&admin.gateway));
    let response = send(super::router(Arc::clone(admin), &search), request).await;
    let allowed = response.headers().get(header::ALLOW).and_then(|methods| methods.to_str().ok());
    let is_taken = response.status() == StatusCode::METHOD_NOT_ALLOWED
        && allowed.is_some_and(|methods| methods.split(',').any(|method| record.method == method.trim()));
    if !is_taken {
        answered(&mut record, response).await;
    }
    record
}

async fn registry(admin: &Admin, request: Request<Body>) -> (Handler, Record) {
    let gateway = &admin.gateway;
    let mut record = begin(&request);
    let is_renamed = artifacts::is_renamed(&request);
    let (mut head, body) = request.into_parts();
    let offered =
        if is_renamed { Err("a host or a group leads to the image") } else { gateway.dry_offer(&head).await };
    let declined = match offered {
        Ok(record) => return (Handler::Gateway, record),
        Err(declined) => declined,
    };
    let principal = head.extensions.get().unwrap_or(&Principal::Anonymous);
    record.input = input(head.method.as_str(), &head.uri, &head.headers, principal).ok().map(Arc::new);
    record.detail = Some(format!("the registry answers, because {declined}"));
    if head.method == Method::HEAD {
        head.method = Method::GET; // HEAD would keep a blob from being collected, and has no message
    }
    let denials = Denials::default();
    head.extensions.insert(denials.clone());
    let chosen = v2::ChosenMember::default();
    head.extensions.insert(chosen.clone());
    let prefix = head.extensions.get::<Prefix>().cloned();
    let response = send(v2::router(admin.v2()), Request::from_parts(head, body)).await;
    if let Some(refusal) = response.extensions().get::<Arc<admission::Refusal>>() {
        refusal.note(&mut record);
    } else {
        answered(&mut record, response).await;
        record.trail = denials.trail(gateway).await;
        record.decision = record.trail.as_ref().map(Decided::of).unwrap_or_default();
    }
    let of_host = prefix.map(|Prefix(prefix)| format!("this host leads to {prefix}"));
    let of_group = chosen.0.get().map(|member| format!("the group passes it to its member {member}"));
    let sentences: Vec<_> = of_host.into_iter().chain(of_group).chain(record.detail.take()).collect();
    record.detail = Some(sentences.join("; ")).filter(|detail| !detail.is_empty());
    (Handler::Registry, record)
}

async fn send(router: Router, request: Request<Body>) -> Response {
    let Ok(response) = router.oneshot(request).await;
    response
}

/// Notes the status, and the message of an error in either format.
async fn answered(record: &mut Record, response: Response) {
    record.status = response.status();
    if record.status.is_client_error() || record.status.is_server_error() {
        let body = to_bytes(response.into_body(), ERROR_BYTES_MAX).await.unwrap_or_default();
        let error: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = error.pointer("/errors/0/message").or(error.get("detail"));
        record.detail = message.and_then(Value::as_str).map(str::to_owned);
    }
}
