//! How a plugin wants to receive its events.

use std::num::NonZeroU32;
use std::time::Duration;

use gossamer_events::RepositoryPattern;
use gossamer_events::delivery::{FailurePolicy, GivenUp};

use crate::codec::{bounded, parse};
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

/// Patterns are tried one after the other for every event.
const REPOSITORIES_MAX: usize = 64;

/// The longest pause that a plugin may ask for. With a longer one, an operator would wait too long after fixing the
/// cause.
const BACKOFF_MAX: Duration = Duration::from_secs(60 * 60);

/// How a plugin wants to receive its events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventsWanted {
    /// Only events of repositories that match one of these; empty for all. The certificate decides what the plugin may
    /// claim: a pattern only narrows that. At most 64.
    pub repositories: Vec<RepositoryPattern>,
    /// Whether a new plugin gets what exists already, as events that are marked as backfill.
    pub backfill: bool,
    /// What happens to events that the plugin does not accept; `None` leaves that to the core.
    pub failure: Option<FailurePolicy>,
}

// === impl EventsWanted ===

impl From<&EventsWanted> for proto::EventsWanted {
    fn from(wanted: &EventsWanted) -> Self {
        let EventsWanted { repositories, backfill, failure } = wanted;
        let milliseconds = |pause: Duration| u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        Self {
            repositories: repositories.iter().map(ToString::to_string).collect(),
            backfill: *backfill,
            backoff_min_ms: failure.map_or(0, |policy| milliseconds(policy.backoff_min)),
            backoff_max_ms: failure.map_or(0, |policy| milliseconds(policy.backoff_max)),
            attempts_max: failure.and_then(|policy| policy.attempts_max).map_or(0, NonZeroU32::get),
            hold: failure.is_some_and(|policy| policy.then == GivenUp::Hold),
        }
    }
}

impl TryFrom<proto::EventsWanted> for EventsWanted {
    type Error = InvalidMessage;

    fn try_from(wire: proto::EventsWanted) -> Result<Self, InvalidMessage> {
        let proto::EventsWanted {
            repositories,
            backfill,
            backoff_min_ms,
            backoff_max_ms,
            attempts_max,
            hold,
        } = wire;
        bounded("repositories", repositories.len(), REPOSITORIES_MAX)?;
        let pause = |milliseconds| Duration::from_millis(milliseconds).min(BACKOFF_MAX);
        let is_said = backoff_max_ms > 0 || attempts_max > 0 || hold;
        let failure = is_said.then(|| FailurePolicy {
            backoff_min: pause(backoff_min_ms),
            backoff_max: pause(backoff_max_ms),
            attempts_max: NonZeroU32::new(attempts_max),
            then: if hold { GivenUp::Hold } else { GivenUp::Park },
        });
        Ok(Self {
            repositories: repositories
                .iter()
                .map(|text| parse("repositories", text))
                .collect::<Result<_, _>>()?,
            backfill,
            failure,
        })
    }
}
