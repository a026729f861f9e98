//! Deletes the pages that were being written while their repository was deleted. They would keep it, and its readers.

use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::lifecycle::parts;
use gossamer_sdk::{Context, RepositoryName};

use super::{Index, PAGE_TAG};
use crate::names::{Place, Repository};

impl Index {
    /// Call it after `deleted`, all parts of the repository, have been deleted.
    pub(crate) async fn delete_late_pages(
        &self,
        context: &Context,
        repository: &Repository,
        deleted: &[RepositoryName],
    ) -> Result<(), ApiError> {
        // A writer that begins from now on finds no file, and writes nothing.
        for place in deleted.iter().filter_map(Place::of).collect::<Vec<_>>() {
            let lock = self.projects.of(place.registry().as_str());
            drop(lock.lock().await);
        }
        let parts = parts(context, repository).await?;
        for part in &parts {
            // Somebody uses the name again.
            if self.registry.tags(part).await?.iter().any(|tag| *tag != PAGE_TAG) {
                return Ok(());
            }
        }
        for part in &parts {
            self.registry.delete_repository(part).await?;
        }
        Ok(())
    }
}
