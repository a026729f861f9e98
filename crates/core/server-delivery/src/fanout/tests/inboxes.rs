//! Instances that answer a core as the SDK's inbox does. They handle an event only when the test says so.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossamer_events::backlog::Range;
use gossamer_events::delivery::Failure;
use gossamer_events::recovery::Status;
use gossamer_events::{Event, LogId, Sequence, owner_key};
use gossamer_oci::RepositoryName;
use gossamer_server_routing::directory::Instance;
use gossamer_wire::NodeId;
use gossamer_wire::batch::{Delivery, HandedBack, OwnershipChange, Verdict};
use gossamer_wire::handshake::{Answer, Step};

use super::delay;
use crate::fanout::Transport;

/// A connection that is not answered fails after this many times the latency.
const LATENCIES_TO_FAIL: u32 = 100;

/// The inboxes of all instances that were ever started, and the network in front of them.
#[derive(Clone, Default)]
pub(super) struct Inboxes {
    all: Arc<Mutex<BTreeMap<NodeId, Inbox>>>,
    /// Of a request, and again of its answer.
    latency: Duration,
}

/// One instance with its disk.
pub(super) struct Inbox {
    pub(super) instance: Instance,
    pub(super) is_running: bool,
    pub(super) is_reachable: bool,
    /// The events for which it asks the core to try again.
    pub(super) postponed: BTreeSet<u64>,
    /// Every event that it has acknowledged, including repeated ones, in the order of arrival.
    pub(super) received: Vec<Event>,
    pub(super) receipt: u64,
    /// The fence for each key.
    owned: BTreeMap<String, u64>,
    unhandled: BTreeMap<Sequence, Unhandled>,
    handled: BTreeSet<Sequence>,
}

struct Unhandled {
    repository: RepositoryName,
    /// It is left to the next owner, but the core has not confirmed that the log keeps it.
    is_handed_back: bool,
}

// === impl Inboxes ===

impl Inboxes {
    pub(super) fn with_latency(latency: Duration) -> Self {
        Self { latency, ..Self::default() }
    }

    /// Adds a running instance with an empty disk.
    pub(super) fn add(&self, instance: Instance) {
        let inbox = Inbox {
            instance,
            is_running: true,
            is_reachable: true,
            postponed: BTreeSet::new(),
            received: Vec::new(),
            receipt: 0,
            owned: BTreeMap::new(),
            unhandled: BTreeMap::new(),
            handled: BTreeSet::new(),
        };
        self.all.lock().unwrap().insert(inbox.instance.node, inbox);
    }

    pub(super) fn count(&self) -> usize {
        self.all.lock().unwrap().len()
    }

    pub(super) fn with<T>(&self, node: NodeId, act: impl FnOnce(&mut Inbox) -> T) -> T {
        let mut all = self.all.lock().unwrap();
        act(all.get_mut(&node).unwrap())
    }

    /// The instances that a core can talk to.
    pub(super) fn answering(&self) -> Vec<Instance> {
        let all = self.all.lock().unwrap();
        all.values().filter(|inbox| inbox.answers()).map(|inbox| inbox.instance.clone()).collect()
    }

    /// Waits while a request or an answer is under way. A restarted instance gets nothing that was sent to its last run.
    async fn travel(&self, to: &Instance) -> Result<(), Failure> {
        delay(self.latency).await;
        let has_arrived = self.with(to.node, |inbox| inbox.answers() && inbox.instance == *to);
        if has_arrived {
            return Ok(());
        }
        delay(self.latency * LATENCIES_TO_FAIL).await;
        Err(Failure::Unreachable)
    }
}

impl Transport for Inboxes {
    async fn post_batch(&self, to: &Instance, deliveries: Vec<Delivery>) -> Result<Vec<Verdict>, Failure> {
        let (verdicts, _) = self.post_batch_for_receipt(to, deliveries).await?;
        Ok(verdicts)
    }

    async fn post_batch_for_receipt(
        &self,
        to: &Instance,
        deliveries: Vec<Delivery>,
    ) -> Result<(Vec<Verdict>, u64), Failure> {
        self.travel(to).await?;
        let answer = self.with(to.node, |inbox| inbox.store_batch(&deliveries));
        self.travel(to).await?;
        Ok(answer)
    }

    async fn change_ownership(&self, to: &Instance, change: OwnershipChange) -> Result<HandedBack, Failure> {
        self.travel(to).await?;
        let answer = self.with(to.node, |inbox| inbox.change_ownership(change));
        self.travel(to).await?;
        Ok(answer)
    }

    async fn handshake(&self, to: &Instance, _: LogId, step: Step) -> Result<Option<Answer>, Failure> {
        self.travel(to).await?;
        let answer = self.with(to.node, |inbox| inbox.handshake(step));
        self.travel(to).await?;
        Ok(answer)
    }
}

// === impl Inbox ===

impl Inbox {
    pub(super) fn answers(&self) -> bool {
        self.is_running && self.is_reachable
    }

    /// Starts the next run on the same disk.
    pub(super) fn restart(&mut self) {
        self.is_running = true;
        self.instance.generation = self.instance.generation.next();
        for event in self.unhandled.values_mut() {
            event.is_handed_back = false;
        }
    }

    /// Handles the oldest event that waits, and returns it.
    pub(super) fn handle_next(&mut self) -> Option<Sequence> {
        let (&sequence, _) = self.unhandled.iter().find(|(_, event)| !event.is_handed_back)?;
        self.unhandled.remove(&sequence);
        self.handled.insert(sequence);
        Some(sequence)
    }

    /// The range of the events that it has stored and not handled.
    pub(super) fn backlog(&self) -> Option<Range> {
        let (&first, _) = self.unhandled.first_key_value()?;
        let (&last, _) = self.unhandled.last_key_value()?;
        Some(Range { first, last })
    }

    fn store_batch(&mut self, deliveries: &[Delivery]) -> (Vec<Verdict>, u64) {
        let verdicts: Vec<_> = deliveries.iter().map(|delivery| self.store(delivery)).collect();
        if !verdicts.contains(&Verdict::Stored) {
            return (verdicts, 0);
        }
        self.receipt += 1;
        (verdicts, self.receipt)
    }

    fn store(&mut self, delivery: &Delivery) -> Verdict {
        let (_, event) = gossamer_wire::event::decode(&delivery.event).unwrap();
        if self.owned.get(owner_key(&event.repository)) != Some(&delivery.fence) {
            return Verdict::Disowned;
        }
        if self.postponed.contains(&event.sequence.get()) {
            return Verdict::Retry { reason: "not now".into() };
        }
        if !self.handled.contains(&event.sequence) {
            let unhandled = Unhandled { repository: event.repository.clone(), is_handed_back: false };
            self.unhandled.insert(event.sequence, unhandled);
        }
        self.received.push(event);
        Verdict::Stored
    }

    fn change_ownership(&mut self, change: OwnershipChange) -> HandedBack {
        let mut back = HandedBack::default();
        for (key, _) in change.stop {
            self.owned.remove(&key);
            self.unhandled.retain(|sequence, event| !event.belongs_to(&key) || *sequence > change.kept);
            for (sequence, event) in &mut self.unhandled {
                if event.belongs_to(&key) {
                    event.is_handed_back = true;
                    back.events.push((event.repository.clone(), *sequence));
                }
            }
        }
        for (key, fence) in change.start {
            for event in self.unhandled.values_mut().filter(|event| event.belongs_to(&key)) {
                event.is_handed_back = false;
            }
            self.owned.insert(key, fence);
        }
        back
    }

    fn handshake(&mut self, step: Step) -> Option<Answer> {
        match step {
            Step::Status => {
                let mut status = Status::default();
                status.receipt = self.receipt;
                Some(Answer::Status(status))
            }
            Step::Confirm(finding) => {
                self.receipt = self.receipt.max(finding.receipt);
                Some(Answer::Done)
            }
            // No test has more holdings than fit into one step.
            Step::Holdings { mut owned, .. } => {
                self.owned.retain(|key, fence| owned.contains(&(key.clone(), *fence)));
                owned.retain(|(key, _)| !self.owned.contains_key(key));
                Some(Answer::Unstarted(owned))
            }
            Step::Resume { .. } => Some(Answer::Done),
            // No disk goes back in time, so there is never a recovery.
            Step::Offer(_) | Step::Finish => None,
            _ => None,
        }
    }
}

// === impl Unhandled ===

impl Unhandled {
    fn belongs_to(&self, key: &str) -> bool {
        owner_key(&self.repository) == key
    }
}
