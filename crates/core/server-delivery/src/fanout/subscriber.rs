//! Subscribers to events that are not plugins.

use std::sync::Arc;

use futures::future::BoxFuture;
use gossamer_events::delivery::{Failure, FailurePolicy};
use gossamer_events::{Event, Head, LogId, Sequence, SubscriberName, Summary, TimelineId};
use gossamer_oci::RepositoryName;

/// A receiver of events that is not a plugin. Its lanes, cursors, letters and backoff work as for plugins, but it has
/// neither owner nor instances, and is always available.
pub trait Subscriber: Send + Sync + 'static {
    /// The name under which its cursors are stored. If it changed, the subscriber would be a new one.
    fn name(&self) -> SubscriberName;

    /// What happens to events that it does not accept.
    fn policy(&self) -> FailurePolicy;

    /// Whether a new subscriber first receives what already exists, as events marked as such. Otherwise it receives the
    /// log from its beginning.
    fn wants_backfill(&self) -> bool {
        false
    }

    /// Whether the event is for it. Called for every event, more than once, by the one task that delivers.
    fn wants(&self, head: &Head) -> bool;

    /// Returns once the subscriber has the event and will not lose it. Called for one event at a time per repository,
    /// and must return in bounded time. Delivering an event twice must have the same effect as delivering it once.
    fn deliver(&self, log: LogId, event: Arc<Event>) -> BoxFuture<'static, Result<(), Failure>>;

    /// Like [`deliver`](Self::deliver), with the timeline, which keeps ids unique when the log goes back in time.
    fn deliver_in(
        &self,
        log: LogId,
        _timeline: TimelineId,
        event: Arc<Event>,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        self.deliver(log, event)
    }

    /// It gets no live event up to this one.
    fn begins_after(&self) -> Sequence {
        Sequence::ZERO
    }

    /// Asked before each attempt, since a repository can change hands while its events wait.
    fn may_read(&self, _repository: &RepositoryName) -> bool {
        true
    }

    /// Whether the event has waited for so long that it is given up. A letter still gets one attempt.
    fn is_overdue(&self, _event: &Event) -> bool {
        false
    }

    /// Whether an event that it [wants](Self::wants) is sent to it, now that all of it is read.
    fn takes(&self, _summary: &Summary) -> bool {
        true
    }

    /// Like [`deliver_in`](Self::deliver_in), with what the event means to users.
    fn deliver_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: Arc<Event>,
        _summary: Arc<Summary>,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        self.deliver_in(log, timeline, event)
    }
}
