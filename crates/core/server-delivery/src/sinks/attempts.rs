//! Remembers the latest deliveries of each sink, so that its owner can see how they went. Pure.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_events::{Event, SubscriberName, Summary};
use gossamer_sinks::{Attempt, DeliveryError};
use serde::{Deserialize, Serialize};

/// The events of one sink that are remembered.
const EVENTS_MAX: usize = 50;

/// The last attempt at an event. Cores tell each other of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LastAttempt {
    pub sequence: u64,
    /// In milliseconds since 1970.
    pub time_ms: i64,
    pub is_delivered: bool,
    pub status: Option<u16>,
    /// The beginning of the receiver's answer, or why there was none.
    pub answer: String,
    pub repository: String,
    pub action: String,
    pub subject: Option<String>,
}

/// It outlasts a change of a webhook, after which its owner will want to send again what has failed. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Attempts(Arc<Mutex<BTreeMap<SubscriberName, VecDeque<LastAttempt>>>>);

impl LastAttempt {
    pub(super) fn new(event: &Event, summary: &Summary, attempt: &Attempt, time_ms: i64) -> Self {
        let answer = match (&attempt.answer, &attempt.result) {
            (Some((_, text)), _) => text.clone(),
            (None, Ok(())) => String::new(),
            (None, Err(DeliveryError::Unreachable { reason }))
            | (None, Err(DeliveryError::Later { reason } | DeliveryError::Refused { reason })) => {
                reason.clone()
            }
        };
        let release = summary.package.as_ref().zip(summary.version.as_ref());
        let subject = release.map(|(package, version)| format!("{package} {version}"));
        Self {
            sequence: event.sequence.get(),
            time_ms,
            is_delivered: attempt.result.is_ok(),
            status: attempt.answer.as_ref().map(|(status, _)| *status),
            answer,
            repository: summary.repository.clone(),
            action: event.action.as_str().to_owned(),
            subject: subject.or(summary.file.clone()).or(event.tag.as_ref().map(ToString::to_string)),
        }
    }
}

impl Attempts {
    /// An event that fails again and again takes one place.
    pub(super) fn add(&self, sink: &SubscriberName, attempt: LastAttempt) {
        let mut all = self.lock();
        let latest = all.entry(sink.clone()).or_default();
        latest.retain(|earlier| earlier.sequence != attempt.sequence);
        latest.push_front(attempt);
        latest.truncate(EVENTS_MAX);
    }

    /// The newest first.
    pub(super) fn of(&self, sink: &SubscriberName) -> Vec<LastAttempt> {
        self.lock().get(sink).into_iter().flatten().cloned().collect()
    }

    pub(super) fn forget(&self, sink: &SubscriberName) {
        self.lock().remove(sink);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SubscriberName, VecDeque<LastAttempt>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_the_latest_events_has_its_last_attempt() {
        let (attempts, sink) = (Attempts::default(), "sink:ci".parse().unwrap());
        for (sequence, time_ms) in (1..=60).chain([30, 30]).zip(0..) {
            attempts.add(&sink, LastAttempt { sequence, time_ms, ..LastAttempt::default() });
        }
        let latest = attempts.of(&sink);
        let expected: Vec<_> = [30].into_iter().chain((11..=60).rev().filter(|it| *it != 30)).collect();
        assert_eq!(latest.iter().map(|it| it.sequence).collect::<Vec<_>>(), expected);
        assert_eq!(latest[0].time_ms, 61);
    }
}
