//! Calls about whole repositories that pass the guards of `/v2`: deleting one, for the admin API and for plugins, and
//! copying [`images`].

pub(in crate::http) mod images;

use gossamer_events::Sequence;
use gossamer_oci::RepositoryName;
use http::request::Parts;

use super::error::Failure;
use super::guards::deletes;
use super::query::Query;
use super::{Call, Shared, V2, manifests};

/// The caller has checked that deletes are turned on, and the principal's right on the repository as a whole.
pub(in crate::http) async fn delete(
    state: V2,
    parts: &Parts,
    repository: &RepositoryName,
) -> Result<Option<Sequence>, Failure> {
    let state = Shared::from(state);
    let call = call_of(&state, parts)?;
    deletes::repository(&call, repository).await?;
    Ok(call.registry().delete_repository(repository, manifests::author(&call)).await?)
}

/// A request that has come through another router, as the guards know it.
fn call_of<'a>(state: &'a Shared, parts: &'a Parts) -> Result<Call<'a>, Failure> {
    let principal = parts.extensions.get().ok_or(Failure::Unauthorized(None))?;
    Ok(Call { state, parts, principal, delegated: parts.extensions.get(), query: Query::parse("")? })
}
