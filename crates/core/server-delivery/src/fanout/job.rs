//! The steps that the dispatcher runs in the background, and their results.

use std::error::Error;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use gossamer_events::backlog::{Attempted, Range};
use gossamer_events::delivery::{Failure, Input, Parking};
use gossamer_events::owners::{self, Seat};
use gossamer_events::{
    Cursors, DeadLetter, Event, EventLog, Found, Head, Holding, Lane, LeaseRequest, LetterCause, LetterState,
    Occasion, Owner, Ownership, Sequence, SubscriberName, TimelineId,
};
use gossamer_node::Chain;
use gossamer_oci::RepositoryName;
use gossamer_server_base::{debug, info, warn};
use gossamer_wire::EventProtocol;
use gossamer_wire::backlog::with_attempts;
use gossamer_wire::batch::{BATCH_EVENTS_MAX, Delivery, Verdict};
use gossamer_wire::handshake::with_timeline;
use time::OffsetDateTime;
use tokio::time::{Instant, sleep, timeout};

use super::backfill::{self, Selection};
use super::batches::Batches;
use super::destinations::Destinations;
use super::receipts::Receipts;
use super::transport::Transport;
use super::{Subscriber, handover, handshake, metrics, turns};

/// The pause before a subscriber's cursors are read again.
const CURSORS_RETRY: Duration = Duration::from_secs(1);

/// How long a stopping core may take to end its turns. Otherwise other cores take over some seconds later.
const ENDING_MAX: Duration = Duration::from_secs(1);

/// Bytes of manifests in a run of several events.
const RUN_BYTES_MAX: usize = 256 << 10;

/// The result of a job.
#[derive(Debug)]
pub(super) enum JobResult {
    /// An input that is passed on to the delivery core.
    Input(Input),
    /// An input that is passed on to the ownership core.
    Owners(owners::Input),
    /// The subscriber can start from here.
    Started {
        subscriber: SubscriberName,
        cursors: Cursors,
    },
    /// The start was aborted.
    NotStarted {
        subscriber: SubscriberName,
    },
    /// The subscriber has no instance, and the log does not know it.
    Unknown {
        subscriber: SubscriberName,
    },
    /// Heads that are still to be routed.
    Scanned(Vec<Head>),
    Loaded {
        lane: Lane,
        heads: Vec<Head>,
    },
    /// A released delivery has ended.
    Delivered(EndedDelivery),
    /// The handshake with an instance has ended.
    Handshake {
        subscriber: SubscriberName,
        owner: Owner,
        outcome: handshake::Outcome,
    },
    /// An owner was told to stop; events in these lanes are due again.
    Stopped {
        holding: Holding,
        lanes: Vec<Lane>,
        end: StopOutcome,
    },
    /// The subscribers for which it is this core's turn; `None` if the log did not answer.
    Turns {
        requests: Vec<LeaseRequest>,
        given: Option<Vec<SubscriberName>>,
    },
    /// Who owns which holdings of a subscriber, and the key after which there are more.
    Surveyed {
        subscriber: SubscriberName,
        found: Vec<Ownership>,
        next: Option<String>,
    },
    /// The age of the oldest event that each subscriber has not passed, in seconds.
    Aged(Vec<(SubscriberName, f64)>),
}

/// A delivery to a plugin, and how it ended.
#[derive(Debug)]
pub(super) struct EndedDelivery {
    pub(super) lane: Lane,
    pub(super) sequence: Sequence,
    pub(super) is_letter: bool,
    /// The following events that were stored, too.
    pub(super) result: Result<Vec<Sequence>, Failure>,
    /// The instance, if it does not know that it is the owner.
    pub(super) disowned_by: Option<Owner>,
}

/// An instance as the owner of a holding, with the fence that it got when it became the owner.
#[derive(Clone, Copy, Debug)]
pub(super) struct FencedOwner {
    pub(super) seat: Seat,
    pub(super) fence: u64,
}

/// How telling an owner to stop ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum StopOutcome {
    /// The owner has nothing left of the holding.
    Completed,
    /// The owner could not be told.
    Unreachable(Seat),
    /// What the owner handed back could not be stored.
    NotStored,
}

/// What every job needs. Cheap to clone.
pub(super) struct JobContext<L, T> {
    pub(super) log: Arc<L>,
    pub(super) transport: T,
    pub(super) batches: Batches<T>,
    pub(super) receipts: Arc<Receipts>,
}

/// One delivery, as the core wants it.
#[derive(Clone, Debug)]
pub(super) struct PendingDelivery {
    pub(super) lane: Lane,
    pub(super) sequence: Sequence,
    pub(super) attempt: u32,
    pub(super) is_letter: bool,
    /// The events of the lane that may be sent with it.
    pub(super) following: Vec<Sequence>,
}

// === impl JobResult ===

impl JobResult {
    /// Returns the subscriber that this is about, if there is one.
    pub(super) fn subscriber(&self) -> Option<&SubscriberName> {
        match self {
            Self::Input(input) => input.subscriber(),
            Self::Owners(input) => input.subscriber(),
            Self::Started { subscriber, .. }
            | Self::NotStarted { subscriber }
            | Self::Unknown { subscriber }
            | Self::Handshake { subscriber, .. }
            | Self::Surveyed { subscriber, .. } => Some(subscriber),
            Self::Loaded { lane, .. } | Self::Delivered(EndedDelivery { lane, .. }) => Some(&lane.subscriber),
            Self::Stopped { holding, .. } => Some(&holding.subscriber),
            Self::Scanned(_) | Self::Turns { .. } | Self::Aged(_) => None,
        }
    }
}

// === impl JobContext ===

impl<L, T: Clone> Clone for JobContext<L, T> {
    fn clone(&self) -> Self {
        let Self { log, transport, batches, receipts } = self;
        Self {
            log: Arc::clone(log),
            transport: transport.clone(),
            batches: batches.clone(),
            receipts: Arc::clone(receipts),
        }
    }
}

impl<L: EventLog, T: Transport> JobContext<L, T> {
    pub(super) fn new(log: Arc<L>, transport: T) -> Self {
        let receipts = Arc::<Receipts>::default();
        Self { log, batches: Batches::new(transport.clone(), Arc::clone(&receipts)), transport, receipts }
    }

    /// Reads how far the subscriber has come, and retries until the log answers. With `backfill`, a new subscriber
    /// first receives those existing events that it selects. A new subscriber without an instance is not started.
    pub(super) async fn start(
        self,
        subscriber: SubscriberName,
        is_there: bool,
        backfill: Option<impl Fn(&Head) -> bool + Send + Sync>,
        selection: Option<Selection>,
    ) -> JobResult {
        loop {
            match self.cursors(&subscriber, is_there, backfill.as_ref(), selection.as_ref()).await {
                Ok(None) => return JobResult::Unknown { subscriber },
                Ok(Some(cursors)) => {
                    info!(%subscriber, low = %cursors.low, "Starting to deliver events");
                    return JobResult::Started { subscriber, cursors };
                }
                Err(error) => warn_log(&error, format_args!("start delivering to {subscriber}")),
            }
            sleep(CURSORS_RETRY).await;
        }
    }

    async fn cursors(
        &self,
        subscriber: &SubscriberName,
        is_there: bool,
        backfill: Option<&(impl Fn(&Head) -> bool + Send + Sync)>,
        selection: Option<&Selection>,
    ) -> Result<Option<Cursors>, L::Error> {
        if !is_there && self.log.cursors(subscriber).await?.is_none() {
            return Ok(None);
        }
        if let Some(wants) = backfill {
            backfill::run(&*self.log, subscriber, self.log.begin_backfill(subscriber).await?, wants).await?;
        }
        let cursors = match self.log.cursors(subscriber).await? {
            Some(cursors) => cursors,
            // From now on the log keeps events for it, although it never received any.
            None => self.log.commit_low(subscriber, Sequence::ZERO).await.map(|()| Cursors::default())?,
        };
        if let Some(selection) = selection {
            backfill::extend(&*self.log, (subscriber, &cursors), selection, backfill).await?;
        }
        Ok(Some(cursors))
    }

    /// Returns the age of the oldest event that each subscriber has not passed, whether or not the event is for it.
    pub(super) async fn age(self, behind: Vec<(SubscriberName, Sequence)>) -> JobResult {
        let mut ages = Vec::with_capacity(behind.len());
        for (subscriber, low) in behind {
            match self.first_after(low).await {
                Ok(Some(event)) => ages.push((subscriber, metrics::age(&event))),
                Ok(None) => {}
                Err(error) => {
                    warn_log(&error, format_args!("read the age of the next event for {subscriber}"))
                }
            }
        }
        JobResult::Aged(ages)
    }

    async fn first_after(&self, low: Sequence) -> Result<Option<Event>, L::Error> {
        let Some(head) = self.log.heads(low, 1).await?.into_iter().next() else { return Ok(None) };
        Ok(match self.log.event(&head.repository, head.sequence).await? {
            Found::Whole(event) => Some(*event),
            Found::Damaged { .. } | Found::Gone => None,
        })
    }

    pub(super) async fn take_turns(self, requests: Vec<LeaseRequest>) -> JobResult {
        let given = self.log.take_turns(requests.clone(), turns::LASTS).await;
        let given = given.inspect_err(|error| warn_log(error, "ask whose turn it is to deliver")).ok();
        JobResult::Turns { requests, given }
    }

    /// Ends turns early, so that the next core need not wait until they expire.
    pub(super) async fn end_turns(self, held: Vec<LeaseRequest>) {
        match timeout(ENDING_MAX, self.log.take_turns(held, Duration::ZERO)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => debug!(error = %Chain(&error), "Other cores wait until our turns expire"),
            Err(_) => debug!("Other cores wait until our turns expire"),
        }
    }

    pub(super) async fn scan(self, after: Sequence, limit: usize) -> JobResult {
        match self.log.heads(after, limit).await {
            Ok(heads) => JobResult::Scanned(heads),
            Err(error) => {
                warn_log(&error, "scan the log");
                JobResult::Input(Input::ScanFailed)
            }
        }
    }

    pub(super) async fn load(self, lane: Lane, after: Sequence, limit: usize) -> JobResult {
        match self.log.lane_heads(&lane.repository, after, limit).await {
            Ok(heads) => JobResult::Loaded { lane, heads },
            Err(error) => {
                warn_log(&error, format_args!("read {lane}"));
                JobResult::Input(Input::LoadFailed { lane })
            }
        }
    }

    pub(super) async fn find_due(
        self,
        subscriber: SubscriberName,
        after: Option<RepositoryName>,
        limit: usize,
    ) -> JobResult {
        JobResult::Input(match self.log.due_lanes(&subscriber, after.as_ref(), limit).await {
            Ok(repositories) => Input::DueFound { subscriber, repositories },
            Err(error) => {
                warn_log(&error, format_args!("find what is due for {subscriber}"));
                Input::DueNotFound { subscriber }
            }
        })
    }

    pub(super) async fn load_due(self, lane: Lane, limit: usize) -> JobResult {
        JobResult::Input(match self.log.due(&lane, Sequence::ZERO, limit).await {
            Ok(letters) => {
                Input::DueLoaded { lane, letters: letters.iter().map(|letter| letter.sequence).collect() }
            }
            Err(error) => {
                warn_log(&error, format_args!("read what is due of {lane}"));
                Input::DueNotLoaded { lane }
            }
        })
    }

    /// Posts one event, or a run that begins with it, to the owner of its lane, and to no other instance.
    pub(super) async fn deliver(
        self,
        delivery: PendingDelivery,
        owner: FencedOwner,
        knows_timelines: bool,
        destinations: Arc<impl Destinations>,
    ) -> JobResult {
        let began = Instant::now();
        let mut disowned_by = None;
        let posted = self.post(&delivery, owner, knows_timelines, &*destinations).await;
        let result = posted.and_then(|(verdict, following)| match verdict {
            Verdict::Stored => Ok(following),
            Verdict::Retry { reason } => Err(Failure::Retry { reason }),
            Verdict::Refused { reason } => Err(Failure::Refused { reason }),
            Verdict::Disowned => {
                disowned_by = Some(owner.seat.owner);
                Err(Failure::Unreachable)
            }
        });
        let PendingDelivery { lane, sequence, attempt, is_letter, following: _ } = delivery;
        for _ in 0..=result.as_ref().map_or(0, Vec::len) {
            ended(&lane, (sequence, attempt), began, &result);
        }
        JobResult::Delivered(EndedDelivery { lane, sequence, is_letter, result, disowned_by })
    }

    /// Returns the verdict on the first event, and the following ones that are stored without a gap.
    async fn post(
        &self,
        delivery: &PendingDelivery,
        FencedOwner { seat, fence }: FencedOwner,
        knows_timelines: bool,
        destinations: &impl Destinations,
    ) -> Result<(Verdict, Vec<Sequence>), Failure> {
        let lane = &delivery.lane;
        let holding = Holding::of(lane.subscriber.clone(), &lane.repository);
        let owner = handover::instance(&holding, seat, destinations).ok_or(Failure::Unreachable)?;
        let (first, timeline, attempted) = self.read(delivery).await?;
        let encode = |(event, timeline): &(Event, TimelineId)| {
            let encoded = gossamer_wire::event::encode(self.log.id(), event);
            // Other inboxes would not recognise an event that they have received without its timeline.
            match &attempted {
                _ if !knows_timelines => encoded,
                Some(one) if one.sequence == event.sequence => {
                    with_timeline(&with_attempts(&encoded, attempted.as_slice()), *timeline)
                }
                Some(_) | None => with_timeline(&encoded, *timeline),
            }
        };
        let mut events = vec![(first, timeline)];
        let verdicts = match (destinations.protocol(&owner), events.first()) {
            (EventProtocol::Single, Some(event)) => {
                self.transport.post(&owner, encode(event)).await.map(|()| vec![Verdict::Stored])?
            }
            (EventProtocol::Single | EventProtocol::Batches, _) => {
                // An instance without the handshake was promised one event per lane.
                if knows_timelines {
                    self.read_following(delivery, &mut events).await;
                }
                let run = events.iter().map(|event| Delivery { event: encode(event), fence });
                let last = events.last().map_or(delivery.sequence, |(event, _)| event.sequence);
                self.batches.deliver(&owner, run.collect(), Range { first: delivery.sequence, last }).await?
            }
        };
        let stored = verdicts.iter().take_while(|verdict| **verdict == Verdict::Stored).count();
        for (event, _) in events.iter().take(stored) {
            self.receipts.delivered(lane.subscriber.clone(), event.sequence);
            metrics::arrived(&lane.subscriber, event);
        }
        let following = delivery.following.iter().copied().take(stored.saturating_sub(1)).collect();
        Ok((verdicts.into_iter().next().ok_or(Failure::Unreachable)?, following))
    }

    /// Adds following events to `run` while they fit. One that cannot be read fails when its own turn comes.
    async fn read_following(&self, delivery: &PendingDelivery, run: &mut Vec<(Event, TimelineId)>) {
        let repository = &delivery.lane.repository;
        let mut bytes: usize = run.iter().map(|(event, _)| event.payload.len()).sum();
        for sequence in delivery.following.iter().take(BATCH_EVENTS_MAX - 1) {
            let Ok((Found::Whole(event), timeline)) =
                self.log.event_with_timeline(repository, *sequence).await
            else {
                return;
            };
            bytes += event.payload.len();
            if bytes > RUN_BYTES_MAX || event.repository != *repository {
                return;
            }
            run.push((*event, timeline));
        }
    }

    /// Hands one event to a sink.
    pub(super) async fn hand_to(self, delivery: PendingDelivery, sink: Arc<dyn Subscriber>) -> JobResult {
        let began = Instant::now();
        let result = match self.read(&delivery).await {
            Ok((event, timeline, _)) => {
                let event = Arc::new(event);
                let result = sink.deliver_in(self.log.id(), timeline, Arc::clone(&event)).await;
                if result.is_ok() {
                    metrics::arrived(&delivery.lane.subscriber, &event);
                }
                result
            }
            Err(failure) => Err(failure),
        };
        let PendingDelivery { lane, sequence, attempt, .. } = delivery;
        ended(&lane, (sequence, attempt), began, &result);
        JobResult::Input(match result {
            Ok(()) => Input::Acknowledged { lane, sequence },
            Err(failure) => Input::Failed { lane, sequence, failure },
        })
    }

    async fn read(
        &self,
        delivery: &PendingDelivery,
    ) -> Result<(Event, TimelineId, Option<Attempted>), Failure> {
        let PendingDelivery { lane, sequence, is_letter, .. } = delivery;
        let failed = |error: &L::Error| {
            warn_log(error, format_args!("read event {sequence} of {lane}"));
            Failure::Unreachable
        };
        let read = self.log.event_with_timeline(&lane.repository, *sequence).await;
        let (found, timeline) = read.map_err(|error| failed(&error))?;
        let mut event = match found {
            // The letter is about an event that the log has lost.
            Found::Whole(event) if event.repository != lane.repository => return Err(Failure::Gone),
            Found::Whole(event) => *event,
            Found::Damaged { reason } => return Err(Failure::Damaged { reason }),
            Found::Gone => return Err(Failure::Gone),
        };
        let mut attempted = None;
        if *is_letter {
            let due = self.log.due(lane, sequence.previous(), 1).await.map_err(|error| failed(&error))?;
            let letter = due.into_iter().find(|letter| letter.sequence == *sequence).ok_or(Failure::Gone)?;
            event.occasion = occasion(&letter);
            let DeadLetter { sequence, cause, attempts, reason, .. } = letter;
            let was_attempted = cause == LetterCause::HandedBack && (attempts > 0 || !reason.is_empty());
            attempted = was_attempted.then_some(Attempted { sequence, attempts, reason });
        }
        Ok((event, timeline, attempted))
    }

    /// Records that events were delivered, after the receipts for them.
    async fn record<F>(&self, subscriber: &SubscriberName, write: impl FnOnce() -> F) -> Result<(), L::Error>
    where
        F: Future<Output = Result<(), L::Error>>,
    {
        self.receipts.keep(&*self.log, subscriber).await?;
        write().await
    }

    pub(super) async fn settle(self, lane: Lane, sequence: Sequence) -> JobResult {
        JobResult::Input(match self.record(&lane.subscriber, || self.log.settle(&lane, sequence)).await {
            Ok(()) => Input::Settled { lane, sequence },
            Err(error) => {
                warn_log(&error, format_args!("remove the letter of event {sequence} of {lane}"));
                Input::SettleFailed { lane, sequence }
            }
        })
    }

    pub(super) async fn park(self, parking: Parking) -> JobResult {
        let Parking { lane, sequence, attempts, cause, reason } = parking;
        let state = LetterState::Parked;
        let since = OffsetDateTime::now_utc();
        let letter = DeadLetter { lane, sequence, state, cause, attempts, reason, since };
        let parked = self.record(&letter.lane.subscriber, || self.log.park(&letter)).await;
        let DeadLetter { lane, reason, .. } = letter;
        JobResult::Input(match parked {
            Ok(()) => {
                warn!(subscriber = %lane.subscriber, repository = %lane.repository, %sequence, attempts, %cause,
                    reason, "Event is now a dead letter");
                metrics::dead_letter(&lane.subscriber, cause);
                Input::Parked { lane, sequence }
            }
            Err(error) => {
                warn_log(&error, format_args!("park event {sequence} of {lane}"));
                Input::ParkFailed { lane, sequence }
            }
        })
    }

    pub(super) async fn commit(self, lane: Lane, cursor: Sequence) -> JobResult {
        JobResult::Input(match self.record(&lane.subscriber, || self.log.commit(&lane, cursor)).await {
            Ok(()) => Input::Committed { lane },
            Err(error) => {
                warn_log(&error, format_args!("write the cursor of {lane}"));
                Input::CommitFailed { lane }
            }
        })
    }

    pub(super) async fn commit_low(self, subscriber: SubscriberName, low: Sequence) -> JobResult {
        JobResult::Input(match self.record(&subscriber, || self.log.commit_low(&subscriber, low)).await {
            Ok(()) => Input::CommittedLow { subscriber },
            Err(error) => {
                warn_log(&error, format_args!("write the low-water mark of {subscriber}"));
                Input::CommitLowFailed { subscriber }
            }
        })
    }
}

/// Returns why a letter's event is delivered now. One that was never handled still counts as live.
fn occasion(letter: &DeadLetter) -> Occasion {
    match letter.cause {
        LetterCause::Backfill => Occasion::Backfill,
        LetterCause::Delivery | LetterCause::HandedBack => Occasion::Live,
        LetterCause::Handler | LetterCause::Damaged | LetterCause::Replay => {
            let micros = letter.since.unix_timestamp_nanos() / 1_000;
            Occasion::Again { order: u64::try_from(micros).unwrap_or_default() }
        }
    }
}

fn ended<T>(lane: &Lane, (sequence, attempt): (Sequence, u32), began: Instant, result: &Result<T, Failure>) {
    metrics::attempt(&lane.subscriber, began.elapsed(), attempt, result);
    if let Err(failure) = result {
        warn_delivery(lane, sequence, attempt, failure);
    }
}

pub(super) fn warn_log(error: &(dyn Error + 'static), doing: impl Display) {
    warn!(error = %Chain(error), "Cannot {doing}, will try again");
}

/// The first failure of an event is logged as a warning, further ones only for debugging; the metrics count them all.
fn warn_delivery(lane: &Lane, sequence: Sequence, attempt: u32, failure: &Failure) {
    let subscriber = &lane.subscriber;
    let repository = &lane.repository;
    let reason = match failure {
        Failure::Unreachable => "no instance could be reached, or none had room for it",
        Failure::Gone => "the log no longer has it",
        Failure::Retry { reason } | Failure::Refused { reason } | Failure::Damaged { reason } => reason,
    };
    if attempt == 1 {
        warn!(%subscriber, %repository, %sequence, reason, "Event was not delivered at the first attempt");
    } else {
        debug!(%subscriber, %repository, %sequence, attempt, reason, "Event was still not delivered");
    }
}
