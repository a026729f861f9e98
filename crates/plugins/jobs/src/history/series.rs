//! The runs of one job, with indexes that keep each decision quick in a long history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

use time::OffsetDateTime;

use crate::record::{Key, Run, State};

#[derive(Debug, Default)]
pub(crate) struct Series {
    runs: BTreeMap<Key, Run>,
    slots: BTreeSet<OffsetDateTime>,
    waiting: BTreeSet<Key>,
    /// Those that go on or were interrupted.
    begun: BTreeSet<Key>,
    /// The runs for pushes that have run, by their ends.
    ends: BTreeSet<(OffsetDateTime, Key)>,
}

impl Series {
    pub(super) const fn new() -> Self {
        Self {
            runs: BTreeMap::new(),
            slots: BTreeSet::new(),
            waiting: BTreeSet::new(),
            begun: BTreeSet::new(),
            ends: BTreeSet::new(),
        }
    }

    pub(super) fn insert(&mut self, run: Run) {
        let key = run.key();
        self.remove(key);
        self.slots.extend(run.is_slot().then_some(run.scheduled_at));
        self.waiting.extend((run.state == State::Waiting).then_some(key));
        self.begun.extend((run.state == State::Running || run.is_interrupted()).then_some(key));
        if run.push.is_some() && run.started_at.is_some() {
            self.ends.extend(run.ended_at.map(|end| (end, key)));
        }
        self.runs.insert(key, run);
    }

    pub(super) fn remove(&mut self, key: Key) {
        let Some(run) = self.runs.remove(&key) else { return };
        if run.is_slot() {
            self.slots.remove(&run.scheduled_at);
        }
        self.waiting.remove(&key);
        self.begun.remove(&key);
        if let Some(end) = run.ended_at {
            self.ends.remove(&(end, key));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.runs.len()
    }

    pub(super) fn get(&self, key: Key) -> Option<&Run> {
        self.runs.get(&key)
    }

    pub(super) fn range(&self, keys: impl RangeBounds<Key>) -> impl DoubleEndedIterator<Item = &Run> + Clone {
        self.runs.range(keys).map(|(_, run)| run)
    }

    pub(super) fn slots(
        &self,
        times: impl RangeBounds<OffsetDateTime>,
    ) -> impl DoubleEndedIterator<Item = &Run> {
        self.slots.range(times).filter_map(|time| self.slot(*time))
    }

    pub(super) fn slot(&self, time: OffsetDateTime) -> Option<&Run> {
        self.get((time, 0)).filter(|run| run.is_slot())
    }

    /// The runs of the slots that are later than `time`.
    pub(super) fn slots_after(&self, time: OffsetDateTime) -> impl DoubleEndedIterator<Item = &Run> {
        self.slots(time..).filter(move |run| run.scheduled_at > time)
    }

    /// The oldest first.
    pub(super) fn waiting(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.waiting.iter().filter_map(|key| self.get(*key))
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn begun(&self) -> impl Iterator<Item = &Run> {
        self.begun.iter().filter_map(|key| self.get(*key))
    }

    /// The runs for pushes that were going on at a time.
    pub(super) fn going_on_at(&self, time: OffsetDateTime) -> impl Iterator<Item = &Run> {
        let ended = self.ends.iter().rev().take_while(move |(end, _)| *end >= time);
        let all = ended.filter_map(|(_, key)| self.get(*key)).chain(self.begun());
        all.filter(move |run| run.push.is_some() && run.started_at.is_some_and(|start| start <= time))
    }

    /// Of the runs for pushes, that which was the last to end by a time.
    pub(super) fn last_ended(&self, time: OffsetDateTime) -> Option<&Run> {
        self.get(self.ends.iter().rfind(|(end, _)| *end <= time)?.1)
    }
}

impl FromIterator<Run> for Series {
    fn from_iter<I: IntoIterator<Item = Run>>(runs: I) -> Self {
        let mut series = Self::new();
        runs.into_iter().for_each(|run| series.insert(run));
        series
    }
}
