//! Removing packages, and waiting until clients see a change.

use std::collections::HashSet;

use gossamer_sdk::beskar::{ApiError, logs};
use gossamer_sdk::files::calls::released::Selection;
use gossamer_sdk::{Precondition, Tag, Tagged, lifecycle};
use rpm_version::Nevra;

use crate::event::Gone;
use crate::repository::{Part, Repository};
use crate::state::Yum;
use crate::table;

impl Yum {
    /// Permanently removes the package at `tag` if it is the expected one; false if there is none.
    pub(crate) async fn remove_tag(
        &self,
        repository: &Repository,
        tag: Tag,
        precondition: Precondition,
    ) -> Result<bool, ApiError> {
        let was_there = self.reconciler.delete(repository.content(), tag, precondition).await?;
        if was_there {
            self.publisher.until_visible(repository).await?;
        }
        Ok(was_there)
    }

    /// Frees the names of deleted packages for other content, and returns their number. `package` can be a file's name.
    pub(crate) async fn forget(
        &self,
        repository: &Repository,
        package: &str,
        version: Option<&str>,
    ) -> Result<usize, ApiError> {
        let registry = &self.context.registry;
        let mut records = registry.released(repository.content(), Selection::All).await?;
        let named = records.iter().filter(|record| is_named(record.name.as_str(), package, version));
        // One build can have had several file names.
        let builds: HashSet<_> = named.map(|record| record.digest).collect();
        records.retain(|record| builds.contains(&record.digest));
        Ok(registry.forget(repository.content(), &records).await?)
    }

    /// Whether there is any package, known already or not.
    pub(crate) async fn has_packages(&self, repository: &Repository) -> Result<bool, ApiError> {
        Ok(!self.context.registry.contents(repository.content(), None).await?.is_empty())
    }

    /// Removes every package of a repository, its metadata and its log.
    pub(crate) async fn remove_all(&self, repository: &Repository) -> Result<(), ApiError> {
        for (part, name) in [(Part::Packages, repository.content()), (Part::Repodata, repository.metadata())]
        {
            if !self.reconciler.delete_all(name).await? {
                let repository = repository.clone();
                self.context
                    .database
                    .write(move |c| table::remove(c, &repository, part, &Gone::Everything))
                    .await?;
            }
        }
        lifecycle::delete_parts(&self.context, repository).await?;
        self.mirrors.refresh(repository).await?;
        let name = repository.to_string();
        self.context.database.write(move |c| logs::clear(c, &name)).await?;
        self.publisher.until_visible(repository).await?;
        // A publication that had begun leaves blobs, which would keep the repository listed.
        let registry = &self.context.registry;
        if !self.has_packages(repository).await? && registry.tags(repository.metadata()).await?.is_empty() {
            registry.delete_repository(repository.metadata()).await?;
        }
        Ok(())
    }

    /// Waits until the metadata lists a push, which is durable already. False if another instance publishes it.
    pub(crate) async fn until_listed(
        &self,
        repository: &Repository,
        part: Part,
        tag: &Tag,
        Tagged { manifest, event }: Tagged,
    ) -> Result<bool, ApiError> {
        let name = if part == Part::Packages { repository.content() } else { repository.metadata() };
        if !self.reconciler.is_handled(name, event).await? && !self.context.inbox.owns(name).await? {
            return Ok(false);
        }
        let (whole, at) = (repository.clone(), tag.clone());
        if self.context.database.read(move |c| table::manifest_at(c, (&whole, part), &at)).await?
            != Some(manifest)
        {
            // It was pushed before, or is refused after all.
            self.reconciler.recheck(name).await?;
            let (whole, at) = (repository.clone(), tag.clone());
            if self
                .context
                .database
                .read(move |c| table::manifest_at(c, (&whole, part), &at))
                .await?
                .is_none()
            {
                return Err(ApiError::Aborted(
                    "it was deleted or refused before it was listed; see the repository's log".to_owned(),
                ));
            }
        }
        self.publisher.until_visible(repository).await
    }
}

fn is_named(file: &str, package: &str, version: Option<&str>) -> bool {
    let own = Nevra::parse(file.trim_end_matches(".rpm"));
    match version {
        // The name of a file lacks the epoch.
        Some(version) => {
            let version = version.split_once(':').map_or(version, |(_, rest)| rest);
            own.name() == package && version == format!("{}-{}", own.version(), own.release())
        }
        None => file == package || own.name() == package,
    }
}
