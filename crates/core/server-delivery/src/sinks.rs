//! Sinks outside the mesh as subscribers: which events they receive, and how.

mod attempts;
mod stored;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_events::delivery::{Failure, FailurePolicy};
use gossamer_events::{ContentKind, Event, Head, LogId, Sequence, SubscriberName, Summary, TimelineId};
use gossamer_oci::RepositoryName;
use gossamer_server_base::debug;
use gossamer_sinks::{DeliveryError, Filter, OpenError, Sink};
use gossamer_wire::MeshName;
use metrics::counter;
use time::OffsetDateTime;

use self::attempts::Attempts;
pub use self::attempts::LastAttempt;
use self::stored::{OfTeam, Stored};
use crate::fanout::Subscriber;

/// Every configured sink, and the catalog's webhooks. Cheap to clone.
#[derive(Clone, Default)]
pub struct Sinks {
    subscribers: Arc<[Arc<dyn Subscriber>]>,
    outages: Outages,
    attempts: Attempts,
    stored: Arc<Mutex<Stored>>,
}

/// The sinks whose last delivery has to be repeated, with the reason.
type Outages = Arc<Mutex<BTreeMap<SubscriberName, String>>>;

/// One sink, with its own lanes.
struct SinkSubscriber<S> {
    name: SubscriberName,
    filter: Filter,
    policy: FailurePolicy,
    backfill: bool,
    takes_derived: bool,
    begins_after: Sequence,
    team: Option<OfTeam>,
    sink: Arc<S>,
    outages: Outages,
    attempts: Attempts,
}

// === impl Sinks ===

impl Sinks {
    /// Checks what can be checked without a connection. Blocks while it reads the files that sinks need.
    pub fn open(config: gossamer_sinks::Config, mesh: &MeshName) -> Result<Self, OpenError> {
        let mesh = mesh.to_string();
        let outages = Outages::default();
        let attempts = Attempts::default();
        let mut subscribers: Vec<Arc<dyn Subscriber>> = Vec::new();
        for nats in config.nats {
            let name = nats.name.subscriber();
            let filter = nats.filter();
            let policy = nats.retry.policy();
            let backfill = nats.backfill;
            let takes_derived = nats.derived;
            let sink = Arc::new(nats.open(&mesh)?);
            subscribers.push(Arc::new(SinkSubscriber {
                takes_derived,
                name,
                filter,
                policy,
                backfill,
                begins_after: Sequence::ZERO,
                team: None,
                sink,
                outages: Arc::clone(&outages),
                attempts: attempts.clone(),
            }));
        }
        Ok(Self { subscribers: subscribers.into(), outages, attempts, stored: Arc::default() })
    }

    /// Returns the configured sinks, for the dispatcher.
    pub fn subscribers(&self) -> Vec<Arc<dyn Subscriber>> {
        self.subscribers.to_vec()
    }

    pub fn outages(&self) -> BTreeMap<SubscriberName, String> {
        let read = |outages: &Outages| outages.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.stored().values().flat_map(|stored| read(&stored.outages)).chain(read(&self.outages)).collect()
    }

    /// The latest deliveries that this core has made to a sink, the newest first.
    pub fn attempts(&self, name: &SubscriberName) -> Vec<LastAttempt> {
        self.attempts.of(name)
    }

    pub fn names(&self) -> impl Iterator<Item = SubscriberName> + '_ {
        self.subscribers.iter().map(|subscriber| subscriber.name()).chain(self.stored_names())
    }

    fn find(&self, name: &SubscriberName) -> Option<Arc<dyn Subscriber>> {
        if let Some(stored) = self.stored().get(name) {
            return Some(stored.clone());
        }
        self.subscribers.iter().find(|subscriber| subscriber.name() == *name).cloned()
    }

    /// Whether this sink exists and the event is for it.
    pub fn wants(&self, name: &SubscriberName, head: &Head) -> bool {
        self.find(name).is_some_and(|subscriber| subscriber.wants(head))
    }

    /// Whether this sink exists and is sent an event that it [wants](Self::wants).
    pub fn takes(&self, name: &SubscriberName, summary: &Summary) -> bool {
        self.find(name).is_some_and(|subscriber| subscriber.takes(summary))
    }
}

// === impl SinkSubscriber ===

impl<S: Sink> Subscriber for SinkSubscriber<S> {
    fn name(&self) -> SubscriberName {
        self.name.clone()
    }

    fn policy(&self) -> FailurePolicy {
        self.policy
    }

    fn wants_backfill(&self) -> bool {
        self.backfill
    }

    fn wants(&self, head: &Head) -> bool {
        self.may_read(&head.repository) && self.filter.wants(head)
    }

    fn begins_after(&self) -> Sequence {
        self.begins_after
    }

    fn may_read(&self, repository: &RepositoryName) -> bool {
        self.team.as_ref().is_none_or(|team| team.shares.owner(repository.as_str()).is_some())
    }

    fn is_overdue(&self, event: &Event) -> bool {
        self.team.as_ref().is_some_and(|team| team.is_overdue(event))
    }

    fn deliver(&self, log: LogId, event: Arc<Event>) -> BoxFuture<'static, Result<(), Failure>> {
        self.deliver_in(log, TimelineId::first_of(log), event)
    }

    fn deliver_in(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: Arc<Event>,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        let summary = Arc::new(Summary::of(&event));
        self.deliver_summarised(log, timeline, event, summary)
    }

    fn takes(&self, summary: &Summary) -> bool {
        self.takes_derived || summary.kind != ContentKind::Derived
    }

    fn deliver_summarised(
        &self,
        log: LogId,
        timeline: TimelineId,
        event: Arc<Event>,
        summary: Arc<Summary>,
    ) -> BoxFuture<'static, Result<(), Failure>> {
        let sink = Arc::clone(&self.sink);
        let name = self.name.clone();
        let outages = Arc::clone(&self.outages);
        let attempts = self.attempts.clone();
        async move {
            let attempt = sink.attempt(log, timeline, &event, &summary).await;
            let now_ms = i64::try_from(OffsetDateTime::now_utc().unix_timestamp_nanos() / 1_000_000);
            attempts.add(&name, LastAttempt::new(&event, &summary, &attempt, now_ms.unwrap_or_default()));
            let delivered = attempt.result;
            let mut outages = outages.lock().unwrap_or_else(PoisonError::into_inner);
            match &delivered {
                Ok(()) | Err(DeliveryError::Refused { .. }) => outages.remove(&name),
                Err(DeliveryError::Unreachable { reason } | DeliveryError::Later { reason }) => {
                    outages.insert(name.clone(), reason.clone())
                }
            };
            judge(&name, delivered)
        }
        .boxed()
    }
}

/// Counts the outcome of a delivery, and converts it to the result that the dispatcher expects.
fn judge(name: &SubscriberName, delivered: Result<(), DeliveryError>) -> Result<(), Failure> {
    let outcome = match &delivered {
        Ok(()) => "delivered",
        Err(DeliveryError::Unreachable { .. }) => "unreachable",
        Err(DeliveryError::Later { .. }) => "later",
        Err(DeliveryError::Refused { .. }) => "refused",
    };
    let sink = name.to_string();
    counter!("gossamer_sinks_deliveries_total", "sink" => sink, "outcome" => outcome).increment(1);
    delivered.map_err(|error| match error {
        DeliveryError::Unreachable { reason } => {
            debug!(sink = %name, reason, "A sink is not reachable");
            Failure::Unreachable
        }
        DeliveryError::Later { reason } => Failure::Retry { reason },
        DeliveryError::Refused { reason } => Failure::Refused { reason },
    })
}
