//! Reads and changes the files of one repository in the registry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::body::to_bytes;
use axum::http::StatusCode;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::budget::{Reservation, UPLOADS};
use gossamer_sdk::files::calls::{Change, Commit, DeleteFile, Expected, Name, PutFile};
use gossamer_sdk::files::facts::FACTS;
use gossamer_sdk::files::{File, FileFormat as _, Files};
use gossamer_sdk::layout::InvalidFileName;
use gossamer_sdk::sync::Inventory;
use gossamer_sdk::{ClientError, Context, Digest, Precondition, RegistryClient, RepositoryName, Tag};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::delta::{Delta, Deltas};
use crate::format::{Format, Repository};
use crate::object::{self, Id, METADATA_BYTES_MAX};
use crate::refs::{self, Refs};
use crate::settings::{self, Properties};
use crate::summaries::{SUMMARY, Source};

/// Requests to the registry at a time.
pub(crate) const AT_ONCE: usize = 16;

/// Whoever waits for memory may hold other files, so the wait must end.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(20);

/// The annotation of a directory's object that says in which repository all below it is stored. A sync stops there.
pub(crate) const COMPLETE: &str = "dev.gossamer.ostree.complete";

/// Takes the place of a file in a registry that deletes nothing. Cores do not serve this type.
const REMOVED_TYPE: &str = "application/vnd.gossamer.ostree.removed.v1";

/// One repository, for the time of one request or sync.
pub(crate) struct Store {
    files: Files<Format>,
    pub(crate) repository: Repository,
    tags: OnceCell<Inventory<()>>,
}

/// A file in memory, which counts against the plugin's budget until it is dropped.
struct Loaded {
    content: Bytes,
    _memory: Reservation,
}

impl AsRef<[u8]> for Loaded {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}

/// Content that the registry has.
#[derive(Clone, Debug)]
pub(crate) struct Blob {
    pub(crate) digest: Digest,
    pub(crate) size: u64,
    pub(crate) part: RepositoryName,
}

#[derive(Debug)]
pub(crate) struct Stored {
    pub(crate) manifest: Digest,
    pub(crate) blob: Blob,
    pub(crate) facts: Facts,
    /// Whether all below this directory is stored.
    pub(crate) is_complete: bool,
}

/// What the plugin keeps with a file that it publishes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Facts {
    /// Of a ref.
    pub(crate) synced: Option<Synced>,
    /// Of the signature: whether a change is refused rather than lose it.
    pub(crate) binds: Option<bool>,
    /// Of the summary: what is unsigned, unverified or left out.
    pub(crate) warning: Option<String>,
}

/// The sync that has set a ref.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Synced {
    /// Empty for an ephemeral one.
    pub(crate) remote: String,
    /// A hash, since the URL may be secret.
    pub(crate) url: Digest,
    /// Whether a verified summary lists the refs. None if the sync was not asked to verify.
    pub(crate) is_verified: Option<bool>,
    /// Whether the ref is deleted once the remote drops it.
    pub(crate) prunes: bool,
}

/// The change of one file.
#[derive(Clone, Debug)]
pub(crate) struct Edit {
    pub(crate) path: String,
    /// None removes the file: a ref with the caller's rights, any other with the plugin's.
    pub(crate) blob: Option<Blob>,
    pub(crate) facts: Facts,
    /// The manifest that the file must still have.
    pub(crate) replaces: Option<Digest>,
}

pub(crate) fn tag(path: &str) -> Result<Tag, ApiError> {
    Ok(Format::tag(path).ok_or(InvalidFileName)?)
}

// === impl Store ===

impl Store {
    pub(crate) fn new(files: &Files<Format>, repository: &Repository) -> Self {
        Self { files: files.clone(), repository: repository.clone(), tags: OnceCell::new() }
    }

    pub(crate) fn context(&self) -> &Context {
        self.files.context()
    }

    fn registry(&self) -> &RegistryClient {
        &self.context().registry
    }

    fn part(&self) -> &RepositoryName {
        self.repository.content()
    }

    pub(crate) fn blob(&self, digest: Digest, size: u64) -> Blob {
        Blob { digest, size, part: self.part().clone() }
    }

    pub(crate) async fn find(&self, path: &str) -> Result<Option<Stored>, ApiError> {
        let Some((digest, manifest)) = self.registry().manifest(self.part(), &tag(path)?.into()).await?
        else {
            return Ok(None);
        };
        let Some(layer) = manifest.layers().iter().find(|layer| layer.media_type == Format::FILE_TYPE) else {
            return Ok(None);
        };
        let facts = layer.annotations.get(FACTS).and_then(|facts| serde_json::from_str(facts).ok());
        // Promotions copy the mark, but may be interrupted. Earlier releases named no repository in it.
        let mark = manifest.annotations().get(COMPLETE);
        Ok(Some(Stored {
            manifest: digest,
            blob: self.blob(layer.digest, layer.size),
            facts: facts.unwrap_or_default(),
            is_complete: mark.is_some_and(|mark| mark == "true" || mark == self.repository.as_str()),
        }))
    }

    /// Those of the files that exist.
    pub(crate) async fn find_all(&self, paths: Vec<String>) -> Result<BTreeMap<String, Stored>, ApiError> {
        let find =
            |path: String| async move { Ok::<_, ApiError>(self.find(&path).await?.map(|file| (path, file))) };
        let found: Vec<_> = stream::iter(paths).map(find).buffer_unordered(AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    pub(crate) async fn facts(&self, path: &str) -> Result<Facts, ApiError> {
        Ok(self.find(path).await?.map(|file| file.facts).unwrap_or_default())
    }

    /// Whether a sync was asked to verify one of these refs, and could not.
    pub(crate) async fn has_unverified(&self, paths: Vec<String>) -> Result<bool, ApiError> {
        let mut marks = self.find_all(paths).await?.into_values().filter_map(|file| file.facts.synced);
        Ok(marks.any(|mark| mark.is_verified == Some(false)))
    }

    /// Whether an object was there at the first such call, which lists them all.
    pub(crate) async fn had(&self, path: &str) -> Result<bool, ApiError> {
        let list = || async {
            let tags = Inventory::new(self.context())?;
            let mut page = self.registry().digests(self.part(), None).await?;
            while let Some((last, _)) = page.last_key_value() {
                page.keys().try_for_each(|tag| tags.insert(tag.as_str(), &()))?;
                page = self.registry().digests(self.part(), Some(last)).await?;
            }
            Ok::<_, ApiError>(tags)
        };
        Ok(self.tags.get_or_try_init(list).await?.get(tag(path)?.as_str())?.is_some())
    }

    pub(crate) async fn content(&self, blob: &Blob) -> Result<Option<Bytes>, ApiError> {
        if blob.size > METADATA_BYTES_MAX as u64 {
            let reason =
                format!("the file with the digest {} is metadata, and has more than 128 MiB", blob.digest);
            return Err(ApiError::FailedPrecondition(reason));
        }
        // The content is there twice: at first in its chunks, and later in its parsed form.
        let memory = tokio::time::timeout(MEMORY_WAIT_MAX, UPLOADS.reserve(2 * blob.size)).await;
        let memory =
            memory.map_err(|_| ApiError::Busy("too many large files of metadata are in work".to_owned()))?;
        let Some(content) = self.registry().blob(&blob.part, &blob.digest).await? else { return Ok(None) };
        let content = to_bytes(content, blob.size as usize).await.map_err(ApiError::internal)?;
        Ok(Some(Bytes::from_owner(Loaded { content, _memory: memory })))
    }

    /// None if it is missing or damaged.
    pub(crate) async fn commit(&self, id: Id) -> Result<Option<object::Commit>, ApiError> {
        let content = self.read(&id.path("commit")).await?;
        Ok(content.and_then(|content| object::commit(&content)).filter(|commit| commit.id == id))
    }

    /// The files below a directory. What `beskarctl` has pushed is not among them: its titles have no directories.
    pub(crate) async fn list(&self, directory: &str) -> Result<Vec<File>, ApiError> {
        self.files.recheck(&self.repository).await?;
        let mut files = Vec::new();
        self.files.each(&self.repository, directory, |file| files.push(file)).await?;
        Ok(files)
    }

    /// The properties, and what their tag must point at for them to be replaced. Pushing creates a repository, too.
    pub(crate) async fn properties(&self) -> Result<(Properties, Precondition), ApiError> {
        if let Some((manifest, properties)) =
            settings::stored(self.registry(), self.repository.as_str()).await?
        {
            return Ok((properties, Precondition::Only(manifest)));
        }
        let config =
            self.read("config").await?.ok_or_else(|| ApiError::NotFound(self.repository.to_string()))?;
        Ok((Properties::of_config(&String::from_utf8_lossy(&config)), Precondition::Nothing))
    }

    /// The refs that have a file. `listed` are those of the summary, which alone names what `beskarctl` has pushed.
    pub(crate) async fn refs(&self, listed: &Refs) -> Result<Refs, ApiError> {
        let files = self.list("refs/").await?.into_iter().filter(|file| refs::is_ref(&file.name));
        let mut blobs: BTreeMap<_, _> =
            files.map(|file| (file.name, self.blob(file.id, file.size))).collect();
        let others = listed.keys().filter(|path| !blobs.contains_key(*path)).cloned().collect();
        blobs.extend(self.find_all(others).await?.into_iter().map(|(path, file)| (path, file.blob)));
        let mut refs = Refs::new();
        for (path, blob) in blobs {
            let id = match listed.get(&path) {
                Some(id) if Digest::sha256(refs::content(id).as_bytes()) == blob.digest => Some(*id),
                Some(_) | None => self.content(&blob).await?.and_then(|content| refs::parse(&content)),
            };
            refs.extend(id.map(|id| (path, id)));
        }
        Ok(refs)
    }

    /// The deltas to these commits that have a superblock. `listed` is as for [`refs`](Self::refs).
    pub(crate) async fn deltas(&self, commits: &BTreeSet<Id>, listed: Deltas) -> Result<Deltas, ApiError> {
        let mut files: BTreeMap<_, _> =
            self.list("deltas/").await?.into_iter().map(|file| (file.name, file.id)).collect();
        let wanted = listed.keys().filter(|delta| commits.contains(&delta.to)).map(Delta::superblock);
        let others = wanted.filter(|path| !files.contains_key(path)).collect();
        files.extend(self.find_all(others).await?.into_iter().map(|(path, file)| (path, file.blob.digest)));
        let deltas = files
            .iter()
            .filter_map(|(path, digest)| Delta::of_superblock(path).zip(Id::of(digest.as_bytes())));
        Ok(deltas.filter(|(delta, _)| commits.contains(&delta.to)).collect())
    }

    pub(crate) async fn upload(&self, content: Bytes) -> Result<Blob, ApiError> {
        let (digest, size) = self.registry().push_blob(self.part(), content.into()).await?;
        Ok(self.blob(digest, size))
    }

    /// Makes the edits in their order. The last thousand are one commit.
    pub(crate) async fn apply(&self, edits: &[Edit]) -> Result<(), ApiError> {
        for edits in edits.rchunks(Commit::CHANGES_MAX).rev() {
            let mut outcome = self.registry().commit_files(self.part(), &self.changes(edits, None)?).await;
            if let Err(ClientError::Refused { status: StatusCode::METHOD_NOT_ALLOWED, .. }) = outcome {
                let empty = self.upload(Bytes::new()).await?;
                outcome =
                    self.registry().commit_files(self.part(), &self.changes(edits, Some(&empty))?).await;
            }
            outcome?;
        }
        Ok(())
    }

    /// With a `placeholder`, files are replaced by that instead of being deleted.
    fn changes(&self, edits: &[Edit], placeholder: Option<&Blob>) -> Result<Commit, ApiError> {
        let mut commit = Commit::new(Format::CONFIG_TYPE.parse().map_err(ApiError::internal)?);
        for edit in edits {
            let name: Name = edit.path.parse().map_err(|_| InvalidFileName)?;
            let change: Change = if let Some(blob) = edit.blob.as_ref().or(placeholder) {
                let mut put = PutFile::new(name, blob.digest, blob.size);
                put.tag = Some(tag(&edit.path)?);
                put.from = Some(blob.part.clone()).filter(|part| part != self.part());
                put.media_type = edit.media_type().parse().ok();
                put.facts = edit.facts().and_then(|facts| facts.parse().ok());
                put.expected = edit
                    .replaces
                    .map(Expected::Manifest)
                    .or(edit.is_first_summary().then_some(Expected::Absent));
                put.as_plugin = edit.blob.is_none() && !refs::is_ref(&edit.path);
                put.into()
            } else {
                let mut delete = DeleteFile::new(name);
                delete.tag = Some(tag(&edit.path)?);
                delete.expected = edit.replaces.map(Expected::Manifest);
                delete.as_plugin = !refs::is_ref(&edit.path);
                delete.into()
            };
            commit.changes.push(change);
        }
        Ok(commit)
    }

    /// Removes files that only take space, so a failure is no error.
    pub(crate) async fn clean(&self, directory: &str, is_unused: impl Fn(&File) -> bool + Send) {
        let mut files = self.list(directory).await.unwrap_or_default();
        files.retain(is_unused);
        let edits: Vec<_> = files.into_iter().map(|file| Edit::remove(file.name, file.manifest)).collect();
        if let Err(error) = self.apply(&edits).await {
            tracing::warn!(repository = %self.repository, directory, %error, "Cannot remove unused files");
        }
    }
}

impl Source for Store {
    type Error = ApiError;

    async fn read(&self, path: &str) -> Result<Option<Bytes>, ApiError> {
        let Some(file) = self.find(path).await? else { return Ok(None) };
        self.content(&file.blob).await
    }
}

// === impl Edit ===

impl Edit {
    pub(crate) fn remove(path: String, manifest: Digest) -> Self {
        Self { path, blob: None, facts: Facts::default(), replaces: Some(manifest) }
    }

    /// Changes that compete all write the summary, so its precondition lets only one of them pass.
    fn is_first_summary(&self) -> bool {
        self.path == SUMMARY && self.replaces.is_none()
    }

    fn media_type(&self) -> &'static str {
        if self.blob.is_some() { Format::FILE_TYPE } else { REMOVED_TYPE }
    }

    fn facts(&self) -> Option<String> {
        serde_json::to_string(&self.facts).ok().filter(|_| self.facts != Facts::default())
    }
}
