//! Forgets retired subscribers. Until then, the log keeps every event that they have not received.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use gossamer_events::SubscriberName;
use gossamer_server_api::{Fields, api};
use gossamer_server_base::info;
use http::StatusCode;

use super::{failed, somebody};
use crate::http::admin::Admin;
use crate::http::admin::input::bad;
use crate::http::problem::Problem;

pub(super) async fn forget(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
) -> Result<Json<api::Forgotten>, Problem> {
    let subscriber: SubscriberName =
        name.parse().map_err(|error| bad(format!("{name:?} is not a plugin or sink: {error}")))?;
    somebody(&admin, Some(&subscriber)).await?;
    if is_there(&admin, &subscriber).await {
        let detail = match subscriber.plugin() {
            Some(plugin) => format!("{plugin} has an instance; stop it first"),
            None => {
                format!("{subscriber} is configured; remove it from the configuration of every core first")
            }
        };
        return Err(Problem::new(StatusCode::CONFLICT, detail));
    }
    admin.events.fanout.forget(subscriber.clone()).await;
    admin.gateway.registry.forget_subscriber(&subscriber).await.map_err(|error| failed(&error))?;
    info!(%subscriber, "Forgot a subscriber; events are no longer kept for it");
    Ok(Json(Fields::<api::Forgotten> { forgotten: name }.build()))
}

/// Whether this core knows an instance of the subscriber or has the sink, or another core that shares the log delivers
/// to it.
async fn is_there(admin: &Admin, subscriber: &SubscriberName) -> bool {
    let is_here = match subscriber.plugin() {
        Some(plugin) => {
            let snapshot = admin.gateway.directory.snapshot();
            snapshot.plugins().get(&plugin).is_some_and(|plugin| !plugin.announced.is_empty())
        }
        None => admin.events.sinks.names().any(|name| name == *subscriber),
    };
    let state = admin.events.fanout.state_of_all(&admin.cluster).await;
    is_here || state.progress.iter().any(|one| one.subscriber == *subscriber && one.attached)
}
