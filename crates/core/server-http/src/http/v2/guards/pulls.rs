//! The guards of a read: admission judges pulls, and lets the look-ups of those pass who push or delete.

use std::time::Duration;

use gossamer_oci::{Descriptor, Digest, Reference, RepositoryName};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::{Action, Principal, Purpose};
use gossamer_server_cache::cache::{Caches, Proxied};
use gossamer_server_gateway::admission::guards::is_scanner;
use gossamer_server_gateway::admission::{Admission, BlobQuestion, Question, Refusal, Unguarded};
use http::Method;
use http::header::USER_AGENT;
use serde_json::Value;
use tokio::time::timeout;

use super::{not_admitted, snapshots};
use crate::http::problem::Problem;
use crate::http::v2::Call;
use crate::http::v2::error::Failure;

/// Clients that get a manifest in order to delete, tag or sign it. All others are refused at the manifest, where they
/// show the reason best, and before a runtime finds that it has the layers already.
const TOOLS: [&str; 9] = [
    "Helm/",
    "go-containerregistry/",
    "oras-go",
    COSIGN,
    "crane/",
    "notation/",
    "oras/",
    "regclient/",
    SKOPEO,
];

const COSIGN: &str = "cosign/";

/// It does so only in order to delete, and older versions do not show why a blob is refused.
const SKOPEO: &str = "skopeo/";

/// How many manifests, and how many blobs of each, are searched for a blob that is refused.
const SEARCHED_MAX: usize = 8;
const SEARCH_MAX: Duration = Duration::from_secs(20);

/// A plugin reads every manifest, also for a user: it must list what it could not serve.
pub(in crate::http::v2) async fn manifest(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: &Reference,
    manifest: &StoredManifest,
) -> Result<(), Failure> {
    let Some(admission) = Admission::for_pulls(call.parts, call.principal) else { return Ok(()) };
    if !admission.applies_to(call.parts, repository).await {
        return Ok(());
    }
    if !admission.has_policy()
        && admission.guards().ignore_image(call.parts, repository, &manifest.digest).await
    {
        admission.expect_blobs(repository, manifest);
        return Ok(());
    }
    let is_look_up = call.method() == Method::HEAD && may_write(call, repository).await;
    if is_look_up && reference.tag().is_none() {
        return Ok(());
    }
    let mut fetched = Ok(());
    if let Some(proxied) = proxied(call, repository).filter(|_| !call.is_dry_run()) {
        let admission = admission.clone();
        let classified = Admission::classified_blobs(&manifest.manifest);
        let is_needed =
            move |blob: &Descriptor| admission.verifies(blob) || classified.contains(&blob.digest);
        fetched = proxied.attachments(manifest.digest, Box::new(is_needed)).await;
    }
    let tags = reference.tag().map(std::slice::from_ref).unwrap_or_default();
    let question = Question { principal: call.principal, action: Action::Pull, repository, tags, manifest };
    let Err(mut refusal) = admission.check(call.parts, question).await else {
        admission.expect_blobs(repository, manifest);
        return Ok(());
    };
    // A runtime goes on by the digest, so a refusal of the tag alone has to stop it here.
    let is_refused_too = |by_digest: Refusal| by_digest.is_denial() || !refusal.is_denial();
    if is_look_up
        && admission.check(call.parts, Question { tags: &[], ..question }).await.is_err_and(is_refused_too)
    {
        return Ok(());
    }
    // It must be able to give an image what a guard demands, also if every blob is shared with one that has it.
    if tool(call) == Some(COSIGN) && !embeds_layers(manifest) && may_write(call, repository).await {
        let mut unguarded = call.parts.clone();
        unguarded.extensions.insert(Unguarded);
        if admission.check(&unguarded, question).await.is_ok() {
            return Ok(());
        }
    }
    if refusal.is_denial() && may_need_manifest(call, repository).await {
        let search = Box::pin(has_refused_blob(call, admission, repository, manifest.digest));
        if timeout(SEARCH_MAX, search).await == Ok(true) {
            return Ok(());
        }
    }
    if let Err(cause) = fetched {
        let detail = format!("{}; its signatures may be missing, because {cause}", refusal.problem.detail());
        refusal.problem = Problem::new(refusal.problem.status(), detail).with_code(refusal.problem.code());
    }
    Err(not_admitted(call, admission, refusal, None))
}

/// What a plugin reads is judged only while it answers a download.
pub(in crate::http::v2) async fn blob(
    call: &Call<'_>,
    repository: &RepositoryName,
    digest: &Digest,
) -> Result<(), Failure> {
    let is_head = call.method() == Method::HEAD;
    if Admission::for_pulls(call.parts, call.user()).is_none()
        || call.delegated.is_some_and(|delegated| is_head || delegated.purpose() != Purpose::Download)
        || (is_head && may_write(call, repository).await)
    {
        return Ok(());
    }
    content(call, repository, digest).await
}

/// Fails unless the user may have the content of the blob.
pub(super) async fn content(
    call: &Call<'_>,
    repository: &RepositoryName,
    digest: &Digest,
) -> Result<(), Failure> {
    let principal = call.user();
    let Some(admission) = Admission::for_pulls(call.parts, principal) else { return Ok(()) };
    if !admission.applies_to(call.parts, repository).await {
        return Ok(());
    }
    let may_push = proxied(call, repository).is_none()
        && call.holder_may(Action::Push, repository).await
        && !snapshots::is_snapshot(call, repository).await?;
    let checked =
        admission.check_blob(call.parts, BlobQuestion { principal, repository, digest, may_push }).await;
    checked.map_err(|refusal| not_admitted(call, admission, refusal, None))
}

/// Whether a pull of all of the artifact would fail although its manifests are served.
async fn has_refused_blob(
    call: &Call<'_>,
    admission: &Admission,
    repository: &RepositoryName,
    top: Digest,
) -> bool {
    let mut open = vec![top];
    for _ in 0..SEARCHED_MAX {
        let Some(next) = open.pop() else { break };
        let Ok(stored) = call.registry().manifest(repository, &next.into()).await else { continue };
        if embeds_layers(&stored) {
            break;
        }
        let manifest = &stored.manifest;
        // The last layers are the least likely to be shared.
        let blobs: Vec<_> =
            manifest.config().into_iter().chain(manifest.layers().iter().rev()).take(SEARCHED_MAX).collect();
        for blob in blobs {
            let question =
                BlobQuestion { principal: call.principal, repository, digest: &blob.digest, may_push: false };
            if let Err(refusal) = admission.check_blob(call.parts, question).await {
                return refusal.is_denial();
            }
        }
        open.extend(manifest.children().iter().take(SEARCHED_MAX).rev().map(|child| child.digest));
    }
    false
}

/// A descriptor can carry its content (image-spec, "Embedded Content").
fn embeds_layers(stored: &StoredManifest) -> bool {
    let Ok(manifest) = serde_json::from_slice::<Value>(&stored.content) else { return true };
    let mut layers = manifest.get("layers").and_then(Value::as_array).into_iter().flatten();
    layers.any(|layer| layer.get("data").is_some())
}

async fn may_need_manifest(call: &Call<'_>, repository: &RepositoryName) -> bool {
    match tool(call) {
        Some(SKOPEO) => call.holder_may(Action::Delete, repository).await,
        Some(_) => may_write(call, repository).await,
        None => false,
    }
}

fn tool(call: &Call<'_>) -> Option<&'static str> {
    let agent = call.headers().get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    TOOLS.into_iter().find(|tool| agent.starts_with(tool))
}

/// Whatever the scopes of the token: clients look up with one for `pull`.
pub(super) async fn may_write(call: &Call<'_>, repository: &RepositoryName) -> bool {
    call.holder_may(Action::Push, repository).await || call.holder_may(Action::Delete, repository).await
}

/// The repository of a cache, as this caller asks it.
pub(in crate::http::v2) fn proxied(call: &Call<'_>, repository: &RepositoryName) -> Option<Proxied> {
    let proxied = call.parts.extensions.get::<Caches>()?.of(repository)?.proxied(repository)?;
    let is_scan = matches!(call.user(), Principal::Plugin(_)) || is_scanner(call.user());
    Some(if is_scan { proxied.without_use() } else { proxied })
}
