//! Has summaries signed anew when other keys sign than before. A repository that nobody changes would otherwise keep a
//! signature that clients no longer accept.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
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

/// The repositories of this instance, each with the revision of the keys that its summary was compared with.
#[derive(Clone, Debug, Default)]
pub(crate) struct Owned(Arc<Mutex<BTreeMap<Repository, Option<u64>>>>);

impl Owned {
    pub(crate) fn insert(&self, repository: Repository) {
        self.lock().insert(repository, None);
    }

    pub(crate) fn remove(&self, repository: &Repository) {
        self.lock().remove(repository);
    }

    pub(crate) async fn follow_keys(self, files: Files<Format>, publisher: Arc<Publisher>) {
        let Some(keys) = &publisher.signer.keys else { return };
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let keys = keys.clone();
            let revision = tokio::task::spawn_blocking(move || keys.revision()).await.ok();
            let mut due = self.lock().clone();
            due.retain(|_, compared| *compared != revision);
            for repository in due.into_keys() {
                match compare(&publisher, &Store::new(&files, &repository)).await {
                    Ok(()) => drop(self.lock().entry(repository).and_modify(|compared| *compared = revision)),
                    Err(error) => {
                        debug!(%repository, %error, "Cannot sign with the current keys, will retry")
                    }
                }
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Repository, Option<u64>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
    // A mirror may have the summary of another Gossamer. Its next sync decides, as does the end of a push under way.
    let files = store.find_all(present.refs().keys().cloned().collect()).await?;
    let is_mirror = files.values().any(|file| file.facts.synced.is_some());
    if is_mirror || store.refs(present.refs()).await? != *present.refs() {
        return Ok(());
    }
    let unchanged = Update::default();
    store
        .context()
        .inbox
        .as_owner(store.repository.content(), publisher.publish(store, &unchanged))
        .await??;
    Ok(())
}
