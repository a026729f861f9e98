#![doc = include_str!("../README.md")]

pub mod beskar;
mod body_reader;
#[doc(hidden)]
pub mod budget;
mod calls;
mod checksum;
mod client;
mod conditions;
mod context;
mod database;
mod declaration;
mod delegation;
mod document;
pub mod files;
mod forwarding;
mod inbox;
mod instances;
pub mod layout;
pub mod lifecycle;
mod listener;
mod manifest;
pub mod member;
mod pattern;
mod plugin;
pub mod reconcile;
mod request_counter;
mod routing;
mod runner;
mod schema;
mod scope;
mod seen;
mod service;
mod standing;
mod stored;
mod subscribe;
pub mod sync;
pub mod testing;

/// Percent-encoding of text that becomes part of a URL.
pub mod escape {
    pub use gossamer_oci::escape::{component, path};
}

pub use body_reader::BodyReader;
pub use checksum::{Checksum, InvalidChecksum, Verifier};
#[doc(hidden)]
pub use client::attempt::Attempt;
#[doc(hidden)]
pub use client::clean_up::without_quota;
#[doc(hidden)]
pub use client::records::{CoreStep, records_epoch};
pub use client::{
    Artifact, ClientError, Deleted, Image, Precondition, Pushed, RegistryClient, TagEntry, Tagged,
    TransportError,
};
pub use conditions::Conditions;
pub use context::Context;
pub use database::{Database, DatabaseError};
pub use declaration::{Declaration, InvalidDeclaration};
pub use delegation::Delegation;
pub use document::{Document, DocumentError};
pub use inbox::{EnqueueError, Inbox, Tenure, WaitError};
pub use instances::{Epoch, Instances};
pub use manifest::manifest_of;
pub use pattern::matches_pattern;
#[doc(hidden)]
pub use plugin::EVENTS_CONCURRENCY_MAX;
pub use plugin::{Effect, Handlers, Plugin, PluginError, Retry};
pub use runner::{Ending, RunError, main, main_declared, main_with, run, run_declared, run_until};
pub use schema::{Migration, Schema};
pub use scope::TaskScope;
pub use stored::StoredBody;
pub use subscribe::{Subscribe, summary_of};

pub use gossamer_failure::backoff;
#[doc(hidden)]
pub use gossamer_node::log::last_words;
pub use gossamer_node::{
    Chain, FOLLOW_PARENT, FarewellError, HomeError, InvalidOptions, Options, farewell, joining, renewing,
    return_freed_memory, start_logging, tell_ready, tell_status, trusting,
};

// The types in the trait's signatures: plugin authors need them and depend on this crate alone.
pub use gossamer_disk::{Format, NewerFormat, text};
pub use gossamer_events::delivery::{FailurePolicy, GivenUp};
pub use gossamer_events::{
    Action, ContentKind, Event, LogId, Occasion, Origin, Position, Sequence, Summary, TimelineId,
};
#[doc(hidden)]
pub use gossamer_oci::refusal::Code;
pub use gossamer_oci::{
    Descriptor, Digest, InvalidManifest, InvalidMediaType, Manifest, MediaType, Reference, RepositoryName,
    Tag,
};
pub use gossamer_wire::{Finding, NodeId, Policy, feed};
pub use {axum, rusqlite};

/// Compiles the examples of the manual.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/extending/plugins-in-rust.md")]
struct Manual;

/// A plugin that follows the manual of a release compiles unchanged.
#[cfg(doctest)]
#[doc = include_str!("../../../tests/compat/0.4.0/plugins-in-rust.txt")]
struct ReleasedManual;
