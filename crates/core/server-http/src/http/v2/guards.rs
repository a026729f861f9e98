//! What a read of content or a change must pass: rights on tags, admission, the parts of formats, snapshots and
//! caches.
//!
//! `/v2`, the calls for files, stored uploads, `explain` and the deletion of repositories all ask here, for users and for
//! the plugins that act for them. The gateway, which only reads, asks the same [`Admission`].

pub(super) mod copies;
pub(super) mod deletes;
pub(super) mod hiding;
pub(super) mod parts;
pub(super) mod pulls;
pub(super) mod pushes;
pub(super) mod snapshots;
pub(super) mod upstream_urls;

use std::sync::Arc;

use gossamer_guards::source;
use gossamer_oci::files::{Name, Source};
use gossamer_oci::{RepositoryName, Tag};
use gossamer_registry::StoredManifest;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_gateway::admission::{Admission, Refusal};
use time::OffsetDateTime;

use super::error::Failure;
use super::{Call, Target};

/// Whoever could change the stored advisories could lift every guard, so a right on `**` is not enough.
async fn require_keeper_of_advisories(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    if repository.as_str() != source::REPOSITORY {
        return Ok(());
    }
    let user = call.user().holder();
    let is_their_plugin = matches!(&user, Principal::Plugin(plugin) if plugin.as_str() == source::PLUGIN);
    if is_their_plugin || call.state.guard.allows(&user, Action::Administer, Target::Mesh).await {
        return Ok(());
    }
    let missing = Missing::new(&user, Action::Administer, None).needed_to("change the sources of advisories");
    Err(call.refusal(Box::new(missing)).await)
}

/// The archives of plugins stay for as long as a resource holds them.
fn require_archives_kept(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    if repository.as_str() == gossamer_oci::PLUGIN_ARCHIVES && call.method() == http::Method::DELETE {
        return Err(Failure::ReadOnly(format!(
            "{repository} has the archives of plugins, which go with their plugin: use `gossamer plugin remove`"
        )));
    }
    Ok(())
}

/// Records the refusal. One request to a plugin can be about many files, so its user is told which is refused.
fn not_admitted(
    call: &Call<'_>,
    admission: &Admission,
    refusal: Refusal,
    tagged: Option<(&Tag, &StoredManifest)>,
) -> Failure {
    let id = (!call.is_dry_run()).then(|| admission.keep(call.parts, call.user(), &refusal));
    let is_for_user = call.delegated.is_some();
    let file = tagged.filter(|_| is_for_user && refusal.is_denial()).and_then(file_name);
    Failure::NotAdmitted { refusal: Arc::new(refusal), id, is_for_user, file }
}

fn file_name((tag, stored): (&Tag, &StoredManifest)) -> Option<Name> {
    let source =
        Source { tag, digest: stored.digest, manifest: &stored.manifest, time: OffsetDateTime::UNIX_EPOCH };
    Some(source.find(None)?.name)
}
