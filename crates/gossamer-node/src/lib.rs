#![doc = include_str!("../README.md")]

mod address;
mod boxed;
pub mod connect;
mod cores;
mod farewell;
mod following;
pub mod generation;
mod health;
mod home;
pub mod joining;
#[doc(hidden)]
pub mod link;
#[doc(hidden)]
pub mod log;
pub mod member;
mod memory;
#[doc(hidden)]
pub mod metric;
mod network;
mod node;
mod notify;
mod presence;
mod private_paths;
pub mod readiness;
pub mod renewing;
#[doc(hidden)]
pub mod serve;
mod settings;
pub mod signals;
pub mod traces;
pub mod trusting;

pub use address::{Address, InvalidAddress};
pub use boxed::SyncBoxFuture;
pub use cores::Descriptions;
pub use farewell::{FarewellError, farewell};
pub use following::{FOLLOW_PARENT, follow_parent};
pub use health::Health;
pub use home::{Home, HomeError};
pub use log::{Chain, start_logging};
pub use memory::return_freed_memory;
#[doc(hidden)]
pub use memory::trim_heaps;
pub use network::{Network, Place};
pub use node::{Node, Start};
pub use notify::{Notifier, tell_ready, tell_status};
pub use presence::Presence;
pub use private_paths::PrivatePaths;
pub use settings::{InvalidOptions, Options, Workload};
