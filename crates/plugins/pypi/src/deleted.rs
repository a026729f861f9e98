//! The records that keep the names of deleted files taken, so that a pinned version never gets other code.
//!
//! They are those of the package formats: an empty file `NAME/.deleted` with the checksum. The cores record and
//! enforce released names themselves, and learn from these files what a restored or imported project has had.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use gossamer_sdk::files::calls::released::Selection;
use gossamer_sdk::files::calls::{Commit, DeleteFile, Expected, Naming, PutFile};
use gossamer_sdk::{ClientError, Digest, Manifest, Reference, RegistryClient, RepositoryName, without_quota};
use pep440_rs::Version;
use serde::Serialize;
use tracing::warn;

use crate::file::{File, METADATA_TYPE, TITLE};
use crate::filename::FileName;

/// Follows the name of the deleted file. `policies/pypi.json` declares it.
const SUFFIX: &str = "/.deleted";

/// No plugin claims it, because a record changes no page.
const CONFIG_TYPE: &str = "application/vnd.gossamer.pypi.deleted.v1";

/// What is left of a deleted file.
pub(crate) struct Record {
    name: FileName,
}

#[derive(Serialize)]
struct Facts {
    checksums: Checksums,
    /// The SHA-256 of the file's further layers, by their media types.
    layers: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct Checksums {
    sha256: String,
}

/// Whether a deletion leaves a [`Record`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Afterwards {
    Taken,
    Free,
}

impl Record {
    pub(crate) fn read(manifest: &Manifest) -> Option<Self> {
        let annotations = &manifest.layers().first()?.annotations;
        let name = annotations.get(TITLE)?.strip_suffix(SUFFIX)?.parse().ok()?;
        Some(Self { name })
    }
}

/// Why this content cannot have this name, if a deleted file had it with other content. The core would refuse it too,
/// but only after the content is stored, and with a status that twine may skip.
pub(crate) async fn refusal(
    registry: &RegistryClient,
    part: &RepositoryName,
    name: &FileName,
    content: &Digest,
) -> Result<Option<String>, ClientError> {
    let Some(tag) = name.tag() else { return Ok(None) };
    let records = registry.released(part, Selection::Key(tag)).await?;
    if records.iter().all(|record| record.digest == Some(*content)) {
        return Ok(None);
    }
    let repository = part.as_str().trim_start_matches("artifacts/").rsplit_once('/').unwrap_or_default().0;
    let forget = format!("gossamer package delete {repository} {}@{} --forget", name.project, name.version);
    Ok(Some(format!(
        "{name} was published and deleted, and cannot be used again; choose a new version, or run `{forget}`"
    )))
}

/// Whether a deleted file has had this name, and is not forgotten.
pub(crate) async fn is_taken(
    registry: &RegistryClient,
    part: &RepositoryName,
    name: &FileName,
) -> Result<bool, ClientError> {
    let Some(tag) = name.tag() else { return Ok(false) };
    Ok(!registry.released(part, Selection::Key(tag)).await?.is_empty())
}

/// The files that a project has had, with their content, in whichever way they were deleted.
pub(crate) async fn files(
    registry: &RegistryClient,
    part: &RepositoryName,
) -> Result<Vec<(FileName, Digest)>, ClientError> {
    let records = registry.released(part, Selection::All).await?;
    Ok(records
        .iter()
        .filter_map(|record| Some((record.name.as_str().parse().ok()?, record.digest?)))
        .collect())
}

/// The records of a project, with their manifests.
pub(crate) async fn records(
    registry: &RegistryClient,
    part: &RepositoryName,
) -> Result<Vec<(Record, Digest)>, ClientError> {
    let mut records = Vec::new();
    let mut after = None;
    loop {
        let page = registry.contents(part, after.as_ref()).await?;
        let Some(last) = page.last() else { return Ok(records) };
        after = Some(last.tag.clone());
        records.extend(page.iter().filter_map(|entry| Some((Record::read(&entry.manifest)?, entry.digest))));
    }
}

/// Frees the names of a version's deleted files, or else all names with that of the project. Returns their number.
pub(crate) async fn forget(
    registry: &RegistryClient,
    part: &RepositoryName,
    version: Option<&Version>,
) -> Result<usize, ClientError> {
    for (record, manifest) in records(registry, part).await? {
        if version.is_none_or(|version| record.name.version == *version) {
            registry.delete_manifest(part, &manifest).await?;
        }
    }
    let mut released = registry.released(part, Selection::All).await?;
    if let Some(version) = version {
        released.retain(|record| {
            record.name.as_str().parse::<FileName>().is_ok_and(|name| name.version == *version)
        });
    }
    registry.forget(part, &released).await?;
    // The record of the project counts only if nothing else was left of it.
    let files = released.iter().filter(|record| record.digest.is_some()).count();
    Ok(if files > 0 { files } else { released.len() })
}

/// Deletes the file that `reference` leads to. Returns whether there was one.
pub(crate) async fn delete(
    registry: &RegistryClient,
    part: &RepositoryName,
    reference: &Reference,
    afterwards: Afterwards,
) -> Result<bool, ClientError> {
    let Some((digest, manifest)) = registry.manifest(part, reference).await? else { return Ok(false) };
    if afterwards == Afterwards::Taken
        && let Ok(file) = File::read(&manifest)
    {
        let commit = exchange(&file, digest).ok_or(ClientError::Nonsense("no record for a file's name"))?;
        match without_quota(registry.commit_files(part, &commit)).await {
            // Another writer has deleted the file, or has replaced its manifest to yank it.
            Err(error) if error.unmet().is_some() && !has_name(registry, part, &file).await? => {}
            Ok(_) => {}
            // The disk may lack room for the record. If the caller lacks a right, the deletion says so too.
            Err(ClientError::Refused {
                status: StatusCode::FORBIDDEN | StatusCode::INSUFFICIENT_STORAGE,
                ..
            }) => {
                registry.delete_manifest(part, &digest).await?;
                record_afterwards(registry, part, &file).await;
                return Ok(true);
            }
            Err(error) => return Err(error),
        }
        // A commit removes only the tag, and subscribers know a deletion by the event of the manifest.
        registry.delete_untagged(part, &digest).await?;
        return Ok(true);
    }
    registry.delete_manifest(part, &digest).await?;
    Ok(true)
}

/// A full disk must not stay full for the sake of a record, so the deletion stands without one.
async fn record_afterwards(registry: &RegistryClient, part: &RepositoryName, file: &File) {
    let Some((commit, put)) = empty_commit().zip(record_of(file)) else { return };
    if let Err(error) = registry.commit_files(part, &commit.with(put)).await {
        warn!(%part, file = %file.name, %error, "Cannot keep the name of a deleted file taken");
    }
}

async fn has_name(
    registry: &RegistryClient,
    part: &RepositoryName,
    file: &File,
) -> Result<bool, ClientError> {
    let Some(tag) = file.name.tag() else { return Ok(false) };
    Ok(registry.manifest(part, &Reference::Tag(tag)).await?.is_some())
}

/// Puts the record in the file's place in one step, so that the name is never free.
fn exchange(file: &File, manifest: Digest) -> Option<Commit> {
    let mut delete = DeleteFile::new(file.name.as_str().parse().ok()?);
    delete.expected = Some(Expected::Manifest(manifest));
    // In this order, an undo takes the record away when it brings the file back.
    Some(empty_commit()?.with(delete).with(record_of(file)?))
}

fn record_of(file: &File) -> Option<PutFile> {
    let facts = Facts {
        checksums: Checksums { sha256: file.content.digest.hex() },
        layers: file.metadata.iter().map(|blob| (METADATA_TYPE.to_owned(), blob.digest.hex())).collect(),
    };
    let mut put = PutFile::new(format!("{}{SUFFIX}", file.name).parse().ok()?, Digest::sha256(b""), 0);
    put.facts = Some(serde_json::to_string(&facts).ok()?.parse().ok()?);
    // Who may delete need not be allowed to create.
    put.as_plugin = true;
    Some(put)
}

fn empty_commit() -> Option<Commit> {
    let mut commit = Commit::new(CONFIG_TYPE.parse().ok()?);
    commit.naming = Naming::Md5;
    Some(commit)
}
