#![doc = include_str!("../README.md")]

#[doc(hidden)]
pub mod backlog;
pub mod delivery;
#[doc(hidden)]
pub mod envelope;
mod event;
mod lane;
mod letter;
mod log;
pub mod owners;
mod ownership;
mod pattern;
mod position;
pub mod recovery;
mod sequence;
mod snapshot_mark;
mod subscriber_name;
#[doc(hidden)]
pub mod subscription;
mod summary;
mod timeline;

#[doc(hidden)]
pub use event::UNKNOWN_AUTHOR;
pub use event::{Action, Event, Head, Occasion, Origin};
pub use lane::Lane;
pub use letter::{DeadLetter, InvalidLetterText, LetterCause, LetterState};
#[doc(hidden)]
pub use log::Details;
pub use log::{Backfill, Cursors, EventLog, Found, LeaseRequest};
pub use ownership::{Holding, Owner, Ownership, owner_key, snapshot_marks};
#[doc(hidden)]
pub use ownership::{is_marks_of_images, snapshot_marks_of_any};
pub use pattern::{InvalidRepositoryPattern, RepositoryPattern};
pub use position::{InvalidLogId, LogId, Position};
pub use sequence::Sequence;
#[doc(hidden)]
pub use snapshot_mark::SnapshotMark;
pub use subscriber_name::{InvalidSubscriberName, SubscriberName};
#[doc(hidden)]
pub use summary::{CACHE_PRINCIPAL, COLLECTOR, repository_name, subject_of};
pub use summary::{ContentKind, Summary};
pub use timeline::{EventId, History, InvalidEventId, Span, TimelineId};
