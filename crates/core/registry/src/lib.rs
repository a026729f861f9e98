#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod activity;
#[doc(hidden)]
pub mod audit;
pub mod backup;
mod blobs;
mod blocking;
#[doc(hidden)]
pub mod browse;
mod catalog;
#[doc(hidden)]
pub mod clean_up;
mod collection;
mod condition;
mod config;
#[doc(hidden)]
pub mod credentials;
mod deferred;
#[doc(hidden)]
pub mod deleted;
mod error;
mod events;
mod failpoint;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod identity;
#[doc(hidden)]
pub mod immutable;
mod index;
mod listings;
#[doc(hidden)]
pub mod lost;
#[doc(hidden)]
pub mod management;
mod manifests;
mod model;
mod outage;
mod page;
mod probe;
mod quota;
mod registry;
mod released;
mod relocation;
mod reserve;
mod retention;
mod scrub;
#[doc(hidden)]
pub mod search;
mod store;
#[cfg(test)]
mod testing;
mod uploads;

pub use blobs::{Blob, BlobStream};
pub use catalog::{Damage, EventsFilter, Extent, Gap, LetterCount, LettersFilter, ListedEvent, Retention};
pub use collection::{Collection, CollectionOptions, CollectionReport, StoreEntry, UndoReport};
pub use condition::{Condition, DigestMatch};
pub use config::{Config, Limits, ObjectsConfig, SharedCatalog};
pub use error::{Cause, Error};
pub use manifests::Past;
#[doc(hidden)]
pub use manifests::Replaced;
pub use manifests::{PutManifest, Stored};
pub use model::{Author, StoredManifest, TaggedManifest, Upload, UploadId};
pub use outage::Outage;
pub use page::{Listing, Page};
pub use quota::Quota;
pub use registry::Registry;
pub use released::NameTaken;
pub use relocation::{Progress, ProgressCallback, RelocationError, RelocationReport};
pub use reserve::prepare_disk;
pub use retention::{CollectionPolicy, Item, Removal, Rule};
pub use scrub::ScrubReport;
pub use store::{Adoption, CatalogMesh};
