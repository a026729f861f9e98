//! The event log, as used by delivery and by operators.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use gossamer_events::backlog::{Attempted, Backlog, BacklogReport, LaneStarts, Range};
use gossamer_events::{
    Backfill, Cursors, DeadLetter, Details, Event, EventId, EventLog, Found, Head, History, Holding, Lane,
    LeaseRequest, LetterCause, LetterState, LogId, Owner, Ownership, Sequence, SubscriberName, TimelineId,
};
use gossamer_oci::{Digest, MediaType, RepositoryName};
use metrics::counter;
use time::OffsetDateTime;
use tracing::error;

use crate::catalog::{
    Applied, Catalog, Change, Damage, EventChange, EventsFilter, EventsQuery, Extent, Gap, Heads,
    LetterCount, LettersFilter, ListedEvent, Retention,
};
use crate::{Error, Listing, Registry, blocking};

/// Events dropped per transaction: some milliseconds, during which all other writes wait. Each may need another
/// statement that deletes the content of its manifest.
const TRIM_EVENTS_MAX: usize = 500;

/// Each instance has at most one.
const BACKLOGS_MAX: usize = 10_000;

/// The maximum number of gaps and damaged events returned at once; there are that many only if something is very wrong.
const FINDINGS_MAX: usize = 1_000;

// === impl Registry ===

impl EventLog for Registry {
    type Error = Error;

    fn id(&self) -> LogId {
        self.log()
    }

    async fn heads(&self, after: Sequence, limit: usize) -> Result<Vec<Head>, Error> {
        self.read_heads(EventsQuery { repository: None, after, limit }).await
    }

    async fn lane_heads(
        &self,
        repository: &RepositoryName,
        after: Sequence,
        limit: usize,
    ) -> Result<Vec<Head>, Error> {
        self.read_heads(EventsQuery { repository: Some(repository.clone()), after, limit }).await
    }

    async fn event(&self, repository: &RepositoryName, sequence: Sequence) -> Result<Found, Error> {
        let repository = repository.clone();
        let found = self.query(move |catalog| catalog.event(&repository, sequence)).await?;
        if let Found::Damaged { reason } = &found {
            self.report_damage(sequence, reason).await;
        }
        Ok(found)
    }

    async fn details(&self, event: &Event) -> Result<Details, Error> {
        let event = event.clone();
        self.query(move |catalog| catalog.event_details(&event)).await
    }

    async fn has_tag(&self, event: &Event) -> Result<bool, Error> {
        let tags = self.tags_of(&event.repository, &event.digest).await?;
        Ok(event.tag.as_ref().is_some_and(|tag| tags.contains(tag)))
    }

    async fn subject(&self, repository: &RepositoryName, digest: Digest) -> Result<Option<Bytes>, Error> {
        match self.manifest(repository, &digest.into()).await {
            Ok(stored) => Ok(Some(stored.content.clone())),
            Err(error) if error.outage().is_some() => Err(error),
            // A subject that is gone or damaged must not hold up the repository's events.
            Err(_) => Ok(None),
        }
    }

    async fn cursors(&self, subscriber: &SubscriberName) -> Result<Option<Cursors>, Error> {
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.cursors(&subscriber)).await
    }

    async fn commit(&self, lane: &Lane, cursor: Sequence) -> Result<(), Error> {
        self.change(EventChange::CommitCursor { lane: lane.clone(), cursor }).await.map(drop)
    }

    async fn commit_low(&self, subscriber: &SubscriberName, low: Sequence) -> Result<(), Error> {
        self.change(EventChange::CommitLow { subscriber: subscriber.clone(), low }).await.map(drop)
    }

    fn is_shared(&self) -> bool {
        self.inner.is_shared
    }

    async fn take_turns(
        &self,
        requests: Vec<LeaseRequest>,
        lasts: Duration,
    ) -> Result<Vec<SubscriberName>, Error> {
        let (holder, lasts) = (self.inner.holder.clone(), lasts.try_into().unwrap_or(time::Duration::MAX));
        Ok(self.change(EventChange::TakeTurns { requests, holder, lasts }).await?.turns)
    }

    async fn park(&self, letter: &DeadLetter) -> Result<(), Error> {
        self.change(EventChange::Park(Box::new(letter.clone()))).await.map(drop)
    }

    async fn due_lanes(
        &self,
        subscriber: &SubscriberName,
        after: Option<&RepositoryName>,
        limit: usize,
    ) -> Result<Vec<RepositoryName>, Error> {
        let (subscriber, after) = (subscriber.clone(), after.cloned());
        self.query(move |catalog| catalog.due_lanes(&subscriber, after.as_ref(), limit)).await
    }

    async fn due(&self, lane: &Lane, after: Sequence, limit: usize) -> Result<Vec<DeadLetter>, Error> {
        let lane = lane.clone();
        self.query(move |catalog| catalog.due(&lane, after, limit)).await
    }

    async fn settle(&self, lane: &Lane, sequence: Sequence) -> Result<(), Error> {
        self.change(EventChange::Settle { lane: lane.clone(), sequence }).await.map(drop)
    }

    async fn hand_back(
        &self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
    ) -> Result<(), Error> {
        self.hand_back_attempted(subscriber, events, Vec::new()).await
    }

    async fn hand_back_attempted(
        &self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
        attempted: Vec<Attempted>,
    ) -> Result<(), Error> {
        let mut letters = letters(subscriber, events, LetterCause::HandedBack);
        for Attempted { sequence, attempts, reason } in attempted {
            if let Some(letter) = letters.iter_mut().find(|letter| letter.sequence == sequence) {
                (letter.attempts, letter.reason) = (attempts, reason);
            }
        }
        self.change(EventChange::MakeDue { letters }).await.map(drop)
    }

    async fn begin_backfill(&self, subscriber: &SubscriberName) -> Result<Option<Backfill>, Error> {
        self.change(EventChange::BeginBackfill { subscriber: subscriber.clone() }).await?;
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.backfill(&subscriber)).await
    }

    async fn selection(&self, subscriber: &SubscriberName) -> Result<Option<String>, Error> {
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.selection(&subscriber)).await
    }

    async fn keep_selection(&self, subscriber: &SubscriberName, selection: String) -> Result<(), Error> {
        let subscriber = subscriber.clone();
        self.change(EventChange::KeepSelection { subscriber, selection, low: None }).await.map(drop)
    }

    async fn add_subscriber(
        &self,
        subscriber: &SubscriberName,
        low: Sequence,
        selection: String,
    ) -> Result<(), Error> {
        let subscriber = subscriber.clone();
        self.change(EventChange::KeepSelection { subscriber, selection, low: Some(low) }).await.map(drop)
    }

    async fn backfill_heads(&self, after: &Backfill, limit: usize) -> Result<Vec<Head>, Error> {
        let after = after.clone();
        self.query(move |catalog| catalog.backfill_heads(&after, limit)).await
    }

    async fn advance_backfill(
        &self,
        subscriber: &SubscriberName,
        due: Vec<(RepositoryName, Sequence)>,
        reached: Option<&Backfill>,
    ) -> Result<(), Error> {
        let letters = letters(subscriber, due, LetterCause::Backfill);
        let (subscriber, reached) = (subscriber.clone(), reached.cloned());
        self.change(EventChange::AdvanceBackfill { letters, subscriber, reached }).await.map(drop)
    }

    async fn owner(&self, holding: &Holding) -> Result<Option<Ownership>, Error> {
        let holding = holding.clone();
        self.query(move |catalog| catalog.owner(&holding)).await
    }

    async fn owners(
        &self,
        subscriber: &SubscriberName,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Ownership>, Error> {
        let (subscriber, after) = (subscriber.clone(), after.to_owned());
        self.query(move |catalog| catalog.owners(&subscriber, &after, limit)).await
    }

    async fn claim(&self, holding: &Holding, owner: Owner, fence: u64) -> Result<Ownership, Error> {
        let applied = self.change(EventChange::Claim { holding: holding.clone(), owner, fence }).await?;
        applied.ownership.ok_or(Error::Closed)
    }

    async fn event_with_timeline(
        &self,
        repository: &RepositoryName,
        sequence: Sequence,
    ) -> Result<(Found, TimelineId), Error> {
        let repository = repository.clone();
        let read = self.query(move |catalog| catalog.event_with_timeline(&repository, sequence)).await?;
        if let (Found::Damaged { reason }, _) = &read {
            self.report_damage(sequence, reason).await;
        }
        Ok(read)
    }

    async fn history(&self) -> Result<History, Error> {
        self.query(|catalog| catalog.history()).await
    }

    async fn receipt(&self, subscriber: &SubscriberName, instance: Owner) -> Result<u64, Error> {
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.receipt(&subscriber, instance)).await
    }

    async fn keep_receipt(
        &self,
        subscriber: &SubscriberName,
        instance: Owner,
        receipt: u64,
    ) -> Result<(), Error> {
        self.keep_receipt_for(subscriber, instance, receipt, None).await
    }

    async fn backlog(&self, subscriber: &SubscriberName, instance: Owner) -> Result<Option<Range>, Error> {
        let mut all = self.backlogs().await?.into_iter();
        Ok(all.find(|one| one.subscriber == *subscriber && one.instance == instance).map(|one| one.range))
    }

    async fn lane_starts(
        &self,
        subscriber: &SubscriberName,
        instance: Owner,
    ) -> Result<Option<LaneStarts>, Error> {
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.lane_starts(&subscriber, instance)).await
    }

    async fn is_succeeded(&self, subscriber: &SubscriberName, instance: Owner) -> Result<bool, Error> {
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.is_succeeded(&subscriber, instance)).await
    }

    async fn clear_backlog(
        &self,
        subscriber: &SubscriberName,
        instance: Owner,
        range: Range,
        first_of_others: Option<Sequence>,
    ) -> Result<(), Error> {
        self.change(EventChange::ClearBacklog {
            subscriber: subscriber.clone(),
            instance,
            range,
            first_of_others,
        })
        .await
        .map(drop)
    }

    async fn keep_receipt_for(
        &self,
        subscriber: &SubscriberName,
        instance: Owner,
        receipt: u64,
        delivered: Option<Range>,
    ) -> Result<(), Error> {
        let (subscriber, at) = (subscriber.clone(), OffsetDateTime::now_utc());
        self.change(EventChange::KeepReceipt { subscriber, instance, receipt, delivered, at }).await.map(drop)
    }

    fn interrupted(&self) -> impl Future<Output = ()> + Send {
        self.inner.catalog.interrupted()
    }

    async fn resume(&self) -> Result<(), Error> {
        self.change(EventChange::Resume).await.map(drop)
    }
}

/// Operations for operators.
impl Registry {
    /// Events without their payloads, by sequence, at most `limit` and never more than a page.
    pub async fn list_events(
        &self,
        filter: &EventsFilter,
        limit: usize,
    ) -> Result<Listing<ListedEvent>, Error> {
        let (filter, limit) = (filter.clone(), limit.min(self.inner.limits.page_max));
        let found = self.query(move |catalog| catalog.list_events(&filter, limit + 1)).await?;
        for ListedEvent { sequence, damage, .. } in &found {
            if let Some(reason) = damage {
                self.report_damage(*sequence, reason).await;
            }
        }
        Ok(Listing::cut(found, limit))
    }

    /// The ID of the event at this sequence; without one, of the newest event.
    pub async fn event_id(&self, sequence: Option<Sequence>) -> Result<EventId, Error> {
        self.query(move |catalog| {
            let sequence = sequence.map_or_else(|| catalog.newest(), Ok)?;
            Ok(EventId::new(catalog.timeline(sequence)?, sequence))
        })
        .await
    }

    /// Letters by subscriber and sequence, parked or due.
    pub async fn letters(&self, filter: &LettersFilter, limit: usize) -> Result<Listing<DeadLetter>, Error> {
        let (filter, limit) = (filter.clone(), limit.min(self.inner.limits.page_max));
        let found = self.query(move |catalog| catalog.letters(&filter, limit + 1)).await?;
        Ok(Listing::cut(found, limit))
    }

    pub async fn letter_counts(&self) -> Result<Vec<LetterCount>, Error> {
        self.query(|catalog| catalog.letter_counts()).await
    }

    /// Makes parked letters due. Returns their number. The caller then has to notify delivery
    /// ([`EventLog::due_lanes`]).
    pub async fn redrive(&self, filter: &LettersFilter) -> Result<u64, Error> {
        let (filter, at) = (filter.clone(), OffsetDateTime::now_utc());
        Ok(self.change(EventChange::Redrive { filter, at }).await?.count)
    }

    /// Deletes parked letters. Returns their number.
    pub async fn drop_letters(&self, filter: &LettersFilter) -> Result<u64, Error> {
        Ok(self.change(EventChange::Drop { filter: filter.clone() }).await?.count)
    }

    /// Makes these events due for the subscriber again. Returns the number of those that were not due already.
    pub async fn make_due(
        &self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
        cause: LetterCause,
    ) -> Result<u64, Error> {
        let letters = letters(subscriber, events, cause);
        Ok(self.change(EventChange::MakeDue { letters }).await?.count)
    }

    /// What plugin instances may not have handled, the oldest first.
    pub async fn backlogs(&self) -> Result<Vec<Backlog>, Error> {
        self.query(|catalog| catalog.backlogs(BACKLOGS_MAX)).await
    }

    /// Whether the instance has reported that it has no backlog, and has stored nothing since. [`Self::backlogs`] does
    /// not tell such an instance from one that makes no reports.
    pub async fn has_reported_no_backlog(
        &self,
        subscriber: &SubscriberName,
        instance: Owner,
    ) -> Result<bool, Error> {
        let subscriber = subscriber.clone();
        self.query(move |catalog| catalog.has_reported_no_backlog(&subscriber, instance)).await
    }

    /// The media types that the events of the stored manifests have, each once. No index has them, so this reads the
    /// row of each manifest. `None` if there are more than `manifests_max` manifests, or too many types.
    pub async fn stored_media_types(&self, manifests_max: usize) -> Result<Option<Vec<MediaType>>, Error> {
        self.query(move |catalog| catalog.stored_media_types(manifests_max)).await
    }

    /// The media types of a repository's manifests and of its latest events, each once.
    pub async fn media_types_in(&self, repository: RepositoryName) -> Result<Vec<MediaType>, Error> {
        self.query(move |catalog| catalog.media_types_in(&repository)).await
    }

    pub async fn report_backlog(
        &self,
        subscriber: SubscriberName,
        report: BacklogReport,
    ) -> Result<(), Error> {
        self.report_lanes(subscriber, report, None).await
    }

    /// Like [`Self::report_backlog`], with where the lanes begin in it.
    pub async fn report_lanes(
        &self,
        subscriber: SubscriberName,
        report: BacklogReport,
        starts: Option<LaneStarts>,
    ) -> Result<(), Error> {
        let at = OffsetDateTime::now_utc();
        self.change(EventChange::ReportBacklog { subscriber, report, starts, at }).await.map(drop)
    }

    /// Takes events out of the backlogs, since all of the range were made due.
    pub async fn note_replayed(&self, subscriber: SubscriberName, range: Range) -> Result<(), Error> {
        self.change(EventChange::Replayed { subscriber, range }).await.map(drop)
    }

    /// All subscribers that have cursors, each with the sequence up to which it has received everything.
    pub async fn low_water_marks(&self) -> Result<Vec<(SubscriberName, Sequence)>, Error> {
        self.query(|catalog| catalog.low_water_marks()).await
    }

    /// Deletes the cursors, letters and owners of a subscriber. If it returns, it counts as new.
    pub async fn forget_subscriber(&self, subscriber: &SubscriberName) -> Result<(), Error> {
        self.change(EventChange::Forget { subscriber: subscriber.clone() }).await.map(drop)
    }

    /// What the log holds.
    pub async fn log_extent(&self) -> Result<Extent, Error> {
        self.query(|catalog| catalog.extent()).await
    }

    /// The first and the last of the oldest events that `retention` does not cover, as far as a single search reaches.
    /// Events with a letter are kept.
    pub async fn trimmable(&self, retention: Retention) -> Result<Option<RangeInclusive<Sequence>>, Error> {
        self.query(move |catalog| catalog.trimmable(&retention)).await
    }

    /// Drops the events up to and including `through` that have no letter, a few at a time. With the first of them, it
    /// records which events each subscriber will miss. Returns the number of dropped events.
    pub async fn trim(&self, through: Sequence, mut gaps: Vec<Gap>) -> Result<u64, Error> {
        let mut dropped = 0;
        loop {
            let (limit, gaps) = (TRIM_EVENTS_MAX, std::mem::take(&mut gaps));
            let count = self.change(EventChange::Trim { through, limit, gaps }).await?.count;
            dropped += count;
            if count < TRIM_EVENTS_MAX as u64 {
                counter!("gossamer_registry_events_trimmed_total").increment(dropped);
                return Ok(dropped);
            }
        }
    }

    /// Events dropped before a subscriber had passed them, the newest first.
    pub async fn gaps(&self) -> Result<Vec<Gap>, Error> {
        self.query(|catalog| catalog.gaps(FINDINGS_MAX)).await
    }

    /// Events that were found to be damaged.
    pub async fn damaged_events(&self) -> Result<Vec<Damage>, Error> {
        self.query(|catalog| catalog.damage(FINDINGS_MAX)).await
    }

    async fn read_heads(&self, query: EventsQuery) -> Result<Vec<Head>, Error> {
        let Heads { mut heads, rows, damaged } = self.query(move |catalog| catalog.heads(&query)).await?;
        for (sequence, reason) in &damaged {
            self.report_damage(*sequence, reason).await;
        }
        // If a row is completely unreadable, its repository is unknown. It is reported, and replaced with an event that
        // is for no subscriber, so that a full page does not look like the end of the log.
        let mut unreadable = rows.saturating_sub(heads.len());
        while unreadable > 0
            && let Some((sequence, _)) =
                damaged.iter().find(|(sequence, _)| !heads.iter().any(|head| head.sequence == *sequence))
            && let Ok(repository) = UNREADABLE.parse()
        {
            heads.push(Head { sequence: *sequence, repository, media_type: None });
            unreadable -= 1;
        }
        heads.sort_by_key(|head| head.sequence);
        Ok(heads)
    }

    /// Logs and counts each occurrence, and stores the damage for operators.
    async fn report_damage(&self, sequence: Sequence, reason: &str) {
        counter!("gossamer_registry_events_damaged_total").increment(1);
        error!(%sequence, reason, "An event of the log is damaged");
        let damage = Damage { sequence, reason: reason.to_owned(), found: OffsetDateTime::now_utc() };
        if let Err(error) = self.change(EventChange::Damaged(damage)).await {
            error!(%sequence, %error, "Cannot record the damage of an event");
        }
    }

    async fn change(&self, change: EventChange) -> Result<Applied, Error> {
        self.inner.catalog.apply(Change::Events(change)).await
    }

    /// Queries the catalog on a thread that may block.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&dyn Catalog) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let catalog = self.inner.catalog.clone();
        blocking::run(move || query(&*catalog)).await
    }
}

/// Replaces the name of a repository that cannot be read any longer.
const UNREADABLE: &str = "unreadable";

fn letters(
    subscriber: &SubscriberName,
    due: Vec<(RepositoryName, Sequence)>,
    cause: LetterCause,
) -> Vec<DeadLetter> {
    let since = OffsetDateTime::now_utc();
    let letter = |(repository, sequence)| DeadLetter {
        lane: Lane { subscriber: subscriber.clone(), repository },
        sequence,
        state: LetterState::Due,
        cause,
        attempts: 0,
        reason: String::new(),
        since,
    };
    due.into_iter().map(letter).collect()
}

#[cfg(test)]
mod tests;
