//! The `[decisions]` table: how many decisions are remembered, and which are logged.

use serde::Deserialize;

use super::log;

/// Which decisions are kept for `explain`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many answered requests the core keeps for `gossamer explain`, including those for which nothing was found.
    pub recent_max: usize,
    /// How many refused requests the core keeps in addition.
    pub denied_max: usize,
    /// How many failed requests the core keeps in addition.
    pub failed_max: usize,
    /// About how much memory each of these three kinds of requests may take.
    pub bytes_max: usize,
    pub log: log::Config,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            recent_max: 4_096,
            denied_max: 8_192,
            failed_max: 8_192,
            bytes_max: 8 * 1024 * 1024,
            log: log::Config::default(),
        }
    }
}
