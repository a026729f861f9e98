//! A commit of files: finds the manifest of each change, checks it as a push or a delete, and hands all to the registry.

use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use gossamer_events::Sequence;
use gossamer_oci::files::{
    Change, Commit, Committed, CopyFile, DeleteFile, Expected, Name, REPEATED_HEADER, Source, Unmet,
};
use gossamer_oci::{Digest, Manifest, MediaType, Reference, RepositoryName, Tag, media_type};
use gossamer_registry::files::{Precondition, Put, Transaction, Write};
use gossamer_registry::{Condition, Error, PutManifest, StoredManifest, premises};
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::Admission;
use time::OffsetDateTime;

use super::refusal;
use crate::deployers::Deployment;
use crate::http::v2::body::RequestBody;
use crate::http::v2::error::Failure;
use crate::http::v2::guards::{copies, deletes, pushes, snapshots};
use crate::http::v2::records;
use crate::http::v2::{Call, manifests};

/// One change of a commit.
#[derive(Clone, Copy)]
struct Step<'a> {
    position: usize,
    change: &'a Change,
    tag: &'a Tag,
}

pub(super) async fn answer(
    call: &Call<'_>,
    repository: RepositoryName,
    body: RequestBody,
) -> Result<Response, Failure> {
    let content = match body.collect(Commit::BYTES_MAX).await {
        Err(Failure::ManifestTooLarge { .. }) => return Err(too_large()),
        content => content?,
    };
    let commit = Commit::from_json(&content).map_err(invalid)?;
    let (committed, sequence) = carry_out(call, repository, &commit).await?;
    let mut response = Json(committed).into_response();
    manifests::name_event(response.headers_mut(), call, sequence);
    Ok(response)
}

/// Checks the commit and has the registry make it. Returns its last event, too.
pub(super) async fn carry_out(
    call: &Call<'_>,
    repository: RepositoryName,
    commit: &Commit,
) -> Result<(Committed, Option<Sequence>), Failure> {
    let tags = commit.tags().map_err(invalid)?;
    let as_plugin = call.as_plugin();
    require_rights(call, &repository, commit, &tags, false).await?;
    require_rights(&as_plugin, &repository, commit, &tags, true).await?;
    if commit.changes.iter().all(Change::is_as_plugin) {
        // No request of a user changes a snapshot, whoever has the right.
        snapshots::require_mutable(call, &repository).await?;
    }
    records::refuse_files(call, &repository)?;
    let mut writes = Vec::with_capacity(tags.len());
    let mut bytes = 0;
    let mut layers = 0;
    let mut no_rival = None;
    for (position, (change, tag)) in commit.changes.iter().zip(&tags).enumerate() {
        let call = if change.is_as_plugin() { &as_plugin } else { call };
        let put = put(call, &repository, commit, Step { position, change, tag }).await?;
        premises::also_rely_on_no_rival(&repository, &mut no_rival);
        bytes += put.as_ref().map_or(0, |put| put.manifest.content.len());
        if bytes > Commit::BYTES_MAX {
            return Err(too_large());
        }
        layers += put.as_ref().map_or(0, |put| put.manifest.manifest.layers().len());
        if layers > Commit::LAYERS_MAX {
            return Err(invalid(format!(
                "the files of a commit can have at most {} layers",
                Commit::LAYERS_MAX
            )));
        }
        let mut expected = change.expected();
        if let Change::Delete(delete) = change {
            expected = checked_delete(call, &repository, delete).await?;
        }
        writes.push(Write { tag: tag.clone(), expected, put });
        // Rights are mostly known without waiting, and a thousand manifests take long to parse.
        tokio::task::consume_budget().await;
    }
    let transaction = Transaction {
        repository: repository.clone(),
        writes,
        revisions: revisions(commit),
        collects_replaced: call.state.settings.deletes,
        is_repeated: call.headers().contains_key(REPEATED_HEADER),
        author: manifests::author(call),
    };
    let written = match call.registry().commit_files(transaction).await {
        Ok(written) => written,
        Err(error) => return Err(refusal::of(call, &repository, commit, error).await),
    };
    let mut committed = Committed::default();
    for (tag, moved) in tags.into_iter().zip(written.moves) {
        committed.push(tag, moved.after, moved.is_change());
    }
    Ok((committed, written.sequence))
}

/// The rights that do not depend on a manifest, for the changes that are made `as_plugin` or for those that are not.
async fn require_rights(
    call: &Call<'_>,
    repository: &RepositoryName,
    commit: &Commit,
    tags: &[Tag],
    as_plugin: bool,
) -> Result<(), Failure> {
    let changes = commit.changes.iter().zip(tags).filter(|(change, _)| change.is_as_plugin() == as_plugin);
    let (deletes, puts): (Vec<_>, Vec<_>) =
        changes.partition(|(change, _)| matches!(change, Change::Delete(_)));
    let deleted: Vec<_> = deletes.into_iter().map(|(_, tag)| tag.clone()).collect();
    if !puts.is_empty() {
        pushes::require_push(call, repository).await?;
    }
    if !deleted.is_empty() {
        call.require_deletes("GET")?;
        deletes::tags(call, repository, &deleted).await?;
    }
    Ok(())
}

/// The manifest that the change gives its tag, once it is allowed. `None` for a delete.
async fn put(
    call: &Call<'_>,
    repository: &RepositoryName,
    commit: &Commit,
    step: Step<'_>,
) -> Result<Option<Put>, Failure> {
    let Step { change, tag, .. } = step;
    let (manifest, from) = match change {
        Change::Put(put) => {
            let mut source = put.from.clone();
            if let Some(from) = &put.from {
                call.require(Action::Pull, from).await?;
                copies::blob(call, (from, repository), &put.digest).await?;
                // The policy must read the content where it is, and the source may lack what the repository has.
                if Admission::of(call.parts).is_some()
                    && call.registry().blob(repository, &put.digest).await.is_ok()
                {
                    source = Some(repository.clone());
                }
            }
            (new_manifest(commit.manifest(put).map_err(invalid)?.into())?, source)
        }
        Change::Copy(copy) => (source(call, repository, copy, step).await?, Some(copy.from.clone())),
        Change::Delete(_) => return Ok(None),
        _ => return Err(invalid("this core does not know the kind of change")),
    };
    let put = allowed(call, repository, tag, manifest, from).await?;
    Ok(Some(Put { is_upkeep: change.is_as_plugin(), ..put }))
}

/// Checks the manifest as a push to the tag.
async fn allowed(
    call: &Call<'_>,
    repository: &RepositoryName,
    tag: &Tag,
    manifest: Arc<StoredManifest>,
    from: Option<RepositoryName>,
) -> Result<Put, Failure> {
    let mut push = PutManifest {
        repository: repository.clone(),
        reference: tag.clone().into(),
        tags: Vec::new(),
        content_type: Some(manifest.manifest.media_type().clone()),
        condition: Condition::default(),
        kept: pushes::kept(call, repository, std::slice::from_ref(tag)).await?,
        content: manifest.content.clone(),
        author: manifests::author(call),
    };
    pushes::require_content(call, &mut push, from.as_ref()).await?;
    require_file(&push)?;
    Ok(Put { manifest, from, may_replace: push.kept.is_empty(), is_upkeep: false })
}

pub(super) fn require_file(push: &PutManifest) -> Result<(), Failure> {
    if Deployment::of_push(push).is_some() {
        return Err(invalid("a project of jobs is no file: deploy it with `gossamer job deploy`"));
    }
    Ok(())
}

/// A delete takes the whole tag. If the caller has chosen that, it may have other content than the file that is meant.
/// Returns the precondition by which the transaction deletes only what was checked here.
async fn checked_delete(
    call: &Call<'_>,
    repository: &RepositoryName,
    delete: &DeleteFile,
) -> Result<Option<Expected>, Failure> {
    let DeleteFile { name, tag: Some(tag), expected: None | Some(Expected::Present), .. } = delete else {
        return Ok(delete.expected);
    };
    let stored = match call.registry().manifest(repository, &tag.clone().into()).await {
        Err(Error::ManifestUnknown(_)) if delete.expected.is_none() => return Ok(Some(Expected::Absent)),
        // No manifest has this digest, so the precondition fails as it should.
        Err(Error::ManifestUnknown(_)) => return Ok(Some(Expected::Manifest(Digest::sha256(b"")))),
        stored => stored?,
    };
    if stored.manifest.layers().len() == 1 && has_file(&stored, tag, name) {
        return Ok(Some(Expected::Manifest(stored.digest)));
    }
    Err(invalid(format!(
        "the tag {tag} has other content than the file {name:?}; to delete all of it, name its manifest {} in `if`",
        stored.digest
    )))
}

fn has_file(stored: &StoredManifest, tag: &Tag, name: &Name) -> bool {
    let source =
        Source { tag, digest: stored.digest, manifest: &stored.manifest, time: OffsetDateTime::UNIX_EPOCH };
    source.find(Some(name.as_str())).is_some()
}

pub(super) fn new_manifest(content: Bytes) -> Result<Arc<StoredManifest>, Failure> {
    let content_type: Option<MediaType> = media_type::IMAGE_MANIFEST.parse().ok();
    let manifest = Manifest::parse(&content, content_type.as_ref()).map_err(Error::from)?;
    Ok(Arc::new(StoredManifest { digest: Digest::sha256(&content), content, manifest }))
}

async fn source(
    call: &Call<'_>,
    repository: &RepositoryName,
    copy: &CopyFile,
    step: Step<'_>,
) -> Result<Arc<StoredManifest>, Failure> {
    let CopyFile { name, from, .. } = copy;
    let Step { position, tag, .. } = step;
    let unmet = |reason| Failure::Unmet(Unmet::Source(position), reason);
    call.require(Action::Pull, from).await?;
    let reference = Reference::Tag(tag.clone());
    // A hash as the tag stands for the name, also where the title has only a part of it.
    let is_meant = |stored: &StoredManifest| match copy.tag {
        Some(_) => has_file(stored, tag, name),
        None => !stored.manifest.layers().is_empty(),
    };
    // A repeated commit must not depend on what has become of the source.
    if let Some(expected) = copy.manifest
        && let Ok(present) = call.registry().manifest(repository, &reference).await
        && present.digest == expected
    {
        return Ok(present);
    }
    let manifest = match call.registry().manifest(from, &reference).await {
        Ok(manifest) if is_meant(&manifest) => manifest,
        Ok(_) | Err(Error::ManifestUnknown(_)) => {
            return Err(unmet(format!("{from} has no file {name:?} at the tag {tag}; check `naming`")));
        }
        Err(error) => return Err(error.into()),
    };
    if copy.manifest.is_some_and(|expected| expected != manifest.digest) {
        return Err(unmet(format!("the file {name:?} of {from} has changed")));
    }
    copies::manifest(call, (from, repository), Some(tag), &manifest).await?;
    Ok(manifest)
}

fn revisions(commit: &Commit) -> Vec<Precondition> {
    let of_repository = commit.revision.map(|revision| Precondition { package: None, revision });
    let of_packages = commit.package_revisions.iter();
    let of_packages = of_packages
        .map(|(package, revision)| Precondition { package: Some(package.clone()), revision: *revision });
    of_repository.into_iter().chain(of_packages).collect()
}

pub(super) fn too_large() -> Failure {
    Error::TooLarge { what: "a commit", limit: Commit::BYTES_MAX as u64 }.into()
}

pub(super) fn invalid(reason: impl ToString) -> Failure {
    Failure::Invalid(reason.to_string())
}
