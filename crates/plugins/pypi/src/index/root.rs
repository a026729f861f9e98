//! The list of a repository's projects: written once for all concurrent changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{MutexGuard, PoisonError};

use gossamer_sdk::{Digest, Reference};
use tokio::sync::Mutex;

use super::{ATTEMPTS_MAX, Index, IndexError, page_tag};
use crate::names::{Place, Project, Repository};
use crate::page::RootPage;

/// The last known state of a list, and the changes requested for it.
#[derive(Debug, Default)]
pub(super) struct Root {
    /// Projects to add to the list or to remove. Each is deleted once that is done, so a change outlives a caller that
    /// gives up.
    pending: std::sync::Mutex<BTreeMap<Project, bool>>,
    /// The last known version of the list.
    known: Mutex<Option<(Digest, RootPage)>>,
}

// === impl Index ===

impl Index {
    /// The projects that have files, in order.
    pub(crate) async fn project_names(&self, repository: &Repository) -> Result<Vec<String>, IndexError> {
        let (_, page) = self.read::<RootPage>(repository.content()).await?.unzip();
        Ok(page.flatten().unwrap_or_default().names())
    }

    /// The projects that have files, and those that keep their names although all their files are deleted.
    pub(crate) async fn taken_names(&self, repository: &Repository) -> Result<Vec<String>, IndexError> {
        let mut names = BTreeSet::from_iter(self.project_names(repository).await?);
        let page = Reference::Tag(page_tag()?);
        for part in self.registry.repositories(&format!("{repository}/")).await? {
            let Some(place) = Place::of(&part) else { continue };
            let is_unlisted = place.repository == *repository && !names.contains(place.project.as_str());
            if !is_unlisted {
                continue;
            }
            // In a snapshot or after a restore, such a project has no page.
            let has_page = self.registry.manifest(&part, &page).await?.is_some();
            if has_page || !crate::deleted::records(&self.registry, &part).await?.is_empty() {
                names.insert(place.project.to_string());
            }
        }
        Ok(names.into_iter().collect())
    }

    /// Adds the project to the list or removes it.
    pub(super) async fn list(&self, place: &Place, is_there: bool) -> Result<(), IndexError> {
        let Place { repository, project, .. } = place;
        let root = self.roots.of(repository.as_str());
        root.pending().insert(project.clone(), is_there);
        let mut known = root.known.lock().await;
        let pending = root.pending().clone();
        if !pending.contains_key(project) {
            return Ok(()); // an earlier writer has done it already
        }
        self.write_list(repository, &mut known, &pending).await?;
        root.pending().retain(|project, is_there| pending.get(project) != Some(is_there));
        Ok(())
    }

    /// Writes the list if it is gone and projects are not, as after a deletion of the repository that was broken off.
    pub(crate) async fn restore_list(&self, repository: &Repository) -> Result<(), IndexError> {
        let root = self.roots.of(repository.as_str());
        let mut known = root.known.lock().await;
        self.write_list(repository, &mut known, &BTreeMap::new()).await
    }

    /// Nothing writes the list until `work` has ended.
    pub(crate) async fn holding_list<T>(&self, repository: &Repository, work: impl Future<Output = T>) -> T {
        let root = self.roots.of(repository.as_str());
        let _known = root.known.lock().await;
        work.await
    }

    /// The projects whose pages have files.
    async fn derived_list(&self, repository: &Repository) -> Result<RootPage, IndexError> {
        let mut list = RootPage::default();
        for part in self.registry.repositories(&format!("{repository}/")).await? {
            if let Some(place) = Place::of(&part).filter(|place| place.repository == *repository) {
                list.set(&place.project, !self.files(&place).await?.is_empty());
            }
        }
        Ok(list)
    }

    async fn write_list(
        &self,
        repository: &Repository,
        known: &mut Option<(Digest, RootPage)>,
        pending: &BTreeMap<Project, bool>,
    ) -> Result<(), IndexError> {
        for _ in 0..ATTEMPTS_MAX {
            let before = self.known_list(repository, known.take()).await?;
            let mut page = match &before {
                Some((_, Some(page))) => page.clone(),
                Some((_, None)) | None => self.derived_list(repository).await?,
            };
            for (project, is_there) in pending {
                page.set(project, *is_there);
            }
            if before.is_none() && page.is_empty() {
                return Ok(());
            }
            if let Some(digest) =
                self.replace(repository.content(), before, (&page, page.html()), &[]).await?
            {
                *known = Some((digest, page));
                return Ok(());
            }
        }
        Err(IndexError::Busy)
    }

    /// The list, which is read only if it is not the known version.
    async fn known_list(
        &self,
        repository: &Repository,
        known: Option<(Digest, RootPage)>,
    ) -> Result<super::Read<RootPage>, IndexError> {
        if let Some((digest, page)) = known {
            let reference = Reference::Tag(page_tag()?);
            let present = self.registry.manifest(repository.content(), &reference).await?;
            if present.is_some_and(|(present, _)| present == digest) {
                return Ok(Some((digest, Some(page))));
            }
        }
        self.read(repository.content()).await
    }
}

// === impl Root ===

impl Root {
    fn pending(&self) -> MutexGuard<'_, BTreeMap<Project, bool>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
