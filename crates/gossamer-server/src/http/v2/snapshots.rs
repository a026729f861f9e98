//! Keeps users from changing a snapshot, whether they ask the registry or a plugin asks for them.

use gossamer_events::owner_key;
use gossamer_oci::{Reference, RepositoryName};
use gossamer_registry::Error;

use super::Call;
use super::error::Failure;
use crate::access::Principal;

/// A plugin's repository is a snapshot while this part of it has this tag.
const MARK: (&str, &str) = ("gossamer.snapshot", "frozen");

/// A plugin that acts for nobody may still write: it makes the indexes of a snapshot.
pub(super) async fn require_mutable(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    let is_plugin = matches!(call.principal, Principal::Plugin(_));
    if repository.plugin().is_none() || (is_plugin && call.delegated.is_none()) {
        return Ok(());
    }
    let (key, (part, tag)) = (owner_key(repository), MARK);
    let Ok(marks) = format!("{key}/{part}").parse::<RepositoryName>() else { return Ok(()) };
    if marks == *repository && !is_plugin && call.principal.holder() != Principal::Admin {
        return Err(Failure::ReadOnly(format!(
            "only its plugin makes a snapshot of {key}: use `gossamer repo snapshot`"
        )));
    }
    match call.registry().manifest(&marks, &Reference::Tag(tag.parse()?)).await {
        Ok(_) => Err(Failure::ReadOnly(format!("{key} is a snapshot, and does not change"))),
        Err(Error::ManifestUnknown(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
