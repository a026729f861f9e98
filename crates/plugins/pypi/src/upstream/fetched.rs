//! The files that were fetched from an upstream: their manifests, their download while rules apply, and their purge.

use std::collections::BTreeMap;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Request, StatusCode, header};
use axum::response::Response;
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::{Descriptor, Digest, Image, PluginError, Reference, RegistryClient, Tag};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::{CONFIG_TYPE, Setting, Upstreams, ensure_old_enough, tag, version, wanted};
use crate::error::ApiError;
use crate::file::FILE_TYPE;
use crate::names::Place;
use crate::page::ProjectPage;

/// Annotations of the layer, which admission policies see.
const PACKAGE: &str = "dev.gossamer.file.package";
const VERSION: &str = "dev.gossamer.file.version";

#[derive(Serialize, Deserialize)]
struct Facts {
    #[serde(with = "time::serde::rfc3339")]
    published: OffsetDateTime,
}

/// The manifest of a file with this digest and size.
pub(super) fn image(
    place: &Place,
    name: &str,
    published: Option<OffsetDateTime>,
    content: (Digest, u64),
) -> Result<Image, PluginError> {
    let mut image = Image::of_file((CONFIG_TYPE, FILE_TYPE), name, content)?;
    let facts = Facts { published: published.unwrap_or_else(OffsetDateTime::now_utc) };
    for Descriptor { annotations, .. } in &mut image.layers {
        annotations.insert(PACKAGE.to_owned(), place.project.to_string());
        annotations.extend(version(name).map(|version| (VERSION.to_owned(), version.to_string())));
        annotations.insert(FACTS.to_owned(), serde_json::to_string(&facts)?);
    }
    Ok(image)
}

/// Answers a download with a blob, as a core would: with ranges and conditions. None if the registry has lost it.
pub(super) async fn serve(
    registry: &RegistryClient,
    place: &Place,
    digest: Digest,
    asked: &Parts,
) -> Result<Option<Response>, ApiError> {
    let mut request =
        Request::builder().method(&asked.method).uri(format!("/v2/{}/blobs/{digest}", place.upstream()));
    for name in [header::RANGE, header::IF_RANGE, header::IF_MATCH, header::IF_NONE_MATCH] {
        if let Some(value) = asked.headers.get(&name) {
            request = request.header(name, value);
        }
    }
    let mut answer = registry.relay(request.body(Body::empty()).map_err(ApiError::internal)?).await?;
    answer.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok((answer.status() != StatusCode::NOT_FOUND).then_some(answer))
}

impl Upstreams {
    /// The content of a file that was fetched before; an error if it is withheld.
    pub(super) async fn fetched(
        &self,
        place: &Place,
        setting: &Setting,
        name: &str,
    ) -> Result<Option<Digest>, ApiError> {
        let Some(tag) = tag(setting, name) else { return Ok(None) };
        let found = self.registry.manifest(place.upstream(), &Reference::Tag(tag.clone())).await?;
        let Some(layer) = found.as_ref().and_then(|(_, manifest)| manifest.layers().first()) else {
            return Ok(None);
        };
        let facts = layer.annotations.get(FACTS).and_then(|facts| serde_json::from_str::<Facts>(facts).ok());
        let recorded = facts.map(|facts| facts.published);
        if ensure_old_enough(place, setting, name, recorded).is_err() {
            // Earlier releases have recorded no date, and the upstream may have stated one only later.
            let page = self.last_page(place, setting).await?;
            let listed =
                page.and_then(|page| wanted(&page, name)).filter(|listed| listed.may_be(layer.digest));
            let published = match listed.and_then(|listed| listed.published).or(recorded) {
                Some(published) => Some(published),
                None => self.registry.file_by_tag(place.upstream(), &tag, None).await?.map(|file| file.time),
            };
            ensure_old_enough(place, setting, name, published)?;
        }
        Ok(Some(layer.digest))
    }

    /// The page with the earlier entries of stored files that the upstream has changed, if there are any.
    pub(super) async fn as_fetched(
        &self,
        place: &Place,
        setting: &Setting,
        page: &ProjectPage,
        before: &ProjectPage,
    ) -> Result<Option<ProjectPage>, ApiError> {
        let mut files: BTreeMap<_, _> = page.files().iter().map(|entry| (&entry.filename, entry)).collect();
        let mut changed = None;
        for old in before.ever_listed() {
            if let Some(new) = files.get_mut(&old.filename)
                && old
                    .hashes
                    .iter()
                    .any(|(name, hash)| new.hashes.get(name).is_some_and(|other| other != hash))
                && let Some(tag) = tag(setting, &old.filename)
                && let Some((_, stored)) =
                    self.registry.manifest(place.upstream(), &Reference::Tag(tag)).await?
                && stored.layers().iter().all(|layer| new.hashes.get("sha256") != Some(&layer.digest.hex()))
            {
                (*new, changed) = (old, Some(&old.filename));
            }
        }
        let Some(name) = changed else { return Ok(None) };
        let reason =
            format!("{name}: the upstream has changed it; clients get the first content until a purge");
        self.record("changes", place, setting, Some(reason));
        Ok(Some(ProjectPage::new(&place.project, files.into_values().cloned())))
    }

    /// Deletes what a project has from any upstream. Returns the number of files.
    pub(crate) async fn purge(&self, place: &Place, setting: Option<&Setting>) -> Result<usize, ApiError> {
        // The page has the first sightings, without which its files would be withheld anew.
        let keeps_page = setting.is_some_and(|setting| setting.rules.have_minimum_age());
        let (mut files, mut after) = (0, None::<Tag>);
        loop {
            let entries = self.registry.contents(place.upstream(), after.as_ref()).await?;
            let Some(last) = entries.last() else { break };
            after = Some(last.tag.clone());
            for entry in entries {
                let is_file = entry.manifest.layers().iter().any(|layer| layer.media_type == FILE_TYPE);
                files += usize::from(is_file);
                if is_file && keeps_page {
                    self.for_user.delete_manifest(place.upstream(), &entry.digest).await?;
                }
            }
        }
        if !keeps_page {
            self.for_user.delete_repository(place.upstream()).await?;
        }
        if let Some(setting) = setting {
            self.pages.forget(&self.page_key(place, setting).await);
        }
        self.health.forget(&format!("changes of {}", place.repository));
        Ok(files)
    }
}
