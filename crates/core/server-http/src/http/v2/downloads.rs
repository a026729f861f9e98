//! Counts downloads: the manifests that users get, and the blobs that plugins pass on to them.

use std::sync::Arc;

use axum::response::Response;
use gossamer_oci::{Digest, RepositoryName};
use gossamer_registry::StoredManifest;
use gossamer_registry::activity::Served;
use gossamer_server_gateway::responses::downloads::Answered;
use http::StatusCode;

use super::Call;
use crate::http::content;

/// Answers with a manifest that has passed the guards.
pub(super) fn serve_manifest(
    call: &Call<'_>,
    repository: &RepositoryName,
    manifest: &Arc<StoredManifest>,
) -> Response {
    let response = content::manifest(call.method(), call.headers(), manifest);
    if !call.is_dry_run() {
        let answered = Answered { head: call.parts, user: call.principal, status: response.status() };
        answered.count(call.registry(), repository, Served::Manifest(manifest.digest));
    }
    response
}

/// A blob that users get themselves was counted before: with its manifest, or with the redirect to it.
pub(super) fn count_blob(call: &Call<'_>, repository: &RepositoryName, digest: Digest, status: StatusCode) {
    if call.delegated.is_some_and(|delegated| delegated.counts_downloads()) {
        let answered = Answered { head: call.parts, user: call.user(), status };
        answered.count(call.registry(), repository, Served::Content(digest));
    }
}
