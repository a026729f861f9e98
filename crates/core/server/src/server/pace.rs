//! How long the steps of stopping a core may take. Pure.

use std::time::Duration;

use crate::settings::Settings;

/// HAProxy's default checks take a server out after three failures, two seconds apart.
const DRAIN: Duration = Duration::from_secs(7);

pub(super) struct Pace {
    /// Until the last request is cut off.
    pub(super) grace: Duration,
    drain: Option<Duration>,
    pub(super) shares_catalog: bool,
}

impl Pace {
    pub(super) fn of(settings: &Settings) -> Self {
        Self {
            grace: settings.grace(),
            drain: settings.drain_ms.map(Duration::from_millis),
            shares_catalog: settings.registry.postgres.is_some(),
        }
    }

    /// How long the core still takes new requests. If no other core can take over, that would only delay the restart.
    pub(super) fn drain(&self, has_successor: bool) -> Duration {
        let default = if has_successor { DRAIN.min(self.grace / 2) } else { Duration::ZERO };
        self.drain.unwrap_or(default).min(self.grace)
    }
}
