//! What the registry requires of the catalog for events: the log, cursors, letters, backfills, owners and damage.
//!
//! For porting to another database: an event is appended in the transaction of its change and never updated. Its
//! `checksum` is its [`Event::checksum`](gossamer_events::Event::checksum), with times truncated to microseconds; its
//! payload is the content of its digest. `log` has a single row: the last assigned sequence, and the number of events
//! and payload bytes that are kept. `manifests.sequence` and `tags.sequence` belong to the event that put the row; that
//! of a manifest remains when the same bytes are put again. A write whose author has a fence is refused, within its
//! transaction, unless `owners` has that fence for (plugin, [`owner_key`](gossamer_events::owner_key)).
//! `sqlite/events.sql` contains the schema, `sql_catalog/apply/events.rs` and `sql_catalog/apply/letters.rs` the changes,
//! `sql_catalog/read/events.rs` the queries.

use std::ops::RangeInclusive;

use futures::future::BoxFuture;
use gossamer_events::backlog::{Backlog, BacklogReport, LaneStarts, Range};
use gossamer_events::{
    Backfill, Cursors, DeadLetter, Details, Event, Found, Head, History, Holding, Lane, LeaseRequest, Owner,
    Ownership, Sequence, SubscriberName, TimelineId,
};
use gossamer_oci::{MediaType, RepositoryName};
use time::OffsetDateTime;

use crate::Error;

/// Queries. All block the thread, like those of [`Catalog`](super::Catalog).
pub(crate) trait EventCatalog: Send + Sync + 'static {
    /// In order of sequence. Damaged events are returned as far as they can be read, and reported in `Heads::damaged`.
    fn heads(&self, query: &EventsQuery) -> Result<Heads, Error>;

    /// See [`EventLog::event`](gossamer_events::EventLog::event).
    fn event(&self, repository: &RepositoryName, sequence: Sequence) -> Result<Found, Error>;

    /// See [`EventLog::details`](gossamer_events::EventLog::details).
    fn event_details(&self, event: &Event) -> Result<Details, Error>;

    /// Without payloads; each with any damage found.
    fn list_events(&self, filter: &EventsFilter, limit: usize) -> Result<Vec<ListedEvent>, Error>;

    /// `None` for an unknown subscriber.
    fn cursors(&self, subscriber: &SubscriberName) -> Result<Option<Cursors>, Error>;

    /// All known subscribers with their low-water marks.
    fn low_water_marks(&self) -> Result<Vec<(SubscriberName, Sequence)>, Error>;

    fn letters(&self, filter: &LettersFilter, limit: usize) -> Result<Vec<DeadLetter>, Error>;

    /// The number of letters of each subscriber, parked and due.
    fn letter_counts(&self) -> Result<Vec<LetterCount>, Error>;

    fn due_lanes(
        &self,
        subscriber: &SubscriberName,
        after: Option<&RepositoryName>,
        limit: usize,
    ) -> Result<Vec<RepositoryName>, Error>;

    fn due(&self, lane: &Lane, after: Sequence, limit: usize) -> Result<Vec<DeadLetter>, Error>;

    fn backfill(&self, subscriber: &SubscriberName) -> Result<Option<Backfill>, Error>;

    fn backfill_heads(&self, after: &Backfill, limit: usize) -> Result<Vec<Head>, Error>;

    fn owner(&self, holding: &Holding) -> Result<Option<Ownership>, Error>;

    fn owners(&self, subscriber: &SubscriberName, after: &str, limit: usize)
    -> Result<Vec<Ownership>, Error>;

    /// What the log holds.
    fn extent(&self) -> Result<Extent, Error>;

    /// The first and the last of the oldest events that exceed what the log should keep; `None` if there is nothing to
    /// trim. Events that have a letter are skipped, unless the letter belongs to a backfill.
    fn trimmable(&self, retention: &Retention) -> Result<Option<RangeInclusive<Sequence>>, Error>;

    /// Newest first.
    fn gaps(&self, limit: usize) -> Result<Vec<Gap>, Error>;

    fn damage(&self, limit: usize) -> Result<Vec<Damage>, Error>;

    /// Like [`EventCatalog::event`], with its timeline. Fails while delivery is interrupted.
    fn event_with_timeline(
        &self,
        repository: &RepositoryName,
        sequence: Sequence,
    ) -> Result<(Found, TimelineId), Error>;

    fn timeline(&self, sequence: Sequence) -> Result<TimelineId, Error>;

    /// The last assigned sequence.
    fn newest(&self) -> Result<Sequence, Error>;

    fn history(&self) -> Result<History, Error>;

    fn receipt(&self, subscriber: &SubscriberName, instance: Owner) -> Result<u64, Error>;

    fn selection(&self, subscriber: &SubscriberName) -> Result<Option<String>, Error>;

    fn lane_starts(&self, subscriber: &SubscriberName, instance: Owner) -> Result<Option<LaneStarts>, Error>;

    fn is_succeeded(&self, subscriber: &SubscriberName, instance: Owner) -> Result<bool, Error>;

    fn backlogs(&self, limit: usize) -> Result<Vec<Backlog>, Error>;

    fn has_reported_no_backlog(&self, subscriber: &SubscriberName, instance: Owner) -> Result<bool, Error>;

    /// `None` if there are more manifests than this, or too many types.
    fn stored_media_types(&self, manifests_max: usize) -> Result<Option<Vec<MediaType>>, Error>;

    fn media_types_in(&self, repository: &RepositoryName) -> Result<Vec<MediaType>, Error>;

    /// See [`EventLog::interrupted`](gossamer_events::EventLog::interrupted). Does not block.
    fn interrupted(&self) -> BoxFuture<'static, ()>;
}

/// Changes. Each is atomic, and durable once it is answered.
#[derive(Clone, Debug)]
pub(crate) enum EventChange {
    /// Never moves a cursor back.
    CommitCursor {
        lane: Lane,
        cursor: Sequence,
    },
    CommitLow {
        subscriber: SubscriberName,
        low: Sequence,
    },
    Park(Box<DeadLetter>),
    /// Removes the letter.
    Settle {
        lane: Lane,
        sequence: Sequence,
    },
    /// Makes parked letters due; counts them.
    Redrive {
        filter: LettersFilter,
        at: OffsetDateTime,
    },
    /// Removes parked letters; counts them.
    Drop {
        filter: LettersFilter,
    },
    /// Makes these events due, unless they already have due letters; counts them.
    MakeDue {
        letters: Vec<DeadLetter>,
    },
    /// Does nothing if the subscriber is already known.
    BeginBackfill {
        subscriber: SubscriberName,
    },
    KeepSelection {
        subscriber: SubscriberName,
        selection: String,
        /// The low-water mark of a new subscriber.
        low: Option<Sequence>,
    },
    AdvanceBackfill {
        letters: Vec<DeadLetter>,
        subscriber: SubscriberName,
        reached: Option<Backfill>,
    },
    /// Returns `Applied::turns`.
    TakeTurns {
        requests: Vec<LeaseRequest>,
        holder: String,
        lasts: time::Duration,
    },
    /// Returns `Applied::ownership`.
    Claim {
        holding: Holding,
        owner: Owner,
        fence: u64,
    },
    /// Drops the events up to and including `through`, at most `limit` and none that `trimmable` would skip, with
    /// content that nothing else refers to, and records the gaps; counts the events.
    Trim {
        through: Sequence,
        limit: usize,
        gaps: Vec<Gap>,
    },
    /// Deletes everything about a subscriber except its gaps.
    Forget {
        subscriber: SubscriberName,
    },
    Damaged(Damage),
    /// Never lowers a receipt.
    KeepReceipt {
        subscriber: SubscriberName,
        instance: Owner,
        receipt: u64,
        /// Is added to the backlog of the instance.
        delivered: Option<Range>,
        at: OffsetDateTime,
    },
    ReportBacklog {
        subscriber: SubscriberName,
        report: BacklogReport,
        starts: Option<LaneStarts>,
        at: OffsetDateTime,
    },
    /// Empties the backlog of the instance if it lies within this range.
    ClearBacklog {
        subscriber: SubscriberName,
        instance: Owner,
        range: Range,
        first_of_others: Option<Sequence>,
    },
    /// Shortens the backlogs that begin in this range.
    Replayed {
        subscriber: SubscriberName,
        range: Range,
    },
    /// Ends an interruption of delivery. A change, so that it stays behind those that have to be refused.
    Resume,
}

/// Selects events, in order of their sequence.
#[derive(Clone, Debug)]
pub(crate) struct EventsQuery {
    /// Only events of this repository.
    pub(crate) repository: Option<RepositoryName>,
    pub(crate) after: Sequence,
    pub(crate) limit: usize,
}

/// Heads, and the damage found while reading them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Heads {
    pub(crate) heads: Vec<Head>,
    /// The number of rows read, including unreadable ones.
    pub(crate) rows: usize,
    pub(crate) damaged: Vec<(Sequence, String)>,
}

/// Selects events for an operator. All given conditions must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventsFilter {
    pub repository: Option<RepositoryName>,
    /// Repositories with this name or below it.
    pub below: Option<RepositoryName>,
    /// Events after this sequence, or before it if the newest come first.
    pub from: Option<Sequence>,
    pub since: Option<OffsetDateTime>,
    pub until: Option<OffsetDateTime>,
    pub newest_first: bool,
}

/// An event in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedEvent {
    /// The event without its payload; `None` if the row cannot be read, in which case only `sequence` is meaningful.
    pub event: Option<Event>,
    pub sequence: Sequence,
    /// Size of the payload.
    pub bytes: u64,
    /// What is wrong with the event.
    pub damage: Option<String>,
}

/// Selects letters. All given conditions must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LettersFilter {
    pub subscriber: Option<SubscriberName>,
    pub repository: Option<RepositoryName>,
    pub sequence: Option<Sequence>,
    /// Only letters that wait for an operator.
    pub parked: bool,
    /// Letters after this one, ordered by subscriber and then by sequence.
    pub after: Option<(SubscriberName, Sequence)>,
}

/// The number of one subscriber's letters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LetterCount {
    pub subscriber: SubscriberName,
    pub parked: u64,
    pub due: u64,
}

/// What the log holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    pub head: Sequence,
    pub events: u64,
    /// Total size of the payloads, counted for each event that has them.
    pub bytes: u64,
    /// The oldest event that is kept, and its time.
    pub oldest: Option<(Sequence, OffsetDateTime)>,
}

/// What the log should keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Older events can be dropped.
    pub since: Option<OffsetDateTime>,
    /// If there are more payload bytes, the oldest events can be dropped.
    pub bytes: Option<u64>,
    /// If there are more events, the oldest can be dropped.
    pub events: Option<u64>,
}

/// Events that a subscriber will never receive, because they were dropped before it had passed them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub subscriber: SubscriberName,
    pub first: Sequence,
    pub last: Sequence,
    /// How many events of the log this concerns, for any subscriber.
    pub events: u64,
    pub at: OffsetDateTime,
}

/// An event that differs from what was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub sequence: Sequence,
    pub reason: String,
    pub found: OffsetDateTime,
}
