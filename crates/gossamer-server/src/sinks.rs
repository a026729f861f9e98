//! Sinks outside the mesh as subscribers: which events they receive, and how.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_events::delivery::{Failure, FailurePolicy};
use gossamer_events::{Event, Head, LogId, SubscriberName, TimelineId};
use gossamer_sinks::{DeliveryError, Filter, OpenError, Sink};
use gossamer_wire::MeshName;
use metrics::counter;
use tracing::debug;

use crate::fanout::Subscriber;

/// Every configured sink. Cheap to clone.
#[derive(Clone, Default)]
pub struct Sinks(Arc<[Arc<dyn Subscriber>]>);

/// One sink, with its own lanes.
struct SinkSubscriber<S> {
    name: SubscriberName,
    filter: Filter,
    policy: FailurePolicy,
    backfill: bool,
    sink: Arc<S>,
}

// === impl Sinks ===

impl Sinks {
    /// Checks what can be checked without a connection. Blocks while it reads the files that sinks need.
    pub fn open(config: gossamer_sinks::Config, mesh: &MeshName) -> Result<Self, OpenError> {
        let mesh = mesh.to_string();
        let mut subscribers: Vec<Arc<dyn Subscriber>> = Vec::new();
        for webhook in config.webhooks {
            let (name, filter, policy) =
                (webhook.name.subscriber(), webhook.filter(), webhook.retry.policy());
            let backfill = webhook.backfill;
            let sink = Arc::new(webhook.open(&mesh)?);
            subscribers.push(Arc::new(SinkSubscriber { name, filter, policy, backfill, sink }));
        }
        for nats in config.nats {
            let (name, filter, policy) = (nats.name.subscriber(), nats.filter(), nats.retry.policy());
            let backfill = nats.backfill;
            let sink = Arc::new(nats.open(&mesh)?);
            subscribers.push(Arc::new(SinkSubscriber { name, filter, policy, backfill, sink }));
        }
        Ok(Self(subscribers.into()))
    }

    /// Returns all sinks, for the dispatcher.
    pub fn subscribers(&self) -> Vec<Arc<dyn Subscriber>> {
        self.0.to_vec()
    }

    pub fn names(&self) -> impl Iterator<Item = SubscriberName> + '_ {
        self.0.iter().map(|subscriber| subscriber.name())
    }

    /// Whether this sink exists and the event is for it.
    pub fn wants(&self, name: &SubscriberName, head: &Head) -> bool {
        self.0.iter().any(|subscriber| subscriber.name() == *name && subscriber.wants(head))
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
        self.filter.wants(head)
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
        let (sink, name) = (Arc::clone(&self.sink), self.name.clone());
        async move { judge(&name, sink.deliver_in(log, timeline, &event).await) }.boxed()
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
