//! `PUT /files/<repository>?name=…`: stores the body as an artifact, in one call instead of five.

use std::fmt::Display;
use std::str::FromStr;

use axum::Json;
use axum::extract::{Query, Request};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::{Artifact, Conditions, Digest, Manifest, MediaType, RegistryClient};
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UploadQuery {
    name: String,
    /// By default the SHA-256 of the name, which a policy can compute.
    tag: Option<String>,
    artifact_type: Option<String>,
    /// The media type of the layer. Not `Content-Type`, which HTTP libraries fill in with that of a form.
    media_type: Option<String>,
}

pub(super) async fn put(
    registry: &RegistryClient,
    claimed: Option<&MediaType>,
    request: Request,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    let (head, content) = request.into_parts();
    if head.method != Method::PUT {
        return Err(ApiError::InvalidArgument(
            "a file is stored with PUT; read and delete it below /v2".to_owned(),
        ));
    }
    let Query(UploadQuery { name, tag, artifact_type, media_type }) =
        Query::try_from_uri(&head.uri).map_err(|error| ApiError::InvalidArgument(error.body_text()))?;
    let hashed = Digest::sha256(name.as_bytes()).to_string();
    let artifact_type = artifact_type.or(claimed.map(ToString::to_string));
    let artifact_type =
        artifact_type.ok_or_else(|| ApiError::InvalidArgument("artifact_type is missing".to_owned()))?;
    let artifact = Artifact {
        repository: parse(head.uri.path().trim_start_matches("/files/"))?,
        tag: parse(tag.as_deref().unwrap_or(hashed.trim_start_matches("sha256:")))?,
        config_media_type: parse(&artifact_type)?,
        layer_media_type: parse(media_type.as_deref().unwrap_or("application/octet-stream"))?,
        title: name,
    };
    let Artifact { repository, tag, .. } = &artifact;
    let first_layer = |manifest: &Manifest| manifest.layers().first().map(|layer| layer.digest);
    let present = Conditions::of(&head.headers).present(registry, (repository, tag), first_layer).await?;
    let (digest, size) = registry.push_blob(repository, content).await?;
    let tagged = registry.put_image_if(repository, tag, &artifact.image(digest, size), present).await?;
    let manifest = tagged.ok_or(ApiError::PreconditionFailed)?.manifest;
    let stored =
        json!({ "repository": repository, "tag": tag, "manifest": manifest, "digest": digest, "size": size });
    Ok((StatusCode::CREATED, Json(stored)))
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|error| ApiError::InvalidArgument(format!("{text:?}: {error}")))
}
