//! Has metadata made anew when the registry has lost a part of it. Cores serve it, so no request tells the plugin.

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_sdk::{Context, Digest, PluginError};
use tracing::{debug, info};

use crate::published::shown;
use crate::publisher::Publisher;
use crate::repository::Repository;
use crate::table::repositories;

const ROUND_PAUSE: Duration = Duration::from_secs(15);

/// Limits the load on the cores, however many repositories there are.
const REPOSITORY_PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn follow(context: Context, publisher: Publisher) {
    // Some files, such as those of a mirror, cannot be made here. So each loss gets one attempt.
    let mut handled = BTreeMap::new();
    loop {
        tokio::time::sleep(ROUND_PAUSE).await;
        for repository in context.database.read(repositories::all).await.unwrap_or_default() {
            match renew(&context, &publisher, &repository, handled.get(&repository)).await {
                Ok(lost) if lost.is_empty() => drop(handled.remove(&repository)),
                Ok(lost) => drop(handled.insert(repository, lost)),
                Err(error) => {
                    debug!(%repository, %error, "Cannot check whether metadata is lost, will retry")
                }
            }
            tokio::time::sleep(REPOSITORY_PAUSE).await;
        }
    }
}

/// Returns the blobs that the published metadata lacks.
async fn renew(
    context: &Context,
    publisher: &Publisher,
    repository: &Repository,
    handled: Option<&Vec<Digest>>,
) -> Result<Vec<Digest>, PluginError> {
    if !context.inbox.owns(repository.content()).await?
        || context.registry.lost(repository.metadata(), None).await?.is_empty()
    {
        return Ok(Vec::new());
    }
    let Some((_, present)) = shown(context, repository).await? else { return Ok(Vec::new()) };
    let mut lost = Vec::new();
    for layer in present.layers() {
        if context.registry.blob_size(repository.metadata(), &layer.digest).await?.is_none() {
            lost.push(layer.digest);
        }
    }
    if !lost.is_empty() && handled != Some(&lost) {
        info!(%repository, "The registry has lost a part of the metadata");
        let name = repository.clone();
        context.database.write(move |c| repositories::changed(c, &name)).await?;
        publisher.changed(repository.clone());
    }
    Ok(lost)
}
