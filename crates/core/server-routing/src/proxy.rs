//! HTTP/2 over mutual TLS to plugin instances, with pooled connections and bodies streamed in both directions.

mod body;
pub mod breakers;
pub mod budget;
mod error;
pub mod headers;
pub mod limits;
pub mod misdirected;
mod pool;
mod replay;
mod shared_breakers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_oci::PluginName;
use serde::Deserialize;

pub use breakers::InstanceHealth;
pub use error::{Failed, Reached, SendError};
pub use limits::{Limits, Pass, Rejected};
pub use pool::Pool;
pub use replay::ResumedBody;

/// The `[proxy]` table of the configuration.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How long each of the two handshakes with an instance may take, that of TCP and that of TLS.
    pub connect_timeout_ms: u64,
    /// How many requests one instance gets at once. Further requests go to the next instance, or get 503.
    pub requests_per_instance_max: usize,
    /// The limits of each plugin.
    pub limits: Limits,
    /// Limits for single plugins, in place of `proxy.limits`. A key that is left out has its default, and not the value
    /// from `proxy.limits`. Example: `{ yum = { requests_max = 64 } }`.
    pub plugins: BTreeMap<PluginName, Limits>,
    /// When a request may be sent a second time.
    pub retries: budget::Config,
    /// When an instance is ejected.
    pub ejection: breakers::Config,
}

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        Self {
            connect_timeout_ms: 1_000,
            requests_per_instance_max: 512,
            limits: Limits::default(),
            plugins: BTreeMap::new(),
            retries: budget::Config::default(),
            ejection: breakers::Config::default(),
        }
    }
}

impl Config {
    fn connect_timeout(&self) -> Duration {
        Duration::from_millis(self.connect_timeout_ms)
    }
}

/// Whether an answer counts against its instance and version. With 507, a plugin passes on that the registry is full.
pub(crate) fn is_fault_of_plugin(status: http::StatusCode) -> bool {
    status.is_server_error() && status != http::StatusCode::INSUFFICIENT_STORAGE
}
