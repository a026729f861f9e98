//! The guards at the source of a mount or a promotion. Either is a pull, since other rules may hold at its target.

use gossamer_events::owner_key;
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::{Admission, Question};

use super::{not_admitted, pulls, snapshots};
use crate::http::v2::Call;
use crate::http::v2::error::Failure;

/// The source and the target.
type Between<'a> = (&'a RepositoryName, &'a RepositoryName);

pub(in crate::http::v2) async fn manifest(
    call: &Call<'_>,
    (from, to): Between<'_>,
    tag: &Tag,
    manifest: &StoredManifest,
) -> Result<(), Failure> {
    let principal = call.user();
    let Some(admission) = Admission::for_pulls(call.parts, principal).filter(|_| !stays(call, (from, to)))
    else {
        return Ok(());
    };
    let tags = std::slice::from_ref(tag);
    let pull = |repository| {
        admission.check(call.parts, Question { principal, action: Action::Pull, repository, tags, manifest })
    };
    let Err(refusal) = pull(from).await else { return Ok(()) };
    // A snapshot has all of its source, which gives nothing away if it is refused there, too.
    if snapshots::is_for_snapshot(call)
        && refusal.is_denial()
        && pull(to).await.is_err_and(|there| there.is_denial())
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
    if stays(call, (from, to)) { Ok(()) } else { pulls::content(call, from, digest).await }
}

/// The parts of a plugin's repository are one place, between which the plugin moves what it stages.
fn stays(call: &Call<'_>, (from, to): Between<'_>) -> bool {
    from == to || (call.delegated.is_some() && owner_key(from) == owner_key(to))
}
