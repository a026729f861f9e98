//! What a log knows of the events that an instance has acknowledged and not handled, in case it does not come back.
//!
//! A core widens the range with each batch that the instance stores. The instance narrows it with reports, which count
//! only if they cover its newest [receipt](crate::recovery).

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
