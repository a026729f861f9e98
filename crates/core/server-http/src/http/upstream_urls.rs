//! Leaves the paths of upstreams' URLs out of the admin API's reports, for all but administrators.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use gossamer_server_access::access::{Action, Principal};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::gateway::upstream_urls;

pub(super) async fn shorten(State(gateway): State<Arc<Gateway>>, request: Request, next: Next) -> Response {
    if !quotes_settings(request.uri().path()) {
        return next.run(request).await;
    }
    let principal = request.extensions().get::<Principal>().cloned();
    let answer = next.run(request).await;
    let Some(principal) = principal else { return answer };
    if gateway.access.may_everywhere(&principal, Action::Administer).await {
        return answer;
    }
    upstream_urls::shorten(answer).await.unwrap_or_else(|problem| problem.into_response())
}

/// Activity has settings before and after, an event has its manifest, and `doctor` has the errors of syncs.
fn quotes_settings(path: &str) -> bool {
    let is_event =
        path.strip_prefix("/api/v1/events/").is_some_and(|rest| !rest.starts_with(char::is_alphabetic));
    is_event || path.ends_with("/activity") || path.ends_with("/doctor")
}
