#![doc = include_str!("../README.md")]

mod announcing;
pub mod beskar;
mod client;
mod conditions;
mod context;
mod database;
mod declaration;
mod delegation;
mod farewell;
mod following;
mod forwarding;
mod health;
mod home;
pub mod in_step;
mod inbox;
mod instances;
pub mod joining;
mod listener;
mod log;
mod manifest;
pub mod member;
mod memory;
mod notify;
mod options;
mod plugin;
pub mod renewing;
mod request_counter;
mod routing;
mod runner;
mod schema;
mod seen;
mod service;
mod standing;
pub mod testing;
pub mod trusting;

pub use client::{
    Artifact, ClientError, Deleted, Image, Present, Pushed, RegistryClient, TagEntry, Tagged, TransportError,
};
pub use conditions::Conditions;
pub use context::Context;
pub use database::{Database, DatabaseError};
pub use declaration::{Declaration, InvalidDeclaration};
pub use delegation::Delegation;
pub use farewell::{FarewellError, farewell};
pub use following::FOLLOW_PARENT;
pub use home::HomeError;
pub use inbox::{EnqueueError, Inbox, Tenure, WaitError};
pub use instances::{Epoch, Instances};
pub use log::{Chain, start_logging};
pub use manifest::manifest_of;
pub use memory::return_freed_memory;
pub use notify::{tell_ready, tell_status};
pub use options::{InvalidOptions, Options};
pub use plugin::{Effect, Handlers, Plugin, PluginError, Retry};
pub use runner::{Ending, RunError, main, main_with, run, run_declared, run_until};
pub use schema::{Migration, Schema};

// The types in the trait's signatures: plugin authors need them and depend on this crate alone.
pub use gossamer_disk::{Format, NewerFormat};
pub use gossamer_events::delivery::{FailurePolicy, GivenUp};
pub use gossamer_events::{Action, Event, LogId, Occasion, Origin, Position, Sequence, TimelineId};
pub use gossamer_oci::{
    Descriptor, Digest, InvalidManifest, InvalidMediaType, Manifest, MediaType, Reference, RepositoryName,
    Tag,
};
pub use gossamer_wire::{NodeId, Policy};
pub use {axum, rusqlite};
