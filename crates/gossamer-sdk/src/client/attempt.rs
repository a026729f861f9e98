//! Repeats work whose checks another request has outdated. The transaction confirms those about the source of a name.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_keep::rivals::{HEAD_HEADER, NO_RIVAL_HEADER, NoRival, RIVAL_HEADER};
use http::{HeaderMap, HeaderValue};

/// A refusal tells the newest event, so only a further rival or a core that lags causes a third attempt.
const ATTEMPTS_MAX: u32 = 8;
const PAUSE: Duration = Duration::from_millis(10);

/// From the latest answer of a core. An older value only causes needless attempts.
static HEAD: AtomicU64 = AtomicU64::new(0);

tokio::task_local! {
    static CURRENT: Attempt;
}

/// One attempt to check a change and to write it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Attempt(Arc<State>);

#[derive(Debug)]
struct State {
    condition: Mutex<NoRival>,
    has_lost: AtomicBool,
}

impl Attempt {
    /// Runs `work`, which checks and then writes, again whenever it has lost a race.
    pub async fn run<T, E, F: Future<Output = Result<T, E>>>(mut work: impl FnMut() -> F) -> Result<T, E> {
        let mut attempts = 0;
        loop {
            let attempt = Self::begin();
            let result = attempt.clone().scope(work()).await;
            attempts += 1;
            if result.is_ok() || !attempt.has_lost() || attempts == ATTEMPTS_MAX {
                return result;
            }
            tokio::time::sleep(PAUSE * attempts * attempts).await;
        }
    }

    /// Call it before the checks.
    pub fn begin() -> Self {
        let condition = NoRival { since: HEAD.load(Ordering::Acquire), ..NoRival::default() };
        Self(Arc::new(State { condition: Mutex::new(condition), has_lost: AtomicBool::new(false) }))
    }

    pub fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// The writes of `work` have the condition, in whichever task.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// Says that the current checks read the files of these repositories.
    pub fn reads<'a>(repositories: impl IntoIterator<Item = &'a str>) {
        if let Some(attempt) = Self::current() {
            attempt.locked().repositories.extend(repositories.into_iter().map(str::to_owned));
        }
    }

    /// Says that the current checks read the other files of the part that is written.
    pub fn reads_same_part() {
        if let Some(attempt) = Self::current() {
            attempt.locked().request.get_or_insert_with(rand::random);
        }
    }

    /// What the checks have relied on so far.
    pub fn condition(&self) -> NoRival {
        self.locked().clone()
    }

    /// Says that the current work fails for a change that has come after its checks.
    pub fn lose() {
        if let Some(attempt) = Self::current() {
            attempt.0.has_lost.store(true, Ordering::Release);
        }
    }

    /// Whether it has lost a race.
    pub fn has_lost(&self) -> bool {
        self.0.has_lost.load(Ordering::Acquire)
    }

    fn locked(&self) -> MutexGuard<'_, NoRival> {
        self.0.condition.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn attach(write: &mut HeaderMap) {
    let condition = Attempt::current().map(|attempt| attempt.locked().to_string());
    if let Some(Ok(condition)) = condition.map(HeaderValue::try_from) {
        write.insert(NO_RIVAL_HEADER, condition);
    }
}

pub(super) fn observe(answer: &HeaderMap) {
    if let Some(head) = answer.get(HEAD_HEADER).and_then(|head| head.to_str().ok()?.parse().ok()) {
        HEAD.store(head, Ordering::Release);
    }
    if answer.contains_key(RIVAL_HEADER) {
        Attempt::lose();
    }
}
