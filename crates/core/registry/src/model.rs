//! The values that the registry's calls, its catalog and its stores share.

mod blob;
pub(crate) mod browse;
mod commit;
pub(crate) mod deleted;
mod manifest;
pub(crate) mod search;

pub(crate) use blob::StoredBlob;
pub use blob::{Upload, UploadId};
pub use commit::{FileError, Move, Precondition, Put, Transaction, Write, Written};
pub(crate) use manifest::ManifestRow;
pub use manifest::{Author, StoredManifest, TaggedManifest};
