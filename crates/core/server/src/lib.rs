#![doc = include_str!("../README.md")]

mod assignments;
pub mod backup;
mod binding;
mod calls;
mod error;
mod evaluator;
mod layout;
mod maintenance;
mod relocation;
pub mod server;
mod settings;
pub mod upgrade;

use gossamer_server_access::access;
use gossamer_server_cache::cache;
use gossamer_server_delivery::{fanout, sinks};
use gossamer_server_gateway::{admission, gateway, listeners, lookups};
use gossamer_server_http::{health, http};
use gossamer_server_issuer::issuer;
use gossamer_server_routing::{agents, decisions, directory, proxy, trials};

pub use binding::OwnRegistry;
pub use evaluator::{EVALUATOR_COMMAND, evaluator};
pub use gossamer_registry::premises::digest_of_tags;
pub use gossamer_server_api::api;
pub use server::{Addresses, InvalidSetup, Server, Setup, StartError};
pub use settings::{ConfigError, Settings};
