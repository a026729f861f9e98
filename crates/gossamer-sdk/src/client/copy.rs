//! Copies artifacts between repositories. Their blobs are mounted, so no content moves.

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::push::Step;
use gossamer_oci::{Digest, RepositoryName};
use http::StatusCode;
use http::header::CONTENT_LENGTH;

use super::image::EncodedManifest;
use super::{ClientError, Precondition, RegistryClient, TagEntry, expect, request_for};

/// Enough for the core to commit them in groups.
const COPIES_AT_ONCE: usize = 64;

impl RegistryClient {
    /// Gives `to` these tags of `from`, with their manifests byte for byte.
    pub(crate) async fn copy(
        &self,
        (from, to): (&RepositoryName, &RepositoryName),
        entries: Vec<(TagEntry, Bytes, Precondition)>,
    ) -> Result<(), ClientError> {
        if entries.is_empty() {
            return Ok(());
        }
        let empty = self.put_blob(to, Bytes::new()).await?;
        let copies =
            entries.into_iter().map(|(TagEntry { tag, manifest, .. }, content, precondition)| async move {
                let blobs: Vec<_> =
                    manifest.blobs().map(|blob| blob.digest).filter(|blob| *blob != empty).collect();
                for blob in blobs {
                    self.mount(from, to, &blob).await?;
                }
                let encoded = EncodedManifest { media_type: manifest.media_type().as_str(), content };
                self.put_manifest(to, &tag, encoded, precondition).await.map(drop)
            });
        stream::iter(copies).buffer_unordered(COPIES_AT_ONCE).try_collect().await
    }

    async fn mount(
        &self,
        from: &RepositoryName,
        to: &RepositoryName,
        blob: &Digest,
    ) -> Result<(), ClientError> {
        let step = Step::mount(to, blob, Some(from.as_str()));
        let answer = self.ask(&|| request_for(&step).header(CONTENT_LENGTH, 0).body(Body::empty())).await?;
        if answer.status() == StatusCode::ACCEPTED {
            return Err(ClientError::Conflict { message: format!("{from} no longer has {blob}") });
        }
        expect(answer, step.success).await.map(drop)
    }
}
