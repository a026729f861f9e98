//! Sends deliveries to one instance that are ready at the same time in one request.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use gossamer_events::delivery::Failure;
use gossamer_wire::NodeId;
use gossamer_wire::batch::{BATCH_BYTES_MAX, BATCH_EVENTS_MAX, Delivery, Verdict};
use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;

use super::destinations::seat;
use super::metrics;
use super::receipts::Receipts;
use super::transport::Transport;
use crate::directory::Instance;

/// How many requests to one instance are in flight: while it syncs one batch, the next one is on its way.
const REQUESTS_MAX: usize = 2;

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
}

struct Waiting {
    delivery: Delivery,
    answer: oneshot::Sender<Result<Verdict, Failure>>,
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

    /// Sends the delivery together with others that are ready.
    pub(super) async fn deliver(&self, to: &Instance, delivery: Delivery) -> Result<Verdict, Failure> {
        let (answer, answered) = oneshot::channel();
        let begins = {
            let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
            let queue = queues.entry(to.node).or_default();
            queue.waiting.push_back(Waiting { delivery, answer });
            let begins = queue.requests < REQUESTS_MAX;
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
            // Includes whatever becomes ready in this round of the runtime.
            tokio::task::yield_now().await;
            let Some(batch) = self.take(to.node) else { return };
            metrics::batch(&to.plugin, batch.len());
            let (deliveries, answers): (Vec<_>, Vec<_>) =
                batch.into_iter().map(|Waiting { delivery, answer }| (delivery, answer)).unzip();
            match self.transport.post_batch_for_receipt(&to, deliveries).await {
                Ok((verdicts, receipt)) => {
                    self.receipts.received((&to.plugin).into(), seat(&to).owner, receipt);
                    for (answer, verdict) in answers.into_iter().zip(verdicts) {
                        drop(answer.send(Ok(verdict))); // the caller may be gone
                    }
                }
                Err(failure) => {
                    for answer in answers {
                        drop(answer.send(Err(failure.clone())));
                    }
                }
            }
        }
    }

    /// Returns the next batch. If there is none, one request fewer is in flight.
    fn take(&self, node: NodeId) -> Option<Vec<Waiting>> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = queues.get_mut(&node)?;
        let (mut batch, mut bytes) = (Vec::new(), 0_usize);
        while let Some(next) = queue.waiting.front() {
            bytes = bytes.saturating_add(next.delivery.event.len());
            let fits = batch.is_empty() || (bytes <= BATCH_BYTES_MAX && batch.len() < BATCH_EVENTS_MAX);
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
