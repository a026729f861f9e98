//! Sends deliveries to one instance that are ready at the same time in one request.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use gossamer_events::backlog::Range;
use gossamer_events::delivery::Failure;
use gossamer_server_routing::directory::Instance;
use gossamer_wire::NodeId;
use gossamer_wire::batch::{BATCH_BYTES_MAX, BATCH_EVENTS_MAX, Delivery, Verdict};
use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;

use super::destinations::seat;
use super::metrics;
use super::receipts::Receipts;
use super::transport::Transport;

/// How many requests to one instance are in flight: while it syncs one batch, the next one is on its way.
const REQUESTS_MAX: usize = 2;

/// How long events that nobody waits for may linger, so that more of them share a request and the inbox's fsync.
const LINGER: Duration = Duration::from_millis(25);

/// This many events are worth a request at once.
const LINGERING_MAX: usize = 16;

/// Collects deliveries by instance. Cheap to clone; all clones share it.
///
/// The number that wait is bounded, because the delivery core limits the deliveries in flight per plugin.
pub(super) struct Batches<T> {
    transport: T,
    queues: Arc<Mutex<HashMap<NodeId, Queue>>>,
    tasks: TaskTracker,
    receipts: Arc<Receipts>,
}

/// The deliveries that wait for one instance.
#[derive(Default)]
struct Queue {
    waiting: VecDeque<Waiting>,
    requests: usize,
    /// A request is about to be sent, and takes with it whatever arrives until then.
    is_lingering: bool,
}

/// Successive events of one lane. They stay in one request, because requests can overtake each other.
pub(super) struct Run {
    pub(super) deliveries: Vec<Delivery>,
    /// An encoded summary for each delivery.
    pub(super) summaries: Vec<Bytes>,
    pub(super) range: Range,
    pub(super) may_linger: bool,
}

struct Waiting {
    run: Run,
    answer: oneshot::Sender<Result<Vec<Verdict>, Failure>>,
}

// === impl Queue ===

impl Queue {
    fn may_linger(&self) -> bool {
        let events: usize = self.waiting.iter().map(|waiting| waiting.run.deliveries.len()).sum();
        (1..LINGERING_MAX).contains(&events) && self.waiting.iter().all(|waiting| waiting.run.may_linger)
    }
}

// === impl Batches ===

impl<T: Clone> Clone for Batches<T> {
    fn clone(&self) -> Self {
        let Self { transport, queues, tasks, receipts } = self;
        Self {
            transport: transport.clone(),
            queues: Arc::clone(queues),
            tasks: tasks.clone(),
            receipts: Arc::clone(receipts),
        }
    }
}

impl<T: Transport> Batches<T> {
    pub(super) fn new(transport: T, receipts: Arc<Receipts>) -> Self {
        Self { transport, queues: Arc::default(), tasks: TaskTracker::new(), receipts }
    }

    /// Sends the run together with others that are ready. Returns a verdict for each of its events.
    pub(super) async fn deliver(&self, to: &Instance, run: Run) -> Result<Vec<Verdict>, Failure> {
        let (answer, answered) = oneshot::channel();
        let begins = {
            let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
            let queue = queues.entry(to.node).or_default();
            queue.waiting.push_back(Waiting { run, answer });
            let begins = queue.requests < REQUESTS_MAX && !(queue.is_lingering && queue.may_linger());
            queue.requests += usize::from(begins);
            begins
        };
        if begins {
            self.tasks.spawn(self.clone().work(to.clone()));
        }
        answered.await.unwrap_or_else(|_| Err(Failure::Retry { reason: "the delivery was aborted".into() }))
    }

    /// Sends batches until nothing waits.
    async fn work(self, to: Instance) {
        loop {
            if self.begin_lingering(to.node) {
                tokio::time::sleep(LINGER).await;
            } else {
                // Includes whatever becomes ready in this round of the runtime.
                tokio::task::yield_now().await;
            }
            let Some(batch) = self.take(to.node) else { return };
            let mut deliveries = Vec::new();
            let mut summaries = Vec::new();
            let mut answers = Vec::new();
            let range = batch.iter().map(|waiting| waiting.run.range).reduce(Range::union);
            for Waiting { run, answer } in batch {
                answers.push((answer, run.deliveries.len()));
                deliveries.extend(run.deliveries);
                summaries.extend(run.summaries);
            }
            metrics::batch(&to.plugin, deliveries.len());
            match self.transport.post_summarised(&to, deliveries, summaries).await {
                Ok((verdicts, receipt)) => {
                    self.receipts.received((&to.plugin).into(), seat(&to).owner, receipt, range);
                    let mut verdicts = verdicts.into_iter();
                    for (answer, events) in answers {
                        drop(answer.send(Ok(verdicts.by_ref().take(events).collect()))); // the caller may be gone
                    }
                }
                Err(failure) => {
                    for (answer, _) in answers {
                        drop(answer.send(Err(failure.clone())));
                    }
                }
            }
        }
    }

    /// Whether the next request waits for more events.
    fn begin_lingering(&self, node: NodeId) -> bool {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(queue) = queues.get_mut(&node) else { return false };
        let lingers = queue.may_linger();
        queue.is_lingering |= lingers;
        lingers
    }

    /// Returns the next batch. If there is none, one request fewer is in flight.
    fn take(&self, node: NodeId) -> Option<Vec<Waiting>> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = queues.get_mut(&node)?;
        queue.is_lingering = false;
        let mut batch = Vec::new();
        let mut events = 0;
        let mut bytes = 0;
        while let Some(next) = queue.waiting.front() {
            events += next.run.deliveries.len();
            bytes += next.run.deliveries.iter().map(|delivery| delivery.event.len()).sum::<usize>();
            let fits = batch.is_empty() || (bytes <= BATCH_BYTES_MAX && events <= BATCH_EVENTS_MAX);
            if !fits {
                break;
            }
            batch.extend(queue.waiting.pop_front());
        }
        if !batch.is_empty() {
            return Some(batch);
        }
        queue.requests = queue.requests.saturating_sub(1);
        if queue.requests == 0 {
            queues.remove(&node);
        }
        None
    }
}
