//! Pushes at a steady rate, and how soon subscribers handle them. Gossamer and JetStream are measured by the same code.
//!
//! Times are seconds since 1970, because other processes report some of them. The functions here block the main
//! thread, which runs no other task.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::BoxFuture;
use gossamer_tests::usage::Usage;
use gossamer_tests::wait;
use serde::Serialize;
use tokio::sync::Semaphore;

/// Pushes per second.
pub const RATE: usize = 300;

/// Repositories, or subjects, that get the pushes in turn.
pub const REPOSITORIES: usize = 100;

/// Pushes before the measurement. They open the connections and give each repository its owners.
const WARM_UP: usize = 5 * RATE;

/// Further pushes wait, so that a server that falls behind does not run out of connections. The wait counts as theirs.
const IN_FLIGHT_MAX: usize = 64;

/// How long subscribers may take after the last answer. What they have not handled by then is missing.
const CATCHING_UP_MAX: Duration = Duration::from_secs(60);

/// The rate was kept if this share of it was reached.
const RATE_SHARE_MIN: f64 = 0.98;

/// By how many events a backlog may differ without a trend: the pushes of a quarter of a second.
const BACKLOG_NOISE: f64 = RATE as f64 / 4.0;

/// When one subscriber first handled each push, by the push's id.
pub type Handled = HashMap<String, f64>;

/// A server with its subscribers.
pub trait Broker {
    /// The process id of the server.
    fn server(&self) -> u32;

    /// The process ids of the live subscribers, if they have processes of their own.
    fn subscribers(&self) -> Vec<u32>;

    /// Prepares a push. The future sends it, and returns the id by which subscribers know it.
    fn push(&self, number: usize) -> BoxFuture<'static, Result<String, String>>;

    /// What each live subscriber has handled so far.
    fn handled(&self) -> Vec<Handled>;
}

/// One measured load.
#[derive(Serialize)]
pub struct Outcome {
    pub per_second: f64,
    pub failed: usize,
    pub first_failure: Option<String>,
    /// Acknowledged pushes that were not handled, added up over the live subscribers.
    pub missing: usize,
    pub cpu_us_per_push: f64,
    pub subscribers_cpu_us_per_push: Option<f64>,
    pub peak_mib: f64,
    /// From the time at which a push was due to its answer.
    pub push_ms: Percentiles,
    /// From the time at which a push was due to a handler, over all live subscribers.
    pub lag_ms: Percentiles,
    /// That of the live subscriber whose backlog has grown most.
    pub backlog: Backlog,
}

#[derive(Serialize)]
pub struct Percentiles {
    pub p50: f64,
    pub p99: f64,
}

/// Pushes that are acknowledged and not yet handled: the medians over the first and the last third of a load.
#[derive(Default, Serialize)]
pub struct Backlog {
    pub early: f64,
    pub late: f64,
}

/// A push that was acknowledged.
struct Push {
    id: String,
    due: f64,
    answered: f64,
}

/// Panics if a subscriber misses one of these pushes.
pub async fn warm_up(broker: &impl Broker) {
    let outcome = run(broker, 0..WARM_UP).await;
    assert_eq!(outcome.missing, 0, "subscribers have missed events of the warm-up");
}

/// Measures the pushes that follow the warm-up.
pub async fn measure(broker: &impl Broker, seconds: usize) -> Outcome {
    run(broker, WARM_UP..WARM_UP + seconds * RATE).await
}

pub fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

async fn run(broker: &impl Broker, numbers: Range<usize>) -> Outcome {
    let subscribers = broker.subscribers();
    let server_before = Usage::of(broker.server());
    let subscribers_before = Usage::of_all(&subscribers);
    let began = now();
    let (pushes, failures) = send(broker, numbers).await;
    let took = now() - began;
    // The processor time includes the deliveries that come after the last answer.
    let handled = catch_up(broker, &pushes);
    let server = Usage::of(broker.server());
    let subscribers_cpu = Usage::of_all(&subscribers).cpu_since(&subscribers_before);

    let count = pushes.len() as f64;
    let server_us = server.cpu_since(&server_before).as_secs_f64() * 1e6;
    let subscribers_us = subscribers_cpu.as_secs_f64() * 1e6;
    let push_ms = pushes.iter().map(|push| (push.answered - push.due) * 1e3).collect();
    let backlogs = handled.iter().map(|times| Backlog::of(&pushes, times));
    Outcome {
        per_second: count / took,
        failed: failures.len(),
        first_failure: failures.first().cloned(),
        missing: missing(&pushes, &handled),
        cpu_us_per_push: server_us / count,
        subscribers_cpu_us_per_push: (!subscribers.is_empty()).then_some(subscribers_us / count),
        peak_mib: server.peak_mib,
        push_ms: Percentiles::of(push_ms),
        lag_ms: Percentiles::of(lags_ms(&pushes, &handled)),
        backlog: backlogs.max_by(|one, other| one.growth().total_cmp(&other.growth())).unwrap_or_default(),
    }
}

/// Sends each push when it is due, however long earlier answers take. Also returns why pushes failed.
async fn send(broker: &impl Broker, numbers: Range<usize>) -> (Vec<Push>, Vec<String>) {
    let permits = Arc::new(Semaphore::new(IN_FLIGHT_MAX));
    let began = now();
    let mut tasks = Vec::new();
    for (place, number) in numbers.enumerate() {
        let pushing = broker.push(number);
        let permits = Arc::clone(&permits);
        let due = began + place as f64 / RATE as f64;
        // Tokio's timers round up to a millisecond, which would count as part of each push.
        std::thread::sleep(Duration::from_secs_f64((due - now()).max(0.0)));
        tasks.push(tokio::spawn(async move {
            let _permit = permits.acquire_owned().await.unwrap();
            pushing.await.map(|id| Push { id, due, answered: now() })
        }));
    }
    let mut pushes = Vec::new();
    let mut failures = Vec::new();
    for task in tasks {
        match task.await.unwrap() {
            Ok(push) => pushes.push(push),
            Err(failure) => failures.push(failure),
        }
    }
    (pushes, failures)
}

/// Waits until the live subscribers have handled the pushes, or until time is up.
fn catch_up(broker: &impl Broker, pushes: &[Push]) -> Vec<Handled> {
    let complete = wait::within(CATCHING_UP_MAX, || {
        let handled = broker.handled();
        (missing(pushes, &handled) == 0).then_some(handled)
    });
    complete.unwrap_or_else(|_| broker.handled())
}

fn missing(pushes: &[Push], handled: &[Handled]) -> usize {
    handled.iter().map(|times| pushes.iter().filter(|push| !times.contains_key(&push.id)).count()).sum()
}

fn lags_ms(pushes: &[Push], handled: &[Handled]) -> Vec<f64> {
    let mut lags = Vec::new();
    for times in handled {
        lags.extend(pushes.iter().filter_map(|push| times.get(&push.id).map(|time| (time - push.due) * 1e3)));
    }
    lags
}

// === impl Outcome ===

impl Outcome {
    pub fn has_kept_the_rate(&self) -> bool {
        self.failed == 0 && self.per_second >= RATE as f64 * RATE_SHARE_MIN
    }
}

// === impl Percentiles ===

impl Percentiles {
    fn of(mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        let at = |percent: usize| values.get(values.len() * percent / 100).copied().unwrap_or(f64::NAN);
        Self { p50: at(50), p99: at(99) }
    }
}

// === impl Backlog ===

impl Backlog {
    /// Computed afterwards, because asking the server meanwhile would add to its processor time.
    fn of(pushes: &[Push], handled: &Handled) -> Self {
        let mut waits: Vec<Range<f64>> = Vec::new();
        for push in pushes {
            let end = handled.get(&push.id).copied().unwrap_or(f64::INFINITY);
            waits.push(push.answered..end);
        }
        let mut sizes = Vec::new();
        for sample in pushes.iter().step_by(RATE / 10) {
            let waiting = waits.iter().filter(|wait| wait.contains(&sample.answered));
            sizes.push(waiting.count() as f64);
        }
        let third = sizes.len() / 3;
        let early = Percentiles::of(sizes[..third].to_vec());
        let late = Percentiles::of(sizes[sizes.len() - third..].to_vec());
        Self { early: early.p50, late: late.p50 }
    }

    pub fn grows(&self) -> bool {
        self.growth() > BACKLOG_NOISE
    }

    fn growth(&self) -> f64 {
        self.late - self.early
    }
}
