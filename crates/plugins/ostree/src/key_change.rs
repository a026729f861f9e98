//! Has summaries signed anew when other keys sign than before. A repository that nobody changes would otherwise keep a
//! signature that clients no longer accept.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::Files;
use gossamer_sdk::lifecycle::is_snapshot;
use tracing::debug;

use crate::format::{Format, Repository};
use crate::plan::Key;
use crate::publish::{Publisher, Update};
use crate::store::Store;
use crate::summaries::Summaries;
use crate::summary::Summary;

const LOOK_EVERY: Duration = Duration::from_secs(10);

pub(crate) async fn follow(files: Files<Format>, publisher: Arc<Publisher>) {
    let Some(keys) = &publisher.signer.keys else { return };
    let mut revision = None;
    let mut compared = BTreeSet::new();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let keys = keys.clone();
        let current = tokio::task::spawn_blocking(move || keys.revision()).await.ok();
        if std::mem::replace(&mut revision, current) != current {
            compared.clear();
        }
        let owned = files.context().inbox.owned_keys().await.unwrap_or_default();
        let owned: BTreeSet<Repository> = owned.iter().filter_map(|key| key.parse().ok()).collect();
        for repository in &owned - &compared {
            match compare(&publisher, &Store::new(&files, &repository)).await {
                Ok(()) => drop(compared.insert(repository)),
                Err(error) => debug!(%repository, %error, "Cannot sign with the current keys, will retry"),
            }
        }
    }
}

async fn compare(publisher: &Publisher, store: &Store) -> Result<(), ApiError> {
    let present = Summaries::read(store).await?;
    let key = publisher.signer.key(&store.repository, &present).await;
    let is_outdated = present.summary.as_ref().is_some_and(Summary::is_generated)
        && present.is_signed()
        && key == Ok(Key::Configured { has_signed_present: false });
    if !is_outdated || is_snapshot(store.context(), &store.repository).await? {
        return Ok(());
    }
    // A mirror may have the summary of another Gossamer. Its next sync decides.
    let files = store.find_all(present.refs().keys().cloned().collect()).await?;
    if files.values().any(|file| file.facts.synced.is_some()) {
        return Ok(());
    }
    if store.refs(present.refs()).await? != *present.refs() {
        return Err(ApiError::Busy("a push has moved refs, and not yet the summary".to_owned()));
    }
    let unchanged = Update::default();
    store
        .context()
        .inbox
        .as_owner(store.repository.content(), publisher.publish(store, &unchanged))
        .await??;
    Ok(())
}
