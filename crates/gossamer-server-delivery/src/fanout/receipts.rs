//! The [receipts](gossamer_events::recovery) of plugin instances, until the log has them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use gossamer_events::{EventLog, Owner, Sequence, SubscriberName};

/// Receipts are written when a cursor is, so that a delivery waits for no commit.
#[derive(Default)]
pub(super) struct Receipts {
    subscribers: Mutex<BTreeMap<SubscriberName, OfSubscriber>>,
    /// Cursors that are written together wait for one write of a receipt.
    writing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct OfSubscriber {
    instances: BTreeMap<Owner, Receipt>,
    /// The highest sequence that was delivered, which the cursors may not show yet.
    delivered: Sequence,
}

#[derive(Clone, Copy, Default)]
struct Receipt {
    received: u64,
    kept: u64,
}

// === impl Receipts ===

impl Receipts {
    pub(super) fn received(&self, subscriber: SubscriberName, instance: Owner, receipt: u64) {
        self.change(subscriber, instance, |known| known.received = known.received.max(receipt));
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
        let received = self.of(subscriber).get(&instance).map_or(0, |receipt| receipt.received);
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
            let _writing = self.writing.lock().await;
            let latest = self.of(subscriber).remove(&instance);
            if let Some(Receipt { received, .. }) = latest.filter(|latest| latest.kept < needed.received) {
                log.keep_receipt(subscriber, instance, received).await?;
                self.change(subscriber.clone(), instance, |known| known.kept = received);
            }
        }
        Ok(())
    }

    /// Drops the receipts that the log has, so that those of former instances do not add up.
    pub(super) fn trim(&self) {
        for known in self.lock().values_mut() {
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
