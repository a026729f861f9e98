#![doc = include_str!("../README.md")]

pub mod access;
pub mod admission;
pub mod agents;
pub mod api;
pub mod backup;
mod binding;
pub mod cache;
mod calls;
pub mod config;
pub mod decisions;
mod deployers;
pub mod directory;
mod doctor;
mod error;
mod evaluator;
pub mod fanout;
pub mod gateway;
mod health;
pub mod http;
mod instance;
pub mod issuer;
mod layout;
pub mod listeners;
mod lookups;
mod maintenance;
mod plans;
pub mod proxy;
mod random;
mod relocation;
mod responses;
pub mod server;
pub mod sinks;
#[cfg(test)]
mod testing;
pub mod trials;

pub use binding::OwnRegistry;
pub use config::{Config, ConfigError, ConfigFile};
pub use evaluator::{EVALUATOR_COMMAND, evaluator};
pub use server::{Addresses, InvalidSetup, Server, Setup, StartError};
