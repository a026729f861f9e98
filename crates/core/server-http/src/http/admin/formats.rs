//! Calls the management API of a format for a user of the admin API, through the gateway and all its checks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use futures::future::BoxFuture;
use gossamer_guards::Guard;
use gossamer_oci::refusal::Code;
use gossamer_server_access::access::Principal;
use gossamer_server_api::api::ResourceChanges;
use gossamer_server_gateway::admission::guards::Guards;
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_resources::resources::{Client, Error, FormatCall};
use gossamer_settings::images::Layout;
use http::{Request, StatusCode, header};
use serde_json::Value;
use tokio::time::timeout;
use url::form_urlencoded::Serializer;

use super::detours::Detours;
use crate::http::caches::LiveCaches;
use crate::image_groups;

/// A clean-up lists all that it deletes.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// A new clean-up answers when it has deleted.
const CALL_MAX: Duration = Duration::from_secs(600);

pub(in crate::http) struct AsCaller {
    gateway: Arc<Gateway>,
    principal: Principal,
}

/// What checks the resources that the catalog cannot check alone.
#[derive(Clone)]
pub(in crate::http) struct Formats {
    pub(in crate::http) gateway: Arc<Gateway>,
    pub(in crate::http) guards: Arc<Guards>,
    pub(in crate::http) caches: LiveCaches,
}

struct ResourceClient {
    caller: AsCaller,
    guards: Arc<Guards>,
}

impl Formats {
    /// Adds the ways around guards that there are after these changes.
    pub(super) async fn note_detours(&self, user: &Principal, report: &mut ResourceChanges) {
        if !report.changes.iter().any(|change| ["guard", "repository"].contains(&change.kind.as_str())) {
            return;
        }
        let Self { gateway, guards, caches } = self;
        let detours = Detours { gateway, guards, caches: caches.current(), user: Some(user), about: None };
        // The changes are made, and `doctor` meets the same failure.
        report.notes.extend(detours.warnings().await.unwrap_or_default());
    }

    pub(super) fn client(self, principal: Principal) -> impl Client {
        ResourceClient { caller: AsCaller::new(self.gateway, principal), guards: self.guards }
    }
}

impl AsCaller {
    pub(in crate::http) fn new(gateway: Arc<Gateway>, principal: Principal) -> Self {
        Self { gateway, principal }
    }

    pub(in crate::http) async fn call(&self, call: FormatCall<'_>) -> Result<Value, Error> {
        let answer = timeout(CALL_MAX, self.send(call)).await;
        answer.map_err(|_| failure(StatusCode::GATEWAY_TIMEOUT, "its plugin does not answer"))?
    }

    fn request(
        &self,
        FormatCall { method, repository, path, mut fields, step }: FormatCall<'_>,
    ) -> Option<Request<Body>> {
        fields.as_object_mut()?.insert("repository".to_owned(), repository.as_str().into());
        let path = format!("/artifacts/{}/api/v1/repository{path}", repository.plugin()?);
        // No plugin is mounted on this host.
        let request = Request::builder().method(method).header(header::HOST, "core.invalid");
        let request = request.extension(self.principal.clone());
        let request = step.into_iter().fold(request, http::request::Builder::extension);
        if method == "GET" {
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let pairs = fields.as_object()?.iter().map(|(key, value)| (key, text(value)));
            let query = Serializer::new(String::new()).extend_pairs(pairs).finish();
            return request.uri(format!("{path}?{query}")).body(Body::empty()).ok();
        }
        let body = fields.to_string();
        let request = request.uri(path).header(header::CONTENT_TYPE, "application/json");
        request.header(header::CONTENT_LENGTH, body.len()).body(body.into()).ok()
    }

    async fn send(&self, call: FormatCall<'_>) -> Result<Value, Error> {
        let request = self.request(call).ok_or_else(|| failure(StatusCode::NOT_FOUND, "it has no format"))?;
        let (head, body) = self.gateway.respond(request).await.into_parts();
        let body = to_bytes(body, ANSWER_BYTES_MAX).await;
        let body = body.map_err(|_| failure(StatusCode::BAD_GATEWAY, "its plugin's answer broke off"))?;
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        if head.status.is_success() {
            return Ok(answer);
        }
        // The gateway words its refusals as the format's clients expect them.
        let places = ["/error/message", "/detail", "/error", "/errors/0/detail"];
        let reason = places.into_iter().find_map(|place| answer.pointer(place)?.as_str());
        let reason = format!("{:.1000}", reason.unwrap_or(String::from_utf8_lossy(&body).trim()));
        let code = Code::of_answer(head.status, &head.headers);
        Err(Error::Format(head.status.as_u16(), reason, code))
    }
}

impl Client for ResourceClient {
    fn principal(&self) -> &Principal {
        &self.caller.principal
    }

    fn call<'a>(&'a self, call: FormatCall<'a>) -> BoxFuture<'a, Result<Value, Error>> {
        Box::pin(self.caller.call(call))
    }

    fn check_guard<'a>(&'a self, guard: &'a Guard) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async { self.guards.check_new(guard).await.map_err(|it| failure(it.status(), it.detail())) })
    }

    fn caches_without_fixed_ecosystem(&self) -> BoxFuture<'_, Result<BTreeSet<String>, Error>> {
        Box::pin(async {
            let caches = self.guards.caches_without_fixed_ecosystem().await;
            caches.map_err(|problem| failure(problem.status(), problem.detail()))
        })
    }

    fn record_names_of<'a>(
        &'a self,
        layout: &'a Layout,
        member: &'a str,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            Ok(image_groups::record_names_of(&self.caller.gateway.registry, layout, member).await?)
        })
    }

    fn guard_warnings<'a>(&'a self, guard: &'a Guard) -> BoxFuture<'a, Vec<String>> {
        Box::pin(self.guards.warnings(guard))
    }
}

fn failure(status: StatusCode, reason: &str) -> Error {
    Error::Format(status.as_u16(), format!("{reason:.1000}"), Code::of_status(status))
}
