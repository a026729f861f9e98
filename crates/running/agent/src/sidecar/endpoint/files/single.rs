//! The calls about one file, which its name or its tag selects: get, put and delete.
//!
//! A put and a delete are commits of one change. With a name that is no [`Name`], they go through `/v2` instead.

use axum::Json;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::calls::{
    Change, Commit, DeleteFile, Expected, Name, Naming, Outcome, Package, PutFile, Version,
};
use gossamer_sdk::{Artifact, ClientError, Conditions, Deleted, Manifest, MediaType, Precondition, Tag};
use http::{HeaderMap, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::{Call, Failure, parameters, parse};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GetParameters {
    name: Option<String>,
    tag: Option<Tag>,
    #[serde(default)]
    naming: Naming,
    /// Whether the answer is the content instead of the description.
    #[serde(default)]
    content: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PutParameters {
    name: String,
    tag: Option<Tag>,
    #[serde(default)]
    naming: Naming,
    artifact_type: Option<MediaType>,
    /// The media type of the layer. Not `Content-Type`, which HTTP libraries fill in with that of a form.
    media_type: Option<MediaType>,
    package: Option<Package>,
    version: Option<Version>,
    facts: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DeleteParameters {
    name: String,
    tag: Option<Tag>,
    #[serde(default)]
    naming: Naming,
}

impl Call<'_> {
    pub(super) async fn get(&self, request: Request) -> Result<Response, Failure> {
        let GetParameters { name, tag, naming, content } = parameters(request.uri())?;
        let file = match &tag {
            Some(tag) => self.registry.file_by_tag(&self.repository, tag, name.as_deref()).await?,
            None => self.registry.file(&self.repository, naming, name.as_deref().unwrap_or_default()).await?,
        };
        let file = file.ok_or_else(|| not_found(&name.or(tag.map(String::from)).unwrap_or_default()))?;
        if !content {
            return Ok(Json(file).into_response());
        }
        let (mut head, _) = request.into_parts();
        head.uri = parse(&format!("/v2/{}/blobs/{}", self.repository, file.digest))?;
        head.headers.remove(http::header::CONTENT_LENGTH);
        Ok(self.registry.relay(Request::from_parts(head, Body::empty())).await?)
    }

    pub(super) async fn put(&self, request: Request) -> Result<Response, Failure> {
        let (head, content) = request.into_parts();
        let PutParameters { name, tag, naming, artifact_type, media_type, package, version, facts } =
            parameters(&head.uri)?;
        let facts = facts.map(|facts| facts.parse()).transpose().map_err(Failure::invalid)?;
        let is_plain = package.is_none() && version.is_none() && facts.is_none();
        let checked_name = if is_plain { name.parse::<Name>().ok() } else { Some(parse(&name)?) };
        let artifact_type = artifact_type.or_else(|| self.claimed.cloned());
        let artifact = Artifact {
            repository: self.repository.clone(),
            tag: tag.unwrap_or_else(|| naming.tag(&name)),
            config_media_type: artifact_type.ok_or_else(|| Failure::invalid("artifact_type is missing"))?,
            layer_media_type: media_type.map_or_else(|| parse("application/octet-stream"), Ok)?,
            title: name,
        };
        let Artifact { repository, tag, .. } = &artifact;
        let precondition = self.precondition(&head.headers, tag).await?;
        let (digest, size) = self.registry.push_blob(repository, content).await?;
        let mut manifest = None;
        if let Some(name) = checked_name {
            let mut put = PutFile::new(name, digest, size);
            put.media_type = Some(artifact.layer_media_type.clone());
            put.package = package;
            put.version = version;
            put.facts = facts;
            put.tag = Some(tag.clone());
            put.expected = expected(precondition);
            manifest =
                self.commit_one(Commit::new(artifact.config_media_type.clone()), put.into()).await?.manifest;
        }
        if manifest.is_none() {
            let tagged = self
                .registry
                .put_image_if(repository, tag, &artifact.image(digest, size), precondition)
                .await?;
            manifest = Some(tagged.ok_or(ApiError::PreconditionFailed)?.manifest);
        }
        let stored = json!({ "repository": repository, "tag": tag, "manifest": manifest, "digest": digest, "size": size });
        Ok((StatusCode::CREATED, Json(stored)).into_response())
    }

    pub(super) async fn delete(&self, request: Request) -> Result<Response, Failure> {
        let (head, _) = request.into_parts();
        let DeleteParameters { name, tag: chosen, naming } = parameters(&head.uri)?;
        let tag = chosen.clone().unwrap_or_else(|| naming.tag(&name));
        let precondition = self.precondition(&head.headers, &tag).await?;
        // The core would take the manifest for the caller's consent to delete all files of the tag.
        if chosen.is_some() && matches!(precondition, Precondition::Only(_)) {
            return Err(Failure::invalid("a delete by `tag` takes no entity tags; send a commit with `if`"));
        }
        // `/v2` cannot delete on a condition, and would delete all files of a chosen tag.
        let is_plain = precondition == Precondition::Anything && chosen.is_none();
        let checked_name = if is_plain { name.parse::<Name>().ok() } else { Some(parse(&name)?) };
        let mut outcome = None;
        if let Some(name) = checked_name {
            let mut delete = DeleteFile::new(name);
            delete.tag = chosen;
            delete.expected = expected(precondition);
            let mut commit = Commit::default();
            commit.naming = naming;
            outcome = Some(self.commit_one(commit, delete.into()).await?);
        }
        let was_there = match outcome {
            Some(outcome) => outcome.changed,
            None => self.registry.delete(&self.repository, &tag.into()).await? != Deleted::Before,
        };
        if was_there { Ok(StatusCode::NO_CONTENT.into_response()) } else { Err(not_found(&name).into()) }
    }

    async fn commit_one(&self, commit: Commit, change: Change) -> Result<Outcome, ClientError> {
        let mut committed = self.registry.commit_files(&self.repository, &commit.with(change)).await?;
        committed.changes.pop().ok_or(ClientError::Nonsense("a commit has no outcome"))
    }

    /// What the tag must still point at, by `If-Match` and `If-None-Match`.
    async fn precondition(&self, headers: &HeaderMap, tag: &Tag) -> Result<Precondition, ApiError> {
        let first_layer = |manifest: &Manifest| manifest.layers().first().map(|layer| layer.digest);
        Conditions::of(headers).present(self.registry, (&self.repository, tag), first_layer).await
    }
}

fn expected(precondition: Precondition) -> Option<Expected> {
    match precondition {
        Precondition::Anything => None,
        Precondition::Nothing => Some(Expected::Absent),
        Precondition::Only(manifest) => Some(Expected::Manifest(manifest)),
    }
}

fn not_found(name: &str) -> ApiError {
    ApiError::NotFound(format!("file {name:?}"))
}
