//! Checks copies by rights, admission and quotas, and makes none.

use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use gossamer_oci::files::check::Check;
use gossamer_oci::files::{Commit, InvalidCommit};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::{Error, StoredManifest};
use gossamer_server_access::access::Action;

use super::commit::{allowed, invalid, too_large};
use crate::http::v2::body::RequestBody;
use crate::http::v2::error::Failure;
use crate::http::v2::{Call, admitted, cached, manifests};

pub(super) async fn answer(
    call: &Call<'_>,
    repository: &RepositoryName,
    body: RequestBody,
) -> Result<Response, Failure> {
    let content = body.collect(Commit::BYTES_MAX).await?;
    let Check { from, tags, counted, growth } = serde_json::from_slice(&content).map_err(invalid)?;
    if tags.len() > Commit::CHANGES_MAX {
        return Err(invalid(InvalidCommit::Changes(tags.len())));
    }
    manifests::require_push(call, repository).await?;
    cached::require_hosted(call, repository)?;
    call.require(Action::Pull, &from).await?;
    let mut copies = Vec::new();
    let mut bytes = 0;
    for (tag, digest) in tags {
        let manifest = match call.registry().manifest(&from, &digest.into()).await {
            Err(Error::ManifestUnknown(_)) => continue, // it is deleted, and will not be copied
            manifest => manifest?,
        };
        bytes += manifest.content.len();
        if bytes > Commit::BYTES_MAX {
            return Err(too_large());
        }
        admitted::pull(call, &from, &tag.clone().into(), &manifest).await?;
        check_push(call, repository, &tag, &manifest).await?;
        copies.push((tag, manifest));
        tokio::task::consume_budget().await;
    }
    Ok(Json(call.registry().check_quotas(repository, copies, counted, growth).await?).into_response())
}

async fn check_push(
    call: &Call<'_>,
    repository: &RepositoryName,
    tag: &Tag,
    manifest: &Arc<StoredManifest>,
) -> Result<(), Failure> {
    if allowed(call, repository, tag, Arc::clone(manifest), None).await?.may_replace {
        return Ok(());
    }
    match call.registry().manifest(repository, &tag.clone().into()).await {
        Ok(present) if present.digest != manifest.digest => {
            Err(manifests::not_stored(call, repository, Error::TagKept(tag.clone())).await)
        }
        Ok(_) | Err(Error::ManifestUnknown(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
