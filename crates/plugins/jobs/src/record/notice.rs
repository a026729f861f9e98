//! What the record of a run keeps of an event until all channels have been told.

use std::collections::BTreeSet;

use gossamer_jobs::job::notify::Event;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::State;

/// It has its own state and reason, since a replay replaces those of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    /// Unique in its project.
    pub(crate) id: String,
    pub(crate) event: Event,
    pub(crate) state: State,
    pub(crate) reason: Option<String>,
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) at: OffsetDateTime,
    /// The hashes of the channels that have accepted it.
    pub(crate) told: BTreeSet<String>,
}
