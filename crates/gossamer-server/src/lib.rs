#![doc = include_str!("../README.md")]

pub mod access;
pub mod admission;
pub mod agents;
pub mod backup;
mod binding;
mod calls;
mod chain;
pub mod config;
pub mod decisions;
pub mod directory;
mod doctor;
mod evaluator;
pub mod fanout;
pub mod gateway;
mod generation;
mod health;
pub mod http;
pub mod issuer;
mod layout;
pub mod listeners;
mod lookups;
mod maintenance;
mod presence;
pub mod proxy;
mod random;
mod relocation;
pub mod server;
pub mod sinks;
#[cfg(test)]
mod testing;
pub mod trials;

pub use binding::OwnRegistry;
pub use config::{Config, ConfigError, ConfigFile};
pub use evaluator::{EVALUATOR_COMMAND, evaluator};
pub use server::{Addresses, Server, StartError};
