//! The guards at the source of a mount or a promotion. Either is a pull, since other rules may hold at its target.

use gossamer_events::owner_key;
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::{Admission, Question, Refusal, Source};

use super::{not_admitted, parts, pulls, snapshots};
use crate::http::v2::Call;
use crate::http::v2::error::Failure;

/// Among so many manifests of a blob, one with a tag is looked for.
const PARENTS_MAX: usize = 16;

/// The source and the target.
type Between<'a> = (&'a RepositoryName, &'a RepositoryName);

pub(in crate::http::v2) async fn manifest(
    call: &Call<'_>,
    (from, to): Between<'_>,
    tag: &Tag,
    manifest: &StoredManifest,
) -> Result<(), Failure> {
    parts::require_manifest(call, from, &manifest.digest.into()).await?;
    let principal = call.user();
    let Some(admission) = Admission::for_pulls(call.parts, principal).filter(|_| !stays(call, (from, to)))
    else {
        return Ok(());
    };
    let tags = std::slice::from_ref(tag);
    let question = Question { principal, action: Action::Pull, repository: from, tags, manifest };
    let Err(refusal) = admission.check(call.parts, question).await else { return Ok(()) };
    // A snapshot has all of its source. That gives nothing away if it is refused there too, both without its reports
    // and once it has them again.
    let there = Question { repository: to, ..question };
    let is_denied = |checked: Result<(), Refusal>| checked.is_err_and(|refusal| refusal.is_denial());
    if snapshots::is_for_snapshot(call)
        && refusal.is_denial()
        && is_denied(admission.check(call.parts, there).await)
        && is_denied(admission.check_copy(call.parts, there, Source::Everything(from)).await)
    {
        return Ok(());
    }
    Err(not_admitted(call, admission, refusal, Some((tag, manifest))))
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
    // Older plugins make a snapshot blob by blob.
    if snapshots::is_for_snapshot(call) {
        for parent in registry.parents(from, digest, PARENTS_MAX).await? {
            if let Some(tag) = registry.tags_of(from, &parent).await?.first() {
                return manifest(call, (from, to), tag, &*registry.manifest(from, &parent.into()).await?)
                    .await;
            }
        }
    }
    Err(refusal)
}

/// The parts of a plugin's repository are one place, between which the plugin moves what it stages.
fn stays(call: &Call<'_>, (from, to): Between<'_>) -> bool {
    from == to || (call.delegated.is_some() && owner_key(from) == owner_key(to))
}
