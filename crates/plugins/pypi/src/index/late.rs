//! Deletes the pages that were being written while their repository was deleted. They would keep it, and its readers.

use gossamer_sdk::{ClientError, RepositoryName};

use super::{Index, PAGE_TAG};
use crate::names::{Place, Repository};

impl Index {
    /// Call it after `deleted`, all parts of the repository, have been deleted.
    pub(crate) async fn delete_late_pages(
        &self,
        repository: &Repository,
        deleted: &[RepositoryName],
    ) -> Result<(), ClientError> {
        // A writer that begins from now on finds no file, and writes nothing.
        for place in deleted.iter().filter_map(Place::of).collect::<Vec<_>>() {
            let lock = self.projects.of(place.registry().as_str());
            drop(lock.lock().await);
        }
        let mut parts = self.registry.repositories(&format!("{repository}/")).await?;
        parts.retain(|part| {
            part.as_str().rsplit_once('/').is_some_and(|(owner, _)| owner == repository.as_str())
        });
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
