//! Deletes a whole repository, for the admin API and for plugins.

use gossamer_events::Sequence;
use gossamer_oci::RepositoryName;
use http::request::Parts;

use super::error::Failure;
use super::guards::deletes;
use super::query::Query;
use super::{Call, V2, manifests};

/// The caller has checked that deletes are turned on, and the principal's right on the repository as a whole.
pub(in crate::http) async fn delete(
    state: V2,
    parts: &Parts,
    repository: &RepositoryName,
) -> Result<Option<Sequence>, Failure> {
    let principal = parts.extensions.get().ok_or(Failure::Unauthorized(None))?;
    let call = Call {
        state: &state.into(),
        parts,
        principal,
        delegated: parts.extensions.get(),
        query: Query::parse("")?,
    };
    deletes::repository(&call, repository).await?;
    Ok(call.registry().delete_repository(repository, manifests::author(&call)).await?)
}
