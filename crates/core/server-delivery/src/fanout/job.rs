//! The steps that the dispatcher runs in the background, and their results.

use std::error::Error;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use gossamer_events::delivery::{Failure, Input, Parking};
use gossamer_events::owners::{self, Seat};
use gossamer_events::{
    Cursors, DeadLetter, Event, EventLog, Found, Head, Holding, Lane, LeaseRequest, LetterState, Owner,
    Ownership, Sequence, SubscriberName,
};
use gossamer_node::Chain;
use gossamer_oci::RepositoryName;
use gossamer_server_base::{debug, info, warn};
use time::OffsetDateTime;
use tokio::time::{sleep, timeout};

use super::backfill::{self, Selection};
use super::batches::Batches;
use super::destinations::Destinations;
use super::receipts::Receipts;
use super::recent::Recent;
use super::transport::Transport;
use super::{MayPull, metrics, turns};

/// The pause before a subscriber's cursors are read again.
const CURSORS_RETRY: Duration = Duration::from_secs(1);

/// How long a stopping core may take to end its turns. Otherwise other cores take over some seconds later.
const ENDING_MAX: Duration = Duration::from_secs(1);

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
        outcome: HandshakeOutcome,
    },
    /// An owner was told to stop; events in these lanes are due again.
    Stopped {
        holding: Holding,
        lanes: Vec<Lane>,
        end: StopOutcome,
    },
    /// What an instance that is gone had not handled is due again in these lanes.
    Succeeded {
        subscriber: SubscriberName,
        gone: Owner,
        lanes: Vec<Lane>,
        is_complete: bool,
    },
    /// The cursors that were delayed are written, or have failed to be.
    CursorsWritten,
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

/// How a handshake ended.
#[derive(Debug)]
pub(super) struct HandshakeOutcome {
    pub(super) result: Result<(), Failure>,
    /// Whether events may have become due, even if it failed.
    pub(super) has_recovered: bool,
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

/// The events that a subscriber wants when it is started.
pub(super) struct Wanted<B, D> {
    /// Selects the existing events that a new subscriber receives first.
    pub(super) backfill: Option<B>,
    pub(super) begins_after: Sequence,
    /// Like `begins_after`, but only for a subscriber that the log does not know.
    pub(super) new_after: Sequence,
    pub(super) selection: Option<Selection>,
    pub(super) destinations: Arc<D>,
}

/// What every job needs. Cheap to clone.
pub(super) struct JobContext<L, T> {
    pub(super) log: Arc<L>,
    pub(super) transport: T,
    pub(super) batches: Batches<T>,
    pub(super) receipts: Arc<Receipts>,
    pub(super) recent: Arc<Recent>,
    pub(super) may_pull: Option<MayPull>,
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
            | Self::Succeeded { subscriber, .. }
            | Self::Surveyed { subscriber, .. } => Some(subscriber),
            Self::Loaded { lane, .. } | Self::Delivered(EndedDelivery { lane, .. }) => Some(&lane.subscriber),
            Self::Stopped { holding, .. } => Some(&holding.subscriber),
            Self::Scanned(_) | Self::CursorsWritten | Self::Turns { .. } | Self::Aged(_) => None,
        }
    }
}

// === impl JobContext ===

impl<L, T: Clone> Clone for JobContext<L, T> {
    fn clone(&self) -> Self {
        let Self { log, transport, batches, receipts, recent, may_pull } = self;
        Self {
            log: Arc::clone(log),
            transport: transport.clone(),
            batches: batches.clone(),
            receipts: Arc::clone(receipts),
            recent: Arc::clone(recent),
            may_pull: may_pull.clone(),
        }
    }
}

impl<L: EventLog, T: Transport> JobContext<L, T> {
    pub(super) fn new(log: Arc<L>, transport: T, may_pull: Option<MayPull>) -> Self {
        let receipts = Arc::<Receipts>::default();
        let batches = Batches::new(transport.clone(), Arc::clone(&receipts));
        Self { log, batches, transport, receipts, recent: Arc::default(), may_pull }
    }

    /// Reads how far the subscriber has come, and retries until the log answers. A new subscriber without an instance
    /// is not started.
    pub(super) async fn start(
        self,
        subscriber: SubscriberName,
        is_there: bool,
        wanted: Wanted<impl Fn(&Head) -> bool + Send + Sync, impl Destinations>,
    ) -> JobResult {
        loop {
            match self.cursors(&subscriber, is_there, &wanted).await {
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
        wanted: &Wanted<impl Fn(&Head) -> bool + Send + Sync, impl Destinations>,
    ) -> Result<Option<Cursors>, L::Error> {
        let Wanted { backfill, begins_after, new_after, selection, destinations } = wanted;
        if !is_there && self.log.cursors(subscriber).await?.is_none() {
            return Ok(None);
        }
        if let Some(wants) = backfill {
            backfill::run(&*self.log, subscriber, self.log.begin_backfill(subscriber).await?, wants).await?;
        }
        if *begins_after > Sequence::ZERO {
            self.log.commit_low(subscriber, *begins_after).await?;
        }
        let Some(cursors) = self.log.cursors(subscriber).await? else {
            // From now on the log keeps events for it, although it never received any.
            match selection.as_ref().map(|selection| selection.after(*new_after)) {
                Some(selection) => {
                    self.log.add_subscriber(subscriber, *new_after, selection.to_string()).await?
                }
                None => self.log.commit_low(subscriber, *new_after).await?,
            }
            return Ok(Some(Cursors { low: *new_after, lanes: Vec::new() }));
        };
        if let Some(selection) = selection {
            backfill::extend(
                &*self.log,
                (subscriber, &cursors),
                selection,
                backfill.as_ref(),
                &**destinations,
            )
            .await?;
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

pub(super) fn warn_log(error: &(dyn Error + 'static), doing: impl Display) {
    warn!(error = %Chain(error), "Cannot {doing}, will try again");
}
