//! The record of a run.

mod notice;
mod replays;
mod scheduling;

use std::fmt;

use gossamer_jobs::run::Mark;
use gossamer_sdk::Digest;
use gossamer_sdk::feed::Push;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::progress::{FinishedStep, Progress};
pub(crate) use notice::Notice;
pub(crate) use scheduling::{Before, Cause, Scheduling, Window};

/// Of a job's name in the ID of a run, which is a tag of at most 128 bytes.
const NAME_BYTES_MAX: usize = 80;

/// One slot of a job's schedule, one push that has started the job, or a run on demand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Run {
    pub id: String,
    pub job: String,
    /// The slot, or the time of the push.
    #[serde(with = "time::serde::rfc3339")]
    pub scheduled_at: OffsetDateTime,
    pub push: Option<Push>,
    /// Somebody started it outside the schedule. It stands for no slot, and no job waits for it.
    #[serde(default)]
    pub is_on_demand: bool,
    #[serde(default)]
    pub(crate) window: Option<Window>,
    #[serde(default, skip_serializing_if = "Scheduling::is_empty")]
    pub(crate) scheduling: Scheduling,
    pub state: State,
    /// Why it waits or has not succeeded.
    pub reason: Option<String>,
    /// More than one if the plugin has ended while it ran.
    pub attempts: u32,
    pub replays: u32,
    /// When it was recorded or last replayed.
    #[serde(with = "time::serde::rfc3339")]
    pub queued_at: OffsetDateTime,
    #[serde(with = "time::serde::rfc3339::option")]
    pub started_at: Option<OffsetDateTime>,
    #[serde(with = "time::serde::rfc3339::option")]
    pub ended_at: Option<OffsetDateTime>,
    /// The job's slot after this one, for jobs of other projects that depend on it.
    #[serde(with = "time::serde::rfc3339::option")]
    pub next_slot: Option<OffsetDateTime>,
    /// The manifest of the project that it ran with.
    pub deployed: Option<Digest>,
    /// The blob with its output.
    pub log: Option<Digest>,
    /// The size of that blob, which is stored in the manifest's layer.
    #[serde(skip)]
    pub(crate) log_bytes: u64,
    /// In the order in which they ran.
    #[serde(default)]
    pub steps: Vec<FinishedStep>,
    /// Where in the log its steps begin and end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<Mark>,
    /// Its results before it was replayed, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<Run>,
    /// The ID of the replay or sweep that has queued it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<String>,
    /// The run upstream that was replayed after this one had begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_after: Option<String>,
    /// The slot did not run. Its state is `cancelled`, since released clients know no other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_skipped: bool,
    /// A sweep has found its artifact in the registry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_swept: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) progress: Option<Box<Progress>>,
    /// It was cancelled, and its step has yet to end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cancelling: bool,
    /// Like the next field, it is set whenever the run is recorded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unsent: Vec<Notice>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_missed_sla: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum State {
    Waiting,
    Running,
    Success,
    Failed,
    UpstreamFailed,
    Cancelled,
}

/// Orders the runs of a job: by time, and by the sequence of the push, which is 0 for a slot.
pub(crate) type Key = (OffsetDateTime, u64);

impl Run {
    pub(crate) fn new(
        job: &str,
        scheduled_at: OffsetDateTime,
        push: Option<Push>,
        now: OffsetDateTime,
    ) -> Self {
        let scheduled_at = scheduled_at.to_utc().truncate_to_second();
        let ((year, month, day), (hour, minute, second)) =
            (scheduled_at.to_calendar_date(), scheduled_at.as_hms());
        let sequence = push.as_ref().map(|push| format!(".{}", push.sequence)).unwrap_or_default();
        Self {
            id: format!(
                "{}{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z{sequence}",
                prefix(job),
                u8::from(month)
            ),
            job: job.to_owned(),
            scheduled_at: scheduled_at.into(),
            push,
            is_on_demand: false,
            window: None,
            scheduling: Scheduling::default(),
            state: State::Waiting,
            reason: None,
            attempts: 0,
            replays: 0,
            queued_at: now,
            started_at: None,
            ended_at: None,
            next_slot: None,
            deployed: None,
            log: None,
            log_bytes: 0,
            steps: Vec::new(),
            marks: Vec::new(),
            earlier: Vec::new(),
            batch: None,
            stale_after: None,
            is_skipped: false,
            is_swept: false,
            progress: None,
            is_cancelling: false,
            unsent: Vec::new(),
            has_missed_sla: false,
        }
    }

    pub(crate) fn on_demand(job: &str, now: OffsetDateTime) -> Self {
        let run = Self::new(job, now, None, now);
        Self { id: format!("{}.manual", run.id), is_on_demand: true, ..run }
    }

    pub(crate) fn key(&self) -> Key {
        let without_push = if self.is_on_demand { u64::MAX } else { 0 };
        (self.scheduled_at, self.push.as_ref().map_or(without_push, |push| push.sequence))
    }

    pub(crate) fn is_slot(&self) -> bool {
        self.push.is_none() && !self.is_on_demand && !self.scheduling.is_withdrawn
    }

    /// It has begun, and waits for its next attempt.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.state == State::Waiting && self.attempts > 0
    }

    /// A step of it may be going on at a provider.
    pub(crate) fn is_submitted(&self) -> bool {
        self.progress.as_ref().is_some_and(|progress| progress.submitted.is_some())
    }

    /// It became due, and nothing has happened to it since.
    pub(crate) fn is_queued_by_schedule(&self) -> bool {
        self.state == State::Waiting
            && self.attempts == 0
            && self.replays == 0
            && self.scheduling.interval.is_some()
    }

    /// The row of a slot that does not run.
    pub(crate) fn skipped(self, reason: String, now: OffsetDateTime) -> Self {
        let mut run = self.ended(State::Cancelled, Some(reason), now);
        run.scheduling.is_withdrawn = true;
        run.is_skipped = true;
        run
    }

    pub(crate) fn ended(self, state: State, reason: Option<String>, now: OffsetDateTime) -> Self {
        let stale_after = self.stale_after.filter(|_| state == State::Success);
        Self { state, reason, stale_after, ended_at: Some(now), progress: None, is_cancelling: false, ..self }
    }
}

/// What the IDs of a job's runs begin with.
pub(crate) fn prefix(job: &str) -> String {
    if job.len() <= NAME_BYTES_MAX {
        return format!("{job}.");
    }
    let digest = hex::encode(Digest::sha256(job.as_bytes()).as_bytes());
    job.chars().take(NAME_BYTES_MAX - 16).chain(digest.chars().take(16)).chain(['.']).collect()
}

impl State {
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::Waiting | Self::Running)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
