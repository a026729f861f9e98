//! Reads the pages of upstreams that 0.2.0 and earlier have stored, which the proxy then stores as its indexes.

use axum::body::to_bytes;
use gossamer_format::Result;
use gossamer_format::embedded::{Cached, ReleasedIndex, Storage as _};
use gossamer_sdk::Reference;
use serde::Deserialize;
use time::OffsetDateTime;

use super::storage::tag;
use super::{Stored, format};
use crate::error::ApiError;
use crate::page::{Entry, PAGE_BYTES_MAX};

#[derive(Deserialize)]
pub(super) struct StoredPage {
    files: Vec<StoredEntry>,
    /// The files that the upstream had ceased to list, for their dates.
    #[serde(default)]
    unlisted: Vec<StoredEntry>,
}

#[derive(Deserialize)]
struct StoredEntry {
    #[serde(flatten)]
    entry: Entry,
    /// When the upstream first listed a file that has no time of upload.
    #[serde(default, rename = "first-seen", with = "time::serde::rfc3339::option")]
    first_seen: Option<OffsetDateTime>,
}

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

pub(super) fn index_of(project: &str, page: &StoredPage) -> Result<ReleasedIndex> {
    let mut sightings = Vec::new();
    for StoredEntry { entry, first_seen } in page.files.iter().chain(&page.unlisted) {
        let Some(seen) = *first_seen else { continue };
        let seen = entry.published().unwrap_or(seen);
        sightings.extend(format::files(project, [entry])?.into_iter().map(|file| (file, seen)));
    }
    let files = format::files(project, page.files.iter().map(|stored| &stored.entry))?;
    Ok(ReleasedIndex { files, sightings })
}
