//! The catalog's queries about events.

use std::ops::RangeInclusive;

use futures::future::BoxFuture;
use gossamer_events::backlog::{Backlog, LaneStarts};
use gossamer_events::{
    Backfill, Cursors, DeadLetter, Details, Event, Found, Head, History, Holding, Lane, Owner, Ownership,
    Sequence, SubscriberName, TimelineId,
};
use gossamer_oci::{MediaType, RepositoryName};

use super::{SqlCatalog, read};
use crate::Error;
use crate::catalog::{
    Damage, EventCatalog, EventsFilter, EventsQuery, Extent, Gap, Heads, LetterCount, LettersFilter,
    ListedEvent, Retention,
};

/// The maximum number of events that one search for trimmable events examines; the next search continues from there.
const TRIM_LOOK_MAX: usize = 10_000;

impl EventCatalog for SqlCatalog {
    fn heads(&self, query: &EventsQuery) -> Result<Heads, Error> {
        self.readers.with(|connection| read::heads(connection, query))
    }

    fn event(&self, repository: &RepositoryName, sequence: Sequence) -> Result<Found, Error> {
        self.readers.with(|connection| read::one(connection, repository, sequence))
    }

    fn list_events(&self, filter: &EventsFilter, limit: usize) -> Result<Vec<ListedEvent>, Error> {
        self.readers.with(|connection| read::list(connection, filter, limit))
    }

    fn cursors(&self, subscriber: &SubscriberName) -> Result<Option<Cursors>, Error> {
        self.readers.with(|connection| read::cursors(connection, subscriber))
    }

    fn low_water_marks(&self) -> Result<Vec<(SubscriberName, Sequence)>, Error> {
        self.readers.with(read::low_water_marks)
    }

    fn letters(&self, filter: &LettersFilter, limit: usize) -> Result<Vec<DeadLetter>, Error> {
        self.readers.with(|connection| read::letters(connection, filter, limit))
    }

    fn letter_counts(&self) -> Result<Vec<LetterCount>, Error> {
        self.readers.with(read::letter_counts)
    }

    fn due_lanes(
        &self,
        subscriber: &SubscriberName,
        after: Option<&RepositoryName>,
        limit: usize,
    ) -> Result<Vec<RepositoryName>, Error> {
        self.readers.with(|connection| read::due_lanes(connection, subscriber, after, limit))
    }

    fn due(&self, lane: &Lane, after: Sequence, limit: usize) -> Result<Vec<DeadLetter>, Error> {
        self.readers.with(|connection| read::due(connection, lane, after, limit))
    }

    fn backfill(&self, subscriber: &SubscriberName) -> Result<Option<Backfill>, Error> {
        self.readers.with(|connection| read::backfill(connection, subscriber))
    }

    fn backfill_heads(&self, after: &Backfill, limit: usize) -> Result<Vec<Head>, Error> {
        self.readers.with(|connection| read::backfill_heads(connection, after, limit))
    }

    fn owner(&self, holding: &Holding) -> Result<Option<Ownership>, Error> {
        self.readers.with(|connection| read::owner(connection, holding))
    }

    fn owners(
        &self,
        subscriber: &SubscriberName,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Ownership>, Error> {
        self.readers.with(|connection| read::owners(connection, subscriber, after, limit))
    }

    fn extent(&self) -> Result<Extent, Error> {
        self.readers.with(read::extent)
    }

    fn trimmable(&self, retention: &Retention) -> Result<Option<RangeInclusive<Sequence>>, Error> {
        self.readers.with(|connection| {
            let extent = read::extent(connection)?;
            read::trimmable(connection, retention, (&extent, TRIM_LOOK_MAX))
        })
    }

    fn gaps(&self, limit: usize) -> Result<Vec<Gap>, Error> {
        self.readers.with(|connection| read::gaps(connection, limit))
    }

    fn damage(&self, limit: usize) -> Result<Vec<Damage>, Error> {
        self.readers.with(|connection| read::damages(connection, limit))
    }

    fn event_with_timeline(
        &self,
        repository: &RepositoryName,
        sequence: Sequence,
    ) -> Result<(Found, TimelineId), Error> {
        self.readers.with(|connection| {
            let found = read::one(connection, repository, sequence)?;
            let timeline = read::timeline(connection, self.log, sequence)?;
            self.continuity.check(connection).map(|()| (found, timeline))
        })
    }

    fn timeline(&self, sequence: Sequence) -> Result<TimelineId, Error> {
        self.readers.with(|connection| read::timeline(connection, self.log, sequence))
    }

    fn newest(&self) -> Result<Sequence, Error> {
        self.readers.with(read::newest)
    }

    fn history(&self) -> Result<History, Error> {
        self.readers.with(|connection| read::history(connection, self.log))
    }

    fn selection(&self, subscriber: &SubscriberName) -> Result<Option<String>, Error> {
        self.readers.with(|connection| read::selection(connection, subscriber))
    }

    fn event_details(&self, event: &Event) -> Result<Details, Error> {
        self.readers.with(|connection| read::details(connection, event))
    }

    fn lane_starts(&self, subscriber: &SubscriberName, instance: Owner) -> Result<Option<LaneStarts>, Error> {
        self.readers.with(|connection| read::lane_starts(connection, subscriber, instance))
    }

    fn is_succeeded(&self, subscriber: &SubscriberName, instance: Owner) -> Result<bool, Error> {
        self.readers.with(|connection| read::is_succeeded(connection, subscriber, instance))
    }

    fn backlogs(&self, limit: usize) -> Result<Vec<Backlog>, Error> {
        self.readers.with(|connection| read::backlogs(connection, limit))
    }

    fn has_reported_no_backlog(&self, subscriber: &SubscriberName, instance: Owner) -> Result<bool, Error> {
        self.readers.with(|connection| read::has_reported_no_backlog(connection, subscriber, instance))
    }

    fn stored_media_types(&self, manifests_max: usize) -> Result<Option<Vec<MediaType>>, Error> {
        self.readers.with(|connection| read::stored_media_types(connection, manifests_max))
    }

    fn media_types_in(&self, repository: &RepositoryName) -> Result<Vec<MediaType>, Error> {
        self.readers.with(|connection| read::media_types_in(connection, repository))
    }

    fn receipt(&self, subscriber: &SubscriberName, instance: Owner) -> Result<u64, Error> {
        self.readers.with(|connection| read::receipt(connection, subscriber, instance))
    }

    fn interrupted(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.continuity.interrupted())
    }
}
