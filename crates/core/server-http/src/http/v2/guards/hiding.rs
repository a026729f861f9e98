//! The guard of a new repository of images, which groups will serve in place of an upstream's.

use gossamer_oci::RepositoryName;
use gossamer_server_base::warn;
use gossamer_settings::HidingUploads;

use crate::http::image_names;
use crate::http::v2::Call;
use crate::http::v2::error::Failure;
use crate::image_groups::{self, Holders};

/// Otherwise whoever may push to one member could replace everybody's base image.
pub(super) async fn require_nothing_hidden(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<(), Failure> {
    let Some(layout) = image_names::layout(&call.parts.extensions) else { return Ok(()) };
    let in_groups = layout.in_groups(repository);
    if in_groups.is_empty() || image_groups::exists(call.registry(), repository).await? {
        return Ok(());
    }
    let others: Vec<_> = in_groups.iter().flat_map(|candidates| layout.other_spellings(candidates)).collect();
    for candidates in in_groups.iter().chain(&others) {
        let holders = Holders::read(call.registry(), candidates).await?;
        if let Some(publisher) = holders.publisher().await? {
            // A push can state an earlier date, which must not make it the first.
            if !call.is_dry_run() {
                holders.record(publisher).await;
            }
            continue;
        }
        let Some(cache) = holders.hidden_cache() else { continue };
        if image_groups::is_private_elsewhere(call.registry(), layout, &holders).await? {
            continue;
        }
        let (group, name) = (&candidates.group, &candidates.name);
        if layout.group(group).and_then(|settings| settings.hiding_uploads) != Some(HidingUploads::Warn) {
            return Err(Failure::Conflict(format!(
                "{repository} would hide the upstream's image that a cache has for {group}/{name}: choose another name, or \
                 confirm with `gossamer repo set {group} --reserve {name}`"
            )));
        }
        warn!(%repository, group, hidden = %cache.repository, "A new repository hides an upstream's image");
    }
    Ok(())
}
