//! How far the lanes of one subscriber have come at one moment.

use std::collections::BTreeMap;

use gossamer_oci::RepositoryName;

use crate::Sequence;

/// Up to where the events of each repository were delivered to a subscriber, or are not meant for it.
#[derive(Clone, Debug, Default)]
pub struct Passed {
    pub(super) low: Sequence,
    pub(super) lanes: BTreeMap<RepositoryName, Sequence>,
    /// For the repositories that `lanes` does not have.
    pub(super) others: Sequence,
}

impl Passed {
    /// What every lane has passed.
    pub fn low(&self) -> Sequence {
        self.low
    }

    /// Whether the repository's lane has passed this event.
    pub fn contains(&self, repository: &RepositoryName, sequence: Sequence) -> bool {
        *self.lanes.get(repository).unwrap_or(&self.others) >= sequence
    }
}
