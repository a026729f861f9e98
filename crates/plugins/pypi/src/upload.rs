//! Uploads with the legacy API, as used by twine, uv, flit, hatch and others.

mod form;

use std::collections::BTreeSet;

use axum::extract::Request;
use gossamer_format::embedded::{GROUP, PUBLISHED, stated_time};
use gossamer_sdk::{Attempt, Chain, ClientError, Precondition, Reference};
use pep440_rs::Version;
use time::OffsetDateTime;
use tracing::{info, warn};

use crate::error::ApiError;
use crate::file::{Blob, File};
use crate::filename::FileName;
use crate::hosted::{counting_rule, surplus};
use crate::index::Changed;
use crate::inspect::{self, Inspected};
use crate::names::{Place, Repository};
use crate::spool::{self, Spooled};
use crate::state::Pypi;
use crate::{deleted, spellings, upstream};

/// A file that was received and has passed inspection.
struct Upload {
    name: FileName,
    content: Blob,
    /// The content, on the local disk.
    file: std::fs::File,
    inspected: Inspected,
    /// If an import states it.
    uploaded: Option<OffsetDateTime>,
}

// === impl Pypi ===

impl Pypi {
    /// Returns once the file is durable and on the project's page.
    pub(crate) async fn upload(&self, repository: Repository, request: Request) -> Result<(), ApiError> {
        let _permit = self.uploads.acquire().await.map_err(ApiError::internal)?;
        let [stated, through] = [PUBLISHED, GROUP].map(|name| {
            request
                .headers()
                .get(name)
                .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
                .unwrap_or_default()
        });
        let uploaded = stated_time(&stated)?;
        let (name, spooled) = form::read(request, &self.context.directory).await?;
        let place = Place::new(repository, name.project.clone())?;
        let Spooled { file, size, digest, hashes: _ } = spooled;
        let content = Blob { digest, size };
        let present = self.find(&place, &name, &content).await?;
        if present.is_none() {
            self.require_retained(&place, &name).await?;
            self.admit(&place, &name, &content, &through).await?;
        }
        let on_page = Changed::Files(BTreeSet::from_iter(name.tag()));
        let storing = async {
            let (file, inspected) = inspect::inspect(file, size, &name).await?;
            self.store(&place, Upload { name, content, file, inspected, uploaded }).await
        };
        // A file that exists is stored again, since the registry notices a loss only when it reads.
        match (storing.await, present) {
            (Ok(file), None) => {
                // Other files may have come and gone while this one was being stored.
                let lock = self.publishing.of(place.registry().as_str());
                let _guard = lock.lock().await;
                let publishing = Attempt::run(|| async {
                    self.require_one_spelling(&place, &file.name, &file.content).await?;
                    self.admit(&place, &file.name, &file.content, &through).await?;
                    self.publish(&place, &file).await
                });
                publishing.await?;
                info!(%place, file = %file.name, size, "Uploaded");
            }
            (Ok(_), Some(_)) => {
                if let Err(error) = self.index.store_again(&place).await {
                    warn!(%place, error = %Chain(&error), "Cannot store the project's page again");
                }
            }
            // The upload changes nothing, so it must not fail for a full disk or a quota.
            (Err(_), Some(present)) if self.is_whole(&place, &present).await? => {}
            (Err(error), _) => return Err(error),
        }
        // Also for a file that was there, whose first upload may still be under way, or was interrupted.
        if let Err(error) = self.index.refresh(&place, &on_page).await {
            // The event of the push will update the page.
            warn!(%place, error = %Chain(&error), "An uploaded file is not on its page yet");
        }
        Ok(())
    }

    async fn admit(
        &self,
        place: &Place,
        name: &FileName,
        content: &Blob,
        through: &str,
    ) -> Result<(), ApiError> {
        self.require_unused(place, name, content).await?;
        let arriving = [upstream::format::arriving(name, &content.digest)];
        let (repository, project) = (place.repository.as_str(), place.project.as_str());
        Ok(self.upstreams.proxy.admit_name(repository, project, &arriving, through).await?)
    }

    /// Refuses other content under the name of a deleted file. The status is PyPI's, since twine may skip a 409.
    async fn require_unused(&self, place: &Place, name: &FileName, content: &Blob) -> Result<(), ApiError> {
        let refusal =
            deleted::refusal(&self.context.registry, place.registry(), name, &content.digest).await?;
        refusal.map_or(Ok(()), |reason| Err(ApiError::Invalid(reason)))
    }

    async fn require_one_spelling(
        &self,
        place: &Place,
        name: &FileName,
        content: &Blob,
    ) -> Result<(), ApiError> {
        let files = [(name, Some(&content.digest))];
        let refusal = spellings::refusal(&self.context.registry, place, &files).await?;
        refusal.map_or(Ok(()), |reason| Err(ApiError::Invalid(reason)))
    }

    /// Refuses an upload that would be acknowledged and then deleted.
    async fn require_retained(&self, place: &Place, name: &FileName) -> Result<(), ApiError> {
        let Some(rule) = counting_rule(&self.context, &place.repository).await? else { return Ok(()) };
        let mut reasons = surplus(&rule, place, &[(name, false)], &self.index.files(place).await?);
        reasons.pop_first().map_or(Ok(()), |(_, reason)| Err(ApiError::Conflict(reason)))
    }

    async fn is_whole(&self, place: &Place, file: &File) -> Result<bool, ApiError> {
        for blob in [Some(&file.content), file.metadata.as_ref()].into_iter().flatten() {
            if self.context.registry.blob_size(place.registry(), &blob.digest).await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// This very file, if it exists. A different one with the same name is an error, in the words that twine looks
    /// for.
    async fn find(&self, place: &Place, name: &FileName, content: &Blob) -> Result<Option<File>, ApiError> {
        let Some(tag) = name.tag() else { return Ok(None) };
        let found = self.context.registry.manifest(place.registry(), &Reference::Tag(tag)).await?;
        match found.and_then(|(_, manifest)| File::read(&manifest).ok()) {
            None => Ok(None),
            Some(present) if present.content == *content => Ok(Some(present)),
            Some(present) => Err(ApiError::Invalid(format!(
                "File already exists ({:?}, with {}); published files are never replaced",
                name.as_str(),
                present.content.digest
            ))),
        }
    }

    /// Stores the content in the registry, where it is not visible yet.
    async fn store(&self, place: &Place, upload: Upload) -> Result<File, ApiError> {
        let Upload { name, content, file, inspected, uploaded } = upload;
        let Inspected { requires_python, metadata, facts } = inspected;
        let registry = &self.context.registry;
        let stream = spool::stream(&file).map_err(ApiError::internal)?;
        registry.push_blob(place.registry(), stream).await?;
        let metadata = match metadata {
            Some(text) => {
                let size = text.len() as u64;
                Some(Blob { digest: registry.put_blob(place.registry(), text).await?, size })
            }
            None => None,
        };
        let yanked = self.yanked(place, &name.version).await?;
        let uploaded = uploaded.unwrap_or_else(OffsetDateTime::now_utc);
        Ok(File { name, content, metadata, requires_python, uploaded, yanked, facts: Some(facts) })
    }

    /// Publishes a file whose content the registry has.
    async fn publish(&self, place: &Place, file: &File) -> Result<(), ApiError> {
        let image = file.image().map_err(ApiError::internal)?;
        let tag =
            file.name.tag().ok_or_else(|| ApiError::Invalid("no tag for the file's name".to_owned()))?;
        match self.context.registry.put_image(place.registry(), &tag, &image, Precondition::Nothing).await {
            Ok(_) => Ok(()),
            // Another writer was first, or the answer to our own first attempt was lost.
            Err(ClientError::Conflict { .. })
                if self.find(place, &file.name, &file.content).await?.is_some() =>
            {
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// The reason why the whole release is yanked, if it is: files that are added later belong to it.
    async fn yanked(&self, place: &Place, version: &Version) -> Result<Option<String>, ApiError> {
        let files = self.index.files(place).await?;
        let release = files.iter().filter(|entry| entry.version().as_ref() == Some(version));
        let reasons: Option<Vec<String>> = release.map(|entry| entry.yanked.reason()).collect();
        Ok(reasons.and_then(|reasons| reasons.into_iter().next()))
    }
}
