//! Connects the catalog's webhooks to delivery.

use std::sync::Arc;
use std::time::Duration;

use gossamer_node::Chain;
use gossamer_registry::Registry;
use gossamer_server_resources::resources::{Error, Resources};
use gossamer_wire::MeshName;
use tokio::time::timeout;
use tracing::{debug, info};

use super::Background;
use super::local::LocalState;
use crate::fanout::Fanout;
use crate::settings::Settings;
use crate::sinks::Sinks;

/// Once is not enough: a delivery that was under way may write a cursor after its webhook was deleted.
const RELEASE_EVERY: Duration = Duration::from_secs(5);

pub(super) fn start(local: &LocalState, fanout: &Fanout, background: &Background) {
    let LocalState { resources, sinks, settings, registry, .. } = local;
    background.run(follow(Arc::clone(resources), sinks.clone(), settings.mesh.clone(), fanout.clone()));
    background.run(keep_releasing(Arc::clone(resources), sinks.clone(), registry.clone()));
}

async fn follow(resources: Arc<Resources>, sinks: Sinks, mesh: MeshName, fanout: Fanout) {
    let mut changes = resources.watch();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        sinks.adopt(resources.in_force().webhooks(), &mesh, &fanout).await;
    }
}

async fn keep_releasing(resources: Arc<Resources>, sinks: Sinks, registry: Registry) {
    let mut changes = resources.watch();
    loop {
        let _ = timeout(RELEASE_EVERY, changes.changed()).await;
        if let Err(error) = release(&resources, &sinks, &registry).await {
            debug!(error = %Chain(&error), "Cannot release the events of webhooks, will try again");
        }
    }
}

/// Lets the log drop the events that it keeps for deleted webhooks, and for too many dead letters.
async fn release(resources: &Resources, sinks: &Sinks, registry: &Registry) -> Result<(), Error> {
    // In this order, or a webhook that another core has just created would look deleted.
    let marks = registry.low_water_marks().await?;
    let latest = resources.latest().await?;
    for (subscriber, _) in marks {
        if latest.is_deleted_webhook(&subscriber) {
            registry.forget_subscriber(&subscriber).await?;
            info!(%subscriber, "Forgot a deleted webhook; events are no longer kept for it");
        }
    }
    Ok(sinks.limit_letters(registry).await?)
}

impl Settings {
    pub(super) fn other_sinks(&self) -> Vec<String> {
        self.nats.iter().map(|nats| nats.name.to_string()).collect()
    }
}
