//! Has metadata signed anew when other keys sign than before. A repository that nobody changes would otherwise keep a
//! signature that clients no longer accept.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::body::to_bytes;
use bytes::Bytes;
use gossamer_sdk::lifecycle::is_snapshot;
use gossamer_sdk::{Context, Digest, PluginError};
use tracing::{debug, info};

use crate::media_types::REPOMD_SIGNATURE_TYPE;
use crate::publish::PUBLIC_KEY_TYPE;
use crate::published::shown;
use crate::publisher::Publisher;
use crate::repository::Repository;
use crate::signer::Signer;
use crate::table::repositories;

const LOOK_EVERY: Duration = Duration::from_secs(10);
const SIGNATURE_BYTES_MAX: usize = 1 << 20;

pub(crate) async fn follow(context: Context, signer: Signer, publisher: Publisher) {
    let Some(keys) = signer.keys.clone() else { return };
    let mut revision = None;
    let mut compared = BTreeSet::new();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let keys = keys.clone();
        let current = tokio::task::spawn_blocking(move || keys.revision()).await.ok();
        if std::mem::replace(&mut revision, current) != current {
            compared.clear();
        }
        for repository in context.database.read(repositories::all).await.unwrap_or_default() {
            if compared.contains(&repository)
                || !context.inbox.owns(repository.content()).await.unwrap_or(false)
            {
                continue;
            }
            match compare(&context, &signer, &publisher, &repository).await {
                Ok(()) => drop(compared.insert(repository)),
                Err(error) => {
                    debug!(%repository, %error, "Cannot compare the signature with the keys, will retry")
                }
            }
        }
    }
}

async fn compare(
    context: &Context,
    signer: &Signer,
    publisher: &Publisher,
    repository: &Repository,
) -> Result<(), PluginError> {
    let Some((_, present)) = shown(context, repository).await? else { return Ok(()) };
    let layer = |kind: &str| present.layers().iter().find(|layer| layer.media_type == kind);
    let (Some(signature), Some(key)) = (layer(REPOMD_SIGNATURE_TYPE), layer(PUBLIC_KEY_TYPE)) else {
        return Ok(());
    };
    // An upstream's own metadata has no annotations.
    if present.annotations().is_empty() || is_snapshot(context, repository).await? {
        return Ok(());
    }
    let Some(sample) = signer.sign(repository, Bytes::new(), Some(&present)).await? else { return Ok(()) };
    let signature = context.registry.blob(repository.metadata(), &signature.digest).await?;
    let signatures =
        gossamer_openpgp::signatures(&to_bytes(signature.unwrap_or_default(), SIGNATURE_BYTES_MAX).await?);
    if !sample.has_issuers_of(&signatures) || key.digest != Digest::sha256(sample.public_key.as_bytes()) {
        info!(%repository, "The signing keys have changed");
        let name = repository.clone();
        context.database.write(move |c| repositories::changed(c, &name)).await?;
        publisher.changed(repository.clone());
    }
    Ok(())
}
