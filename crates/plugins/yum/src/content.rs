//! Uploading and deleting packages by path. The core serves downloads.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use axum::routing::put;
use futures::StreamExt as _;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::files::Dated;
use gossamer_sdk::files::calls::{PACKAGE, PUBLISHED, VERSION};
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::layout::InvalidRepository;
use gossamer_sdk::{Conditions, Manifest, Precondition, RepositoryName, StoredBody, Tag, Tagged};
use serde_json::json;
use time::OffsetDateTime;

use crate::answer::{RepositoryPackage, stored};
use crate::event::Pushed;
use crate::extra::ExtraUpload;
use crate::intake;
use crate::media_types::RPM_TYPE;
use crate::package::{About, Package, image};
use crate::repomd::Blob;
use crate::repository::{FileName, Part, Repository};
use crate::rpm_file::{Inspection, NotAnRpm};
use crate::state::Yum;
use gossamer_openpgp::Keyring;

/// What separates the repository from the directories of a package in a path.
const SEPARATOR: &str = "/repo/";

pub(crate) fn router(plugin: Arc<Yum>) -> Router {
    Router::new().route("/artifacts/yum/{*path}", put(put_package).delete(delete_package)).with_state(plugin)
}

type Plugin = State<Arc<Yum>>;

#[derive(Debug, serde::Deserialize)]
struct UploadQuery {
    /// The type of metadata in `repomd.xml`, if its content does not tell.
    #[serde(rename = "type")]
    kind: Option<String>,
}

/// A package on its way into the registry, whose beginning is inspected while it is streamed.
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
    Query(query): Query<UploadQuery>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ApiError> {
    if let Some((repository, name)) = metadata_path(&path) {
        let upload = ExtraUpload { name, kind: query.kind, body };
        return plugin.put_extra(&repository?, upload, &headers).await;
    }
    let (repository, file) = package_path(&path)?;
    let tag = file.tag().ok_or_else(|| ApiError::InvalidArgument("no tag for this name".to_owned()))?;
    let dated = Dated::of(&headers)?;
    let keys = plugin.may_change(&repository).await?;
    let packages = repository.content();
    let present = plugin.present(&repository, &tag, &headers).await?;
    let ((id, size), about, facts) = match StoredBody::of(&headers, packages)? {
        Some(StoredBody { digest, size, .. }) => {
            let (about, facts) = intake::about(&plugin.context, (packages, (digest, size)), keys).await?;
            ((digest, size), about, facts)
        }
        None => plugin.receive(packages, body, keys).await?,
    };
    let stated = annotations(&file, &about, facts);
    let tagged = plugin.set_tag((packages, &tag), (&file, (id, size)), (stated, &dated), present).await?;
    let tagged = tagged.ok_or(ApiError::PreconditionFailed)?;
    let is_listed = plugin.until_listed(&repository, Part::Packages, &tag, tagged).await?;
    let pushed = Pushed { tag, manifest: tagged.manifest, id, size, file, time: OffsetDateTime::now_utc() };
    let package = RepositoryPackage::from(Package { pushed, about });
    Ok(dated.confirmed(stored(is_listed, id, json!({ "repository_packages": package }))))
}

async fn delete_package(
    State(plugin): Plugin,
    Path(path): Path<String>,
    headers: HeaderMap,
) -> Result<StatusCode, ApiError> {
    if let Some((repository, kind)) = metadata_path(&path) {
        return plugin.delete_extra(&repository?, kind, &headers).await.map(|()| StatusCode::NO_CONTENT);
    }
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

/// dnf goes by the headers. So a file under another name states what they say, and cores keep its standard name too.
fn annotations(file: &FileName, about: &About, facts: String) -> Vec<(String, String)> {
    let About { name, version, release, architecture, .. } = about;
    let mut annotations = vec![(FACTS.to_owned(), facts)];
    if file.as_str() != format!("{name}-{version}-{release}.{architecture}.rpm") {
        annotations.push((PACKAGE.to_owned(), name.clone()));
        annotations.push((VERSION.to_owned(), format!("{version}-{release}")));
    }
    annotations
}

impl Yum {
    /// Stores a body that the core has not, and describes the package before it becomes visible.
    async fn receive(
        &self,
        packages: &RepositoryName,
        body: Body,
        keys: Option<Arc<Keyring>>,
    ) -> Result<(Blob, About, String), ApiError> {
        let inspector = UploadInspector::default();
        let (id, size) = match self.context.registry.push_blob(packages, inspector.inspect(body)).await {
            Ok(pushed) => pushed,
            Err(error) => return Err(inspector.refusal().unwrap_or_else(|| error.into())),
        };
        let (about, facts) = intake::about(&self.context, (packages, (id, size)), keys).await?;
        Ok(((id, size), about, facts))
    }

    /// Points the tag at a stored package. None if the precondition no longer holds.
    async fn set_tag(
        &self,
        (packages, tag): (&RepositoryName, &Tag),
        (file, (id, size)): (&FileName, Blob),
        (stated, dated): (Vec<(String, String)>, &Dated),
        present: Precondition,
    ) -> Result<Option<Tagged>, ApiError> {
        let registry = &self.context.registry;
        let found = registry.manifest(packages, &tag.clone().into()).await?;
        let same = found.as_ref().and_then(|(_, it)| it.layers().first()).filter(|layer| layer.digest == id);
        let mut image = image(file.as_str(), (id, size)).map_err(ApiError::internal)?;
        // The same file keeps its facts and its date, or their lack: another manifest would need the right `update`.
        let annotations: Vec<_> = match same {
            Some(layer) => {
                let kept = layer
                    .annotations
                    .iter()
                    .filter(|(key, _)| [FACTS, PUBLISHED, PACKAGE, VERSION].contains(&key.as_str()));
                kept.map(|(key, value)| (key.clone(), value.clone())).collect()
            }
            None => {
                dated.annotate(&mut image);
                stated
            }
        };
        for layer in &mut image.layers {
            layer.annotations.extend(annotations.clone());
        }
        Ok(registry.commit_image(packages, tag, &image, present).await?)
    }

    /// What the tag must point at, by the conditions in the headers.
    async fn present(
        &self,
        repository: &Repository,
        tag: &Tag,
        headers: &HeaderMap,
    ) -> Result<Precondition, ApiError> {
        let content = |manifest: &Manifest| {
            manifest.layers().iter().find(|layer| layer.media_type == RPM_TYPE).map(|layer| layer.digest)
        };
        Conditions::of(headers).present(&self.context.registry, (repository.content(), tag), content).await
    }
}

/// The repository and the name in `{repository}/repo/repodata/{name}`, unless that is the name of a package.
fn metadata_path(path: &str) -> Option<(Result<Repository, InvalidRepository>, &str)> {
    let (directory, name) = path.rsplit_once('/').filter(|(_, name)| name.parse::<FileName>().is_err())?;
    Some((Repository::from_path(directory.strip_suffix("/repo/repodata")?), name))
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
    /// The same content, cut off if its beginning is not that of an RPM.
    fn inspect(&self, body: Body) -> Body {
        let inspector = self.clone();
        Body::from_stream(body.into_data_stream().map(move |piece| {
            let piece = piece.map_err(io::Error::other)?;
            let mut state = inspector.0.lock().unwrap_or_else(PoisonError::into_inner);
            if !state.inspection.has_estimate()
                && let Err(error) = state.inspection.take(&piece)
            {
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
