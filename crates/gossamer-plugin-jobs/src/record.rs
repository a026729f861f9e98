//! The record of a run.

use std::fmt;

use gossamer_sdk::Digest;
use gossamer_sdk::feed::Push;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

/// Of a job's name in the ID of a run, which is a tag of at most 128 bytes.
const NAME_BYTES_MAX: usize = 80;

/// One slot of a job's schedule, or one push that has started the job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Run {
    pub id: String,
    pub job: String,
    /// The slot, or the time of the push.
    #[serde(with = "time::serde::rfc3339")]
    pub scheduled_at: OffsetDateTime,
    pub push: Option<Push>,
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
        }
    }

    pub(crate) fn key(&self) -> Key {
        (self.scheduled_at, self.push.as_ref().map_or(0, |push| push.sequence))
    }

    pub(crate) fn replayed(&self, now: OffsetDateTime) -> Self {
        Self {
            replays: self.replays + 1,
            next_slot: self.next_slot,
            ..Self::new(&self.job, self.scheduled_at, self.push.clone(), now)
        }
    }

    pub(crate) fn ended(self, state: State, reason: Option<String>, now: OffsetDateTime) -> Self {
        Self { state, reason, ended_at: Some(now), ..self }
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
