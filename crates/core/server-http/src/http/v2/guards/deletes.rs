//! The guards of a delete. It takes the right to delete every tag that it would remove or leave incomplete, and
//! none of those may be immutable.

use std::collections::BTreeSet;

use gossamer_oci::files::{TITLE, is_tag_of};
use gossamer_oci::{Digest, Reference, RepositoryName, Tag};
use gossamer_registry::{Error, Page};
use gossamer_server_access::access::{Action, Missing, Principal};

use super::{immutable, snapshots};
use crate::http::v2::error::Failure;
use crate::http::v2::{Call, Target};

/// The most manifests that may need what is deleted. Each takes two reads.
const DEPENDENTS_MAX: usize = 10_000;

pub(in crate::http::v2) async fn manifest(
    call: &Call<'_>,
    repository: &RepositoryName,
    reference: &Reference,
) -> Result<(), Failure> {
    call.require_deletes("GET, HEAD, PUT")?;
    match reference {
        Reference::Tag(tag) => tags(call, repository, std::slice::from_ref(tag)).await,
        Reference::Digest(digest) => {
            call.require(Action::Delete, repository).await?;
            let tags = call.registry().tags_of(repository, digest).await?;
            names(call, repository, &tags).await?;
            require_mutable(call, repository, &tags, "be deleted")?;
            attached_tags(call, repository, digest).await?;
            dependents(call, repository, digest).await
        }
    }
}

pub(in crate::http::v2) async fn blob(
    call: &Call<'_>,
    repository: &RepositoryName,
    digest: &Digest,
) -> Result<(), Failure> {
    call.require_deletes("GET, HEAD")?;
    call.require(Action::Delete, repository).await?;
    snapshots::require_mutable(call, repository).await?;
    dependents(call, repository, digest).await
}

pub(in crate::http::v2) async fn tags(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
) -> Result<(), Failure> {
    names(call, repository, tags).await?;
    for tag in tags {
        if let Err(refusal) = require_mutable(call, repository, std::slice::from_ref(tag), "be deleted") {
            // One that does not exist is reported as such.
            call.registry().manifest(repository, &tag.clone().into()).await?;
            return Err(refusal);
        }
        attachments_of_file(call, repository, tag).await?;
    }
    Ok(())
}

fn require_mutable(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
    change: &str,
) -> Result<(), Failure> {
    let immutable = immutable::tags_in(call, repository);
    tags.iter().try_for_each(|tag| immutable::require_mutable(&immutable, (repository, tag), change))
}

/// Whether some tags of the repository may be harder to delete than others.
fn can_protect_tags(call: &Call<'_>, repository: &RepositoryName) -> bool {
    call.state.guard.can_protect_tags() || !immutable::tags_in(call, repository).is_empty()
}

/// Checks only the tags themselves, and not what they name now. An undo or a drop leaves that alone.
pub(in crate::http::v2) async fn names(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
) -> Result<(), Failure> {
    for tag in tags {
        call.refuse(call.check(Action::Delete, repository, Some(tag)).await).await?;
    }
    snapshots::require_mutable(call, repository).await
}

/// A file goes with its tag, and takes its attachments along.
async fn attachments_of_file(call: &Call<'_>, repository: &RepositoryName, tag: &Tag) -> Result<(), Failure> {
    if !call.state.guard.can_protect_tags() || repository.plugin().is_none() {
        return Ok(());
    }
    let stored = match call.registry().manifest(repository, &Reference::Tag(tag.clone())).await {
        Ok(stored) => stored,
        Err(Error::ManifestUnknown(_)) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    let mut titles = stored.manifest.layers().iter().filter_map(|layer| layer.annotations.get(TITLE));
    if titles.any(|title| is_tag_of(tag, title)) {
        attached_tags(call, repository, &stored.digest).await?;
    }
    Ok(())
}

/// Checks the tags that go with the manifest, such as cosign's for it or for a file's earlier manifest.
async fn attached_tags(
    call: &Call<'_>,
    repository: &RepositoryName,
    subject: &Digest,
) -> Result<(), Failure> {
    if !can_protect_tags(call, repository) {
        return Ok(());
    }
    let tags = call.registry().attached_tags(repository, *subject).await?;
    require_mutable(call, repository, &tags, "go with the image to which it is attached")?;
    for tag in tags {
        if let Err(missing) = call.check(Action::Delete, repository, Some(&tag)).await {
            let missing = missing.needed_to(format!("delete {subject}, to which it is attached"));
            return Err(call.refusal(Box::new(missing)).await);
        }
    }
    Ok(())
}

/// Checks the tags of all manifests above `digest`, at any depth.
async fn dependents(call: &Call<'_>, repository: &RepositoryName, digest: &Digest) -> Result<(), Failure> {
    if !can_protect_tags(call, repository) {
        return Ok(());
    }
    let mut seen = BTreeSet::new();
    let mut open = vec![*digest];
    while let Some(child) = open.pop() {
        let mut parents = call.registry().parents(repository, &child, DEPENDENTS_MAX + 1).await?;
        parents.retain(|parent| seen.insert(*parent));
        if seen.len() > DEPENDENTS_MAX {
            return Err(Failure::ReadOnly(format!(
                "more than {DEPENDENTS_MAX} manifests need {digest}: delete those first"
            )));
        }
        for parent in &parents {
            let tags = call.registry().tags_of(repository, parent).await?;
            require_mutable(call, repository, &tags, "lose a part")?;
            for tag in tags {
                if let Err(missing) = call.check(Action::Delete, repository, Some(&tag)).await {
                    let missing = missing.needed_to(format!("delete {digest}, which is a part of it"));
                    return Err(call.refusal(Box::new(missing)).await);
                }
            }
        }
        open.extend(parents);
    }
    Ok(())
}

/// The caller has checked the principal's right on the repository itself, which may be `administer` alone.
pub(in crate::http::v2) async fn repository(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<(), Failure> {
    call.refuse(call.check_delegated(Action::Delete, repository, None).await).await?;
    if !snapshots::is_for_snapshot(call, repository) {
        snapshots::require_mutable(call, repository).await?;
    }
    let guard = &call.state.guard;
    // Without `delete`, every tag would look protected. Then those count that are protected from the administrator.
    let holder = call.principal.holder();
    let may_delete = guard.allows(&holder, Action::Delete, Target::Repository(repository)).await;
    let asked = if may_delete { &holder } else { &Principal::Admin };
    let can_protect = guard.can_protect_tags();
    let reads_all = can_protect_tags(call, repository);
    let mut page = Page { after: None, limit: (!reads_all).then_some(1) };
    loop {
        let tags = call.registry().tags(repository, &page).await?;
        require_mutable(call, repository, &tags.items, "be deleted")?;
        for tag in &tags.items {
            if can_protect && !guard.allows(asked, Action::Delete, Target::Tag(repository, tag)).await {
                let missing = Missing::new(&holder, Action::Delete, Some(repository)).for_tag(Some(tag));
                return Err(Failure::Denied {
                    missing: Box::new(missing),
                    is_for_user: call.delegated.is_some(),
                });
            }
            call.refuse(call.check_delegated(Action::Delete, repository, Some(tag)).await).await?;
        }
        if !(tags.more && reads_all) {
            return Ok(());
        }
        page.after = tags.items.last().map(ToString::to_string);
    }
}
