//! The parts of a run's record from which later runs are decided.

use gossamer_jobs::job::Spec;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

/// The time that a run covers: its `DSTART` and `DEND`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Window {
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) start: OffsetDateTime,
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) end: OffsetDateTime,
}

/// Empty in the records of 0.1.0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Scheduling {
    /// The interval by which the slot became due. None for a run that somebody asked for.
    pub(crate) interval: Option<String>,
    pub(crate) before: Before,
    /// By its schedule, its window begins where the one before has ended, or earlier.
    pub(crate) adjoins: bool,
    /// That of `next_slot`.
    pub(crate) next_window: Option<Window>,
    /// The window with which it had succeeded before a replay gave it another.
    pub(crate) succeeded_with: Option<Window>,
    /// It was skipped, or the schedule was edited before it began, so it stands for no slot.
    pub(crate) is_withdrawn: bool,
    /// A replay or a sweep may have made it late, so the slots that become due until it ends are not skipped.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_delayed: bool,
    pub(crate) cause: Option<Cause>,
}

/// What preceded a slot when it was recorded. This tells a slot that had no run from one whose record has expired, also
/// after the schedule was edited, and for other projects, which do not know the schedule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Before {
    /// A slot with a run.
    #[default]
    Run,
    /// It is the first of its schedule.
    Nothing,
    /// This slot, which had no run.
    Missed(#[serde(with = "time::serde::rfc3339")] OffsetDateTime),
}

/// The run that may have made the push, as it was going on at that time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cause {
    pub(crate) job: String,
    /// How many runs in a row may each have started the next.
    pub(crate) depth: u32,
    /// It has waited for pushes from others, and none came.
    pub(crate) has_waited: bool,
}

impl Window {
    pub(crate) fn of(spec: &Spec, time: OffsetDateTime) -> Option<Self> {
        let period = spec.period(time.checked_to_utc()?)?;
        Some(Self { start: period.start.into(), end: period.end.into() })
    }
}

impl Scheduling {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
