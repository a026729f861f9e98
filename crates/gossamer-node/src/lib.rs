#![doc = include_str!("../README.md")]

mod address;
pub mod connect;
mod cores;
mod deployment;
mod farewell;
mod following;
pub mod generation;
mod health;
mod home;
pub mod joining;
mod log;
pub mod member;
mod memory;
mod network;
mod node;
mod notify;
mod options;
mod presence;
pub mod readiness;
pub mod renewing;
pub mod signals;
pub mod trusting;

pub use address::{Address, InvalidAddress};
pub use cores::Descriptions;
pub use deployment::{Deployment, Workload};
pub use farewell::{FarewellError, farewell};
pub use following::{FOLLOW_PARENT, follow_parent};
pub use health::Health;
pub use home::{Home, HomeError};
pub use log::{Chain, start_logging};
pub use memory::return_freed_memory;
pub use network::{Network, Place};
pub use node::{Node, Start};
pub use notify::{Notifier, tell_ready, tell_status};
pub use options::{InvalidOptions, Options};
pub use presence::Presence;
