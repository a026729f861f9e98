//! Uploading and deleting packages by path. The core serves downloads.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::put;
use futures::StreamExt as _;
use gossamer_sdk::beskar::{Answer, ApiError};
use gossamer_sdk::{Conditions, Descriptor, Digest, Image, InvalidMediaType, Manifest, Present, Tag};
use serde_json::json;
use time::OffsetDateTime;

use crate::answer::RepositoryPackage;
use crate::event::{Pushed, TITLE};
use crate::intake;
use crate::openpgp::Keyring;
use crate::package::{About, Package};
use crate::plugin::{PACKAGE_CONFIG_TYPE, RPM_TYPE, Yum};
use crate::properties::Properties;
use crate::repository::{FileName, Repository};
use crate::rpm_file::{Inspection, NotAnRpm};

/// What separates the repository from the directories of a package in a path.
const SEPARATOR: &str = "/repo/";

pub(crate) fn router(plugin: Arc<Yum>) -> Router {
    Router::new().route("/artifacts/yum/{*path}", put(put_package).delete(delete_package)).with_state(plugin)
}

type Plugin = State<Arc<Yum>>;

/// A package on its way into the registry, inspected while it is streamed.
#[derive(Clone, Debug, Default)]
struct UploadInspector(Arc<Mutex<InspectionState>>);

#[derive(Debug, Default)]
struct InspectionState {
    inspection: Inspection,
    refused: Option<NotAnRpm>,
}

async fn put_package(
    State(plugin): Plugin,
    Path(path): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    let (repository, file) = package_path(&path)?;
    let tag = file.tag().ok_or_else(|| ApiError::InvalidArgument("no tag for this name".to_owned()))?;
    let keys = plugin.may_change(&repository).await?;
    let (registry, packages) = (&plugin.context.registry, repository.packages());
    let present = plugin.present(&repository, &tag, &headers).await?;
    let inspector = UploadInspector::default();
    let (id, size) = match registry.push_blob(packages, inspector.inspect(body)).await {
        Ok(pushed) => pushed,
        Err(error) => return Err(inspector.refusal().unwrap_or_else(|| error.into())),
    };
    let mut about = inspector.about().await?; // before it becomes visible
    let image = image(&file, id, size).map_err(ApiError::internal)?;
    if keys.is_some() {
        let (manifest, time) = (Digest::sha256(&image.manifest()), OffsetDateTime::now_utc());
        let pushed = Pushed { tag: tag.clone(), manifest, id, size, file: file.clone(), time };
        about = intake::describe(&plugin.context, &repository, pushed, keys).await?.package.about;
    }
    let tagged =
        registry.put_image_if(packages, &tag, &image, present).await?.ok_or(ApiError::PreconditionFailed)?;
    // It is durable in any case; after this wait, clients can find it.
    plugin.until_visible(&repository, tagged.event).await.ok();
    let time = OffsetDateTime::now_utc();
    let pushed = Pushed { tag, manifest: tagged.manifest, id, size, file, time };
    let mut headers = HeaderMap::new();
    if let Ok(etag) = HeaderValue::try_from(format!("\"{id}\"")) {
        headers.insert(header::ETAG, etag);
    }
    let answer = json!({ "repository_packages": RepositoryPackage::from(Package { pushed, about }) });
    Ok((StatusCode::CREATED, headers, Answer(answer)).into_response())
}

/// A package in the form in which Beskar's clients push it.
pub(crate) fn image(file: &FileName, id: Digest, size: u64) -> Result<Image, InvalidMediaType> {
    let layer = Descriptor {
        media_type: RPM_TYPE.parse()?,
        digest: id,
        size,
        artifact_type: None,
        annotations: BTreeMap::from([(TITLE.to_owned(), file.to_string())]),
    };
    let config_media_type = PACKAGE_CONFIG_TYPE.parse()?;
    Ok(Image { config_media_type, layers: vec![layer], annotations: BTreeMap::new() })
}

async fn delete_package(
    State(plugin): Plugin,
    Path(path): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, ApiError> {
    let (repository, file) = package_path(&path)?;
    let missing = || ApiError::NotFound(format!("package {file}"));
    let tag = file.tag().ok_or_else(missing)?;
    plugin.may_change(&repository).await?;
    let present = plugin.present(&repository, &tag, &headers).await?;
    if plugin.remove_tag(&repository, tag, present).await? {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(missing())
    }
}

impl Yum {
    /// What the tag must point at, by the conditions in the headers.
    async fn present(
        &self,
        repository: &Repository,
        tag: &Tag,
        headers: &HeaderMap,
    ) -> Result<Present, ApiError> {
        let content = |manifest: &Manifest| {
            manifest.layers().iter().find(|layer| layer.media_type == RPM_TYPE).map(|layer| layer.digest)
        };
        Conditions::of(headers).present(&self.context.registry, (repository.packages(), tag), content).await
    }

    /// Rejects changes to a mirror. Returns the keys with which packages must be signed, if there are any.
    pub(crate) async fn may_change(&self, repository: &Repository) -> Result<Option<Arc<Keyring>>, ApiError> {
        let found = Properties::read(&self.context, repository).await?;
        let properties = found.map(|(_, properties)| properties).unwrap_or_default();
        if properties.mirror {
            let text = format!("{repository} is a mirror: its packages are those of its upstream");
            return Err(ApiError::FailedPrecondition(text));
        }
        properties.keys().map_err(ApiError::FailedPrecondition)
    }
}

/// The repository and the file in `{repository}/repo/{directories}/{file}`. The directories are ignored.
///
/// The repository is the longest match of the policy's pattern, which the core has authorised. If that is no valid
/// repository, a shorter match must not take its place.
fn package_path(path: &str) -> Result<(Repository, FileName), ApiError> {
    let is_word =
        |word: &str| !word.is_empty() && word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'));
    let mut names = path.rmatch_indices(SEPARATOR).filter_map(|(end, _)| path.get(..end));
    let name = names.find(|name| name.split(['/', '.', '_', '-']).all(is_word));
    let repository = Repository::from_path(name.ok_or_else(|| ApiError::NotFound(path.to_owned()))?)?;
    let (_, file) = path.rsplit_once('/').unwrap_or(("", path));
    Ok((repository, file.parse()?))
}

// === impl UploadInspector ===

impl UploadInspector {
    /// The same content, cut off as soon as it turns out not to be an RPM.
    fn inspect(&self, body: Body) -> Body {
        let inspector = self.clone();
        Body::from_stream(body.into_data_stream().map(move |piece| {
            let piece = piece.map_err(io::Error::other)?;
            let mut state = inspector.0.lock().unwrap_or_else(PoisonError::into_inner);
            if let Err(error) = state.inspection.take(&piece) {
                let text = error.to_string();
                state.refused = Some(error);
                return Err(io::Error::other(text));
            }
            Ok(piece)
        }))
    }

    /// Why the content was cut off, if that happened here.
    fn refusal(&self) -> Option<ApiError> {
        let refused = self.0.lock().unwrap_or_else(PoisonError::into_inner).refused.take();
        refused.map(|error| ApiError::InvalidArgument(error.to_string()))
    }

    async fn about(&self) -> Result<About, ApiError> {
        let state = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        let read = tokio::task::spawn_blocking(move || Ok(About::of(&state.inspection.read()?))).await;
        let read = read.map_err(ApiError::internal)?;
        read.map_err(|error: NotAnRpm| ApiError::InvalidArgument(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_the_repository_that_the_policy_finds_or_none() {
        let too_long = format!("prod/repo/{}/testing/repo/a.rpm", "x".repeat(218));
        let rows = [
            ("prod/repo/a.rpm", Some("prod")),
            ("prod/repo/Packages/repo/a.rpm", Some("prod")),
            ("prod/repo/x--y/repo/a.rpm", Some("prod")),
            ("prod/repo/repo/a.rpm", Some("prod/repo")),
            ("prod/repo/x/testing/repo/a.rpm", Some("prod/repo/x/testing")),
            (&too_long, None),
            ("api/repo/a.rpm", None),
        ];
        for (path, expected) in rows {
            let found = package_path(path).ok();
            assert_eq!(found.as_ref().map(|(repository, _)| repository.path()), expected, "{path}");
        }
    }
}
