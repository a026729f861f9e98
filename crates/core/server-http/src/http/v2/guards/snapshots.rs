//! Keeps users from changing a snapshot, whether they ask the registry or a plugin asks for them.

use gossamer_events::{owner_key, snapshot_marks_of_any};
use gossamer_oci::RepositoryName;
use gossamer_registry::{Error, Page, premises};
use gossamer_server_access::access::{Principal, Purpose};
use http::Method;

use crate::http::v2::Call;
use crate::http::v2::error::Failure;

/// In the extensions of a request with which the core itself takes or deletes a snapshot of images.
#[derive(Clone, Copy)]
pub(in crate::http::v2) struct OfImages;

/// How far a repository is a snapshot, by the tags of its marks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Mutable,
    Begun,
    Frozen,
}

/// A plugin that acts for nobody may still write to the snapshot of a format: it makes its indexes.
pub(in crate::http::v2) async fn require_mutable(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<(), Failure> {
    super::require_keeper_of_advisories(call, repository).await?;
    super::require_archives_kept(call, repository)?;
    let is_plugin = matches!(call.principal, Principal::Plugin(_)) && repository.plugin().is_some();
    if is_plugin && call.delegated.is_none() {
        return Ok(());
    }
    let key = owner_key(repository).trim_end_matches("/gossamer.snapshot");
    let is_marks = snapshot_marks_of_any(repository).as_ref() == Some(repository);
    if is_marks && !is_plugin && call.principal.holder() != Principal::Admin {
        let maker = if repository.plugin().is_some() { "its plugin" } else { "the core" };
        return Err(Failure::ReadOnly(format!(
            "only {maker} makes a snapshot of {key}: use `gossamer repo snapshot`"
        )));
    }
    match state(call, repository).await? {
        State::Mutable if is_marks || is_for_snapshot(call, repository) => Ok(()),
        State::Mutable => {
            premises::rely_on_no_snapshot(repository);
            Ok(())
        }
        State::Begun if is_marks || is_for_snapshot(call, repository) => Ok(()),
        // `gossamer import` continues what it has first found unfinished.
        State::Begun if call.principal.holder() == Principal::Admin && call.method() != Method::DELETE => {
            Ok(())
        }
        // Its continuation would undo the change.
        State::Begun => Err(Failure::ReadOnly(format!(
            "{key} is a snapshot that is unfinished: repeat `gossamer repo snapshot`, or use `gossamer repo delete-snapshot`"
        ))),
        State::Frozen => Err(Failure::ReadOnly(format!(
            "{key} is a snapshot, and does not change; `gossamer repo delete-snapshot` deletes it as a whole"
        ))),
    }
}

/// Whether the core or a plugin makes or deletes this snapshot for a user.
pub(super) fn is_for_snapshot(call: &Call<'_>, snapshot: &RepositoryName) -> bool {
    if snapshot.plugin().is_none() {
        return call.parts.extensions.get::<OfImages>().is_some();
    }
    call.delegated.is_some_and(|delegated| delegated.purpose() == Purpose::Snapshot)
}

pub(in crate::http::v2) async fn is_snapshot(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<bool, Error> {
    Ok(state(call, repository).await? != State::Mutable)
}

async fn state(call: &Call<'_>, repository: &RepositoryName) -> Result<State, Error> {
    let Some(marks) = snapshot_marks_of_any(repository) else { return Ok(State::Mutable) };
    let tags = match call.registry().tags(&marks, &Page::default()).await {
        Err(Error::NameUnknown(_)) => return Ok(State::Mutable),
        tags => tags?,
    };
    let has = |mark| tags.items.iter().any(|tag| tag.as_str() == mark);
    Ok(match (has("begun"), has("frozen") || tags.more) {
        (_, true) => State::Frozen,
        (true, false) => State::Begun,
        (false, false) => State::Mutable,
    })
}
