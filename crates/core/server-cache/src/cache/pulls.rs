//! Notes of the manifests that a cache has fetched. Each is a tag, whose time is that of the last pull.
//!
//! They are in the registry, so that cores share them and backups have them. Pushing one again causes no event.

use std::time::Duration;

use gossamer_oci::{Digest, Manifest, Reference, RepositoryName, Tag, media_type};
pub(super) use gossamer_registry::clean_up::note_tag as tag;
use gossamer_registry::{Condition, Error, Page, PutManifest};
use gossamer_server_base::debug;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::Cache;

/// The annotation of a note: `<repository>@<digest>`.
const SUBJECT: &str = "dev.gossamer.cache.v1.manifest";

const PAGE_BYTES_MAX: usize = 1 << 20;

pub(super) struct Note {
    pub(super) own: Digest,
    pub(super) repository: RepositoryName,
    pub(super) digest: Digest,
    pub(super) pulled: OffsetDateTime,
}

/// A further tag of a note.
#[derive(Clone, Copy)]
pub(super) enum Mark {
    /// A client has asked for one of its layers.
    Layers,
    /// It was fetched because a tag has moved to it.
    Prefetched,
    /// All its attachments were fetched, at the time of the tag.
    Attachments,
}

impl Mark {
    fn tag(self, repository: &RepositoryName, digest: &Digest) -> Result<Tag, Error> {
        let prefix = match self {
            Self::Layers => "layers.",
            Self::Prefetched => "prefetched.",
            Self::Attachments => "attachments.",
        };
        hashed(prefix, &format!("{repository}@{digest}"))
    }
}

impl Cache {
    pub(super) async fn note_pull(&self, repository: &RepositoryName, digest: &Digest) -> Result<(), Error> {
        self.put_note(repository, digest, tag(repository, digest)?).await
    }

    /// Only a manifest of the cache gets a mark. Without it the work is repeated, so a full disk still serves.
    pub(super) async fn mark(&self, repository: &RepositoryName, digest: &Digest, mark: Mark) {
        let noting = async {
            if self.last_pull(repository, digest).await?.is_none() {
                return Ok(());
            }
            self.put_note(repository, digest, mark.tag(repository, digest)?).await
        };
        if let Err(error) = noting.await {
            debug!(%repository, %error, "Cannot note the state of a manifest");
        }
    }

    pub(super) async fn marked(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        mark: Mark,
    ) -> Result<Option<OffsetDateTime>, Error> {
        self.registry.tag_time(&self.pulls, &mark.tag(repository, digest)?).await
    }

    /// None if the manifest is not the cache's.
    pub(super) async fn last_pull(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<Option<OffsetDateTime>, Error> {
        self.registry.tag_time(&self.pulls, &tag(repository, digest)?).await
    }

    pub(super) async fn put_note(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        tag: Tag,
    ) -> Result<(), Error> {
        let annotations = json!({ SUBJECT: format!("{repository}@{digest}") });
        let note = json!({ "schemaVersion": 2, "mediaType": media_type::IMAGE_INDEX, "manifests": [], "annotations": annotations });
        self.put_own(tag, media_type::IMAGE_INDEX, &note).await.map(drop)
    }

    pub(super) async fn put_own(&self, tag: Tag, media_type: &str, note: &Value) -> Result<Digest, Error> {
        let put = PutManifest {
            repository: self.pulls.clone(),
            reference: Reference::Tag(tag),
            tags: Vec::new(),
            content_type: media_type.parse().ok(),
            condition: Condition::default(),
            kept: Vec::new(),
            content: note.to_string().into(),
            author: self.author(),
        };
        Ok(self.registry.put_manifest(put).await?.digest)
    }

    /// Returns whether the manifest is the cache's. If so, notes the pull, at most once in `tag_seconds` or an hour.
    pub(super) async fn pulled_again(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
    ) -> Result<bool, Error> {
        let Some(pulled) = self.last_pull(repository, digest).await? else {
            return Ok(false);
        };
        if pulled + Duration::from_secs(self.config.tag_seconds.min(3600).into()) <= OffsetDateTime::now_utc()
            && let Err(error) = self.note_pull(repository, digest).await
        {
            debug!(%repository, %error, "Cannot note a pull"); // a full disk still serves
        }
        Ok(true)
    }

    /// Whether the manifest has not been pulled since the note was read.
    pub(super) async fn is_unchanged(&self, note: &Note) -> Result<bool, Error> {
        Ok(self.last_pull(&note.repository, &note.digest).await? == Some(note.pulled))
    }

    pub(super) async fn notes(&self) -> Result<Vec<Note>, Error> {
        let mut notes = Vec::new();
        let mut page = Page::default();
        loop {
            let found = match self.registry.contents(&self.pulls, &page, PAGE_BYTES_MAX).await {
                Err(Error::NameUnknown(_)) => Vec::new(),
                found => found?,
            };
            let Some(last) = found.last() else { return Ok(notes) };
            page.after = Some(last.tag.to_string());
            for tagged in found {
                let subject = Manifest::parse(&tagged.content, Some(&tagged.media_type))
                    .ok()
                    .and_then(|note| subject(&note));
                let subject = subject.filter(|(repository, digest)| {
                    self.config.below(repository).is_some()
                        && tag(repository, digest).is_ok_and(|tag| tag == tagged.tag)
                });
                let noted = subject.zip(self.registry.tag_time(&self.pulls, &tagged.tag).await?);
                notes.extend(noted.map(|((repository, digest), pulled)| Note {
                    own: tagged.digest,
                    repository,
                    digest,
                    pulled,
                }));
            }
        }
    }
}

pub(super) fn hashed(prefix: &str, name: &str) -> Result<Tag, Error> {
    let tag = format!("{prefix}{}", Digest::sha256(name.as_bytes()).hex());
    tag.parse().map_err(|error| Error::Catalog(Box::new(error)))
}

fn subject(note: &Manifest) -> Option<(RepositoryName, Digest)> {
    let (repository, digest) = note.annotations().get(SUBJECT)?.split_once('@')?;
    repository.parse().ok().zip(digest.parse().ok())
}
