//! What Harbor's own API lists and its catalog does not: images without a tag, and which projects are caches.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use gossamer_egress::{RemoteRegistry, read};
use gossamer_oci::Digest;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::copy::succeeded;

const API: &str = "/api/v2.0";

/// Harbor answers it without a login.
pub(super) const SYSTEM_PATH: &str = "/api/v2.0/systeminfo";

/// The most that Harbor gives.
const PAGE_ITEMS: usize = 100;
const PAGES_MAX: usize = 10_000;
const PAGE_BYTES_MAX: usize = 64 << 20;

/// None if the login may not list it. A robot may have only the right to pull.
type Listed<T> = anyhow::Result<Option<Vec<T>>>;

/// The API of a source that is a Harbor.
pub(super) struct Harbor<'a>(&'a RemoteRegistry);

#[derive(Deserialize)]
struct System {
    #[serde(rename = "auth_mode")]
    _auth_mode: String,
}

#[derive(Deserialize)]
pub(super) struct Project {
    pub(super) name: String,
    /// The upstream, if it is a proxy cache.
    registry_id: Option<u64>,
}

#[derive(Deserialize)]
struct Repository {
    name: String,
}

#[derive(Deserialize)]
struct Artifact {
    digest: Digest,
    tags: Option<Vec<IgnoredAny>>,
}

impl Project {
    pub(super) fn is_cache(&self) -> bool {
        self.registry_id.is_some_and(|id| id != 0)
    }
}

impl<'a> Harbor<'a> {
    /// Takes the answer at [`SYSTEM_PATH`]. None if it is another registry's.
    pub(super) fn of(source: &'a RemoteRegistry, system: &[u8]) -> Option<Self> {
        serde_json::from_slice::<System>(system).is_ok().then_some(Self(source))
    }

    /// Those that the login may see.
    pub(super) async fn projects(&self) -> Listed<Project> {
        self.list("projects").await.context("cannot list Harbor's projects")
    }

    pub(super) async fn repositories(&self, project: &Project) -> Listed<String> {
        let listed = self.list::<Repository>(&format!("projects/{}/repositories", project.name)).await?;
        Ok(listed.map(|listed| listed.into_iter().map(|repository| repository.name).collect()))
    }

    /// Without the platforms of indexes and without attachments, which come with their images.
    pub(super) async fn untagged(&self, repository: &str) -> Listed<Digest> {
        let (project, name) = repository.split_once('/').context("its name has no project")?;
        // Harbor decodes the name twice.
        let name = name.replace('/', "%252F");
        let call = format!("projects/{project}/repositories/{name}/artifacts");
        let Some(listed) = self.list::<Artifact>(&call).await? else { return Ok(None) };
        let untagged = listed.into_iter().filter(|artifact| artifact.tags.as_ref().is_none_or(Vec::is_empty));
        // A push during the listing moves items to the next page, so that they come twice.
        let digests: BTreeSet<_> = untagged.map(|artifact| artifact.digest).collect();
        Ok(Some(digests.into_iter().collect()))
    }

    async fn list<T: DeserializeOwned>(&self, call: &str) -> Listed<T> {
        let mut all = Vec::new();
        for page in 1..=PAGES_MAX {
            let path = format!("{API}/{call}?page={page}&page_size={PAGE_ITEMS}");
            let answer = self.0.fetch(Method::GET, &path, |request| request).await?;
            if page == 1 && matches!(answer.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
                return Ok(None);
            }
            let answer = succeeded(answer).await?;
            let total =
                answer.headers().get("x-total-count").and_then(|total| total.to_str().ok()?.parse().ok());
            let total: usize = total.unwrap_or_default();
            let content = read(answer, PAGE_BYTES_MAX).await?;
            let items: Option<Vec<T>> =
                serde_json::from_slice(&content).context("the source's answer is invalid")?;
            let items = items.unwrap_or_default();
            let is_last = items.len() < PAGE_ITEMS;
            all.extend(items);
            if is_last {
                ensure!(all.len() >= total, "the source has listed only {} of {total}", all.len());
                return Ok(Some(all));
            }
        }
        anyhow::bail!("the source's list has more than {PAGES_MAX} pages")
    }
}
