//! Asks the admission policy, if there is one, about manifests that are pulled or pushed.

use std::sync::Arc;

use gossamer_oci::files::{Name, Source};
use gossamer_oci::{Algorithm, Digest, Manifest, Reference, RepositoryName, Tag};
use gossamer_registry::{PutManifest, StoredManifest};
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::{Admission, Question};
use time::OffsetDateTime;

use super::Call;
use super::error::Failure;
use crate::http::delegated::Delegated;

pub(super) async fn pull(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: &Reference,
    manifest: &StoredManifest,
) -> Result<(), Failure> {
    let Some(admission) = Admission::of(call.parts, Action::Pull) else { return Ok(()) };
    let tags = reference.tag().map(std::slice::from_ref).unwrap_or_default();
    check(
        call,
        admission,
        Question { principal: call.principal, action: Action::Pull, repository, tags, manifest },
    )
    .await
}

pub(super) async fn push(call: &Call<'_>, put: &PutManifest) -> Result<(), Failure> {
    let Some(admission) = Admission::of(call.parts, Action::Push) else { return Ok(()) };
    // The registry parses it in the same way, and says what is wrong.
    let Ok(manifest) = Manifest::parse(&put.content, put.content_type.as_ref()) else { return Ok(()) };
    let manifest = &StoredManifest { digest: digest(put), content: put.content.clone(), manifest };
    let tags: Vec<_> = put.reference.tag().into_iter().chain(&put.tags).cloned().collect();
    let principal = call.delegated.map_or(call.principal, Delegated::user);
    let question =
        Question { principal, action: Action::Push, repository: &put.repository, tags: &tags, manifest };
    check(call, admission, question).await
}

/// The digest under which the manifest would be stored.
pub(super) fn digest(put: &PutManifest) -> Digest {
    Digest::of(put.reference.digest().map_or(Algorithm::Sha256, Digest::algorithm), &put.content)
}

async fn check(call: &Call<'_>, admission: &Admission, question: Question<'_>) -> Result<(), Failure> {
    let Question { principal, tags, manifest, .. } = question;
    admission.check(call.parts, question).await.map_err(|refusal| {
        let id = (!call.is_dry_run()).then(|| admission.keep(call.parts, principal, &refusal));
        let is_for_user = call.delegated.is_some();
        // One request to a plugin can be about many files.
        let tag = tags.first().filter(|_| is_for_user && refusal.problem.status().is_client_error());
        let file = tag.and_then(|tag| file_name(tag, manifest));
        Failure::NotAdmitted { refusal: Arc::new(refusal), id, is_for_user, file }
    })
}

fn file_name(tag: &Tag, stored: &StoredManifest) -> Option<Name> {
    let source =
        Source { tag, digest: stored.digest, manifest: &stored.manifest, time: OffsetDateTime::UNIX_EPOCH };
    Some(source.find(None)?.name)
}
