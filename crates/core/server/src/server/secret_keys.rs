//! Gets the keys of the catalog's secrets from the other cores, which a core that has joined by token depends on.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossamer_cluster::Cluster;
use gossamer_node::Chain;
use gossamer_server_resources::resources::{Error, Resources};
use gossamer_wire::{Role, method};
use tokio::time::timeout;
use tracing::debug;

/// How soon it asks again, and notices a new root.
const LOOK_EVERY: Duration = Duration::from_secs(1);

const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Never returns.
pub(super) async fn keep(resources: Arc<Resources>, cluster: Cluster) {
    let mut changes = resources.watch();
    loop {
        if let Err(error) = complete(&resources, &cluster).await {
            debug!(error = %Chain(&error), "Cannot store the keys of secrets, will try again");
        }
        let _ = timeout(LOOK_EVERY, changes.changed()).await;
    }
}

async fn complete(resources: &Resources, cluster: &Cluster) -> Result<(), Error> {
    let view = cluster.view();
    let cores: Vec<_> = view.others().filter(|it| it.role() == Some(&Role::Core)).map(|it| it.node).collect();
    for core in cores {
        if resources.lacks_keys()
            && let Ok(Ok(told)) =
                timeout(ANSWER_MAX, cluster.call(core, method::SECRET_KEYS, Bytes::new())).await
        {
            resources.learn_keys(&told).await?;
        }
    }
    resources.wrap_keys().await
}
