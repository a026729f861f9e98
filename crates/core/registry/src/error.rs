//! Why a registry operation failed, and whether it changed anything.

use std::io;

use gossamer_oci::{Digest, InvalidManifest, Reference, RepositoryName, Tag};

use crate::NameTaken;

/// The underlying cause of an error.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// Why a registry operation failed. Nothing was changed unless the variant says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("repository {0} is unknown")]
    NameUnknown(RepositoryName),
    #[error("blob {0} is unknown")]
    BlobUnknown(Digest),
    #[error("manifest {0} is unknown")]
    ManifestUnknown(Reference),
    #[error("the manifest is not valid")]
    ManifestInvalid(#[from] InvalidManifest),
    #[error("the manifest references {0}, which is not in its repository")]
    ManifestBlobUnknown(Digest),
    #[error("the manifest states {stated} bytes for {digest}, which has {actual}")]
    ManifestBlobSize { digest: Digest, stated: u64, actual: u64 },
    /// If this happens when finishing an upload, the upload is removed, because its content can never match.
    #[error("the content has the digest {actual}, not {expected}")]
    DigestMismatch { expected: Box<Digest>, actual: Box<Digest> },
    /// Also returned for uploads of another repository or principal.
    #[error("the upload is unknown")]
    UploadUnknown,
    #[error("another request is writing to the upload")]
    UploadBusy,
    #[error("{limit} uploads are open, and no more are allowed")]
    TooManyUploads { limit: usize },
    /// The chunk leaves a gap, overlaps, or has a different length than stated. The upload is unchanged.
    #[error("the upload continues at offset {offset}")]
    RangeInvalid { offset: u64 },
    #[error("the quota of {limit} {what}{} is used up", below.as_ref().map(|name| format!(" below {name}")).unwrap_or_default())]
    QuotaExceeded { below: Option<RepositoryName>, what: &'static str, limit: u64 },
    #[error("{what} can have at most {limit} bytes")]
    TooLarge { what: &'static str, limit: u64 },
    /// The sender closed the body early. The upload is as it was before this request.
    #[error("the body ended early")]
    Body(#[source] Cause),
    /// The reference does not meet the condition of the push ([`crate::Condition`]).
    #[error("{0} does not meet the condition of the request")]
    Conflict(Reference),
    /// The tag points at another manifest, and the author may not move it.
    #[error("tag {0} names another manifest and may not be moved")]
    TagKept(Tag),
    /// The change would move or delete an immutable tag, or take a part of its image.
    #[error("{0}")]
    Immutable(String),
    /// See [`crate::premises::limit_deletions`].
    #[error("the repository keeps getting tags that the deletion would affect: try again")]
    Unchecked(Vec<Tag>),
    #[error("{0} has become a snapshot, and does not change")]
    Snapshot(String),
    /// The request must not create the repository.
    #[error("{0} has been deleted")]
    Deleted(String),
    /// See [`crate::premises::rely_on_unused`].
    #[error("{0} has got content meanwhile")]
    Used(String),
    /// See [`crate::premises::NoRival`].
    #[error("the name {0} has got another source at the same moment: try again")]
    Rival(String),
    /// A released name keeps its digest, whoever asks.
    #[error("{0}")]
    NameTaken(Box<NameTaken>),
    /// The repository has a new owner, so the write of this plugin instance is outdated.
    #[error("{repository} has a new owner (the write has fence {fence}, the owner {present})")]
    Fenced { repository: RepositoryName, fence: u64, present: u64 },
    #[error("the storage is full")]
    StorageFull,
    #[error("the storage is read-only")]
    ReadOnly,
    /// The catalog has the content, but it is missing or incomplete in the store.
    #[error("the stored content of {0} is damaged")]
    Damaged(Digest),
    /// What was being written may remain as an unreachable file, which is removed when the registry opens.
    #[error("cannot read or write the storage")]
    Io(#[source] io::Error),
    /// A failed commit is rolled back. If the process crashes at that moment, it is unknown whether the commit
    /// persists.
    #[error("the catalog failed")]
    Catalog(#[source] Cause),
    #[error("the catalog has version {found}, but this program supports versions up to {known}")]
    CatalogVersion { found: i64, known: i64 },
    #[error(
        "an older core still runs on this catalog, so it was not migrated: stop all cores, then start this release"
    )]
    OlderCore,
    #[error("another process has the registry open")]
    Locked,
    /// Others held the writers' lock for too long. The request can be retried.
    #[error("the catalog is busy")]
    Busy,
    /// Nothing is written here any longer.
    #[error("the registry was moved to {0}")]
    Moved(String),
    #[error("a registry is being moved here and is not complete yet; run that `restore` or `migrate` again")]
    Arriving,
    #[error("the registry is closed")]
    Closed,
}

// === impl Error ===

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::StorageFull || error.kind() == io::ErrorKind::QuotaExceeded {
            Self::StorageFull
        } else if error.kind() == io::ErrorKind::ReadOnlyFilesystem {
            Self::ReadOnly
        } else {
            Self::Io(error)
        }
    }
}
