//! A log in memory, with the catalog's rules for cursors, letters, receipts and backlogs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossamer_events::backlog::Range;
use gossamer_events::{
    Backfill, Cursors, DeadLetter, Event, EventLog, Found, Head, History, Holding, Lane, LeaseRequest,
    LetterCause, LetterState, LogId, Owner, Ownership, Sequence, SubscriberName,
};
use gossamer_oci::RepositoryName;
use tokio::time::Instant;

use super::{delay, name};

/// The second field is the number of the core that reads it, if there are several.
#[derive(Clone, Default)]
pub(super) struct Log(pub(super) Arc<Mutex<Kept>>, pub(super) Option<u8>);

#[derive(Default)]
pub(super) struct Kept {
    pub(super) events: Vec<Event>,
    pub(super) cursors: BTreeMap<SubscriberName, Cursors>,
    /// In the order of their events.
    pub(super) letters: Vec<DeadLetter>,
    owners: BTreeMap<Holding, Ownership>,
    /// The core whose turn it is, and until when.
    turns: BTreeMap<SubscriberName, (u8, Instant)>,
    receipts: BTreeMap<Owner, Receipt>,
    selections: BTreeMap<SubscriberName, String>,
    pub(super) broken: bool,
    /// How long a write takes.
    pub(super) latency: Duration,
    /// How often an event was read with its manifest.
    pub(super) event_reads: usize,
    /// How often a cursor or a low-water mark was written.
    pub(super) cursor_writes: usize,
}

/// What the log knows of one instance.
#[derive(Clone, Copy, Default)]
struct Receipt {
    highest: u64,
    /// The newest receipt that a report of the instance has covered.
    reported: u64,
    backlog: Option<Range>,
}

#[derive(Debug, thiserror::Error)]
#[error("the disk is gone")]
pub(super) struct Broken;

impl Log {
    fn ask<T>(&self, question: impl FnOnce(&mut Kept) -> T) -> Result<T, Broken> {
        let mut kept = self.0.lock().unwrap();
        if kept.broken { Err(Broken) } else { Ok(question(&mut kept)) }
    }

    /// Comes before a write, so that a core can die or go on while the write is under way.
    async fn wait_for_disk(&self) {
        let latency = self.0.lock().unwrap().latency;
        delay(latency).await;
    }

    fn events(
        &self,
        repository: Option<&RepositoryName>,
        after: Sequence,
        limit: usize,
    ) -> Result<Vec<Event>, Broken> {
        self.ask(|kept| {
            let events = kept.events.iter().filter(|event| event.sequence > after);
            let events = events.filter(|event| repository.is_none_or(|name| event.repository == *name));
            events.take(limit).cloned().collect()
        })
    }

    pub(super) fn low(&self, plugin: &str) -> u64 {
        let kept = self.0.lock().unwrap();
        kept.cursors.get(&name(plugin).into()).map_or(0, |cursors| cursors.low.get())
    }

    /// Takes an instance's report of what it has not handled, unless the instance has stored another batch since.
    pub(super) fn report_backlog(&self, instance: Owner, receipt: u64, backlog: Option<Range>) {
        let mut kept = self.0.lock().unwrap();
        let known = kept.receipts.entry(instance).or_default();
        if receipt >= known.highest {
            *known = Receipt { highest: receipt, reported: receipt, backlog };
        }
    }
}

impl EventLog for Log {
    type Error = Broken;

    fn id(&self) -> LogId {
        LogId::UNNAMED
    }

    async fn heads(&self, after: Sequence, limit: usize) -> Result<Vec<Head>, Broken> {
        Ok(self.events(None, after, limit)?.iter().map(Event::head).collect())
    }

    async fn lane_heads(
        &self,
        repository: &RepositoryName,
        after: Sequence,
        limit: usize,
    ) -> Result<Vec<Head>, Broken> {
        Ok(self.events(Some(repository), after, limit)?.iter().map(Event::head).collect())
    }

    async fn event(&self, _: &RepositoryName, sequence: Sequence) -> Result<Found, Broken> {
        let found = self.ask(|kept| {
            kept.event_reads += 1;
            kept.events.iter().find(|event| event.sequence == sequence).cloned()
        })?;
        Ok(found.map_or(Found::Gone, |event| Found::Whole(Box::new(event))))
    }

    async fn cursors(&self, subscriber: &SubscriberName) -> Result<Option<Cursors>, Broken> {
        self.ask(|kept| kept.cursors.get(subscriber).cloned())
    }

    async fn commit(&self, lane: &Lane, cursor: Sequence) -> Result<(), Broken> {
        self.wait_for_disk().await;
        self.ask(|kept| {
            kept.cursor_writes += 1;
            let cursors = kept.cursors.entry(lane.subscriber.clone()).or_default();
            match cursors.lanes.iter_mut().find(|(repository, _)| *repository == lane.repository) {
                Some((_, known)) => *known = cursor.max(*known),
                None => cursors.lanes.push((lane.repository.clone(), cursor)),
            }
        })
    }

    async fn commit_low(&self, subscriber: &SubscriberName, low: Sequence) -> Result<(), Broken> {
        self.wait_for_disk().await;
        self.ask(|kept| {
            kept.cursor_writes += 1;
            let cursors = kept.cursors.entry(subscriber.clone()).or_default();
            cursors.low = cursors.low.max(low);
            cursors.lanes.retain(|(_, cursor)| *cursor > low);
        })
    }

    fn is_shared(&self) -> bool {
        self.1.is_some()
    }

    async fn take_turns(
        &self,
        requests: Vec<LeaseRequest>,
        lasts: Duration,
    ) -> Result<Vec<SubscriberName>, Broken> {
        let core = self.1.unwrap_or_default();
        let now = Instant::now();
        self.ask(|kept| {
            let mut given = Vec::new();
            for LeaseRequest { subscriber, in_reach } in requests {
                let (until, over) = if in_reach { (now + lasts, now) } else { (now, now - lasts) };
                let turn = kept.turns.entry(subscriber.clone()).or_insert((core, until));
                if turn.0 == core || turn.1 < over {
                    *turn = (core, until);
                    given.push(subscriber);
                }
            }
            given
        })
    }

    async fn park(&self, letter: &DeadLetter) -> Result<(), Broken> {
        self.commit(&letter.lane, letter.sequence).await?;
        self.ask(|kept| kept.put_letter(letter.clone()))
    }

    async fn due_lanes(
        &self,
        subscriber: &SubscriberName,
        after: Option<&RepositoryName>,
        limit: usize,
    ) -> Result<Vec<RepositoryName>, Broken> {
        self.ask(|kept| {
            let due = kept.letters.iter().filter(|letter| letter.state == LetterState::Due);
            let due = due.filter(|letter| letter.lane.subscriber == *subscriber);
            let names: BTreeSet<_> = due.map(|letter| letter.lane.repository.clone()).collect();
            names.into_iter().filter(|name| after.is_none_or(|after| name > after)).take(limit).collect()
        })
    }

    async fn due(&self, lane: &Lane, after: Sequence, limit: usize) -> Result<Vec<DeadLetter>, Broken> {
        self.ask(|kept| {
            let due = kept.letters.iter().filter(|letter| letter.state == LetterState::Due);
            let due = due.filter(|letter| letter.lane == *lane && letter.sequence > after);
            due.take(limit).cloned().collect()
        })
    }

    async fn settle(&self, lane: &Lane, sequence: Sequence) -> Result<(), Broken> {
        self.wait_for_disk().await;
        let is_settled = |letter: &DeadLetter| {
            letter.lane == *lane && letter.sequence == sequence && letter.state == LetterState::Due
        };
        self.ask(|kept| kept.letters.retain(|letter| !is_settled(letter)))
    }

    async fn hand_back(
        &self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
    ) -> Result<(), Broken> {
        self.wait_for_disk().await;
        self.ask(|kept| kept.make_due(subscriber, events, LetterCause::HandedBack))
    }

    async fn selection(&self, subscriber: &SubscriberName) -> Result<Option<String>, Broken> {
        self.ask(|kept| kept.selections.get(subscriber).cloned())
    }

    async fn keep_selection(&self, subscriber: &SubscriberName, selection: String) -> Result<(), Broken> {
        self.ask(|kept| {
            kept.selections.insert(subscriber.clone(), selection);
        })
    }

    async fn begin_backfill(&self, subscriber: &SubscriberName) -> Result<Option<Backfill>, Broken> {
        self.ask(|kept| {
            let through = kept.events.last().map_or(Sequence::ZERO, |event| event.sequence);
            let is_new = !kept.cursors.contains_key(subscriber);
            kept.cursors.entry(subscriber.clone()).or_insert(Cursors { low: through, lanes: Vec::new() });
            is_new.then_some(Backfill { through, reached: None })
        })
    }

    async fn backfill_heads(&self, after: &Backfill, _: usize) -> Result<Vec<Head>, Broken> {
        Ok(self.events(None, Sequence::ZERO, after.through.get() as usize)?.iter().map(Event::head).collect())
    }

    async fn advance_backfill(
        &self,
        subscriber: &SubscriberName,
        due: Vec<(RepositoryName, Sequence)>,
        _: Option<&Backfill>,
    ) -> Result<(), Broken> {
        self.ask(|kept| kept.make_due(subscriber, due, LetterCause::Backfill))
    }

    async fn owner(&self, holding: &Holding) -> Result<Option<Ownership>, Broken> {
        self.ask(|kept| kept.owners.get(holding).cloned())
    }

    async fn owners(
        &self,
        subscriber: &SubscriberName,
        after: &str,
        limit: usize,
    ) -> Result<Vec<Ownership>, Broken> {
        self.ask(|kept| {
            let owners = kept.owners.values().filter(|one| one.holding.subscriber == *subscriber);
            owners.filter(|one| one.holding.key.as_str() > after).take(limit).cloned().collect()
        })
    }

    async fn claim(&self, holding: &Holding, owner: Owner, fence: u64) -> Result<Ownership, Broken> {
        self.wait_for_disk().await;
        self.ask(|kept| {
            let present = kept.owners.get(holding).cloned();
            present.filter(|present| present.fence != fence).unwrap_or_else(|| {
                let ownership = Ownership { holding: holding.clone(), owner, fence: fence + 1 };
                kept.owners.insert(holding.clone(), ownership.clone());
                ownership
            })
        })
    }

    async fn history(&self) -> Result<History, Broken> {
        let head = self.ask(|kept| kept.events.last().map_or(Sequence::ZERO, |event| event.sequence))?;
        Ok(History::of_log(self.id(), &[], head))
    }

    async fn receipt(&self, _: &SubscriberName, instance: Owner) -> Result<u64, Broken> {
        self.ask(|kept| kept.receipts.get(&instance).map_or(0, |known| known.highest))
    }

    async fn keep_receipt_for(
        &self,
        _: &SubscriberName,
        instance: Owner,
        receipt: u64,
        delivered: Option<Range>,
    ) -> Result<(), Broken> {
        self.wait_for_disk().await;
        self.ask(|kept| {
            let known = kept.receipts.entry(instance).or_default();
            known.highest = known.highest.max(receipt);
            if known.reported < receipt {
                known.backlog = known.backlog.into_iter().chain(delivered).reduce(Range::union);
            }
        })
    }

    async fn backlog(&self, _: &SubscriberName, instance: Owner) -> Result<Option<Range>, Broken> {
        self.ask(|kept| kept.receipts.get(&instance).and_then(|known| known.backlog))
    }

    async fn clear_backlog(
        &self,
        _: &SubscriberName,
        instance: Owner,
        range: Range,
        _: Option<Sequence>,
    ) -> Result<(), Broken> {
        self.wait_for_disk().await;
        self.ask(|kept| {
            let known = kept.receipts.entry(instance).or_default();
            known.backlog = known.backlog.filter(|backlog| backlog.union(range) != range);
        })
    }
}

impl Kept {
    pub(super) fn make_due(
        &mut self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
        cause: LetterCause,
    ) {
        for (repository, sequence) in events {
            let lane = Lane { subscriber: subscriber.clone(), repository };
            let known = self.letters.iter().find(|known| known.lane == lane && known.sequence == sequence);
            if known.is_some_and(|known| known.state == LetterState::Due || cause == LetterCause::HandedBack)
            {
                continue;
            }
            self.put_letter(DeadLetter {
                lane,
                sequence,
                state: LetterState::Due,
                cause,
                attempts: 0,
                reason: String::new(),
                since: time::OffsetDateTime::UNIX_EPOCH,
            });
        }
    }

    fn put_letter(&mut self, letter: DeadLetter) {
        self.letters.retain(|known| known.lane != letter.lane || known.sequence != letter.sequence);
        let place = self.letters.partition_point(|known| known.sequence < letter.sequence);
        self.letters.insert(place, letter);
    }
}
