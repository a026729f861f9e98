//! Changes to published files: they can be yanked (PEP 592) or removed, but never modified.

use std::collections::BTreeSet;

use gossamer_sdk::{ClientError, Precondition, Reference, Tag, without_quota};
use pep440_rs::Version;
use tracing::info;

use crate::deleted::{self, Afterwards};
use crate::error::ApiError;
use crate::file::{self, File};
use crate::filename::FileName;
use crate::index::Changed;
use crate::names::Place;
use crate::state::Pypi;

/// How often another writer may win the race for a file before the client is told to try again.
const ATTEMPTS_MAX: u32 = 5;

// === impl Pypi ===

impl Pypi {
    /// Yanks files or reverts that. Returns how many of the project's files were matched.
    pub(crate) async fn yank(
        &self,
        place: &Place,
        is_meant: impl Fn(&FileName) -> bool,
        reason: Option<String>,
    ) -> Result<usize, ApiError> {
        let names = file::stored(&self.context.registry, place).await?.into_iter().map(|(name, _)| name);
        let mut changed = BTreeSet::new();
        for name in names.filter(is_meant) {
            if let Some(tag) = self.mark(place, &name, reason.as_ref()).await? {
                changed.insert(tag);
            }
        }
        let files = changed.len();
        if files > 0 {
            self.index.refresh(place, &Changed::Files(changed)).await?;
            info!(%place, files, ?reason, "Changed whether files are yanked");
        }
        Ok(files)
    }

    /// Records in the file's manifest whether it is yanked. Returns its tag, if the file exists.
    async fn mark(
        &self,
        place: &Place,
        name: &FileName,
        reason: Option<&String>,
    ) -> Result<Option<Tag>, ApiError> {
        let registry = &self.context.registry;
        let Some(tag) = name.tag() else { return Ok(None) };
        let mut error = None;
        for _ in 0..ATTEMPTS_MAX {
            let found = registry.manifest(place.registry(), &Reference::Tag(tag.clone())).await?;
            let Some((digest, manifest)) = found else { return Ok(None) };
            let Ok(file) = File::read(&manifest) else { return Ok(None) };
            let image = File { yanked: reason.cloned(), ..file }.image().map_err(ApiError::internal)?;
            match without_quota(registry.put_image(
                place.registry(),
                &tag,
                &image,
                Precondition::Only(digest),
            ))
            .await
            {
                Ok(_) => return Ok(Some(tag)),
                Err(conflict @ ClientError::Conflict { .. }) => error = Some(conflict),
                Err(error) => return Err(error.into()),
            }
        }
        error.map_or(Ok(None), |error| Err(error.into()))
    }

    /// Removes a file, whose name stays taken. Returns whether it existed.
    pub(crate) async fn remove_file(&self, place: &Place, name: &FileName) -> Result<bool, ApiError> {
        let Some(tag) = name.tag() else { return Ok(false) };
        let was_there = self.untag(place, &tag, Afterwards::Taken).await?;
        self.index.refresh(place, &Changed::Files(BTreeSet::from([tag]))).await?;
        info!(%place, file = %name, "Removed");
        Ok(was_there)
    }

    /// Removes every file of a project, and its page. The names of the files and that of the project stay taken. Returns
    /// whether there was anything.
    pub(crate) async fn remove_project(&self, place: &Place) -> Result<bool, ApiError> {
        let names = self.files_of(place, None).await?;
        for tag in names.iter().filter_map(FileName::tag).collect::<BTreeSet<_>>() {
            self.untag(place, &tag, Afterwards::Taken).await?;
        }
        let was_there = self.release(place).await?;
        info!(%place, "Removed");
        Ok(was_there)
    }

    /// Removes the files of a version, or all, and returns their number and their versions. If their names become free,
    /// so do those that were deleted earlier. The name of the project becomes free only with all versions at once.
    pub(crate) async fn remove_version(
        &self,
        place: &Place,
        version: Option<&Version>,
        afterwards: Afterwards,
    ) -> Result<(usize, BTreeSet<String>), ApiError> {
        let names = self.files_of(place, version).await?;
        let tags: BTreeSet<_> = names.iter().filter_map(FileName::tag).collect();
        let mut files = 0;
        for tag in &tags {
            files += usize::from(self.untag(place, tag, afterwards).await?);
        }
        self.index.refresh(place, &Changed::Files(tags)).await?;
        let mut is_released = false;
        if afterwards == Afterwards::Free {
            let forgotten = deleted::forget(&self.context.registry, place.registry(), version).await?;
            files = files.max(forgotten);
            if files > 0 || version.is_none() {
                self.index.refresh(place, &Changed::Forgotten(version.cloned())).await?;
                is_released = version.is_none() && self.release(place).await?;
            }
        }
        if files == 0 && !is_released {
            let version = version.map(|version| format!(" {version}")).unwrap_or_default();
            return Err(ApiError::NotFound(format!("{place}{version}")));
        }
        info!(%place, files, "Removed");
        Ok((files, names.iter().map(|name| name.version.to_string()).collect()))
    }

    /// The files of one version, or of all versions.
    async fn files_of(&self, place: &Place, version: Option<&Version>) -> Result<Vec<FileName>, ApiError> {
        let mut files = file::stored(&self.context.registry, place).await?;
        files.retain(|(name, _)| version.is_none_or(|version| name.version == *version));
        Ok(files.into_iter().map(|(name, _)| name).collect())
    }

    /// The proxy must forget what it has refused while the name was taken.
    async fn release(&self, place: &Place) -> Result<bool, ApiError> {
        let was_there = self.index.release(place).await?;
        self.upstreams.proxy.settings_changed(place.repository.as_str());
        Ok(was_there)
    }

    async fn untag(&self, place: &Place, tag: &Tag, afterwards: Afterwards) -> Result<bool, ClientError> {
        let reference = Reference::Tag(tag.clone());
        let delete = || deleted::delete(&self.context.registry, place.registry(), &reference, afterwards);
        for _ in 1..ATTEMPTS_MAX {
            match delete().await {
                // Another writer has yanked the file, or has deleted it and uploaded it again.
                Err(error) if error.unmet().is_some() => {}
                deleted => return deleted,
            }
        }
        delete().await
    }
}
