//! Uploading and deleting the metadata that is not generated here.

use axum::http::HeaderMap;
use axum::response::Response;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::{Conditions, Manifest, Precondition, Tag};
use serde_json::json;

use crate::answer::stored;
use crate::extra::{ExtraUpload, Received, receive, tag};
use crate::repository::{Part, Repository};
use crate::state::Yum;

impl Yum {
    /// Replaces the repository's metadata of the type that is given, or that the content shows.
    pub(crate) async fn put_extra(
        &self,
        repository: &Repository,
        upload: ExtraUpload<'_>,
        headers: &HeaderMap,
    ) -> Result<Response, ApiError> {
        self.may_change(repository).await?;
        let (registry, part) = (&self.context.registry, repository.metadata());
        let Received { tag, image, id, size } = receive(&self.context, repository, upload).await?;
        let precondition = self.extra_precondition(repository, &tag, headers).await?;
        let tagged = registry.commit_image(part, &tag, &image, precondition).await?;
        let tagged = tagged.ok_or(ApiError::PreconditionFailed)?;
        let is_listed = self.until_listed(repository, Part::Repodata, &tag, tagged).await?;
        Ok(stored(is_listed, id, json!({ "type": tag, "id": id.hex(), "size": size })))
    }

    pub(crate) async fn delete_extra(
        &self,
        repository: &Repository,
        kind: &str,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        self.may_change(repository).await?;
        let tag = tag(kind)?;
        let precondition = self.extra_precondition(repository, &tag, headers).await?;
        if !self.reconciler.delete(repository.metadata(), tag, precondition).await? {
            return Err(ApiError::NotFound(format!("metadata of the type {kind}")));
        }
        self.publisher.until_visible(repository).await.map(drop)
    }

    async fn extra_precondition(
        &self,
        repository: &Repository,
        tag: &Tag,
        headers: &HeaderMap,
    ) -> Result<Precondition, ApiError> {
        let content = |manifest: &Manifest| manifest.layers().first().map(|layer| layer.digest);
        Conditions::of(headers).present(&self.context.registry, (repository.metadata(), tag), content).await
    }
}
