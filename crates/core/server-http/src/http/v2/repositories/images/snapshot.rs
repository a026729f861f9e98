//! Takes and deletes a snapshot of images. It has the same marks as a plugin's snapshot, so the same guards protect it.

use bytes::Bytes;
use gossamer_events::{Sequence, SnapshotMark, snapshot_marks_of_any};
use gossamer_oci::files::check::Usage;
use gossamer_oci::media_type::IMAGE_MANIFEST;
use gossamer_oci::{Digest, Reference, RepositoryName, Tag};
use gossamer_registry::{Condition, Error, Page, PutManifest, premises};
use gossamer_server_access::access::Action;
use gossamer_server_gateway::admission::Unguarded;
use http::request::Parts;
use serde_json::json;

use super::TURNS;
use super::plan::{Counts, Plan, find, select};
use super::selection::Selection;
use crate::http::v2::error::Failure;
use crate::http::v2::guards::{deletes, pushes, snapshots};
use crate::http::v2::repositories::call_of;
use crate::http::v2::{Call, Shared, manifests};

const MARK_TYPE: &str = "application/vnd.gossamer.snapshot.v1+json";

/// Set before the first image is copied. From then on, only a repetition of this call changes the snapshot.
const BEGUN: &str = "begun";

/// Set after the last one. From then on, nothing does.
const FROZEN: &str = "frozen";

const DELETION_ROUNDS_MAX: usize = 8;

/// Continues a snapshot of the same source that is unfinished.
pub(super) async fn take(
    state: &Shared,
    mut parts: Parts,
    from: &RepositoryName,
    to: &RepositoryName,
) -> Result<Counts, Failure> {
    parts.extensions.insert(snapshots::OfImages);
    parts.extensions.insert(Unguarded);
    let call = call_of(state, &parts)?;
    call.require(Action::Pull, from).await?;
    pushes::require_push(&call, to).await?;
    let marks = marks_of(to)?;
    call.require_name(&marks)?;
    let _turn = TURNS.acquire().await;
    let begun = read_mark(&call, to).await?.filter(|begun| begun.from == from.as_str());
    let is_new = begun.is_none();
    let of_source = read_mark(&call, from).await?;
    let mark = manifest(&begun.unwrap_or_else(|| SnapshotMark::new(from.as_str(), of_source)));
    if is_new {
        require_unused(&call, to).await?;
    }
    let selection = select(&call, from, &[]).await?;
    let plan = Plan::checked(&call, (from, to), &selection, true).await?;
    let room = if is_new {
        Usage { bytes: mark.len() as u64, manifests: 1, tags: 2 }
    } else {
        Usage { bytes: 0, manifests: 0, tags: 1 }
    };
    plan.check_room(&call, &marks, room).await?;
    if is_new {
        // What was pushed during the check would be deleted.
        premises::rely_on_unused(&marks, true);
        set_mark(&call, &marks, BEGUN.parse()?, &mark).await?;
        premises::rely_on_unused(&marks, false);
    }
    premises::rely_on_snapshot(to);
    premises::rely_on_existence(&marks);
    plan.carry_out(&call).await?;
    remove_surplus(&call, to, &selection).await?;
    set_mark(&call, &marks, FROZEN.parse()?, &mark).await?;
    Ok(plan.counts)
}

/// Returns the event of the deletion. The marks go last, so that no part of a snapshot is ever open to changes.
pub(super) async fn delete(
    state: &Shared,
    mut parts: Parts,
    repository: &RepositoryName,
) -> Result<Option<Sequence>, Failure> {
    parts.extensions.insert(snapshots::OfImages);
    let call = call_of(state, &parts)?;
    call.require(Action::Delete, repository).await?;
    if !snapshots::is_snapshot(&call, repository).await? {
        return Err(Failure::Unknown(format!(
            "{repository} is no snapshot; `gossamer repo delete` deletes other repositories"
        )));
    }
    let marks = marks_of(repository)?;
    premises::rely_on_unused(&marks, true);
    let mut sequence = None;
    let mut rounds = 0;
    loop {
        match deletes::repository(&call, repository).await {
            Ok(()) => sequence = super::super::delete_checked(&call, repository).await?,
            // The deletion was interrupted, or the snapshot was before its first image.
            Err(Failure::Registry(error)) if matches!(*error, Error::NameUnknown(_)) => {}
            Err(failure) => return Err(failure),
        }
        rounds += 1;
        match call.registry().delete_repository(&marks, manifests::author(&call)).await {
            // The snapshot is still being taken.
            Err(Error::Used(_)) if rounds < DELETION_ROUNDS_MAX => {}
            deleted => return Ok(deleted.map(|_| sequence)?),
        }
    }
}

fn marks_of(snapshot: &RepositoryName) -> Result<RepositoryName, Failure> {
    snapshot_marks_of_any(snapshot).ok_or_else(|| {
        Failure::Invalid(format!("{snapshot} is too long for a snapshot: choose a shorter name"))
    })
}

async fn read_mark(call: &Call<'_>, snapshot: &RepositoryName) -> Result<Option<SnapshotMark>, Failure> {
    let Some(marks) = snapshot_marks_of_any(snapshot) else { return Ok(None) };
    let begun = find(call, &marks, Reference::Tag(BEGUN.parse()?)).await?;
    Ok(begun.and_then(|begun| SnapshotMark::of(&begun.manifest)))
}

/// That of both marks.
fn manifest(mark: &SnapshotMark) -> Bytes {
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": IMAGE_MANIFEST,
        "config": { "mediaType": MARK_TYPE, "digest": Digest::sha256(b""), "size": 0 },
        "layers": [],
        "annotations": { SnapshotMark::ANNOTATION: json!(mark).to_string() },
    });
    Bytes::from(manifest.to_string())
}

/// Images without a tag count too: they would be frozen with the snapshot, and deleted with it.
async fn require_unused(call: &Call<'_>, repository: &RepositoryName) -> Result<(), Failure> {
    let stored = call.registry().digest_rows(repository.clone(), String::new()).await?;
    if !stored.is_empty() || snapshots::is_snapshot(call, repository).await? {
        return Err(Failure::Conflict(format!("{repository} exists: give the snapshot a new name")));
    }
    Ok(())
}

/// The marks are the core's own record, so neither rights nor admission apply to them.
async fn set_mark(call: &Call<'_>, marks: &RepositoryName, tag: Tag, mark: &Bytes) -> Result<(), Failure> {
    let config = futures::stream::empty::<Result<Bytes, Error>>();
    call.registry().put_blob(marks, &call.principal.name(), &Digest::sha256(b""), config).await?;
    let put = PutManifest {
        repository: marks.clone(),
        reference: Reference::Tag(tag.clone()),
        tags: Vec::new(),
        content_type: IMAGE_MANIFEST.parse().ok(),
        condition: Condition::default(),
        kept: vec![tag],
        content: mark.clone(),
        author: manifests::author(call),
    };
    match call.registry().put_manifest(put).await {
        Ok(_) => Ok(()),
        Err(Error::TagKept(_)) => Err(Failure::Conflict(
            "a snapshot of another source has just got this name: choose a new one".to_owned(),
        )),
        Err(error) => Err(error.into()),
    }
}

/// Deletes the tags that the source has lost since an interrupted attempt copied them.
async fn remove_surplus(
    call: &Call<'_>,
    snapshot: &RepositoryName,
    selection: &Selection,
) -> Result<(), Failure> {
    let mut page = Page::default();
    loop {
        let tags = call.registry().tag_digests(snapshot, &page).await?;
        page.after = tags.last().map(|(last, _)| last.to_string());
        if page.after.is_none() {
            return Ok(());
        }
        for (tag, _) in tags {
            if !selection.tags.contains_key(&tag) {
                deletes::manifest(call, snapshot, &Reference::Tag(tag.clone())).await?;
                call.registry().delete_tag(snapshot, &tag, manifests::author(call)).await?;
            }
        }
    }
}
