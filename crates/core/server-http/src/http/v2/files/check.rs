//! Checks copies by rights, admission and quotas, and makes none.

use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use gossamer_events::owner_key;
use gossamer_oci::RepositoryName;
use gossamer_oci::files::check::Check;
use gossamer_oci::files::{Commit, InvalidCommit};
use gossamer_registry::Error;
use gossamer_server_access::access::Action;

use super::commit::{allowed, invalid, new_manifest, too_large};
use crate::http::v2::Call;
use crate::http::v2::body::RequestBody;
use crate::http::v2::error::Failure;
use crate::http::v2::guards::{copies, pushes};

pub(super) async fn answer(
    call: &Call<'_>,
    repository: &RepositoryName,
    body: RequestBody,
) -> Result<Response, Failure> {
    let content = body.collect(Commit::BYTES_MAX).await?;
    let check: Check = serde_json::from_slice(&content).map_err(invalid)?;
    let Check { from, tags, later, contents, .. } = &check;
    if tags.len() > Commit::CHANGES_MAX {
        return Err(invalid(InvalidCommit::Changes(tags.len())));
    }
    pushes::require_push(call, repository).await?;
    call.require(Action::Pull, from).await?;
    let mut copies = Vec::new();
    let mut bytes = 0;
    for (tag, &digest) in tags {
        let found = match contents.get(tag) {
            Some(content) => Ok(new_manifest(content.clone().into())?),
            None => call.registry().manifest(from, &digest.into()).await,
        };
        let manifest = match found {
            Err(Error::ManifestUnknown(_)) => continue, // it is deleted, and will not be copied
            manifest => manifest?,
        };
        bytes += manifest.content.len();
        if bytes > Commit::BYTES_MAX {
            return Err(too_large());
        }
        if contents.contains_key(tag) {
            for layer in manifest.manifest.layers() {
                copies::blob(call, (from, repository), &layer.digest).await?;
            }
        } else {
            copies::manifest(call, (from, repository), tag, &manifest).await?;
        }
        match allowed(call, repository, tag, Arc::clone(&manifest), Some(from.clone())).await {
            Ok(put) if put.may_replace => {}
            Ok(_) => pushes::require_unmoved(call, repository, tag, digest).await?,
            // Such a rule may ask for what earlier commits will bring, like the objects of a ref.
            Err(Failure::NotAdmitted { refusal, .. })
                if later.contains(tag)
                    && refusal.looked_into().any(|name| owner_key(name) == owner_key(repository)) => {}
            Err(failure) => return Err(failure),
        }
        copies.push((tag.clone(), manifest));
        tokio::task::consume_budget().await;
    }
    Ok(Json(call.registry().check_quotas(repository, copies, check).await?).into_response())
}
