//! Which events of a backlog are not known to be handled. Pure.

use std::collections::BTreeSet;

use gossamer_events::backlog::LaneStarts;
use gossamer_events::{Head, Sequence};
use gossamer_oci::RepositoryName;

/// Follows the events of a backlog in the order of the log.
pub(super) struct Doubt {
    /// The first unhandled events of lanes that have not been met yet.
    starts: BTreeSet<Sequence>,
    /// The lanes whose first unhandled event has been met.
    lanes: BTreeSet<RepositoryName>,
    /// From here on, every event is in doubt.
    rest: Sequence,
}

impl Doubt {
    pub(super) fn new(LaneStarts { oldest, rest }: &LaneStarts) -> Self {
        let starts = oldest.iter().map(|start| Sequence::new(start.sequence)).collect();
        Self { starts, lanes: BTreeSet::new(), rest: *rest }
    }

    pub(super) fn includes(&mut self, head: &Head) -> bool {
        if self.starts.remove(&head.sequence) {
            self.lanes.insert(head.repository.clone());
        }
        // The log no longer has a lane's first event, so any later one may be of that lane.
        let is_lane_unknown = self.starts.first().is_some_and(|start| *start < head.sequence);
        is_lane_unknown || head.sequence >= self.rest || self.lanes.contains(&head.repository)
    }
}

#[cfg(test)]
mod tests {
    use gossamer_events::backlog::LaneStart;

    use super::*;

    /// Each letter of `log` is an event of the repository of that name, and a dot is a trimmed one.
    fn in_doubt(log: &str, starts: &[u64], rest: u64) -> Vec<u64> {
        let oldest =
            starts.iter().map(|sequence| LaneStart { sequence: *sequence, attempts: 0, has_crashed: false });
        let mut doubt = Doubt::new(&LaneStarts { oldest: oldest.collect(), rest: Sequence::new(rest) });
        let mut found = Vec::new();
        for (sequence, name) in (1..).zip(log.chars()).filter(|(_, name)| *name != '.') {
            let repository = name.to_string().parse().unwrap();
            if doubt.includes(&Head { sequence: Sequence::new(sequence), repository, media_type: None }) {
                found.push(sequence);
            }
        }
        found
    }

    #[test]
    fn a_stuck_event_puts_only_its_own_lane_in_doubt() {
        assert_eq!(in_doubt("abbabcbc", &[1], 9), [1, 4]);
        assert_eq!(in_doubt("abbabcbc", &[1, 5], 8), [1, 4, 5, 7, 8]);
    }

    #[test]
    fn what_is_not_known_is_in_doubt() {
        assert_eq!(in_doubt("abc", &[], 0), [1, 2, 3]);
        assert_eq!(in_doubt("b.bc", &[2], 5), [3, 4]);
    }
}
