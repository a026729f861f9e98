//! What the registry requires of the database that records its state.

pub(crate) use postgres::check as check_postgres;
use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_events::{LogId, Ownership, Sequence, SubscriberName};
use gossamer_oci::{Algorithm, Descriptor, Digest, MediaType, Reference, RepositoryName, Tag};
use time::OffsetDateTime;
use tokio::sync::watch;

use crate::audit::Requester;
use crate::model::{Author, Move, StoredManifest, TaggedManifest, Upload, UploadId};
pub(crate) use crate::model::{ManifestRow, StoredBlob};
use crate::quota::Usage;
use crate::quota::teams::TeamNames;
use crate::retention::Removal;
use crate::{Condition, Error, Listing, Page};

pub(crate) mod account_lines;
pub(crate) mod activity;
mod binding;
mod browse;
mod collection;
mod column;
pub(crate) mod credentials;
pub(crate) mod deleted;
mod erased;
mod events;
mod fault;
pub(crate) mod file_rows;
mod files;
pub(crate) mod history;
pub(crate) mod identities;
mod management;
mod postgres;
mod released;
mod relocation_state;
pub(crate) mod resources;
pub(crate) mod rows;
pub(crate) mod safe_defaults;
mod search;
pub(crate) mod snapshot;
pub(crate) mod sql;
pub(crate) mod sql_catalog;
mod sqlite;
pub(crate) mod unnamed;
mod verdicts;

use activity::{Activity, Counted, Pusher};
pub(crate) use binding::Binding;
pub(crate) use collection::{
    Amounts, CollectionCatalog, CollectionChange, Expire, Expiry, Fingerprint, OrphanRow, Slice,
};
use credentials::{CredentialChange, CredentialQuery, CredentialRow};
pub(crate) use deleted::{DeletedChange, Horizon, Selection, Undo};
pub use events::{Damage, EventsFilter, Extent, Gap, LetterCount, LettersFilter, ListedEvent, Retention};
pub(crate) use events::{EventCatalog, EventChange, EventsQuery, Heads};
pub(crate) use files::{DELETED, FileCatalog, NewFiles};
pub(crate) use relocation_state::RelocationState;
pub(crate) use sql_catalog::open_to_move;

/// The database that records the registry's state. SQLite for a single core; another database has to implement this
/// trait.
///
/// All writes are [`Change`]s: each is atomic, and durable once it is answered. Reads see only committed data, and
/// block the thread for as long as the database takes.
pub(crate) trait Catalog:
    EventCatalog
    + CollectionCatalog
    + FileCatalog
    + deleted::DeletedCatalog
    + management::ManagementCatalog
    + browse::BrowseCatalog
    + search::SearchCatalog
{
    /// Makes the change. Dropping the future does not undo it.
    fn apply(&self, change: Change) -> BoxFuture<'static, Result<Applied, Error>>;

    fn manifest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<ManifestRow>, Error>;

    /// Like `manifest`, without its content.
    fn manifest_digest(
        &self,
        repository: &RepositoryName,
        reference: &Reference,
    ) -> Result<Option<(Digest, MediaType)>, Error>;

    /// A blob that `repository` has, unless it is damaged.
    fn blob(&self, repository: &RepositoryName, digest: &Digest) -> Result<Option<StoredBlob>, Error>;

    /// Whether `repository` has the blob, damaged or not. If so, its size is already counted.
    fn is_linked(&self, repository: &RepositoryName, digest: &Digest) -> Result<bool, Error>;

    /// At most `limit` blobs after `after` that can leave the store.
    fn unlinked_blobs(
        &self,
        after: &str,
        horizon: Horizon,
        limit: usize,
    ) -> Result<Vec<(Digest, StoredBlob)>, Error>;

    /// At most `limit` manifests after `after` whose content is stored although no repository and no event refers to
    /// it.
    fn unreferenced_contents(&self, after: &str, limit: usize) -> Result<Vec<Digest>, Error>;

    /// Whether the object contains a blob or an upload.
    fn is_needed(&self, object: &str) -> Result<bool, Error>;

    /// A blob, regardless of the repository.
    fn stored(&self, digest: &Digest) -> Result<Option<StoredBlob>, Error>;

    /// At most `limit` undamaged blobs that were last verified before `before`, the oldest first.
    fn unscrubbed(&self, before: OffsetDateTime, limit: usize) -> Result<Vec<Digest>, Error>;

    /// At most `limit` repositories that have the blob.
    fn holders(&self, digest: &Digest, limit: usize) -> Result<Vec<RepositoryName>, Error>;

    /// At most `limit` tags after `after`; empty if the repository is unknown.
    fn tags(&self, repository: &RepositoryName, after: &str, limit: usize)
    -> Result<Option<Vec<Tag>>, Error>;

    /// At most `limit` tags after `after` with the digests that they point at; empty if the repository is unknown.
    fn tag_digests(
        &self,
        repository: &RepositoryName,
        after: &str,
        limit: usize,
    ) -> Result<Vec<(Tag, Digest)>, Error>;

    /// At most `limit` tags after `after` with their manifests, whose total size is at most `bytes_max` unless there is
    /// only one; `None` if the repository is unknown.
    fn contents(
        &self,
        repository: &RepositoryName,
        after: &str,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Option<Vec<TaggedManifest>>, Error>;

    /// The tags that point at the manifest.
    fn tags_of(&self, repository: &RepositoryName, digest: &Digest) -> Result<Vec<Tag>, Error>;

    /// When the tag was last pushed.
    fn tag_time(&self, repository: &RepositoryName, tag: &Tag) -> Result<Option<OffsetDateTime>, Error>;

    /// At most `limit` manifests that list this one.
    fn parents(
        &self,
        repository: &RepositoryName,
        digest: &Digest,
        limit: usize,
    ) -> Result<Vec<Digest>, Error>;

    /// At most `limit` manifests that name the blob, in those repositories at or below `top` that have it.
    fn parents_below(
        &self,
        top: &str,
        blob: &Digest,
        limit: usize,
    ) -> Result<Vec<(RepositoryName, Digest)>, Error>;

    fn repositories(&self, after: &str, limit: usize) -> Result<Vec<RepositoryName>, Error>;

    fn referrers(&self, query: &ReferrersQuery<'_>) -> Result<Listing<Descriptor>, Error>;

    /// All upload sessions, for opening the registry.
    fn uploads(&self) -> Result<Vec<UploadRow>, Error>;

    fn upload(&self, id: &UploadId) -> Result<Option<UploadRow>, Error>;

    /// The parts of an upload that were stored as objects, in order.
    fn upload_parts(&self, id: &UploadId) -> Result<Vec<Part>, Error>;

    /// The number of open uploads, and how many of them belong to this principal.
    fn upload_counts(&self, principal: &str) -> Result<(usize, usize), Error>;

    /// The total usage of the repository with this name and those below it; without a name, of all repositories.
    fn usage(&self, below: Option<&RepositoryName>) -> Result<Usage, Error>;

    /// Checks that the database can serve requests.
    fn probe(&self) -> Result<(), Error>;

    fn credentials(&self, query: &CredentialQuery) -> Result<Vec<CredentialRow>, Error>;

    /// That of a manifest and of its layer `content`; `None` if the manifest is unknown.
    fn activity(
        &self,
        repository: &RepositoryName,
        manifest: &Digest,
        content: Option<Digest>,
    ) -> Result<Option<Activity>, Error>;

    /// The log that its events are in.
    fn log(&self) -> LogId;

    /// The sequence of the newest event.
    fn head(&self) -> watch::Receiver<Sequence>;

    /// Completes the accepted changes, and refuses further ones.
    fn close(&self) -> BoxFuture<'static, ()>;
}

/// One atomic change.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    StartUpload(UploadRow),
    AdvanceUpload {
        id: UploadId,
        size: u64,
        at: OffsetDateTime,
    },
    /// Only if the upload still has the length `start`; otherwise refused with `RangeInvalid`.
    AddPart {
        id: UploadId,
        start: u64,
        part: Option<Part>,
        at: OffsetDateTime,
    },
    EndUpload {
        id: UploadId,
    },
    /// The blob is in the store and is added to the repository. Ends its upload.
    LinkBlob(Link),
    /// Refused with `BlobUnknown` if neither `from` nor `repository` has it.
    MountBlob(Mount),
    /// A push has asked for the blob and is about to reference it.
    TouchBlob {
        repository: RepositoryName,
        digest: Digest,
        at: OffsetDateTime,
    },
    Collection(CollectionChange),
    Deleted(DeletedChange),
    /// Forgets those that can leave the store; returns `Applied::forgotten`.
    ForgetBlobs {
        digests: Vec<Digest>,
        horizon: Horizon,
    },
    /// Deletes the stored content of those manifests that no repository and no event refers to.
    ForgetContents {
        digests: Vec<Digest>,
    },
    /// Counts the object if nothing needs it; from then on, nothing can be linked to it.
    ForgetObject {
        object: String,
        at: OffsetDateTime,
    },
    /// Counts it if the lease is granted.
    Lease {
        name: &'static str,
        holder: String,
        ttl: time::Duration,
    },
    /// The content of the blob at `location` is damaged or missing. Counts the blob if it is still stored there.
    Quarantine {
        digest: Digest,
        location: Option<Arc<str>>,
        at: OffsetDateTime,
    },
    /// The blob was verified and is undamaged.
    Scrubbed {
        digest: Digest,
        at: OffsetDateTime,
    },
    UnlinkBlob {
        repository: RepositoryName,
        digest: Digest,
        at: OffsetDateTime,
    },
    PutManifest(Box<NewManifest>),
    DeleteManifest {
        repository: RepositoryName,
        digest: Digest,
        /// Whether the manifests that it lists go too, unless they have a tag or are in another index.
        with_platforms: bool,
        stamp: Stamp,
    },
    DeleteTag {
        repository: RepositoryName,
        tag: Tag,
        stamp: Stamp,
    },
    /// Counts the repository if its rows are left to `RemoveDeleted`. Postponed until those of an earlier one are gone.
    DeleteRepository {
        repository: RepositoryName,
        stamp: Stamp,
    },
    /// Removes one slice of a deleted repository. Counts the repository if rows of it remain.
    RemoveDeleted,
    /// Returns `Applied::moves`. Postponed if it has to compare a revision and the list is incomplete.
    CommitFiles(Box<NewFiles>),
    /// Writes the rows of files for the next few tags that may lack them, and counts these tags.
    ListFiles {
        repository: RepositoryName,
    },
    /// Frees released names, and counts them.
    ForgetReleased {
        repository: RepositoryName,
        keys: Vec<Tag>,
        at: OffsetDateTime,
    },
    /// Records what stored manifests are.
    Identify {
        repository: RepositoryName,
        identities: identities::Identities,
    },
    Events(EventChange),
    Credential(CredentialChange),
    /// The stubs are stored only if the change is made.
    Resources {
        change: resources::ResourceChange,
        stubs: Vec<NewManifest>,
    },
    RecordEvents(history::RecordedEvents),
    PutVerdicts {
        key: String,
        record: String,
    },
    ForgetVerdicts(Vec<String>),
    AddDownloads(Vec<Counted>),
    /// From then on, what these repositories count more than once is known without reading them.
    CountDuplicates(TeamNames),
}

/// A parsed manifest to store, with its tags.
#[derive(Clone, Debug)]
pub(crate) struct NewManifest {
    pub(crate) repository: RepositoryName,
    pub(crate) manifest: Arc<StoredManifest>,
    pub(crate) tags: Vec<Tag>,
    /// The condition on what this reference points at before the push; refused with `Conflict` otherwise.
    pub(crate) condition: Option<(Reference, Condition)>,
    /// Tags that may not be moved from another manifest; refused with `TagKept` otherwise.
    pub(crate) kept: Vec<Tag>,
    /// Whether content that it references may be missing.
    pub(crate) sparse: bool,
    /// When it was first pushed elsewhere. The tags that it sets get this time.
    pub(crate) past: crate::Past,
    pub(crate) replaced: crate::Replaced,
    pub(crate) identities: identities::Identities,
    pub(crate) stamp: Stamp,
}

/// Who made a change and when.
#[derive(Clone, Debug)]
pub(crate) struct Stamp {
    pub(crate) author: Author,
    /// `None` if the change only restores what somebody else has pushed.
    pub(crate) pusher: Option<Arc<Pusher>>,
    /// The start of the plugin's clean-up that makes the change.
    pub(crate) clean_up: Option<OffsetDateTime>,
    pub(crate) at: OffsetDateTime,
}

/// The result of a change that was not refused.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Applied {
    /// The last event it appended.
    pub(crate) sequence: Option<Sequence>,
    /// The same for each stub of a change of resources.
    pub(crate) sequences: Vec<Option<Sequence>>,
    /// The number of affected items, for changes that count them.
    pub(crate) count: u64,
    /// The owner after a claim.
    pub(crate) ownership: Option<Ownership>,
    /// The subscribers for which the caller has the turn.
    pub(crate) turns: Vec<SubscriberName>,
    /// Whether another object already holds the blob.
    pub(crate) is_known: bool,
    /// What was collected.
    pub(crate) removals: Vec<Removal>,
    /// What a rule has still to remove.
    pub(crate) expiry: Option<Expiry>,
    /// The blobs that were forgotten, and where they were stored.
    pub(crate) forgotten: Vec<(Digest, StoredBlob)>,
    /// For each write of a commit of files, what its tag pointed at before and after.
    pub(crate) moves: Vec<Move>,
    /// Nothing was changed, because deferred work has to be done first.
    pub(crate) is_postponed: bool,
}

/// A stored upload session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UploadRow {
    pub(crate) upload: Upload,
    pub(crate) algorithm: Algorithm,
    /// Bytes acknowledged.
    pub(crate) size: u64,
    pub(crate) touched: OffsetDateTime,
}

/// A part of an upload that is stored as an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) start: u64,
    pub(crate) bytes: u64,
    pub(crate) object: String,
}

/// A blob to add to a repository.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) repository: RepositoryName,
    pub(crate) digest: Digest,
    pub(crate) size: u64,
    /// The upload that ends with it; refused with `UploadUnknown` if it does not exist.
    pub(crate) upload: Option<UploadId>,
    /// The object that holds it, if blobs are stored as objects.
    pub(crate) location: Option<String>,
    pub(crate) at: OffsetDateTime,
}

/// A blob of the repository `from` to add to `repository`.
#[derive(Clone, Debug)]
pub(crate) struct Mount {
    pub(crate) repository: RepositoryName,
    pub(crate) digest: Digest,
    pub(crate) from: RepositoryName,
    pub(crate) at: OffsetDateTime,
}

/// Selects referrers by digest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReferrersQuery<'a> {
    pub(crate) repository: &'a RepositoryName,
    pub(crate) subject: &'a Digest,
    pub(crate) artifact_type: Option<&'a MediaType>,
    pub(crate) page: &'a Page,
    pub(crate) limit: usize,
}

// === impl Change ===

impl Change {
    /// The repository whose content it adds to or takes from, unless that is the upkeep of a cache or of the store.
    pub(crate) fn repository(&self) -> Option<&RepositoryName> {
        if let Self::Collection(CollectionChange::Expire(expire)) = self {
            return Some(&expire.repository);
        }
        self.grows().or_else(|| self.deletes())
    }

    /// The repository in which somebody deletes what they have named.
    pub(crate) fn deletes(&self) -> Option<&RepositoryName> {
        let (Self::UnlinkBlob { repository, .. }
        | Self::DeleteManifest { repository, .. }
        | Self::DeleteTag { repository, .. }
        | Self::DeleteRepository { repository, .. }) = self
        else {
            return None;
        };
        Some(repository)
    }

    /// Sets the time of a change that moves or deletes tags for somebody.
    pub(crate) fn set_time(&mut self, now: OffsetDateTime) {
        if let Self::PutManifest(new) = self {
            new.stamp.at = now;
        } else if let Self::CommitFiles(new) = self {
            new.stamp.at = now;
        } else if let Self::DeleteManifest { stamp, .. }
        | Self::DeleteTag { stamp, .. }
        | Self::DeleteRepository { stamp, .. }
        | Self::Deleted(DeletedChange::Undo(Undo { stamp, .. })) = self
        {
            stamp.at = now;
        }
    }

    /// The repository whose usage may increase.
    pub(crate) fn grows(&self) -> Option<&RepositoryName> {
        match self {
            Self::LinkBlob(link) => Some(&link.repository),
            Self::MountBlob(mount) => Some(&mount.repository),
            // A cache passes blobs on if it has no room for them, but it serves manifests only from the registry.
            Self::PutManifest(new) => (!new.stamp.is_of_cache()).then_some(&new.repository),
            Self::Deleted(DeletedChange::Undo(Undo {
                repository,
                selection: Selection::Named { .. },
                ..
            })) => Some(repository),
            Self::CommitFiles(new) => Some(&new.repository),
            Self::StartUpload(_)
            | Self::AdvanceUpload { .. }
            | Self::AddPart { .. }
            | Self::EndUpload { .. }
            | Self::TouchBlob { .. }
            | Self::Collection(_)
            | Self::Deleted(_)
            | Self::ForgetVerdicts(_)
            | Self::ForgetReleased { .. }
            | Self::ForgetBlobs { .. }
            | Self::ForgetContents { .. }
            | Self::ForgetObject { .. }
            | Self::Lease { .. }
            | Self::Quarantine { .. }
            | Self::Scrubbed { .. }
            | Self::UnlinkBlob { .. }
            | Self::DeleteManifest { .. }
            | Self::DeleteTag { .. }
            | Self::DeleteRepository { .. }
            | Self::RemoveDeleted
            | Self::ListFiles { .. }
            | Self::Identify { .. }
            | Self::Credential(_)
            | Self::Resources { .. }
            | Self::RecordEvents(_)
            | Self::PutVerdicts { .. }
            | Self::AddDownloads(_)
            | Self::CountDuplicates(_)
            | Self::Events(_) => None,
        }
    }

    /// Whether it may take the space that is reserved for a full disk. New content would use up what deleting needs.
    pub(crate) fn may_use_reserve(&self) -> bool {
        let puts_files =
            matches!(self, Self::CommitFiles(new) if new.writes.iter().any(|write| write.put.is_some()));
        !puts_files
            && !matches!(
                self,
                Self::PutManifest(_)
                    | Self::ListFiles { .. }
                    | Self::Identify { .. }
                    | Self::AddDownloads(_)
                    | Self::CountDuplicates(_)
                    | Self::RecordEvents(_)
                    | Self::PutVerdicts { .. }
            )
    }

    /// Whether the change must survive a power cut once it is answered, and not only the end of the process. An empty
    /// upload is not worth a sync, because its client starts another. Neither is a turn, which expires soon, nor a slice
    /// of deferred work, which is done again, nor a count of downloads.
    pub(crate) fn survives_power_cut(&self) -> bool {
        !matches!(
            self,
            Self::StartUpload(_)
                | Self::EndUpload { .. }
                | Self::TouchBlob { .. }
                | Self::Scrubbed { .. }
                | Self::RemoveDeleted
                | Self::ListFiles { .. }
                | Self::Identify { .. }
                | Self::AddDownloads(_)
                | Self::CountDuplicates(_)
                | Self::RecordEvents(_)
                | Self::PutVerdicts { .. }
                | Self::Events(
                    EventChange::TakeTurns { .. }
                        | EventChange::KeepReceipt { .. }
                        | EventChange::ReportBacklog { .. }
                )
        )
    }
}

// === impl Stamp ===

impl Stamp {
    pub(crate) fn now(author: Author) -> Self {
        let pusher = Pusher::of(&author.origin, Requester::current().as_deref());
        Self {
            author,
            pusher: Some(Arc::new(pusher)),
            clean_up: crate::clean_up::current(),
            at: OffsetDateTime::now_utc(),
        }
    }
}
