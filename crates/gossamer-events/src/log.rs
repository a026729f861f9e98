//! What delivery needs from the store that keeps the events.

use std::error::Error;
use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use gossamer_oci::{Digest, PluginName, RepositoryName};

use crate::backlog::{Attempted, LaneStarts, Range};
use crate::{
    DeadLetter, Event, Head, History, Holding, Lane, LogId, Owner, Ownership, Sequence, SubscriberName,
    TimelineId,
};

/// The durable log of events, and how far each subscriber has come in it.
///
/// Reads return committed events in sequence order: once a read has returned sequence *n*, no later read returns a
/// smaller one for the first time. Events that every subscriber has passed may have been trimmed; reads then start at
/// the oldest that is kept. The store reports a damaged event when it reads it. It still returns as much of the head as
/// is readable, so that the event becomes a dead letter at the point where it would have been delivered.
pub trait EventLog: Send + Sync + 'static {
    type Error: Error + Send + Sync + 'static;

    /// The log that all sequences of this store belong to. Never changes.
    fn id(&self) -> LogId;

    /// The heads of all repositories after `after`, at most `limit`. Fewer than `limit` means that the end of the log
    /// was reached.
    fn heads(
        &self,
        after: Sequence,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Head>, Self::Error>> + Send;

    /// Like [`EventLog::heads`], for one repository.
    fn lane_heads(
        &self,
        repository: &RepositoryName,
        after: Sequence,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Head>, Self::Error>> + Send;

    /// One event, checked against its checksum, and its payload against its digest. A trimmed event is reconstructed
    /// from the manifest or tag that it put, if that still exists.
    fn event(
        &self,
        repository: &RepositoryName,
        sequence: Sequence,
    ) -> impl Future<Output = Result<Found, Self::Error>> + Send;

    /// What the log knows of the event besides its fields.
    #[doc(hidden)]
    fn details(&self, _event: &Event) -> impl Future<Output = Result<Details, Self::Error>> + Send {
        async { Ok(Details::default()) }
    }

    /// Whether the event's tag names the event's manifest now.
    #[doc(hidden)]
    fn has_tag(&self, _event: &Event) -> impl Future<Output = Result<bool, Self::Error>> + Send {
        async { Ok(true) }
    }

    /// The manifest that an attachment is about, while that is stored.
    #[doc(hidden)]
    fn subject(
        &self,
        _repository: &RepositoryName,
        _digest: Digest,
    ) -> impl Future<Output = Result<Option<Bytes>, Self::Error>> + Send {
        async { Ok(None) }
    }

    /// How far `subscriber` has come; `None` if it is unknown.
    fn cursors(
        &self,
        subscriber: &SubscriberName,
    ) -> impl Future<Output = Result<Option<Cursors>, Self::Error>> + Send;

    /// Sets the lane's cursor to `cursor`. Does nothing if the stored cursor is larger.
    fn commit(&self, lane: &Lane, cursor: Sequence) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Sets the subscriber's low-water mark to `low` and deletes its lane cursors up to and including it, in one
    /// transaction. Does nothing if the stored mark is larger.
    fn commit_low(
        &self,
        subscriber: &SubscriberName,
        low: Sequence,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    // === Turns ===

    /// Whether several cores deliver from this log. If so, each core asks for its turn with a subscriber, and delivers
    /// to the subscriber for as long as it holds the turn.
    fn is_shared(&self) -> bool;

    /// Requests turns, or extends those that this core holds, for `lasts` from now. Returns the subscribers for which
    /// this core holds the turn.
    fn take_turns(
        &self,
        requests: Vec<LeaseRequest>,
        lasts: Duration,
    ) -> impl Future<Output = Result<Vec<SubscriberName>, Self::Error>> + Send;

    // === Letters ===

    /// Stores the event as a dead letter of the lane. Moves the lane's cursor to it in the same transaction, unless the
    /// event was delivered out of turn or given up by its handler. Parking the same event again replaces the letter.
    fn park(&self, letter: &DeadLetter) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Repositories with due letters, after `after` in byte order, at most `limit`.
    fn due_lanes(
        &self,
        subscriber: &SubscriberName,
        after: Option<&RepositoryName>,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<RepositoryName>, Self::Error>> + Send;

    /// The due letters of a lane after `after`, at most `limit`, in order.
    fn due(
        &self,
        lane: &Lane,
        after: Sequence,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<DeadLetter>, Self::Error>> + Send;

    /// Removes a due letter, because its event was delivered or is no longer needed. A parked letter stays, since the
    /// handler may have given the event up in the meantime.
    fn settle(&self, lane: &Lane, sequence: Sequence)
    -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Makes these events due: they were delivered to an owner that was stopped before it had handled them.
    fn hand_back(
        &self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Like [`EventLog::hand_back`]. The letters of some of the events keep the attempts at them.
    #[doc(hidden)]
    fn hand_back_attempted(
        &self,
        subscriber: &SubscriberName,
        events: Vec<(RepositoryName, Sequence)>,
        _attempted: Vec<Attempted>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        self.hand_back(subscriber, events)
    }

    // === Backfill ===

    /// What [`EventLog::keep_selection`] was last given.
    #[doc(hidden)]
    fn selection(
        &self,
        _subscriber: &SubscriberName,
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send {
        async { Ok(None) }
    }

    /// Records of which events a known subscriber has had all that exists.
    #[doc(hidden)]
    fn keep_selection(
        &self,
        _subscriber: &SubscriberName,
        _selection: String,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async { Ok(()) }
    }

    /// [`EventLog::commit_low`] and [`EventLog::keep_selection`] for a new subscriber, in one transaction if the store
    /// keeps selections.
    #[doc(hidden)]
    fn add_subscriber(
        &self,
        subscriber: &SubscriberName,
        low: Sequence,
        selection: String,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async move {
            self.commit_low(subscriber, low).await?;
            self.keep_selection(subscriber, selection).await
        }
    }

    /// Starts the backfill of a subscriber that is not known yet. Sets its low-water mark to the end of the log and
    /// records the backfill, in one transaction. Returns the backfill in progress; `None` if the subscriber was already
    /// known and has none.
    fn begin_backfill(
        &self,
        subscriber: &SubscriberName,
    ) -> impl Future<Output = Result<Option<Backfill>, Self::Error>> + Send;

    /// The events up to and including `through` that put the manifests and tags that exist now, ordered by repository
    /// and then by sequence, after this position, at most `limit`.
    fn backfill_heads(
        &self,
        after: &Backfill,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Head>, Self::Error>> + Send;

    /// Makes these events due and moves the backfill to `reached`, in one transaction. `None` completes the backfill.
    fn advance_backfill(
        &self,
        subscriber: &SubscriberName,
        due: Vec<(RepositoryName, Sequence)>,
        reached: Option<&Backfill>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    // === Owners ===

    /// The current owner; `None` if there has never been one.
    fn owner(&self, holding: &Holding)
    -> impl Future<Output = Result<Option<Ownership>, Self::Error>> + Send;

    /// Everything that has an owner, after this key in byte order, at most `limit`.
    fn owners(
        &self,
        subscriber: &SubscriberName,
        after: &str,
        limit: usize,
    ) -> impl Future<Output = Result<Vec<Ownership>, Self::Error>> + Send;

    /// Makes `owner` the owner if the current fence is still `fence` (0: there has never been an owner). Returns the
    /// resulting owner in either case. From then on, writes with another fence are refused.
    fn claim(
        &self,
        holding: &Holding,
        owner: Owner,
        fence: u64,
    ) -> impl Future<Output = Result<Ownership, Self::Error>> + Send;

    // === Going back in time. The defaults are those of a store that never does. ===

    /// Like [`EventLog::event`], with the timeline of the event.
    fn event_with_timeline(
        &self,
        repository: &RepositoryName,
        sequence: Sequence,
    ) -> impl Future<Output = Result<(Found, TimelineId), Self::Error>> + Send {
        async move { Ok((self.event(repository, sequence).await?, TimelineId::first_of(self.id()))) }
    }

    /// All timelines, including those of trimmed events.
    fn history(&self) -> impl Future<Output = Result<History, Self::Error>> + Send;

    /// The highest [receipt](crate::recovery) that was kept for an instance, or 0.
    fn receipt(
        &self,
        _subscriber: &SubscriberName,
        _instance: Owner,
    ) -> impl Future<Output = Result<u64, Self::Error>> + Send {
        async { Ok(0) }
    }

    /// Keeps a receipt, at least as durably as any later write.
    fn keep_receipt(
        &self,
        _subscriber: &SubscriberName,
        _instance: Owner,
        _receipt: u64,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async { Ok(()) }
    }

    /// What the instance may have stored and not handled.
    #[doc(hidden)]
    fn backlog(
        &self,
        _subscriber: &SubscriberName,
        _instance: Owner,
    ) -> impl Future<Output = Result<Option<Range>, Self::Error>> + Send {
        async { Ok(None) }
    }

    /// Where each lane begins in the instance's backlog; `None` if the instance has not said.
    #[doc(hidden)]
    fn lane_starts(
        &self,
        _subscriber: &SubscriberName,
        _instance: Owner,
    ) -> impl Future<Output = Result<Option<LaneStarts>, Self::Error>> + Send {
        async { Ok(None) }
    }

    /// Whether the next owners get all that the instance has left: since its last receipt, it has reported no backlog or
    /// [`EventLog::clear_backlog`] was called for it.
    #[doc(hidden)]
    fn is_succeeded(
        &self,
        _subscriber: &SubscriberName,
        _instance: Owner,
    ) -> impl Future<Output = Result<bool, Self::Error>> + Send {
        async { Ok(false) }
    }

    /// Empties the instance's backlog, unless it has grown beyond this range. Its events are due for the next owners,
    /// but for those of repositories that it did not own. `first_of_others` is the earliest of these.
    #[doc(hidden)]
    fn clear_backlog(
        &self,
        _subscriber: &SubscriberName,
        _instance: Owner,
        _range: Range,
        _first_of_others: Option<Sequence>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async { Ok(()) }
    }

    /// Like [`EventLog::keep_receipt`], and adds what was delivered since the last call to the instance's backlog.
    #[doc(hidden)]
    fn keep_receipt_for(
        &self,
        subscriber: &SubscriberName,
        instance: Owner,
        receipt: u64,
        _delivered: Option<Range>,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        self.keep_receipt(subscriber, instance, receipt)
    }

    /// Completes when the store may have gone back since this call, as in a failover. All that was read from it is then
    /// void, and it refuses to record deliveries until [`EventLog::resume`].
    fn interrupted(&self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    /// Ends an interruption. The caller has dropped all that it had read, and every write that it had begun.
    fn resume(&self) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async { Ok(()) }
    }
}

/// What the log has of one event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    Whole(Box<Event>),
    /// The stored event is not what was written.
    Damaged {
        reason: String,
    },
    /// It was trimmed, and what it put no longer exists.
    Gone,
}

/// What a log knows of an event besides its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// For whom a plugin made the change, or who pushed what a trimmed event put.
    pub user: Option<String>,
    /// Whether the event's tag pointed at another manifest before.
    pub replaces: bool,
    /// The plugin that stored what a trimmed event put.
    pub plugin: Option<PluginName>,
}

/// A core's request for the turn with a subscriber: the lease on delivering to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseRequest {
    pub subscriber: SubscriberName,
    /// Whether this core can reach the subscriber. If not, it gets the turn only if no core has wanted it for as long
    /// as a turn lasts, and loses it to the first core that can reach the subscriber.
    pub in_reach: bool,
}

/// How far one subscriber has come in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursors {
    /// Everything up to here was delivered to the subscriber or is not meant for it.
    pub low: Sequence,
    /// For each repository whose lane is ahead of `low`, how far it has come.
    pub lanes: Vec<(RepositoryName, Sequence)>,
}

/// The progress of a backfill: how far events for existing manifests and tags were made due for a new subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backfill {
    /// The end of the log when the backfill started; later events are delivered live.
    pub through: Sequence,
    /// The last repository and sequence that was made due; `None` at the start.
    pub reached: Option<(RepositoryName, Sequence)>,
}
