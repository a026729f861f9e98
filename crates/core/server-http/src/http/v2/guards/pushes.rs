//! The guards of a push.

use gossamer_events::{is_marks_of_images, owner_key};
use gossamer_oci::{Algorithm, Digest, Manifest, Reference, RepositoryName, Tag};
use gossamer_registry::immutable::Harm;
use gossamer_registry::{Error, PutManifest, StoredManifest};
use gossamer_server_access::access::settings::Right;
use gossamer_server_access::access::{Action, Missing, Principal, deferred};
use gossamer_server_cache::cache::{Caches, note_push};
use gossamer_server_gateway::admission::{Admission, Question, Source};

use super::{hiding, not_admitted, parts, snapshots};
use crate::deployers;
use crate::http::image_names;
use crate::http::v2::error::Failure;
use crate::http::v2::{Call, Target};

/// Checks that anything may be pushed to the repository at all.
pub(in crate::http::v2) async fn require_push(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<(), Failure> {
    call.require(Action::Push, repository).await?;
    call.require_name(repository)?;
    require_hosted(call, repository)?;
    if repository.plugin().is_none() {
        Box::pin(hiding::require_nothing_hidden(call, repository)).await?;
    }
    snapshots::require_mutable(call, repository).await
}

/// Like [`require_push`], but a scanner may attach reports also in a cache or a snapshot, whose guards need them there.
/// It then returns the refusal for any manifest that is no [report](is_report).
pub(in crate::http::v2) async fn require_push_or_scanner(
    call: &Call<'_>,
    repository: &RepositoryName,
) -> Result<Option<Failure>, Failure> {
    match require_push(call, repository).await {
        Err(refusal @ Failure::ReadOnly(_)) if is_scanner(call, repository).await => Ok(Some(refusal)),
        checked => checked.map(|()| None),
    }
}

/// Checks what depends on the manifest itself, which can add to the tags that it keeps. Its blobs may be mounted `from`
/// another repository.
pub(in crate::http::v2) async fn require_content(
    call: &Call<'_>,
    put: &mut PutManifest,
    from: Option<&RepositoryName>,
) -> Result<(), Failure> {
    require_copied_content(call, put, from.map_or(Source::Nothing, Source::Blobs)).await
}

/// Like [`require_content`], for a manifest of which more than its blobs may still be in another repository.
pub(super) async fn require_copied_content(
    call: &Call<'_>,
    put: &mut PutManifest,
    source: Source<'_>,
) -> Result<(), Failure> {
    parts::require_push(call, put).await?;
    require_deferred(call, put).await?;
    require_admitted(call, put, source).await?;
    if !call.is_dry_run() {
        Box::pin(note_push(call.registry(), put, digest(put))).await?;
    }
    Ok(())
}

/// Returns the tags that the client may create but not move; the registry enforces this in the transaction. If the
/// client may only move tags, those that do not exist are refused.
pub(in crate::http::v2) async fn kept(
    call: &Call<'_>,
    repository: &RepositoryName,
    tags: &[Tag],
) -> Result<Vec<Tag>, Failure> {
    let immutable = call.registry().immutable_tags(repository);
    let mut kept = Vec::new();
    for tag in tags {
        let check = |action| call.check(action, repository, Some(tag));
        match (check(Action::Create).await, check(Action::Update).await) {
            (Ok(()), Ok(())) => {}
            (Ok(()), Err(_)) => kept.push(tag.clone()),
            (Err(missing), Ok(())) => {
                let reference = Reference::Tag(tag.clone());
                if call.registry().manifest(repository, &reference).await.is_err() {
                    return Err(call.refusal(missing).await);
                }
            }
            (Err(missing), Err(_)) => return Err(call.refusal(missing).await),
        }
        if immutable.has(tag) && !kept.contains(tag) {
            kept.push(tag.clone());
        }
    }
    Ok(kept)
}

/// Says why a tag was kept.
pub(in crate::http::v2) async fn not_stored(
    call: &Call<'_>,
    repository: &RepositoryName,
    error: Error,
) -> Failure {
    let Error::TagKept(tag) = &error else { return error.into() };
    let immutable = call.registry().immutable_tags(repository);
    if let Err(refusal) = immutable.require_mutable(repository, tag, Harm::Moved) {
        return refusal.into();
    }
    let checked = match call.check(Action::Update, repository, Some(tag)).await {
        Ok(()) => parts::require_replace(call, repository, tag).await,
        Err(missing) => Err(missing),
    };
    call.refuse(checked).await.err().unwrap_or_else(|| error.into())
}

/// Checks the rights for what a plugin will do later because of this manifest. No challenge can name them, since they
/// depend on the body, so they count whatever the scopes of the client's token are.
async fn require_deferred(call: &Call<'_>, put: &PutManifest) -> Result<(), Failure> {
    let PutManifest { repository, content, content_type, .. } = put;
    // The registry refuses what cannot be parsed.
    let manifest = repository.plugin().and_then(|_| Manifest::parse(content, content_type.as_ref()).ok());
    let Some(manifest) = manifest else { return Ok(()) };
    let user = call.user().holder();
    let tags: Vec<Tag> = put.reference.tag().into_iter().chain(&put.tags).cloned().collect();
    for (affected, actions) in deferred::required(repository, &tags, &manifest)? {
        let mut lacking = Vec::new();
        for action in actions {
            if !may_affect(call, action, repository, &affected).await {
                lacking.push(action);
            }
        }
        let purpose = "store settings by which a plugin changes it later, such as those of a mirror";
        let checked = Missing::unless_none(&user, &lacking, &affected);
        call.refuse(checked.map_err(|missing| Box::new(missing.needed_to(purpose)))).await?;
    }
    for project in deferred::deployed(&manifest).collect::<Vec<_>>() {
        let may_deploy = |who| call.state.guard.allows(who, Action::Push, Target::Deployment(&project));
        if !(may_deploy(call.principal).await && may_deploy(&user).await) {
            let missing =
                Missing { right: Some(Right::Deploy), ..Missing::new(&user, Action::Push, Some(&project)) };
            return Err(call.refusal(Box::new(missing.needed_to("have a plugin run code"))).await);
        }
    }
    let is_owner = repository.plugin().is_some_and(|plugin| user == Principal::Plugin(plugin));
    if deployers::is_plugin_record(repository, &manifest)
        && !is_owner
        && !call.state.guard.allows(&user, Action::Administer, Target::Mesh).await
    {
        let missing = Missing::new(&user, Action::Administer, None);
        return Err(call.refusal(Box::new(missing.needed_to("store a record of the jobs plugin"))).await);
    }
    Ok(())
}

/// Whether the right on `affected` is there, for a manifest that is pushed to `stored`.
async fn may_affect(
    call: &Call<'_>,
    action: Action,
    stored: &RepositoryName,
    affected: &RepositoryName,
) -> bool {
    // The name of the repository that `stored` belongs to means that repository, and no part of its parent.
    let access = call.state.guard.access();
    let is_part_too = access.is_some_and(|it| it.part(affected).is_some() || it.is_ambiguous_part(affected));
    if !is_part_too || affected.as_str() != owner_key(stored) {
        return call.holder_may(action, affected).await;
    }
    let guard = &call.state.guard;
    guard.allows(&call.principal.holder(), action, Target::Whole(affected)).await
        && guard.allows(&call.user().holder(), action, Target::Whole(affected)).await
}

/// Refuses to write to a repository of a cache, or under a name in a group.
fn require_hosted(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    if call.parts.extensions.get::<Caches>().is_some_and(|caches| caches.of(repository).is_some()) {
        return Err(Failure::ReadOnly(format!(
            "{repository} belongs to a cache of another registry: push under another name"
        )));
    }
    if let Some(group) =
        image_names::layout(&call.parts.extensions).and_then(|it| it.group_of(repository.as_str()))
    {
        return Err(Failure::Conflict(format!(
            "{repository} is in the group {group}: name one of its members"
        )));
    }
    Ok(())
}

pub(in crate::http::v2) async fn is_scanner(call: &Call<'_>, repository: &RepositoryName) -> bool {
    let admission = Admission::of(call.parts).filter(|_| !is_marks_of_images(repository));
    let Some(admission) = admission else { return false };
    Box::pin(admission.guards().expects_scans_from(call.user(), repository)).await
}

/// An attachment without a tag, which cannot take the place of any image.
pub(in crate::http::v2) async fn is_report(call: &Call<'_>, put: &PutManifest) -> bool {
    let manifest = Manifest::parse(&put.content, put.content_type.as_ref()).ok();
    let Some((admission, manifest)) = Admission::of(call.parts).zip(manifest) else { return false };
    let stored = StoredManifest { digest: digest(put), content: put.content.clone(), manifest };
    put.reference.tag().is_none()
        && put.tags.is_empty()
        && Box::pin(admission.guards().is_attached(&put.repository, &stored)).await
}

async fn require_admitted(call: &Call<'_>, put: &PutManifest, source: Source<'_>) -> Result<(), Failure> {
    let Some(admission) = Admission::of(call.parts) else { return Ok(()) };
    // The registry parses it in the same way, and says what is wrong.
    let Ok(manifest) = Manifest::parse(&put.content, put.content_type.as_ref()) else { return Ok(()) };
    let manifest = &StoredManifest { digest: digest(put), content: put.content.clone(), manifest };
    let tags: &Vec<_> = &put.reference.tag().into_iter().chain(&put.tags).cloned().collect();
    let question = Question {
        principal: call.user(),
        action: Action::Push,
        repository: &put.repository,
        tags,
        manifest,
    };
    let checked = admission.check_copy(call.parts, question, source).await;
    checked.map_err(|refusal| not_admitted(call, admission, refusal, tags.first().zip(Some(manifest))))
}

/// The digest under which the manifest would be stored.
pub(in crate::http::v2) fn digest(put: &PutManifest) -> Digest {
    Digest::of(put.reference.digest().map_or(Algorithm::Sha256, Digest::algorithm), &put.content)
}

/// What the transaction would say to a tag that [`kept`] has returned, for checks that make none.
pub(in crate::http::v2) async fn require_unmoved(
    call: &Call<'_>,
    repository: &RepositoryName,
    tag: &Tag,
    digest: Digest,
) -> Result<(), Failure> {
    match call.registry().manifest(repository, &tag.clone().into()).await {
        Ok(present) if present.digest != digest => {
            Err(not_stored(call, repository, Error::TagKept(tag.clone())).await)
        }
        Ok(_) | Err(Error::ManifestUnknown(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
