#![doc = include_str!("../README.md")]

pub mod backup;
mod blobs;
mod catalog;
mod collection;
mod condition;
mod config;
mod deferred;
mod error;
mod events;
mod failpoint;
#[doc(hidden)]
pub mod files;
mod index;
mod listings;
mod manifests;
mod outage;
mod page;
mod probe;
mod quota;
mod registry;
mod relocation;
mod reserve;
mod scrub;
mod store;
#[cfg(test)]
mod testing;
mod uploads;

pub use blobs::{Blob, BlobStream};
pub use catalog::{Damage, EventsFilter, Extent, Gap, LetterCount, LettersFilter, ListedEvent, Retention};
pub use collection::{
    Collection, CollectionOptions, CollectionPolicy, CollectionReport, Item, Removal, Rule, StoreEntry,
    UndoReport,
};
pub use condition::{Condition, DigestMatch};
pub use config::{Config, Limits, ObjectsConfig, SharedCatalog};
pub use error::{Cause, Error};
pub use manifests::{Author, PutManifest, Stored, StoredManifest, TaggedManifest};
pub use outage::Outage;
pub use page::{Listing, Page};
pub use quota::Quota;
pub use registry::Registry;
pub use relocation::{Progress, ProgressCallback, RelocationError, RelocationReport};
pub use reserve::prepare_disk;
pub use scrub::ScrubReport;
pub use store::{Adoption, CatalogMesh};
pub use uploads::{Upload, UploadId};
