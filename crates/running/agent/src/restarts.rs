//! Runs a program again and again, for the sidecar and the bridge, which each look after only one.

use std::time::{Duration, Instant};

use futures::future::{BoxFuture, Either, Shared, select};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tracing::warn;

use crate::supervision::{End, Input, Replacing, Restart, RetryPolicy, RunId, SeatName, Supervisor, Wanted};

/// A crashed program is restarted after pauses that grow from the first to the second of these, and given up after this
/// many consecutive failures. Then it is up to whatever runs this process.
pub(crate) const RETRY_POLICY: RetryPolicy = RetryPolicy {
    pause_min: Duration::from_millis(500),
    pause_max: Duration::from_secs(30),
    failures_max: 10,
    steady_after: Duration::from_secs(60),
};

/// The signal to stop, given once and seen by every run.
pub(crate) type Stop = Shared<BoxFuture<'static, ()>>;

/// How one run of the program ended.
pub(crate) enum RunOutcome {
    /// It was stopped on request.
    Stopped,
    /// The program has exited or is unusable. `ready` is when it got ready, if it did.
    Ended { end: End, ready: Option<Instant> },
}

/// The program failed too often.
#[derive(Debug, thiserror::Error)]
#[error("gave up on the program after {failures} failures: it {reason}")]
pub struct GivenUp {
    pub failures: u32,
    pub reason: String,
}

/// Starts one run after another, until one is stopped, `stop` becomes ready between two, or the program is given up.
pub(crate) async fn run_with_restarts<E: From<GivenUp>>(
    name: &str,
    retry_policy: RetryPolicy,
    stop: Stop,
    mut run_once: impl AsyncFnMut(RunId) -> Result<RunOutcome, E>,
) -> Result<(), E> {
    let seat = SeatName { process: name.to_owned(), instance: 1 };
    let wanted = Wanted {
        revision: String::new(),
        replacing: Replacing::StopFirst,
        restart: Restart::Always,
        ready_max: Duration::MAX, // each run checks that itself
        retry_policy,
    };
    let mut supervisor = Supervisor::new(RunId::default(), StdRng::from_rng(&mut rand::rng()));
    let mut outputs = supervisor.handle(Input::Want([(seat, wanted)].into()), now());
    loop {
        if outputs.is_empty() {
            let Some(due) = supervisor.deadline() else { return Err(given_up(&supervisor).into()) };
            let pause = tokio::time::sleep_until(due.into());
            if let Either::Right(_) = select(std::pin::pin!(pause), stop.clone()).await {
                return Ok(());
            }
            outputs = supervisor.handle(Input::Time, now());
            continue;
        }
        let run = supervisor.last_run();
        let RunOutcome::Ended { end, ready } = run_once(run).await? else { return Ok(()) };
        warn!(reason = end.reason, "The program is not running");
        if let Some(ready) = ready {
            supervisor.handle(Input::Ready(run), ready);
        }
        outputs = supervisor.handle(Input::Ended { run, end }, now());
    }
}

fn given_up<R: rand::Rng>(supervisor: &Supervisor<R>) -> GivenUp {
    let condition = supervisor.conditions().next().map(|(_, condition)| condition);
    let (failures, reason) = condition.map(|how| (how.failures, how.reason)).unwrap_or_default();
    GivenUp { failures, reason: reason.unwrap_or_else(|| "ended".to_owned()) }
}

#[expect(clippy::disallowed_methods, reason = "the shell of the supervision core reads the clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
