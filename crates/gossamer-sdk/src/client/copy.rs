//! Copies artifacts between repositories. Their blobs are mounted, so no content moves.

mod attachments;
mod versions;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use axum::body::Body;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_oci::files::check::{Check, Growth, Usage};
use gossamer_oci::files::{Commit, CopyFile, File, PATH, Source, Unmet};
use gossamer_oci::push::Step;
use gossamer_oci::{Digest, Reference, RepositoryName, Tag};
use http::StatusCode;
use http::header::CONTENT_LENGTH;
use time::OffsetDateTime;

use super::image::EncodedManifest;
use super::{ClientError, Precondition, RegistryClient, TagEntry, expect, request_for};
pub(crate) use attachments::Attachment;
pub(crate) use versions::Copier;

/// Enough for the core to commit them in groups.
const COPIES_AT_ONCE: usize = 64;

/// All other writes wait for a commit, and larger ones save little.
const COPIES_PER_COMMIT: usize = 250;

/// A tag of the source, its manifest as it was pushed, and what the target must have there.
pub(crate) type Original = (TagEntry, Bytes, Precondition);

/// The copies that have passed [`RegistryClient::check_copies`] so far.
#[derive(Default)]
pub(crate) struct Checked {
    growth: Growth,
    /// The manifests and blobs in `growth`, by their target.
    counted: HashMap<RepositoryName, BTreeSet<Digest>>,
    /// For the next check: the manifests of which the source has only the blobs.
    pub(crate) unstored: BTreeMap<Tag, String>,
    brings_attachments: bool,
}

impl Checked {
    /// For copies that follow their attachments, and are judged with them.
    pub(crate) fn with_attachments() -> Self {
        Self { brings_attachments: true, ..Self::default() }
    }
}

impl RegistryClient {
    /// Fails if rights, admission or a quota would refuse these copies after the `checked` ones.
    pub(crate) async fn check_copies(
        &self,
        (from, to): (&RepositoryName, &RepositoryName),
        entries: &[TagEntry],
        is_content: impl Fn(&TagEntry) -> bool,
        checked: &mut Checked,
    ) -> Result<(), ClientError> {
        let counted = checked.counted.entry(to.clone()).or_default();
        for entries in entries.chunks(COPIES_PER_COMMIT) {
            let blobs = entries.iter().flat_map(|entry| entry.manifest.blobs()).map(|blob| blob.digest);
            let contents: BTreeSet<_> = blobs.chain(entries.iter().map(|entry| entry.digest)).collect();
            let check = Check {
                tags: entries.iter().map(|entry| (entry.tag.clone(), entry.digest)).collect(),
                contents: entries
                    .iter()
                    .filter_map(|entry| checked.unstored.remove_entry(&entry.tag))
                    .collect(),
                counted: contents.intersection(counted).copied().collect(),
                later: entries
                    .iter()
                    .filter(|entry| !is_content(entry))
                    .map(|entry| entry.tag.clone())
                    .collect(),
                brings_attachments: checked.brings_attachments,
                ..Check::new(from.clone(), checked.growth.clone())
            };
            checked.growth = self.check(to, &check).await?;
            if !checked.growth.is_empty() {
                counted.extend(contents);
            }
        }
        Ok(())
    }

    /// Fails if a quota has no room for this in `to` after the `checked` copies.
    pub(crate) async fn check_room(
        &self,
        to: &RepositoryName,
        besides: Usage,
        checked: Checked,
    ) -> Result<(), ClientError> {
        let check = Check { besides, ..Check::new(to.clone(), checked.growth) };
        self.check(to, &check).await.map(drop)
    }

    async fn check(&self, to: &RepositoryName, check: &Check) -> Result<Growth, ClientError> {
        Ok(self.post(&format!("{PATH}{to}?check=true"), check).await?.0)
    }

    /// Gives `to` these tags of `from`, with their manifests byte for byte.
    async fn copy(
        &self,
        (from, to): (&RepositoryName, &RepositoryName),
        entries: Vec<Original>,
    ) -> Result<(), ClientError> {
        let mut entries = entries.into_iter();
        let mut others = Vec::new();
        while entries.len() > 0 {
            let mut commit = Commit::default();
            let mut files = Vec::new();
            for original in entries.by_ref().take(COPIES_PER_COMMIT) {
                if let Some(copy) = copy_of(from, &original) {
                    commit.changes.push(copy.into());
                    files.push(original);
                } else {
                    others.push(original);
                }
            }
            if files.is_empty() {
                continue;
            }
            match self.commit_files(to, &commit).await {
                Ok(_) => {}
                Err(error) if may_succeed_singly(&error) => self.copy_singly((from, to), files).await?,
                Err(error) => return Err(error),
            }
        }
        // After the files, to which they may refer.
        self.copy_singly((from, to), others).await
    }

    pub(crate) async fn copy_singly(
        &self,
        (from, to): (&RepositoryName, &RepositoryName),
        entries: Vec<Original>,
    ) -> Result<(), ClientError> {
        if entries.is_empty() {
            return Ok(());
        }
        let empty = self.put_blob(to, Bytes::new()).await?;
        let copies =
            entries.into_iter().map(|(TagEntry { tag, manifest, .. }, content, precondition)| async move {
                let blobs: Vec<_> =
                    manifest.blobs().map(|blob| blob.digest).filter(|blob| *blob != empty).collect();
                for blob in blobs {
                    self.mount(from, to, &blob).await?;
                }
                let encoded = EncodedManifest { media_type: manifest.media_type().as_str(), content };
                self.put_manifest(to, &Reference::Tag(tag), encoded, precondition).await.map(drop)
            });
        stream::iter(copies).buffer_unordered(COPIES_AT_ONCE).try_collect().await
    }

    async fn mount(
        &self,
        from: &RepositoryName,
        to: &RepositoryName,
        blob: &Digest,
    ) -> Result<(), ClientError> {
        let step = Step::mount(to, blob, Some(from.as_str()));
        let answer = self.ask(&|| request_for(&step).header(CONTENT_LENGTH, 0).body(Body::empty())).await?;
        if answer.status() == StatusCode::ACCEPTED {
            return Err(ClientError::Conflict {
                message: format!("{from} has changed during the copy, and no longer has {blob}"),
            });
        }
        expect(answer, step.success).await.map(drop)
    }
}

/// None if the manifest has no file.
pub(crate) fn copy_of(from: &RepositoryName, (entry, _, precondition): &Original) -> Option<CopyFile> {
    let mut copy = CopyFile::new(file_of(entry)?.name, from.clone());
    copy.tag = Some(entry.tag.clone());
    copy.manifest = Some(entry.digest);
    copy.expected = precondition.expected();
    Some(copy)
}

fn file_of(TagEntry { tag, digest, manifest }: &TagEntry) -> Option<File> {
    Source { tag, digest: *digest, manifest, time: OffsetDateTime::UNIX_EPOCH }.find(None)
}

/// The commit is too large or slow for the cores, or a tag of the source has moved since it was read.
pub(crate) fn may_succeed_singly(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Refused { status: StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE, .. }
    ) || matches!(error.unmet(), Some(Unmet::Source(_)))
}
