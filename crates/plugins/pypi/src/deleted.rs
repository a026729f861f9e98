//! The records that keep the names of deleted files taken, so that a pinned version never gets other code.
//!
//! They are those of the package formats: an empty file `NAME/.deleted` with the checksum. Cores read them for `/v2`.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use gossamer_sdk::files::calls::{Commit, DeleteFile, Expected, Naming, PutFile};
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::{ClientError, Digest, Manifest, Reference, RegistryClient, RepositoryName, without_quota};
use pep440_rs::Version;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::file::{File, METADATA_TYPE, TITLE};
use crate::filename::{self, FileName};

/// Follows the name of the deleted file. `policies/pypi.json` declares it.
const SUFFIX: &str = "/.deleted";

/// No plugin claims it, because a record changes no page.
const CONFIG_TYPE: &str = "application/vnd.gossamer.pypi.deleted.v1";

/// What is left of a deleted file.
pub(crate) struct Record {
    pub(crate) name: FileName,
    facts: Facts,
}

#[derive(Serialize, Deserialize)]
struct Facts {
    checksums: Checksums,
    /// The SHA-256 of the file's further layers, by their media types.
    #[serde(default)]
    layers: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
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
        let facts = serde_json::from_str(annotations.get(FACTS)?).ok()?;
        Some(Self { name, facts })
    }

    /// The checksum of the deleted file, in hex.
    pub(crate) fn sha256(&self) -> &str {
        &self.facts.checksums.sha256
    }
}

/// Why this content cannot have this name, if a deleted file had it with other content.
pub(crate) async fn refusal(
    registry: &RegistryClient,
    part: &RepositoryName,
    name: &FileName,
    content: &Digest,
) -> Result<Option<String>, ClientError> {
    let Some(tag) = filename::tag(&format!("{name}{SUFFIX}")) else { return Ok(None) };
    let found = registry.manifest(part, &Reference::Tag(tag)).await?;
    let record = found.and_then(|(_, manifest)| Record::read(&manifest));
    let is_taken = record.is_some_and(|record| record.facts.checksums.sha256 != content.hex());
    Ok(is_taken
        .then(|| format!("{name} was published and deleted, and cannot be used again; choose a new version")))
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

/// Deletes the records of a version, or all. Returns how many it has deleted, and how many are left.
pub(crate) async fn forget(
    registry: &RegistryClient,
    part: &RepositoryName,
    version: Option<&Version>,
) -> Result<(usize, usize), ClientError> {
    let is_meant = |(record, _): &(Record, Digest)| version.is_none_or(|it| record.name.version == *it);
    let (meant, others): (Vec<_>, Vec<_>) = records(registry, part).await?.into_iter().partition(is_meant);
    for (_, manifest) in &meant {
        registry.delete_manifest(part, manifest).await?;
    }
    Ok((meant.len(), others.len()))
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
            // Cores before 0.2.0 know neither commits nor records.
            Ok(_) | Err(ClientError::Refused { status: StatusCode::NOT_IMPLEMENTED, .. }) => {}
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
    }
    // A commit removes only the tag, and subscribers know a deletion by the event of the manifest.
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
