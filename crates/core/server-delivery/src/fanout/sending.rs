//! Reads the events of one delivery, and sends them to a plugin's instance or to a sink.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use gossamer_events::backlog::{Attempted, Range};
use gossamer_events::delivery::{Failure, Input};
use gossamer_events::{
    Action, ContentKind, DeadLetter, Event, EventLog, Found, Holding, Lane, LetterCause, Occasion, Sequence,
    Summary,
};
use gossamer_oci::PluginName;
use gossamer_server_base::origins::shortened;
use gossamer_server_base::{debug, warn};
use gossamer_server_routing::directory::Instance;
use gossamer_wire::backlog::with_attempts;
use gossamer_wire::batch::{BATCH_EVENTS_MAX, Delivery, Verdict};
use gossamer_wire::handshake::with_timeline;
use tokio::time::Instant;

use super::batches::Run;
use super::destinations::Destinations;
use super::job::{EndedDelivery, FencedOwner, JobContext, JobResult, PendingDelivery, warn_log};
use super::recent::Prepared;
use super::transport::Transport;
use super::{Subscriber, handover, metrics};

/// Bytes of manifests in a run of several events.
const RUN_BYTES_MAX: usize = 256 << 10;

/// Events of a run that are read at once. One by one, a busy core would deliver fewer than a repository gets.
const READS_AT_ONCE: usize = 8;

/// An event of a run, with the attempts that former owners have made at it.
struct Outgoing {
    prepared: Prepared,
    attempted: Option<Attempted>,
}

/// The instance that a run goes to.
struct Receiver {
    instance: Instance,
    fence: u64,
}

impl<L: EventLog, T: Transport> JobContext<L, T> {
    /// Posts one event, or a run that begins with it, to the owner of its lane, and to no other instance.
    pub(super) async fn deliver(
        self,
        delivery: PendingDelivery,
        owner: FencedOwner,
        destinations: Arc<impl Destinations>,
    ) -> JobResult {
        let began = Instant::now();
        let mut disowned_by = None;
        let posted = self.post(&delivery, owner, &*destinations).await;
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
        destinations: &impl Destinations,
    ) -> Result<(Verdict, Vec<Sequence>), Failure> {
        let lane = &delivery.lane;
        let holding = Holding::of(lane.subscriber.clone(), &lane.repository);
        let instance = handover::instance(&holding, seat, destinations).ok_or(Failure::Unreachable)?;
        let mut run = vec![self.read(delivery, destinations).await?];
        self.read_following(delivery, destinations, &mut run).await;
        let plugin = instance.plugin.clone();
        let may_read = self.may_read(&plugin, lane, destinations).await?;
        let is_taken = |Outgoing { prepared: Prepared { event, summary, .. }, .. }: &Outgoing| {
            destinations.takes(&plugin, event, summary)
                && (may_read || destinations.is_claimed_by(&plugin, &event.head()))
                && !tells_upstream(event, summary, &plugin)
        };
        // A failure counts against the first event, so that must not be one which is left out.
        let left_out = run.iter().take_while(|one| !is_taken(one)).count();
        if left_out > 0 {
            run.truncate(left_out);
        }
        let taken: Vec<_> = run.iter().filter(|one| is_taken(one)).collect();
        let receiver = Receiver { instance, fence };
        let mut answers = self.send(&receiver, &taken, delivery.is_letter, destinations).await?.into_iter();
        let mut verdicts = Vec::with_capacity(run.len());
        for one in &run {
            let verdict = if is_taken(one) { answers.next() } else { Some(Verdict::Stored) };
            verdicts.push(verdict.ok_or(Failure::Unreachable)?);
        }
        let stored = verdicts.iter().take_while(|verdict| **verdict == Verdict::Stored).count();
        for Outgoing { prepared: Prepared { event, .. }, .. } in run.iter().take(stored) {
            self.receipts.delivered(lane.subscriber.clone(), event.sequence);
            metrics::arrived(&lane.subscriber, event);
        }
        let following = delivery.following.iter().copied().take(stored.saturating_sub(1)).collect();
        Ok((verdicts.into_iter().next().ok_or(Failure::Unreachable)?, following))
    }

    /// Whether the plugin may get the lane's events by a subscription. A policy that fails must not look like a refusal,
    /// or the lane would pass the events.
    async fn may_read(
        &self,
        plugin: &PluginName,
        lane: &Lane,
        destinations: &impl Destinations,
    ) -> Result<bool, Failure> {
        let Some(may_pull) = self.may_pull.as_ref().filter(|_| destinations.subscribed(plugin).is_some())
        else {
            return Ok(true);
        };
        may_pull(plugin.clone(), lane.repository.clone()).await.ok_or(Failure::Unreachable)
    }

    /// Returns a verdict for each event.
    async fn send(
        &self,
        receiver: &Receiver,
        events: &[&Outgoing],
        is_letter: bool,
        destinations: &impl Destinations,
    ) -> Result<Vec<Verdict>, Failure> {
        let (Some(first), Some(last)) = (events.first(), events.last()) else { return Ok(Vec::new()) };
        let Receiver { instance, fence } = receiver;
        let range = Range { first: first.prepared.event.sequence, last: last.prepared.event.sequence };
        // Letters go one at a time, so a pause would be paid for each.
        let mut run = Run { deliveries: Vec::new(), summaries: Vec::new(), range, may_linger: !is_letter };
        for one in events {
            let is_subscribed = !destinations.is_claimed_by(&instance.plugin, &one.prepared.event.head());
            // A user's upload may be waiting for the plugin that claims its event.
            run.may_linger &= is_subscribed;
            run.deliveries.push(Delivery { event: self.encode(one), fence: *fence });
            run.summaries.push(gossamer_wire::summary::encode(&one.prepared.summary, is_subscribed));
        }
        self.batches.deliver(instance, run).await
    }

    fn encode(&self, Outgoing { prepared, attempted }: &Outgoing) -> Bytes {
        let encoded = gossamer_wire::event::encode(self.log.id(), &prepared.event);
        match attempted {
            Some(_) => with_timeline(&with_attempts(&encoded, attempted.as_slice()), prepared.timeline),
            None => with_timeline(&encoded, prepared.timeline),
        }
    }

    /// Adds following events to `run` while they fit. One that cannot be read fails when its own turn comes.
    async fn read_following(
        &self,
        delivery: &PendingDelivery,
        destinations: &impl Destinations,
        run: &mut Vec<Outgoing>,
    ) {
        let mut bytes: usize = run.iter().map(|one| one.prepared.event.payload.len()).sum();
        let following = delivery.following.iter().copied().take(BATCH_EVENTS_MAX - 1);
        let reads: Vec<_> =
            following.map(|sequence| self.read_live(&delivery.lane, sequence, destinations)).collect();
        let leave = self.recent.read_ahead(bytes);
        let mut reads = stream::iter(reads).buffered(if leave.is_some() { READS_AT_ONCE } else { 1 });
        while let Some(Ok(prepared)) = reads.next().await {
            bytes += prepared.event.payload.len();
            if bytes > RUN_BYTES_MAX {
                return;
            }
            run.push(Outgoing { prepared, attempted: None });
        }
    }

    /// Hands one event to a sink.
    pub(super) async fn hand_to(
        self,
        delivery: PendingDelivery,
        sink: Arc<dyn Subscriber>,
        destinations: Arc<impl Destinations>,
    ) -> JobResult {
        let began = Instant::now();
        let overdue = || Failure::Refused { reason: "it has waited too long for the receiver".to_owned() };
        let result = match self.read(&delivery, &*destinations).await {
            Ok(_) if !sink.may_read(&delivery.lane.repository) => Ok(()),
            Ok(Outgoing { prepared, .. }) if !sink.takes(&prepared.summary) => Ok(()),
            Ok(Outgoing { prepared, .. }) if !delivery.is_letter && sink.is_overdue(&prepared.event) => {
                Err(overdue())
            }
            Ok(Outgoing { prepared: Prepared { event, timeline, summary }, .. }) => {
                let result =
                    sink.deliver_summarised(self.log.id(), timeline, Arc::clone(&event), summary).await;
                let result =
                    result.map_err(|failure| if sink.is_overdue(&event) { overdue() } else { failure });
                result.inspect(|()| metrics::arrived(&delivery.lane.subscriber, &event))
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
        destinations: &impl Destinations,
    ) -> Result<Outgoing, Failure> {
        let PendingDelivery { lane, sequence, is_letter, .. } = delivery;
        if !is_letter {
            return Ok(Outgoing {
                prepared: self.read_live(lane, *sequence, destinations).await?,
                attempted: None,
            });
        }
        let mut prepared = self.prepare(lane, *sequence, destinations).await?;
        let due = self.log.due(lane, sequence.previous(), 1).await;
        let due = due.map_err(|error| unread(&error, lane, *sequence))?;
        let letter = due.into_iter().find(|letter| letter.sequence == *sequence).ok_or(Failure::Gone)?;
        let event = Arc::make_mut(&mut prepared.event);
        event.occasion = occasion(&letter);
        // A backfill says what exists. The manifest does, but it may have lost the tag with which it was pushed. The
        // summary still goes by that tag, since only that tells a signature of cosign.
        if event.occasion == Occasion::Backfill && event.action == Action::ManifestPut && event.tag.is_some()
        {
            let has_tag = self.log.has_tag(event).await.map_err(|error| unread(&error, lane, *sequence))?;
            event.tag.take_if(|_| !has_tag);
        }
        let DeadLetter { sequence, cause, attempts, reason, .. } = letter;
        let was_attempted = cause == LetterCause::HandedBack && (attempts > 0 || !reason.is_empty());
        Ok(Outgoing {
            prepared,
            attempted: was_attempted.then_some(Attempted { sequence, attempts, reason }),
        })
    }

    async fn read_live(
        &self,
        lane: &Lane,
        sequence: Sequence,
        destinations: &impl Destinations,
    ) -> Result<Prepared, Failure> {
        self.recent.get(sequence, self.prepare(lane, sequence, destinations)).await
    }

    async fn prepare(
        &self,
        lane: &Lane,
        sequence: Sequence,
        destinations: &impl Destinations,
    ) -> Result<Prepared, Failure> {
        let read = self.log.event_with_timeline(&lane.repository, sequence).await;
        let (found, timeline) = read.map_err(|error| unread(&error, lane, sequence))?;
        let event: Event = match found {
            // The letter is about an event that the log has lost.
            Found::Whole(event) if event.repository != lane.repository => return Err(Failure::Gone),
            Found::Whole(event) => *event,
            Found::Damaged { reason } => return Err(Failure::Damaged { reason }),
            Found::Gone => return Err(Failure::Gone),
        };
        let summary = super::summarise(&*self.log, destinations, &event).await;
        let summary = summary.map_err(|error| unread(&error, lane, sequence))?;
        Ok(Prepared { event: Arc::new(event), timeline, summary: Arc::new(summary) })
    }
}

fn unread(error: &(dyn std::error::Error + 'static), lane: &Lane, sequence: Sequence) -> Failure {
    warn_log(error, format_args!("read event {sequence} of {lane}"));
    Failure::Unreachable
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

pub(super) fn reason(failure: &Failure) -> &str {
    match failure {
        Failure::Unreachable => "no instance could be reached, or none had room for it",
        Failure::Gone => "the log no longer has it",
        Failure::Retry { reason } | Failure::Refused { reason } | Failure::Damaged { reason } => reason,
    }
}

/// The first failure of an event is logged as a warning, further ones only for debugging; the metrics count them all.
fn warn_delivery(lane: &Lane, sequence: Sequence, attempt: u32, failure: &Failure) {
    let subscriber = &lane.subscriber;
    let repository = &lane.repository;
    let reason = reason(failure);
    if attempt == 1 {
        warn!(%subscriber, %repository, %sequence, reason, "Event was not delivered at the first attempt");
    } else {
        debug!(%subscriber, %repository, %sequence, attempt, reason, "Event was still not delivered");
    }
}

/// What a plugin keeps for itself may have the URL of an upstream, with a token in its path. Other plugins cannot pull that.
fn tells_upstream(event: &Event, summary: &Summary, receiver: &PluginName) -> bool {
    if summary.kind != ContentKind::Derived
        || event.repository.plugin().is_none_or(|owner| owner == *receiver)
    {
        return false;
    }
    let text = String::from_utf8_lossy(&event.payload);
    shortened(&text) != text
}
