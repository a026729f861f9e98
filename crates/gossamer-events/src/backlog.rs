//! What a log knows of the events that an instance has acknowledged and not handled, in case it does not come back.
//!
//! A core widens the range with each batch that the instance stores. The instance narrows it with reports, which count
//! only if they cover its newest [receipt](crate::recovery).

use serde::{Deserialize, Serialize};

use crate::{LogId, Owner, Sequence, SubscriberName};

/// The sequences from the first to the last, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub first: Sequence,
    pub last: Sequence,
}

/// The range in which all events lie that an instance may not have handled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backlog {
    pub subscriber: SubscriberName,
    pub instance: Owner,
    pub range: Range,
}

/// What an instance had not handled when this was its receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BacklogReport {
    pub log: LogId,
    pub instance: Owner,
    pub receipt: u64,
    pub range: Option<Range>,
}

/// Where in a backlog each lane begins, so that one stuck event does not put all later ones in doubt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LaneStarts {
    /// The first unhandled event of each lane that is furthest behind, in order. At most [`LANE_STARTS_MAX`].
    pub oldest: Vec<LaneStart>,
    /// All other lanes have handled their events before this one.
    pub rest: Sequence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneStart {
    pub sequence: u64,
    pub attempts: u32,
    /// Whether the last attempt ended in a crash.
    pub has_crashed: bool,
}

/// So many fit into a report.
pub const LANE_STARTS_MAX: usize = 48;

/// The reason of an attempt that ended in a crash. An inbox recognises it.
pub const CRASHED: &str = "the plugin crashed while it handled this event";

/// The failed attempts at an event, which go with it to the next owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempted {
    pub sequence: Sequence,
    pub attempts: u32,
    /// Why the last has failed.
    pub reason: String,
}

impl Range {
    /// The smallest range that has both.
    #[must_use]
    pub fn union(self, other: Self) -> Self {
        Self { first: self.first.min(other.first), last: self.last.max(other.last) }
    }
}

impl LaneStart {
    /// What the next owner is told of the event. `None` if it has not failed.
    pub fn attempted(self) -> Option<Attempted> {
        let reason = if self.has_crashed { CRASHED } else { "it failed at an instance that is gone" };
        let attempted = Attempted {
            sequence: Sequence::new(self.sequence),
            attempts: self.attempts,
            reason: reason.to_owned(),
        };
        (self.attempts > 0).then_some(attempted)
    }
}
