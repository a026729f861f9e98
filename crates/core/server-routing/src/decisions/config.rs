//! The `[decisions]` table: how many decisions are remembered, and which are logged.

use serde::Deserialize;

use super::log;

/// Which decisions are kept for `explain`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many answered requests are kept, including those that found nothing.
    pub recent_max: usize,
    /// How many refused requests are kept, separately from all others.
    pub denied_max: usize,
    /// How many failed requests are kept, separately from all others.
    pub failed_max: usize,
    /// About how many bytes each of the three kinds may take; large requests leave room for fewer.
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
