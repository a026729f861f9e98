//! Calls about whole repositories that pass the guards of `/v2`: deleting one, undoing deletions in it, and
//! copying [`images`].

pub(in crate::http) mod images;

use gossamer_events::Sequence;
use gossamer_oci::{Digest, RepositoryName, Tag};
use gossamer_registry::deleted::{DeletedBy, Keepers};
use gossamer_registry::identity::Identity;
use gossamer_server_access::access::Action;
use gossamer_server_browse::content::deleted::Named;
use gossamer_settings::images::{NOTES, below};
use http::request::Parts;

use super::error::Failure;
pub(in crate::http) use super::guards::hiding::repeat_after_rival;
use super::guards::{deletes, hiding};
use super::query::Query;
use super::{Call, Shared, V2, manifests, records};
use crate::http::image_names;
use crate::image_groups;

/// The caller has checked that deletes are turned on, and the principal's right on the repository as a whole.
pub(in crate::http) async fn delete(
    state: V2,
    parts: &Parts,
    repository: &RepositoryName,
) -> Result<Option<Sequence>, Failure> {
    let state = Shared::from(state);
    let call = call_of(&state, parts)?;
    deletes::repository(&call, repository).await?;
    delete_checked(&call, repository).await
}

/// The guards have let it pass.
async fn delete_checked(call: &Call<'_>, repository: &RepositoryName) -> Result<Option<Sequence>, Failure> {
    if let Some(layout) = image_names::layout(&call.parts.extensions) {
        let name = repository.as_str();
        if let Some(group) = layout.group_of(name).filter(|group| below(name, group) == Some(NOTES)) {
            return Err(Failure::Conflict(format!(
                "{name} keeps deleted names from the upstreams of the group {group}: remove its members first"
            )));
        }
        image_groups::record_publisher(call.registry(), layout, repository).await?;
    }
    let delete = || async {
        let deleting = call.registry().delete_repository(repository, manifests::author(call));
        match records::resources(call) {
            Some(resources) => Box::pin(resources.delete_with_settings(call.user(), repository, deleting))
                .await
                .map_err(records::failure),
            None => Ok(deleting.await?),
        }
    };
    deletes::commit(call, repository, deletes::Extent::Repository, delete).await
}

/// Deleted manifests, each with a tag that it had: first those that were named, and then those that went with them.
type References = [Vec<(Digest, Option<Tag>)>; 2];

/// Checks what an undo needs besides the right to delete.
pub(in crate::http) async fn require_undo(state: V2, parts: &Parts, named: &Named) -> Result<(), Failure> {
    let state = Shared::from(state);
    let call = call_of(&state, parts)?;
    let replacing = named.rows.iter().filter(|row| row.by == DeletedBy::Overwrite && row.is_taken);
    for tag in replacing.filter_map(|row| row.tag.as_ref()) {
        call.refuse(call.check(Action::Update, &named.stored, Some(tag)).await).await?;
    }
    let Some(release) = named.own_release() else { return Ok(()) };
    let mut files = Vec::new();
    for row in named.latest() {
        let Some(name) = row.file.clone() else { continue };
        let manifest = call.registry().deleted_manifest(&named.stored, row.digest).await?;
        let file = manifest.and_then(|manifest| Identity::of_manifest(&named.stored, &manifest).1);
        files.push((name, file.map(|file| file.digest)));
    }
    hiding::require_no_package_hidden(&call, &named.stored, release, files, true).await
}

/// Returns how many tags and manifests have not come back with the named ones.
pub(in crate::http) async fn undo(
    state: V2,
    parts: &Parts,
    repository: &RepositoryName,
    references: References,
) -> Result<u64, Failure> {
    let state = Shared::from(state);
    let call = call_of(&state, parts)?;
    deletes::names(&call, repository, &tags_of(&references)).await?;
    let undoing = call.registry().undo(repository.clone(), references, manifests::author(&call));
    Ok(records::with_stubs(&call, repository, undoing).await?.not_restored)
}

/// Returns where the named ones still are.
pub(in crate::http) async fn forget(
    state: V2,
    parts: &Parts,
    repository: &RepositoryName,
    references: References,
) -> Result<Keepers, Failure> {
    let state = Shared::from(state);
    let call = call_of(&state, parts)?;
    call.require_deletes("GET")?;
    deletes::names(&call, repository, &tags_of(&references)).await?;
    let [named, others] = references.map(|all| all.into_iter().map(|(digest, _)| digest).collect::<Vec<_>>());
    // What was replaced stays readable for a while, and an index may repeat the secret.
    if repository.plugin().is_some() {
        call.registry().forget_rest(repository, false).await?;
    }
    let keepers = call.registry().drop_for_good(repository, &named).await?;
    call.registry().forget(repository, &others).await?;
    Ok(keepers)
}

/// Returns whether anything was left.
pub(in crate::http) async fn forget_all(
    state: V2,
    parts: &Parts,
    repository: &RepositoryName,
) -> Result<bool, Failure> {
    let state = Shared::from(state);
    let call = call_of(&state, parts)?;
    call.require_deletes("GET")?;
    Ok(call.registry().forget_rest(repository, true).await?)
}

fn tags_of(references: &References) -> Vec<Tag> {
    references.iter().flatten().filter_map(|(_, tag)| tag.clone()).collect()
}

/// A request that has come through another router, as the guards know it.
fn call_of<'a>(state: &'a Shared, parts: &'a Parts) -> Result<Call<'a>, Failure> {
    let principal = parts.extensions.get().ok_or(Failure::Unauthorized(None))?;
    Ok(Call { state, parts, principal, delegated: parts.extensions.get(), query: Query::parse("")? })
}
