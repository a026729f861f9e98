//! The [receipts](gossamer_events::recovery) of plugin instances, until the log has them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossamer_events::backlog::Range;
use gossamer_events::{EventLog, Owner, Sequence, SubscriberName};

/// Receipts are written when a cursor is, so that a delivery waits for no commit.
#[derive(Default)]
pub(super) struct Receipts {
    subscribers: Mutex<BTreeMap<SubscriberName, OfSubscriber>>,
}

#[derive(Default)]
struct OfSubscriber {
    instances: BTreeMap<Owner, Receipt>,
    /// The highest sequence that was delivered, which the cursors may not show yet.
    delivered: Sequence,
    /// Cursors that are written together wait for one write of a receipt.
    writing: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone, Copy, Default)]
struct Receipt {
    highest: u64,
    /// The events that the log does not have in the instance's backlog yet.
    delivered: Option<Range>,
    /// Those of them that were delivered since the last write began.
    meanwhile: Option<Range>,
    /// Counts the answers of the instance, which can overtake each other.
    received: u64,
    kept: u64,
}

// === impl Receipts ===

impl Receipts {
    pub(super) fn received(
        &self,
        subscriber: SubscriberName,
        instance: Owner,
        receipt: u64,
        batch: Option<Range>,
    ) {
        if receipt == 0 {
            return;
        }
        self.change(subscriber, instance, |known| {
            known.highest = known.highest.max(receipt);
            for range in [&mut known.delivered, &mut known.meanwhile] {
                *range = range.take().into_iter().chain(batch).reduce(Range::union);
            }
            known.received += 1;
        });
    }

    pub(super) fn delivered(&self, subscriber: SubscriberName, sequence: Sequence) {
        let mut subscribers = self.lock();
        let known = subscribers.entry(subscriber).or_default();
        known.delivered = known.delivered.max(sequence);
    }

    pub(super) fn newest_delivered(&self, subscriber: &SubscriberName) -> Sequence {
        self.lock().get(subscriber).map(|known| known.delivered).unwrap_or_default()
    }

    /// The highest receipt of an instance, here or in the log.
    pub(super) async fn highest<L: EventLog>(
        &self,
        log: &L,
        subscriber: &SubscriberName,
        instance: Owner,
    ) -> Result<u64, L::Error> {
        let received = self.of(subscriber).get(&instance).map_or(0, |receipt| receipt.highest);
        Ok(log.receipt(subscriber, instance).await?.max(received))
    }

    /// Returns once the log has the receipts of all that was delivered to the subscriber so far.
    pub(super) async fn keep<L: EventLog>(
        &self,
        log: &L,
        subscriber: &SubscriberName,
    ) -> Result<(), L::Error> {
        let unkept = self.of(subscriber).into_iter().filter(|(_, receipt)| receipt.kept < receipt.received);
        for (instance, needed) in unkept.collect::<Vec<_>>() {
            let writing = Arc::clone(&self.lock().entry(subscriber.clone()).or_default().writing);
            let _writing = writing.lock().await;
            let latest = self.lock().get_mut(subscriber).and_then(|known| {
                let known = known.instances.get_mut(&instance)?;
                known.meanwhile = None;
                Some(*known)
            });
            if let Some(Receipt { highest, delivered, received, .. }) =
                latest.filter(|latest| latest.kept < needed.received)
            {
                log.keep_receipt_for(subscriber, instance, highest, delivered).await?;
                self.change(subscriber.clone(), instance, |known| {
                    known.kept = received;
                    known.delivered = known.meanwhile.take();
                });
            }
        }
        Ok(())
    }

    /// Drops the receipts that the log has, so that those of former instances do not add up.
    pub(super) fn trim(&self) {
        for known in self.lock().values_mut() {
            let Ok(_no_write) = known.writing.try_lock() else { continue };
            known.instances.retain(|_, receipt| receipt.kept < receipt.received);
        }
    }

    fn of(&self, subscriber: &SubscriberName) -> BTreeMap<Owner, Receipt> {
        self.lock().get(subscriber).map(|known| known.instances.clone()).unwrap_or_default()
    }

    fn change(&self, subscriber: SubscriberName, instance: Owner, change: impl FnOnce(&mut Receipt)) {
        change(self.lock().entry(subscriber).or_default().instances.entry(instance).or_default());
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SubscriberName, OfSubscriber>> {
        self.subscribers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
