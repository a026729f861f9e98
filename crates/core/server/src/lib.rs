#![doc = include_str!("../README.md")]

mod assignments;
pub mod backup;
mod binding;
mod calls;
mod compat;
pub mod config;
mod error;
mod evaluator;
mod layout;
mod maintenance;
mod relocation;
pub mod server;
mod settings;

use gossamer_server_gateway::lookups;
use gossamer_server_http::health;

pub use binding::OwnRegistry;
pub use compat::paths::{
    access, admission, agents, api, cache, decisions, directory, fanout, gateway, http, issuer, listeners,
    proxy, sinks, trials,
};
pub use config::{Config, ConfigError, ConfigFile};
pub use evaluator::{EVALUATOR_COMMAND, evaluator};
pub use server::{Addresses, InvalidSetup, Server, Setup, StartError};
pub use settings::Settings;
