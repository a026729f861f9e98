//! Whole repositories: listing and deleting them.

use std::collections::BTreeMap;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use gossamer_oci::{Digest, Manifest, RepositoryName, Tag};
use gossamer_wire::contents::{self, CONTENTS_PATH, LOST_PATH};
use http::Request;

use super::{ClientError, Deleted, RegistryClient, event, found, read, with_fence};

/// A tag and the manifest that it points at.
#[derive(Clone, Debug)]
pub struct TagEntry {
    pub tag: Tag,
    pub digest: Digest,
    pub manifest: Manifest,
}

impl RegistryClient {
    /// Some of a repository's tags after `after`, and the digests of the manifests that they point at; empty at the end.
    ///
    /// Much cheaper than [`contents`](Self::contents), for plugins that probably know the manifests.
    pub async fn digests(
        &self,
        repository: &RepositoryName,
        after: Option<&Tag>,
    ) -> Result<BTreeMap<Tag, Digest>, ClientError> {
        let place = after.map(|tag| format!("&after={tag}")).unwrap_or_default();
        let path = format!("{CONTENTS_PATH}{repository}?digests=true{place}");
        let ask = || Request::get(&path).body(Body::empty());
        let Some(answer) = found(self.ask(&ask).await?).await? else { return Ok(BTreeMap::new()) };
        let page = read(answer, contents::ENCODED_BYTES_MAX).await?;
        let tags =
            contents::decode_digests(&page).map_err(|_| ClientError::Nonsense("not a page of tags"))?;
        Ok(tags.into_iter().collect())
    }

    /// Some of a repository's tags after `after`, in byte order; empty at the end.
    ///
    /// For plugins that missed events because another instance was the owner ([`crate::Inbox::tenure`]). Tags whose
    /// manifest cannot be parsed are left out.
    pub async fn contents(
        &self,
        repository: &RepositoryName,
        after: Option<&Tag>,
    ) -> Result<Vec<TagEntry>, ClientError> {
        Ok(self.originals(repository, after).await?.into_iter().map(|(entry, _)| entry).collect())
    }

    /// Some of the blobs after `after` that a repository has lost, each with the name of one of its files. Empty at the
    /// end.
    #[doc(hidden)]
    pub async fn lost(
        &self,
        repository: &RepositoryName,
        after: Option<&Digest>,
    ) -> Result<Vec<(Digest, Option<String>)>, ClientError> {
        let place = after.map(|digest| format!("?after={digest}")).unwrap_or_default();
        let path = format!("{LOST_PATH}{repository}{place}");
        let ask = || Request::get(&path).body(Body::empty());
        let Some(answer) = found(self.ask(&ask).await?).await? else { return Ok(Vec::new()) };
        let page = read(answer, contents::ENCODED_BYTES_MAX).await?;
        serde_json::from_slice(&page).map_err(|_| ClientError::Nonsense("not a page of lost blobs"))
    }

    /// Like [`contents`](Self::contents), with each manifest as it was pushed.
    pub(crate) fn originals<'a>(
        &'a self,
        repository: &'a RepositoryName,
        after: Option<&'a Tag>,
    ) -> BoxFuture<'a, Result<Vec<(TagEntry, Bytes)>, ClientError>> {
        Box::pin(async move {
            let mut after = after.cloned();
            loop {
                let place = after.as_ref().map(|tag| format!("?after={tag}")).unwrap_or_default();
                let path = format!("{CONTENTS_PATH}{repository}{place}");
                let ask = || Request::get(&path).body(Body::empty());
                let Some(answer) = found(self.ask(&ask).await?).await? else { return Ok(Vec::new()) };
                let page = read(answer, contents::ENCODED_BYTES_MAX).await?;
                let page =
                    contents::decode(&page).map_err(|_| ClientError::Nonsense("not a page of contents"))?;
                let Some(last) = page.last() else { return Ok(Vec::new()) };
                after = Some(last.tag.clone());
                let entries: Vec<_> = page.into_iter().filter_map(entry).collect();
                if !entries.is_empty() {
                    return Ok(entries);
                }
            }
        })
    }

    /// Deletes a repository and everything in it, as one event.
    pub async fn delete_repository(&self, repository: &RepositoryName) -> Result<Deleted, ClientError> {
        let path = format!("{CONTENTS_PATH}{repository}");
        let ask = || with_fence(Request::delete(&path)).body(Body::empty());
        let answer = found(self.ask(&ask).await?).await?;
        Ok(answer.map_or(Deleted::Before, |answer| Deleted::Now(event(&answer))))
    }
}

fn entry(wire: contents::Tagged) -> Option<(TagEntry, Bytes)> {
    let contents::Tagged { tag, digest, media_type, manifest: content } = wire;
    let is_whole = Digest::of(digest.algorithm(), &content) == digest;
    let manifest = Manifest::parse(&content, Some(&media_type)).ok().filter(|_| is_whole)?;
    Some((TagEntry { tag, digest, manifest }, content))
}
