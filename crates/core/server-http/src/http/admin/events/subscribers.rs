//! Forgets retired subscribers, and removes plugins. Until then, the log keeps every event that they have not received.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, State};
use gossamer_events::SubscriberName;
use gossamer_node::Chain;
use gossamer_oci::PluginName;
use gossamer_server_api::{Fields, api, texts};
use gossamer_server_base::{error, info};
use gossamer_server_routing::directory::record_plan;
use gossamer_server_routing::trials::Retirement;
use http::StatusCode;
use http::request::Parts;
use tokio::time::timeout;

use super::{failed, somebody};
use crate::http::admin::input::bad;
use crate::http::admin::{Admin, other_cores};
use crate::http::problem::Problem;

const UNROUTED_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn forget(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
) -> Result<Json<api::Forgotten>, Problem> {
    let subscriber: SubscriberName =
        name.parse().map_err(|error| bad(format!("{name:?} is not a plugin or sink: {error}")))?;
    somebody(&admin, Some(&subscriber)).await?;
    retire(&admin, &subscriber, Retirement::Forgotten).await?;
    Ok(Json(Fields::<api::Forgotten> { forgotten: name }.build()))
}

/// `DELETE /api/v1/plugins/{name}`. Cores that are away drop its routes when they return.
pub(super) async fn remove(
    State(admin): State<Arc<Admin>>,
    Path(name): Path<String>,
    head: Parts,
) -> Result<Json<api::RemovedPlugin>, Problem> {
    let plugin: PluginName =
        name.parse().map_err(|error| bad(format!("{name:?} is not a plugin: {error}")))?;
    let (subscriber, mut snapshots) = ((&plugin).into(), admin.gateway.directory.watch());
    let is_planned = admin.gateway.trials.plans().table().stamps().contains_key(&plugin);
    if !is_planned
        && !other_cores::is_relayed(&head)
        && !admin.gateway.directory.snapshot().plugins().contains_key(&plugin)
    {
        somebody(&admin, Some(&subscriber)).await?;
    }
    retire(&admin, &subscriber, Retirement::Removed).await?;
    if timeout(UNROUTED_WITHIN, snapshots.wait_for(|now| !now.plugins().contains_key(&plugin))).await.is_err()
    {
        return Err(Problem::new(
            StatusCode::CONFLICT,
            format!("{plugin} has an instance again; stop it first"),
        ));
    }
    if let Err(error) = record_plan(&admin.gateway.registry, &plugin, admin.gateway.trials.plans()).await {
        error!(%plugin, error = %Chain(&error), "Cannot record the removal of a plugin");
        return Err(Problem::of_registry(&error, "the removal is not in the catalog yet; repeat it"));
    }
    let resources = head.extensions.get::<Arc<gossamer_server_resources::resources::Resources>>();
    if !other_cores::is_relayed(&head)
        && let Some((resources, by)) = resources.zip(head.extensions.get())
    {
        resources.release_plugin(by, &name).await.map_err(|error| {
            Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("rules still name the plugin; repeat this: {error}"),
            )
        })?;
    }
    // They may have logs of their own.
    let unheard = other_cores::tell(&admin.cluster, &head).await;
    Ok(Json(Fields::<api::RemovedPlugin> { removed: name, unheard: texts(&unheard) }.build()))
}

async fn retire(admin: &Admin, subscriber: &SubscriberName, retirement: Retirement) -> Result<(), Problem> {
    if is_there(admin, subscriber).await {
        let detail = match subscriber.plugin() {
            Some(plugin) => format!("{plugin} has an instance; stop it first"),
            None if admin.events.sinks.stored_names().contains(subscriber) => {
                format!("{subscriber} is a webhook of the catalog; use `gossamer webhook delete`")
            }
            None => {
                format!("{subscriber} is configured; remove it from the configuration of every core first")
            }
        };
        return Err(Problem::new(StatusCode::CONFLICT, detail));
    }
    if let Some(plugin) = subscriber.plugin() {
        let retired = admin.gateway.trials.plans().retire(&plugin, retirement).await;
        retired.map_err(|error| Problem::new(StatusCode::INSUFFICIENT_STORAGE, error.to_string()))?;
    }
    admin.events.fanout.forget(subscriber.clone()).await;
    admin.gateway.registry.forget_subscriber(subscriber).await.map_err(|error| failed(&error))?;
    info!(%subscriber, "Forgot a subscriber; events are no longer kept for it");
    Ok(())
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
