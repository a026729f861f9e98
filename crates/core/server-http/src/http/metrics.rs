//! `GET /metrics`: the metrics of this process in the Prometheus text format.

mod teams;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use gossamer_server_base::warn;
use gossamer_server_routing::agents::Agents;
use http::{StatusCode, header};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio_util::sync::CancellationToken;

use super::authenticate;
use super::problem::Problem;

const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Upper bounds of the histogram buckets in seconds: from a cached decision to a request that timed out.
const SECONDS: [f64; 14] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0];

/// How often the values of histograms are counted. Until then, each value takes memory.
const COUNT_EVERY: Duration = Duration::from_secs(5);

/// One recorder serves the whole process, even if several servers run in it.
static RECORDER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Starts recording metrics. Does nothing if the process already records them.
pub fn install() {
    RECORDER.get_or_init(|| {
        let builder = PrometheusBuilder::new().set_buckets(&SECONDS);
        match builder.and_then(PrometheusBuilder::install_recorder) {
            Ok(handle) => {
                gossamer_node::metric::describe_all();
                Some(handle)
            }
            Err(error) => {
                warn!(%error, "Another recorder is installed in this process, so /metrics is off");
                None
            }
        }
    });
}

/// Counts the values of histograms until `closing`. Otherwise a core whose metrics nobody reads would keep them all.
pub async fn count(closing: CancellationToken) {
    let Some(handle) = RECORDER.get().and_then(Option::as_ref) else { return };
    while closing.run_until_cancelled(tokio::time::sleep(COUNT_EVERY)).await.is_some() {
        handle.run_upkeep();
    }
}

/// The metrics of this process alone, if it records them.
pub(super) fn rendered() -> Option<String> {
    Some(RECORDER.get()?.as_ref()?.render())
}

/// Renders the metrics recorded so far, and the agents' reports on their drivers.
pub async fn show(State(agents): State<Agents>) -> Response {
    answer(&agents, |text| text)
}

fn answer(agents: &Agents, select: impl FnOnce(String) -> String) -> Response {
    match RECORDER.get().and_then(Option::as_ref) {
        Some(handle) => {
            handle.run_upkeep();
            ([(header::CONTENT_TYPE, TEXT)], select(handle.render()) + &agents.metrics()).into_response()
        }
        None => Problem::new(StatusCode::NOT_FOUND, "this process does not record metrics").into_response(),
    }
}

/// Like [`show`], with the core's health as it is now.
pub(super) async fn show_current(State(state): State<super::AppState>, request: Request) -> Response {
    let access = &state.gateway.access;
    let (head, _) = request.into_parts();
    let sees_teams = match authenticate::who(access, &head.headers, &head.extensions).await {
        Ok(login) => access.may_observe(&login.principal).await,
        Err(refused) => return authenticate::problem(&refused).into_response(),
    };
    let mut extensions = head.extensions;
    extensions.insert(Arc::new(state.health.clone()));
    state.health.update_metrics(super::admin::causes(Arc::clone(&state.admin), extensions)).await;
    let shares = state.gateway.registry.team_shares();
    let owners = teams::Owners {
        owns_prefix: &|prefix| shares.owner(prefix).is_some(),
        is_of_registry: &|sink| sink.parse().is_ok_and(|sink| state.admin.events.sinks.is_of_registry(&sink)),
    };
    answer(&state.admin.agents, |text| if sees_teams { text } else { teams::leave_out(&text, &owners) })
}
