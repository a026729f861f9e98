//! The pool of evaluator children: who may use one, what happens when one dies, and when one is replaced.

use std::future::Future;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use metrics::{counter, gauge};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

pub(crate) use super::conversation::Task;
use super::conversation::{Broken, Done, Worker};
use super::frames::Limits;
use super::run_to_completion::RunToCompletion;
use super::spawner::{Program, Spawner};
use crate::evaluation::Evaluated;
use crate::facts::Facts;
use crate::{EvalError, Refused, clock};

/// Maximum number of tasks that wait for a child. Further ones would wait longer than their clients do.
const WAITING_MAX: usize = 512;

/// Longest wait for a child. If it takes longer, something is blocking all of them.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Time that a child gets beyond its own limit before it is killed, because a builtin cannot be interrupted from
/// inside.
const GRACE: Duration = Duration::from_millis(500);

/// Longest time that a child may take to start, on a machine that swaps.
const START_MAX: Duration = Duration::from_secs(10);

/// Limit on processor time in the life of a child. It holds even when nothing is left to kill the child.
const CPU_MAX: Duration = Duration::from_secs(120);

/// After this much work a child is replaced, long before [`CPU_MAX`] and before its heap has grown permanently.
const BUSY_MAX: Duration = Duration::from_secs(60);

/// A handle to the children. Clones share them; the children are killed when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Pool {
    shared: Arc<Shared>,
}

struct Shared {
    spawner: Spawner,
    limits: Limits,
    /// One permit per child.
    children: Semaphore,
    waiting: AtomicUsize,
    idle: Mutex<Vec<Worker>>,
    /// Conversations whose callers went away. They are finished anyway, so that a lost caller does not cost a child.
    conversations: TaskTracker,
}

// === impl Pool ===

impl Pool {
    /// Starts one child, to make sure that children can be started. The others are started when they are needed.
    pub(crate) async fn start(
        path: std::path::PathBuf,
        arguments: Vec<std::ffi::OsString>,
        children: usize,
        memory_bytes: u64,
        evaluation: Duration,
    ) -> io::Result<Self> {
        let spawner = Spawner::start(Program { path, arguments })?;
        let shared = Shared {
            spawner,
            limits: Limits { memory_bytes, cpu: CPU_MAX, evaluation },
            children: Semaphore::new(children.max(1)),
            waiting: AtomicUsize::new(0),
            idle: Mutex::default(),
            conversations: TaskTracker::new(),
        };
        let first = shared.start_worker().await?;
        shared.release_worker(first);
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Parses and checks a policy in a child.
    pub(crate) async fn load(&self, source: Arc<crate::PolicySource>) -> Result<Facts, Refused> {
        match self.run(Task::Load(source), |_| ()).await {
            Ok(Done::Loaded(outcome)) => outcome,
            Ok(Done::Evaluated(_)) => Err(Refused::Unchecked(mixed_up())),
            Err(error) => Err(Refused::Unchecked(error)),
        }
    }

    /// Evaluates a policy in a child. `over` is called when the evaluation has ended, with the error if it failed, even
    /// if the caller has stopped waiting by then.
    pub(crate) async fn evaluate(
        &self,
        task: Task,
        over: impl FnOnce(Option<&EvalError>) + Send + 'static,
    ) -> Result<Evaluated, EvalError> {
        match self.run(task, over).await? {
            Done::Evaluated(outcome) => outcome,
            Done::Loaded(_) => Err(mixed_up()),
        }
    }

    async fn run(
        &self,
        mut task: Task,
        over: impl FnOnce(Option<&EvalError>) + Send + 'static,
    ) -> Result<Done, EvalError> {
        let shared = Arc::clone(&self.shared);
        let queued = Queued::enter(&self.shared)?;
        let conversation = async move {
            let done = shared.run(&mut task, queued).await;
            over(failure(&done));
            done
        };
        RunToCompletion::new(conversation, &self.shared.conversations).await
    }
}

fn failure(done: &Result<Done, EvalError>) -> Option<&EvalError> {
    match done {
        Ok(Done::Evaluated(outcome)) => outcome.as_ref().err(),
        Ok(Done::Loaded(_)) => None,
        Err(error) => Some(error),
    }
}

fn mixed_up() -> EvalError {
    EvalError::Evaluator("the evaluator's answer belongs to another task".to_owned())
}

/// A place in the queue.
struct Queued(Arc<Shared>);

impl Queued {
    fn enter(shared: &Arc<Shared>) -> Result<Self, EvalError> {
        if shared.waiting.fetch_add(1, Ordering::Relaxed) >= WAITING_MAX {
            shared.waiting.fetch_sub(1, Ordering::Relaxed);
            return Err(EvalError::Busy);
        }
        Ok(Self(Arc::clone(shared)))
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

// === impl Shared ===

impl Shared {
    async fn run(&self, task: &mut Task, queued: Queued) -> Result<Done, EvalError> {
        let permit = timeout(WAIT_MAX, self.children.acquire()).await;
        let Ok(Ok(_permit)) = permit else { return Err(EvalError::Busy) };
        drop(queued);
        loop {
            let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
            let fresh = idle.is_none();
            let mut worker = match idle {
                Some(worker) => worker,
                None => self.start_worker().await.map_err(|error| EvalError::Evaluator(error.to_string()))?,
            };
            let started = clock::now();
            let outcome = self.limited(worker.work(task)).await;
            worker.busy += started.elapsed();
            match outcome {
                Some(Ok(done)) => {
                    self.release_worker(worker);
                    return Ok(done);
                }
                // The child died while idle. The task is not to blame, so the next child may have it.
                Some(Err(Broken::Before(error))) if !fresh => {
                    debug!(%error, "An idle evaluator has died, trying another");
                    self.record_death("idle");
                }
                Some(Err(Broken::Before(error) | Broken::During(error))) => {
                    let cause = worker.cause_of_death().await;
                    warn!(%error, cause, "An evaluator died during a task");
                    self.record_death("died");
                    return Err(EvalError::Evaluator(format!(
                        "it died during the evaluation: {cause}. Policies may allocate {} bytes, which \
                         policies.tuning.memory_bytes_max sets",
                        self.limits.memory_bytes
                    )));
                }
                None => {
                    warn!(
                        limit_ms = self.limits.evaluation.as_millis(),
                        "An evaluator took too long, killing it"
                    );
                    self.record_death("overran");
                    return Err(EvalError::Exceeded("the evaluation took too long".to_owned()));
                }
            }
        }
    }

    /// The outcome, or `None` if the work takes far longer than the child's own limit.
    async fn limited<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        timeout(self.limits.evaluation + GRACE, work).await.ok()
    }

    async fn start_worker(&self) -> io::Result<Worker> {
        let started = timeout(START_MAX, Worker::start(&self.spawner, &self.limits)).await;
        let worker = started.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        gauge!("gossamer_policy_evaluators").increment(1);
        Ok(worker)
    }

    /// Keeps a worker for the next task, unless it is due for replacement.
    fn release_worker(&self, worker: Worker) {
        if worker.busy < BUSY_MAX {
            self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(worker);
        } else {
            gauge!("gossamer_policy_evaluators").decrement(1);
        }
    }

    fn record_death(&self, how: &'static str) {
        gauge!("gossamer_policy_evaluators").decrement(1);
        counter!("gossamer_policy_evaluator_deaths_total", "how" => how).increment(1);
    }
}
