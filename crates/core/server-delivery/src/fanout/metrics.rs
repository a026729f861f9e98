//! The metrics of event delivery.

use std::time::Duration;

use gossamer_events::delivery::{Failure, Progress};
use gossamer_events::{Event, LetterCause, SubscriberName};
use gossamer_oci::PluginName;
use metrics::{counter, gauge, histogram};
use time::OffsetDateTime;

/// Gauges of the progress of one subscriber.
const PROGRESS: [&str; 5] = [
    "gossamer_fanout_backlog_events",
    "gossamer_fanout_lanes",
    "gossamer_fanout_lanes_waiting",
    "gossamer_fanout_lanes_held",
    "gossamer_fanout_in_flight_events",
];

/// The age of the oldest event that a subscriber has not passed.
const OLDEST: &str = "gossamer_fanout_oldest_seconds";

pub(super) fn progress(progress: &Progress) {
    let Progress { lag, lanes, waiting, holding, in_flight, .. } = progress;
    let counts = [*lag as f64, *lanes as f64, *waiting as f64, *holding as f64, *in_flight as f64];
    for (name, count) in PROGRESS.into_iter().zip(counts) {
        gauge!(name, "plugin" => progress.subscriber.to_string()).set(count);
    }
    if *lag == 0 {
        oldest(&progress.subscriber, 0.0);
    }
}

pub(super) fn oldest(subscriber: &SubscriberName, seconds: f64) {
    gauge!(OLDEST, "plugin" => subscriber.to_string()).set(seconds);
}

/// This core no longer delivers to the subscriber. If another one does, that one reports the gauges.
pub(super) fn elsewhere(subscriber: &SubscriberName) {
    for name in PROGRESS {
        gauge!(name, "plugin" => subscriber.to_string()).set(0.0);
    }
    oldest(subscriber, 0.0);
}

/// Records how many holdings are known to have an owner, and how many of them are changing owners.
pub(super) fn owners((known, moving): (usize, usize)) {
    gauge!("gossamer_fanout_holdings").set(known as f64);
    gauge!("gossamer_fanout_holdings_moving").set(moving as f64);
}

/// Records one attempt, the n-th for its event, that ended after `took`.
pub(super) fn attempt<T>(
    subscriber: &SubscriberName,
    took: Duration,
    attempt: u32,
    result: &Result<T, Failure>,
) {
    let outcome = match result {
        Ok(_) => "delivered",
        Err(Failure::Unreachable) => "unreachable",
        Err(Failure::Retry { .. }) => "failed",
        Err(Failure::Refused { .. }) => "refused",
        Err(Failure::Damaged { .. }) => "damaged",
        Err(Failure::Gone) => "gone",
    };
    let plugin = subscriber.to_string();
    counter!("gossamer_fanout_attempts_total", "plugin" => plugin.clone(), "outcome" => outcome).increment(1);
    if result.is_ok() {
        histogram!("gossamer_fanout_attempts", "plugin" => plugin.clone()).record(f64::from(attempt));
    }
    histogram!("gossamer_fanout_attempt_seconds", "plugin" => plugin).record(took);
}

/// Records a request with this number of events.
pub(super) fn batch(plugin: &PluginName, events: usize) {
    histogram!("gossamer_fanout_batch_events", "plugin" => plugin.to_string()).record(events as f64);
}

/// Records that an event has arrived, and how long after its commit.
pub(super) fn arrived(subscriber: &SubscriberName, event: &Event) {
    histogram!("gossamer_fanout_lag_seconds", "plugin" => subscriber.to_string()).record(age(event));
}

/// Returns the seconds since the event was committed.
pub(super) fn age(event: &Event) -> f64 {
    (OffsetDateTime::now_utc() - event.time).as_seconds_f64().max(0.0)
}

/// Records that an event was given up.
pub(super) fn dead_letter(subscriber: &SubscriberName, cause: LetterCause) {
    let plugin = subscriber.to_string();
    counter!("gossamer_fanout_dead_letters_total", "plugin" => plugin, "cause" => cause.as_str())
        .increment(1);
}
