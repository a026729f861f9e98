//! `/livez` and `/readyz`, for supervisors and load balancers.

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use gossamer_node::readiness;
use http::Uri;

use super::handler::boxed;
use crate::health::Health;

/// Serves both paths. Neither needs a principal.
pub fn router(health: Health) -> Router {
    Router::new()
        .route("/livez", get(boxed(&health, live)))
        .route("/readyz", get(boxed(&health, ready)))
        .with_state(())
}

/// Answers if the process is alive: a restart could fix nothing else.
async fn live() -> &'static str {
    "ok\n"
}

/// With `?reads`, the checks that fail only for writes are left out.
async fn ready(State(health): State<Health>, uri: Uri) -> Response {
    let mut conditions = health.conditions().await;
    let mut keys = uri.query().unwrap_or_default().split('&').filter_map(|pair| pair.split('=').next());
    if keys.any(|key| key == "reads") {
        conditions.retain(|condition| condition.check.ok || !condition.allows_reads());
    }
    let checks: Vec<_> = conditions.into_iter().map(|condition| condition.check).collect();
    readiness::answer(&checks, &uri)
}
