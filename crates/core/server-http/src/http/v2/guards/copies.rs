//! The guards of a mount or a promotion. At its source, either is a pull, since other rules may hold at its target.

use gossamer_events::owner_key;
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::{Condition, PutManifest, StoredManifest};
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::{Admission, Question, Refusal, Source};

use super::{not_admitted, parts, pulls, pushes, snapshots};
use crate::http::v2::error::Failure;
use crate::http::v2::{Call, manifests};

/// Among so many manifests of a blob, one with a tag is looked for.
const PARENTS_MAX: usize = 16;

/// The source and the target.
type Between<'a> = (&'a RepositoryName, &'a RepositoryName);

pub(in crate::http::v2) async fn manifest(
    call: &Call<'_>,
    (from, to): Between<'_>,
    tag: Option<&Tag>,
    manifest: &StoredManifest,
) -> Result<(), Failure> {
    parts::require_manifest(call, from, &manifest.digest.into()).await?;
    let principal = call.user();
    let Some(admission) = Admission::for_pulls(call.parts, principal).filter(|_| !stays(call, (from, to)))
    else {
        return Ok(());
    };
    let tags = tag.map(std::slice::from_ref).unwrap_or_default();
    let question = Question { principal, action: Action::Pull, repository: from, tags, manifest };
    let Err(refusal) = admission.check(call.parts, question).await else { return Ok(()) };
    // A snapshot has all of its source. That gives nothing away if it is refused there too, both without its reports
    // and once it has them again.
    let there = Question { repository: to, ..question };
    let is_denied = |checked: Result<(), Refusal>| checked.is_err_and(|refusal| refusal.is_denial());
    if snapshots::is_for_snapshot(call, to)
        && refusal.is_denial()
        && is_denied(admission.check(call.parts, there).await)
        && is_denied(admission.check_copy(call.parts, there, Source::Everything(from)).await)
    {
        return Ok(());
    }
    Err(not_admitted(call, admission, refusal, tag.zip(Some(manifest))))
}

/// Whether the repository refuses a pull of this image by its digest, and does not only wait for a verdict.
pub(in crate::http::v2) async fn is_denied(
    call: &Call<'_>,
    repository: &RepositoryName,
    manifest: &StoredManifest,
) -> bool {
    let principal = call.user();
    let Some(admission) = Admission::for_pulls(call.parts, principal) else { return false };
    let question = Question { principal, action: Action::Pull, repository, tags: &[], manifest };
    admission.check(call.parts, question).await.is_err_and(|refusal| refusal.is_denial())
}

/// Checks the push that copies a manifest to `to`, and returns it. The caller has checked that anything may be pushed.
pub(in crate::http::v2) async fn push(
    call: &Call<'_>,
    to: &RepositoryName,
    tags: &[Tag],
    manifest: &StoredManifest,
    source: Source<'_>,
) -> Result<PutManifest, Failure> {
    let kept = pushes::kept(call, to, tags).await?;
    let mut put = PutManifest {
        repository: to.clone(),
        reference: manifest.digest.into(),
        tags: tags.to_vec(),
        content_type: Some(manifest.manifest.media_type().clone()),
        condition: Condition::default(),
        kept,
        content: manifest.content.clone(),
        author: manifests::author(call),
    };
    pushes::require_copied_content(call, &mut put, source).await?;
    for tag in &put.kept {
        pushes::require_unmoved(call, to, tag, manifest.digest).await?;
    }
    Ok(put)
}

pub(in crate::http::v2) async fn blob(
    call: &Call<'_>,
    (from, to): Between<'_>,
    digest: &Digest,
) -> Result<(), Failure> {
    parts::require_blob(call, from, digest).await?;
    let registry = call.registry();
    if stays(call, (from, to)) {
        return Ok(());
    }
    let Err(refusal) = pulls::content(call, from, digest).await else { return Ok(()) };
    // A snapshot gets its attachments blob by blob.
    if !snapshots::is_for_snapshot(call, to) {
        return Err(refusal);
    }
    let parents = registry.parents(from, digest, PARENTS_MAX).await?;
    let Some(mut parent) = parents.first().copied() else { return Err(refusal) };
    let mut tag = None;
    for other in parents {
        tag = registry.tags_of(from, &other).await?.first().cloned();
        if tag.is_some() {
            parent = other;
            break;
        }
    }
    let stored = registry.manifest(from, &parent.into()).await?;
    manifest(call, (from, to), tag.as_ref(), &stored).await
}

/// The parts of a plugin's repository are one place, between which the plugin moves what it stages.
fn stays(call: &Call<'_>, (from, to): Between<'_>) -> bool {
    from == to || (call.delegated.is_some() && owner_key(from) == owner_key(to))
}
