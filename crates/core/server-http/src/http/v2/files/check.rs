//! Checks copies by rights, admission, released names and quotas, and makes none.

use std::collections::BTreeSet;

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use gossamer_events::owner_key;
use gossamer_oci::files::check::Check;
use gossamer_oci::files::{Commit, InvalidCommit};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::{Error, StoredManifest};
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::{Coming, Source};

use super::commit::{invalid, new_manifest, require_file, too_large};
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
    let Check { from, tags, untagged, later, contents, .. } = &check;
    let mut wanted: Vec<_> = tags.iter().map(|(tag, digest)| (Some(tag), *digest)).collect();
    wanted.extend(untagged.iter().map(|digest| (None, *digest)));
    if wanted.len() > Commit::CHANGES_MAX {
        return Err(invalid(InvalidCommit::Changes(wanted.len())));
    }
    pushes::require_push(call, repository).await?;
    call.require(Action::Pull, from).await?;
    let mut copies = Vec::new();
    let mut bytes = 0;
    for (tag, digest) in wanted {
        let unstored = tag.and_then(|tag| contents.get(tag));
        let found = match unstored {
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
        if unstored.is_some() {
            for layer in manifest.manifest.layers() {
                copies::blob(call, (from, repository), &layer.digest).await?;
            }
        } else {
            copies::manifest(call, (from, repository), tag, &manifest).await?;
        }
        match require_push(call, repository, tag, &manifest, &check).await {
            Ok(()) => {}
            // Such a rule may ask for what earlier commits will bring, like the objects of a ref.
            Err(Failure::NotAdmitted { refusal, .. })
                if tag.is_some_and(|tag| later.contains(tag))
                    && refusal.looked_into().any(|name| owner_key(name) == owner_key(repository)) => {}
            Err(failure) => return Err(failure),
        }
        copies.push((tag.cloned(), manifest));
        tokio::task::consume_budget().await;
    }
    call.registry().check_released(repository, copies.clone()).await?;
    Ok(Json(call.registry().check_quotas(repository, copies, check).await?).into_response())
}

/// Checks one copy as a push to the repository.
async fn require_push(
    call: &Call<'_>,
    repository: &RepositoryName,
    tag: Option<&Tag>,
    manifest: &StoredManifest,
    check: &Check,
) -> Result<(), Failure> {
    // A plugin pushes one manifest at a time, so none is judged by an index that follows it.
    let manifests = BTreeSet::new();
    let source = if check.brings_attachments {
        Source::Coming(Coming { from: &check.from, manifests: &manifests })
    } else {
        Source::Blobs(&check.from)
    };
    let tags = tag.map(std::slice::from_ref).unwrap_or_default();
    let push = copies::push(call, repository, tags, manifest, source).await?;
    require_file(&push)
}
