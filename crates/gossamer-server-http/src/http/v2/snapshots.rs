//! Keeps users from changing a snapshot, whether they ask the registry or a plugin asks for them.

use gossamer_events::{owner_key, snapshot_marks};
use gossamer_oci::{Reference, RepositoryName};
use gossamer_registry::Error;
use gossamer_server_access::access::Principal;

use super::Call;
use super::error::Failure;

/// A plugin's repository is a snapshot while its marks have this tag.
const FROZEN: &str = "frozen";

/// A plugin that acts for nobody may still write: it makes the indexes of a snapshot.
pub(super) async fn require_mutable(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    let is_plugin = matches!(call.principal, Principal::Plugin(_));
    if is_plugin && call.delegated.is_none() {
        return Ok(());
    }
    let Some(marks) = snapshot_marks(repository) else { return Ok(()) };
    let key = owner_key(repository);
    if marks == *repository && !is_plugin && call.principal.holder() != Principal::Admin {
        return Err(Failure::ReadOnly(format!(
            "only its plugin makes a snapshot of {key}: use `gossamer repo snapshot`"
        )));
    }
    match call.registry().manifest(&marks, &Reference::Tag(FROZEN.parse()?)).await {
        Ok(_) => Err(Failure::ReadOnly(format!("{key} is a snapshot, and does not change"))),
        Err(Error::ManifestUnknown(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
