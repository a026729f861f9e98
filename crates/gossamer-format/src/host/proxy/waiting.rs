//! Asks the upstream once for all clients who want the same, and decides how long each of them waits.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use gossamer_egress::{Flight, Reporter};
use gossamer_sdk::{Delegation, TaskScope};
use tokio::time::Instant;

use super::outage::State;
use super::{FETCHES_AT_ONCE, Remote, SharedFlights};
use crate::host::origin::{self, CallOrigin};
use crate::{Error, Result};

/// How long a client waits for the upstream if an older answer is stored.
const REVALIDATION_MAX: Duration = Duration::from_secs(3);
/// How long the upstream may be silent before a client gets a guess.
const GUESS_AFTER: Duration = Duration::from_secs(10);
/// How long a client waits in an outage if its own request is the probe.
const PROBE_WAIT: Duration = Duration::from_millis(800);
/// How long the upstream is not asked again for what it lacks, and for what has failed.
const MISSING_FOR: Duration = Duration::from_secs(30);
pub(super) const FAILED_FOR: Duration = Duration::from_secs(5);

/// What a client gets if the upstream does not answer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fallback {
    /// It waits for as long as the work takes.
    Nothing,
    /// What the upstream has sent before. It waits briefly, and not at all in an outage.
    Stored,
    /// Such as a remembered miss, which is good enough only in an outage that lasts.
    Guess,
}

/// A result, and for how long it holds.
pub(super) type Work<'a, V> = BoxFuture<'a, Result<(V, Duration)>>;

impl Fallback {
    fn is_due(self, state: &State) -> bool {
        match self {
            Self::Nothing => false,
            Self::Stored => state.is_failing(Instant::now()),
            Self::Guess => state.is_lasting(Instant::now()),
        }
    }
}

impl Remote {
    /// Waits for the turn of a fetch. Those that hang must hold up neither a probe, nor one that a client depends on.
    pub(super) async fn turn(&self, of: &str, fallback: Fallback) -> impl Sized + Send + use<> {
        let is_probe = fallback.is_due(&self.state.borrow());
        self.permit(&format!("{of} {fallback:?} {is_probe}"), FETCHES_AT_ONCE).await
    }

    /// The result of `work`, or an error if the client should take its fallback. The work goes on then.
    pub(super) async fn obtain<V: Clone + Send + Sync + 'static>(
        &self,
        flights: &SharedFlights<V>,
        what: &str,
        fallback: Fallback,
        work: impl for<'a> FnOnce(&'a Self, &'a Reporter<Result<V>>) -> Work<'a, V> + Send + 'static,
    ) -> Result<V> {
        if fallback != Fallback::Nothing
            && (self.settings.is_offline() || fallback.is_due(&self.state.borrow()))
        {
            return self.probe(flights, what, fallback, work).await.unwrap_or_else(|| Err(self.outage()));
        }
        let mut flight = self.join(flights, what, work)?;
        if fallback == Fallback::Nothing {
            return flight.result().await.unwrap_or_else(|| Err(slow()));
        }
        let patience = if fallback == Fallback::Stored { REVALIDATION_MAX } else { GUESS_AFTER };
        if let Some(result) = self.until_due(fallback, flight.result_within(patience)).await? {
            return result;
        }
        self.note_delay();
        if fallback == Fallback::Stored {
            return Err(slow());
        }
        self.until_due(fallback, flight.result()).await?.unwrap_or_else(|| Err(slow()))
    }

    /// In an outage, begins the work if it is time for a probe. None if there is no result yet.
    async fn probe<V: Clone + Send + Sync + 'static>(
        &self,
        flights: &SharedFlights<V>,
        what: &str,
        fallback: Fallback,
        work: impl for<'a> FnOnce(&'a Self, &'a Reporter<Result<V>>) -> Work<'a, V> + Send + 'static,
    ) -> Option<Result<V>> {
        if let Some(known) = flights.find(&self.key(what)) {
            return known.peek();
        }
        let mut flight = self.take_probe().then(|| self.join(flights, what, work))?.ok()?;
        // Maven remembers a wrong 404 for a day.
        if fallback == Fallback::Guess { flight.result_within(PROBE_WAIT).await } else { None }
    }

    /// For work that a client can do without, and that ends with its request.
    pub(super) async fn unless_failing<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let patience = if self.is_up() {
            GUESS_AFTER
        } else if self.take_probe() {
            PROBE_WAIT
        } else {
            return Err(self.outage());
        };
        let mut work = std::pin::pin!(work);
        if let Ok(result) = tokio::time::timeout(patience, &mut work).await {
            return result;
        }
        self.note_delay();
        self.until_due(Fallback::Guess, work).await?
    }

    /// Why the upstream is not asked.
    pub(super) fn outage(&self) -> Error {
        if self.settings.is_offline() {
            Error::new(
                503,
                "it is not stored, and the repository is offline; `gossamer repo set --online` ends that",
            )
        } else {
            Error::new(503, "the upstream is failing; `gossamer doctor` has the cause")
        }
    }

    async fn until_due<T>(&self, fallback: Fallback, work: impl Future<Output = T>) -> Result<T> {
        let mut state = self.state.subscribe();
        let failing = async { state.wait_for(|state| fallback.is_due(state)).await.is_ok() };
        tokio::select! {
            biased;
            result = work => Ok(result),
            _ = failing => Err(self.outage()),
        }
    }

    fn take_probe(&self) -> bool {
        self.state.send_if_modified(|state| state.take_probe(Instant::now()))
    }

    /// The work has the plugin's rights.
    fn join<V: Clone + Send + Sync + 'static>(
        &self,
        flights: &SharedFlights<V>,
        what: &str,
        work: impl for<'a> FnOnce(&'a Self, &'a Reporter<Result<V>>) -> Work<'a, V> + Send + 'static,
    ) -> Result<Flight<Result<V>>> {
        let key = self.key(what);
        let flight = flights.join(key.clone(), |reporter| {
            let this = self.clone();
            let flights = Arc::clone(flights);
            let task = async move {
                let result = work(&this, &reporter).await;
                let validity = match &result {
                    Ok((_, validity)) => *validity,
                    Err(error) if error.is_miss() => MISSING_FOR,
                    Err(_) => FAILED_FOR,
                };
                // A result may hold a file open.
                if validity.is_zero() {
                    flights.forget(&key);
                }
                reporter.finish(result.map(|(value, _)| value), validity.min(this.refresh()));
            };
            let task = TaskScope::current().run(Delegation::default().scope(task));
            self.host.context.spawn(origin::scope(CallOrigin::current(), task));
        });
        flight.ok_or_else(|| Error::new(503, "too much is being fetched from upstreams; try again"))
    }
}

fn slow() -> Error {
    Error::new(503, "the upstream is slow; try again")
}
