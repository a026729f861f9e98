//! One request to an upstream for all clients who want the same. It goes on when they leave, and its result is
//! remembered for a while.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout_at};

/// With this many, results are forgotten early.
const REMEMBERED_MAX: usize = 20_000;

/// Work in flight, and recent results, by key.
#[derive(Debug)]
pub struct Flights<K, V> {
    all: Mutex<HashMap<K, Flight<V>>>,
    places: Arc<Semaphore>,
}

/// A client's end of one piece of work.
#[derive(Clone, Debug)]
pub struct Flight<V> {
    began: Instant,
    extension: Arc<OnceLock<Duration>>,
    /// With the time until which it is remembered.
    result: watch::Receiver<Option<(V, Instant)>>,
}

/// The worker's end. The work is in flight until this is dropped.
#[derive(Debug)]
pub struct Reporter<V> {
    result: watch::Sender<Option<(V, Instant)>>,
    extension: Arc<OnceLock<Duration>>,
    _place: OwnedSemaphorePermit,
}

impl<K: Eq + Hash, V: Clone> Flights<K, V> {
    pub fn new(running_max: usize) -> Self {
        Self { all: Mutex::default(), places: Arc::new(Semaphore::new(running_max)) }
    }

    /// Joins the work for a key, or calls `start`, which spawns it. None if too much is in flight.
    pub fn join(&self, key: K, start: impl FnOnce(Reporter<V>)) -> Option<Flight<V>> {
        let (mut all, now) = (self.all.lock().unwrap_or_else(PoisonError::into_inner), Instant::now());
        if let Some(flight) = all.get(&key).filter(|flight| flight.is_current(now)) {
            return Some(flight.clone());
        }
        let place = Arc::clone(&self.places).try_acquire_owned().ok()?;
        if all.len() >= REMEMBERED_MAX {
            all.retain(|_, flight| flight.is_running());
        } else if all.len() == all.capacity() {
            all.retain(|_, flight| flight.is_current(now));
        }
        let (sender, result) = watch::channel(None);
        let flight = Flight { began: now, extension: Arc::default(), result };
        all.insert(key, flight.clone());
        drop(all);
        start(Reporter { result: sender, extension: Arc::clone(&flight.extension), _place: place });
        Some(flight)
    }

    /// The work for a key, if it is in flight or its result still holds.
    pub fn find(&self, key: &K) -> Option<Flight<V>> {
        let all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(key).filter(|flight| flight.is_current(Instant::now())).cloned()
    }

    /// Makes the next client start anew.
    pub fn forget(&self, key: &K) {
        self.all.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
    }
}

impl<V: Clone> Flight<V> {
    /// None if there is no result this long after the work began. So a slow upstream delays only the first clients.
    pub async fn result_within(&mut self, patience: Duration) -> Option<V> {
        match timeout_at(self.began + patience, self.result()).await {
            Ok(result) => result,
            Err(_) => timeout_at(self.began + patience + *self.extension.get()?, self.result()).await.ok()?,
        }
    }

    /// None if the work has ended without one.
    pub async fn result(&mut self) -> Option<V> {
        let result = self.result.wait_for(Option::is_some).await.ok()?;
        result.as_ref().map(|(value, _)| value.clone())
    }

    /// The result so far.
    pub fn peek(&self) -> Option<V> {
        self.result.borrow().as_ref().map(|(value, _)| value.clone())
    }

    /// For how much longer the result is remembered. Zero while the work goes on.
    pub fn remaining(&self) -> Duration {
        let until = self.result.borrow().as_ref().map(|(_, until)| *until);
        until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// The last result, once the work has ended.
    pub async fn end(&mut self) -> Option<V> {
        while self.result.changed().await.is_ok() {}
        self.result().await
    }

    fn is_running(&self) -> bool {
        self.result.has_changed().is_ok()
    }

    fn is_current(&self, now: Instant) -> bool {
        // In this order: a worker reports before it ends.
        self.is_running() || self.result.borrow().as_ref().is_some_and(|(_, until)| *until > now)
    }
}

impl<V> Reporter<V> {
    /// Makes clients wait this much longer, because what they would take instead has turned out to be outdated.
    pub fn extend(&self, time: Duration) {
        self.extension.get_or_init(|| time);
    }

    /// Gives clients something to use while the work goes on.
    pub fn report(&self, value: V) {
        self.result.send_replace(Some((value, Instant::now())));
    }

    /// Ends the work. Clients get this result for `validity`.
    pub fn finish(self, value: V, validity: Duration) {
        self.result.send_replace(Some((value, Instant::now() + validity)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_outlasts_its_clients_and_its_result_is_remembered_for_a_while() {
        let (flights, mut started, second) = (Flights::new(1), Vec::new(), Duration::from_secs(1));
        let began = Instant::now();
        for _ in 0..3 {
            let mut flight = flights.join("a", |reporter| started.push(reporter)).unwrap();
            assert_eq!(flight.result_within(second).await, None);
        }
        assert_eq!((started.len(), began.elapsed().as_secs()), (1, 1));
        assert!(flights.join("b", drop).is_none());

        started.remove(0).finish("missing", second);
        assert_eq!(flights.join("a", drop).unwrap().result_within(second).await, Some("missing"));
        tokio::time::sleep(second).await;
        let mut again = flights.join("a", |reporter| reporter.finish("found", second)).unwrap();
        assert_eq!(again.result().await, Some("found"));
    }
}
