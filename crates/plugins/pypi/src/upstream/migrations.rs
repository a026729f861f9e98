//! Reads the pages of upstreams that 0.2.0 and earlier have stored, which the proxy then stores as its indexes.

use axum::body::to_bytes;
use gossamer_format::Result;
use gossamer_format::embedded::{Cached, ReleasedIndex, Storage as _};
use gossamer_sdk::Reference;

use super::storage::tag;
use super::{Stored, format};
use crate::error::ApiError;
use crate::page::{PAGE_BYTES_MAX, ProjectPage};

impl Stored {
    /// It is a file without a name.
    pub(super) async fn released_page(&self, of: Cached<'_>) -> Result<Option<ReleasedIndex>> {
        let part = self.fetched_part(of)?;
        let found = self.registry.manifest(&part, &Reference::Tag(tag(of, "")?)).await?;
        let Some(layer) = found.as_ref().and_then(|(_, manifest)| manifest.layers().first()) else {
            return Ok(None);
        };
        let Some(content) = self.registry.blob(&part, &layer.digest).await? else { return Ok(None) };
        let content = to_bytes(content, PAGE_BYTES_MAX).await.map_err(ApiError::internal)?;
        index_of(of.package, &serde_json::from_slice(&content).map_err(ApiError::internal)?).map(Some)
    }
}

pub(super) fn index_of(project: &str, page: &ProjectPage) -> Result<ReleasedIndex> {
    let sighted: Vec<_> = page.ever_listed().filter(|entry| entry.first_seen.is_some()).cloned().collect();
    let sighted = format::files(project, &sighted)?.into_iter();
    let sightings = sighted.filter_map(|file| file.published.map(|seen| (file, seen))).collect();
    Ok(ReleasedIndex { files: format::files(project, page.files())?, sightings })
}
