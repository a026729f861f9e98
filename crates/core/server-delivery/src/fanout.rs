//! Delivers committed events to the plugins that they are for, and to sinks outside the mesh.
//!
//! [`gossamer_events::delivery`] decides what is delivered next, and [`gossamer_events::owners`] to which instance. The
//! [`Dispatcher`] is the one task that carries this out: it reads the log, posts to the owner of each lane, and records
//! the progress. A plugin that is slow, absent or failing delays only its own lanes; a push never waits for a plugin.

mod backfill;
mod batches;
mod destinations;
mod dispatcher;
mod handover;
mod handshake;
mod job;
mod metrics;
mod other_cores;
mod receipts;
mod recent;
pub mod retention;
mod sending;
mod subscriber;
mod succession;
mod summary;
mod transport;
mod turns;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_events::delivery::{self, Parking, Progress};
use gossamer_events::{EventLog, Lane, LogId, Sequence, SubscriberName};
use gossamer_oci::{PluginName, RepositoryName};
use gossamer_registry::Registry;
use gossamer_server_routing::directory::Snapshot;
use gossamer_server_routing::proxy::Pool;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use self::backfill::begins_after;
pub use self::destinations::Destinations;
pub use self::dispatcher::Dispatcher;
pub use self::subscriber::Subscriber;
pub use self::summary::summarise;
pub use self::transport::Transport;

/// How many orders of operators may wait. Beyond that, senders wait.
const ORDERS_MAX: usize = 64;

/// How long a caller waits for the current state of delivery before it uses the one published last.
const STATE_MAX: Duration = Duration::from_secs(1);

/// Asks the access policy whether a plugin may pull from a repository. `None` if the policy has failed.
pub type MayPull = Arc<dyn Fn(PluginName, RepositoryName) -> BoxFuture<'static, Option<bool>> + Send + Sync>;

/// Where events come from, who receives them, and how.
pub struct Config<L, D, T> {
    pub log: L,
    /// The end of the log; a change wakes the dispatcher.
    pub head: watch::Receiver<Sequence>,
    pub destinations: watch::Receiver<Arc<D>>,
    pub transport: T,
    /// The subscribers besides plugins. Each name must be unique.
    pub sinks: Vec<Arc<dyn Subscriber>>,
    pub delivery: delivery::Config,
    /// How long deliveries in flight may take once the dispatcher is told to stop.
    pub grace: Duration,
}

/// Reports the state of delivery, and accepts orders of operators. Cheap to clone; all clones read the same snapshots.
#[derive(Clone, Debug)]
pub struct Fanout {
    state: watch::Receiver<Arc<State>>,
    orders: mpsc::Sender<Order>,
    /// The log, if other cores also deliver from it.
    shares: Option<LogId>,
}

/// The state of delivery, at most a few seconds old.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// Every subscriber that this core delivers to.
    pub progress: Vec<Progress>,
    /// Lanes that are held at an event that was given up; at most a thousand.
    pub held: Vec<Parking>,
}

/// What an operator did, or wants to know.
pub(crate) enum Order {
    SetSink(Arc<dyn Subscriber>),
    RemoveSink(SubscriberName),
    Redriven(SubscriberName),
    GiveUp(Lane),
    /// The log is about to forget the subscriber. Answered once delivery has dropped its state.
    Forget(SubscriberName, oneshot::Sender<()>),
    /// The state is to be published now.
    Publish(oneshot::Sender<Arc<State>>),
    /// Asks why the last attempt of each subscriber has failed.
    LastErrors(oneshot::Sender<BTreeMap<SubscriberName, String>>),
}

// === impl Config ===

impl<L: EventLog, D: Destinations, T: Transport> Config<L, D, T> {
    /// Nothing is delivered until the dispatcher is run as a task.
    pub fn open(self) -> (Fanout, Dispatcher<L, D, T>) {
        let (publish, state) = watch::channel(Arc::default());
        let (orders, taken) = mpsc::channel(ORDERS_MAX);
        let shares = self.log.is_shared().then(|| self.log.id());
        (Fanout { state, orders, shares }, Dispatcher::new(self, publish, taken))
    }
}

/// Opens the delivery of a core, and returns the task that delivers until `closing` is cancelled. Not generic and boxed,
/// so that the dispatcher is compiled in this crate and not in the server.
#[inline(never)]
pub fn start(
    config: Config<Registry, Snapshot, Pool>,
    may_pull: MayPull,
    closing: CancellationToken,
) -> (Fanout, BoxFuture<'static, ()>) {
    let (fanout, dispatcher) = config.open();
    (fanout, Box::pin(dispatcher.guarded(may_pull).run(closing)))
}

// === impl Fanout ===

impl Fanout {
    /// Returns the subscribers that this core delivers to, at most a few seconds old.
    pub fn state(&self) -> Arc<State> {
        Arc::clone(&self.state.borrow())
    }

    /// Delivers the letters of this subscriber that have become due in the log.
    pub async fn redriven(&self, subscriber: SubscriberName) {
        // This only fails once delivery has stopped; the next run looks for what is due.
        drop(self.orders.send(Order::Redriven(subscriber)).await);
    }

    pub(crate) async fn set_sink(&self, sink: Arc<dyn Subscriber>) {
        drop(self.orders.send(Order::SetSink(sink)).await);
    }

    pub(crate) async fn remove_sink(&self, name: SubscriberName) {
        drop(self.orders.send(Order::RemoveSink(name)).await);
    }

    /// Drops this core's state of a subscriber that is gone, so that the log can forget it.
    pub async fn forget(&self, subscriber: SubscriberName) {
        let (tell, told) = oneshot::channel();
        if self.orders.send(Order::Forget(subscriber, tell)).await.is_ok() {
            told.await.ok(); // once delivery has stopped, it writes nothing either
        }
    }

    /// Why each subscriber's last failed attempt at this core has failed, even if later ones have succeeded.
    pub async fn last_errors(&self) -> BTreeMap<SubscriberName, String> {
        let (tell, told) = oneshot::channel();
        let asking = async {
            self.orders.send(Order::LastErrors(tell)).await.ok()?;
            told.await.ok()
        };
        timeout(STATE_MAX, asking).await.ok().flatten().unwrap_or_default()
    }

    /// As [`state`](Self::state), but current if delivery answers soon: it walks over every lane for that.
    async fn state_now(&self) -> Arc<State> {
        let (tell, told) = oneshot::channel();
        let asking = async {
            self.orders.send(Order::Publish(tell)).await.ok()?;
            told.await.ok()
        };
        timeout(STATE_MAX, asking).await.ok().flatten().unwrap_or_else(|| self.state())
    }

    /// Lets the lane continue without the event that it is held at, which becomes a dead letter. Does nothing if it is
    /// not held.
    async fn give_up_here(&self, lane: Lane) {
        drop(self.orders.send(Order::GiveUp(lane)).await);
    }
}

#[cfg(test)]
mod tests;
