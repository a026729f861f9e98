//! Removing packages, and waiting until clients see it.

use std::time::Duration;

use gossamer_sdk::beskar::{ApiError, logs};
use gossamer_sdk::{Deleted, Position, Present, Reference, RepositoryName, Tag};

use crate::event::Gone;
use crate::plugin::Yum;
use crate::repository::{Part, Repository};
use crate::table;

/// How long an answer waits until clients see the change.
const VISIBLE_MAX: Duration = Duration::from_secs(30);

impl Yum {
    /// Permanently removes the package at `tag` if it is the expected one; false if there is none.
    pub(crate) async fn remove_tag(
        &self,
        repository: &Repository,
        tag: Tag,
        present: Present,
    ) -> Result<bool, ApiError> {
        let (registry, packages) = (&self.context.registry, repository.packages());
        let found = registry.manifest(packages, &Reference::Tag(tag)).await?;
        let Some((manifest, _)) = found else { return Ok(false) };
        if !present.is(Some(manifest)) {
            return Err(ApiError::PreconditionFailed);
        }
        let deleted = registry.delete_manifest(packages, &manifest).await?;
        self.until_known(repository, (Part::Packages, packages), deleted, Gone::Manifest(manifest)).await?;
        let is_gone = self.publisher.until_visible(repository, VISIBLE_MAX).await?;
        if is_gone { Ok(true) } else { Err(ApiError::DeadlineExceeded) }
    }

    /// Whether there is any package, known already or not.
    pub(crate) async fn has_packages(&self, repository: &Repository) -> Result<bool, ApiError> {
        Ok(!self.context.registry.contents(repository.packages(), None).await?.is_empty())
    }

    /// Removes every package of a repository, its metadata and its log.
    pub(crate) async fn remove_all(&self, repository: &Repository) -> Result<(), ApiError> {
        for (part, name) in [(Part::Packages, repository.packages()), (Part::Repodata, repository.repodata())]
        {
            let deleted = self.context.registry.delete_repository(name).await?;
            self.until_known(repository, (part, name), deleted, Gone::Everything).await?;
        }
        let name = repository.to_string();
        self.context.database.write(move |c| logs::clear(c, &name)).await?;
        self.publisher.changed(repository.clone());
        let is_gone = self.publisher.until_visible(repository, VISIBLE_MAX).await?;
        if is_gone { Ok(()) } else { Err(ApiError::DeadlineExceeded) }
    }

    /// Waits until this instance knows what was deleted.
    async fn until_known(
        &self,
        repository: &Repository,
        (part, name): (Part, &RepositoryName),
        deleted: Deleted,
        gone: Gone,
    ) -> Result<(), ApiError> {
        if let Deleted::Now(Some(event)) = deleted
            && self.until_handled(name, event).await?
        {
            return Ok(());
        }
        // No event arrives here, but the tables must not keep packages whose file is gone.
        let (repository, changed) = (repository.clone(), repository.clone());
        self.context.database.write(move |c| table::remove(c, &repository, part, &gone)).await?;
        self.publisher.changed(changed);
        Ok(())
    }

    /// Waits until an event that was caused here is handled; false if it is delivered to another instance.
    pub(crate) async fn until_handled(
        &self,
        name: &RepositoryName,
        event: Position,
    ) -> Result<bool, ApiError> {
        // With the first event of a repository, an instance may become its owner only now.
        Ok(self.context.inbox.handled_here(name, event, VISIBLE_MAX).await?)
    }

    /// Waits until clients see a push, if this instance publishes it. The push is durable in any case.
    pub(crate) async fn until_visible(
        &self,
        repository: &Repository,
        event: Option<Position>,
    ) -> Result<bool, ApiError> {
        if let Some(event) = event
            && !self.until_handled(repository.packages(), event).await?
        {
            return Ok(false);
        }
        Ok(self.publisher.until_visible(repository, VISIBLE_MAX).await?)
    }
}
