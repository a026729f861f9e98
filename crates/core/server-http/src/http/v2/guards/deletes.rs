//! The guards of a delete. It takes the right to delete every tag that it would remove or leave incomplete, and
//! none of those may be immutable. The transaction decides which tags those are, so that none can come in between.

use std::collections::BTreeSet;

use gossamer_oci::files::{TITLE, is_tag_of};
use gossamer_oci::{Digest, Reference, RepositoryName, Tag};
use gossamer_registry::immutable::Harm;
use gossamer_registry::{Error, Page, premises};
use gossamer_server_access::access::{Action, Missing, Principal};

use super::snapshots;
use crate::http::v2::error::Failure;
use crate::http::v2::{Call, Target};

/// The most manifests that may need what is deleted. Each takes two reads.
const DEPENDENTS_MAX: usize = 10_000;

/// How often a deletion may find tags that it has not checked.
const ATTEMPTS_MAX: usize = 16;

/// What is deleted, as far as that decides which tags may go.
#[derive(Clone, Copy)]
pub(in crate::http::v2) enum Extent {
    Content,
    /// A manifest that must be in no tagged index, and have no other tags than those that its client has seen.
    AsSeen {
        manifest: Digest,
        tags: Digest,
    },
    Repository,
}

/// Carries out a deletion that has passed its guard, and checks each tag that the transaction finds it to affect.
pub(in crate::http::v2) async fn commit<T, F: Future<Output = Result<T, Failure>>>(
    call: &Call<'_>,
    repository: &RepositoryName,
    extent: Extent,
    delete: impl Fn() -> F,
) -> Result<T, Failure> {
    if call.state.guard.can_protect_tags() || matches!(extent, Extent::AsSeen { .. }) {
        premises::limit_deletions(repository, []);
    }
    for _ in 1..ATTEMPTS_MAX {
        let deleted = delete().await;
        let Err(Failure::Registry(error)) = &deleted else { return deleted };
        let Error::Unchecked(tags) = &**error else { return deleted };
        match extent {
            Extent::Content => names(call, repository, tags).await?,
            Extent::AsSeen { manifest, tags: seen } => {
                require_as_seen(call, (repository, &manifest), seen, tags).await?;
                names(call, repository, tags).await?;
            }
            Extent::Repository => tags_of_repository(call, repository, tags).await?,
        }
        premises::limit_deletions(repository, tags.iter().cloned());
    }
    delete().await
}

/// The tags of attachments go with their image in any case.
async fn require_as_seen(
    call: &Call<'_>,
    (repository, manifest): (&RepositoryName, &Digest),
    seen: Digest,
    affected: &[Tag],
) -> Result<(), Failure> {
    let own = call.registry().tags_of(repository, manifest).await?;
    let attached = attached_to_image(call, repository, *manifest).await?;
    if premises::digest_of_tags(own.iter().map(Tag::as_str)) != seen {
        return Err(Failure::Conflict(format!(
            "the tags of {repository}@{manifest} have changed meanwhile, so it stays"
        )));
    }
    match affected.iter().find(|tag| !own.contains(tag) && !attached.contains(tag)) {
        Some(tag) => Err(Failure::Conflict(format!("{repository}:{tag} needs the image too, so it stays"))),
        None => Ok(()),
    }
}

/// The tags that are attached to an image or its platforms, at any depth.
async fn attached_to_image(
    call: &Call<'_>,
    repository: &RepositoryName,
    image: Digest,
) -> Result<Vec<Tag>, Failure> {
    let mut tags = Vec::new();
    let (mut open, mut seen) = (vec![image], BTreeSet::new());
    while let Some(digest) = open.pop() {
        let stored = match call.registry().manifest(repository, &digest.into()).await {
            Err(Error::ManifestUnknown(_)) => continue,
            stored => stored?,
        };
        open.extend(
            stored.manifest.children().iter().map(|child| child.digest).filter(|child| seen.insert(*child)),
        );
        tags.extend(call.registry().attached_tags(repository, digest).await?);
    }
    Ok(tags)
}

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
            require_mutable(call, repository, &tags, Harm::Deleted)?;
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
        if let Err(refusal) = require_mutable(call, repository, std::slice::from_ref(tag), Harm::Deleted) {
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
    harm: Harm,
) -> Result<(), Failure> {
    let immutable = call.registry().immutable_tags(repository);
    Ok(tags.iter().try_for_each(|tag| immutable.require_mutable(repository, tag, harm))?)
}

/// Whether some tags of the repository may be harder to delete than others.
fn can_protect_tags(call: &Call<'_>, repository: &RepositoryName) -> bool {
    call.state.guard.can_protect_tags() || !call.registry().immutable_tags(repository).is_empty()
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
    require_mutable(call, repository, &tags, Harm::DeletedWithSubject)?;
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
            require_mutable(call, repository, &tags, Harm::Incomplete)?;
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
    let reads_all = can_protect_tags(call, repository);
    let mut page = Page { after: None, limit: (!reads_all).then_some(1) };
    loop {
        let tags = call.registry().tags(repository, &page).await?;
        require_mutable(call, repository, &tags.items, Harm::Deleted)?;
        tags_of_repository(call, repository, &tags.items).await?;
        page.after = tags.items.last().map(ToString::to_string);
        // That saves the transaction a second attempt, in which each would be checked again.
        if call.state.guard.can_protect_tags() {
            premises::limit_deletions(repository, tags.items);
        }
        if !(tags.more && reads_all) {
            return Ok(());
        }
    }
}

async fn tags_of_repository(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
) -> Result<(), Failure> {
    let guard = &call.state.guard;
    // Without `delete`, every tag would look protected. Then those count that are protected from the administrator.
    let holder = call.principal.holder();
    let may_delete = guard.allows(&holder, Action::Delete, Target::Repository(repository)).await;
    let asked = if may_delete { &holder } else { &Principal::Admin };
    for tag in tags {
        if guard.can_protect_tags()
            && !guard.allows(asked, Action::Delete, Target::Tag(repository, tag)).await
        {
            let missing = Missing::new(&holder, Action::Delete, Some(repository)).for_tag(Some(tag));
            return Err(Failure::Denied {
                missing: Box::new(missing),
                is_for_user: call.delegated.is_some(),
            });
        }
        call.refuse(call.check_delegated(Action::Delete, repository, Some(tag)).await).await?;
    }
    Ok(())
}
