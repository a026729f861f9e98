//! Evaluates trusted policies in this process: quick ones on the caller's thread, all others on a few dedicated
//! threads.
//!
//! A router takes less time than waking a thread. An evaluation that takes long, or that could go deep on its stack,
//! must not run on a thread of the runtime.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

use gossamer_oci::Digest;
use tokio::sync::oneshot;

use crate::engine::{Engine, Prepared};
use crate::evaluation::{Evaluated, Evaluation};
use crate::facts::Facts;
use crate::{EvalError, PolicySource, Refused, StartError, clock};

/// Maximum number of waiting evaluations: at 100 µs each, a tenth of a second of work for one thread.
const WAITING_MAX: usize = 1024;

/// Maximum number of engines that a thread keeps. There are never more trusted policies; if there were, engines would
/// be recreated.
const ENGINES_MAX: usize = 64;

/// Stack size of a thread, in bytes: enough for any chain of calls that the static checks allow.
const STACK_BYTES: usize = 16 * 1024 * 1024;

/// An evaluation that takes longer than this is slow.
const QUICK_MAX: Duration = Duration::from_millis(5);

/// After this, an evaluation on the caller's thread is given up and repeated on a dedicated one.
const INLINE_MAX: Duration = Duration::from_millis(10);

/// Parsing a longer input would alone be slow, and cannot be interrupted.
const INLINE_INPUT_BYTES_MAX: usize = 128 << 10;

/// How much a slow evaluation adds to the strain of its policy. A quick one subtracts 1, so one slow evaluation in
/// eight is tolerated: on a busy machine any evaluation may be interrupted.
const STRAIN_OF_SLOW: u32 = 8;

/// A policy that reaches this strain runs on the dedicated threads from then on.
const STRAIN_MAX: u32 = 3 * STRAIN_OF_SLOW;

/// Maximum depth of rules in an evaluation on the caller's stack, which may have only 2 MiB.
const DEPTH_MAX: usize = 16;

/// Number of threads that have their own engines. This is more than a runtime has on a small machine; on a larger one,
/// some threads share.
const SEATS: usize = 8;

/// A trusted policy, and its engines for evaluations on the caller's thread.
pub(crate) struct TrustedPolicy {
    source: PolicySource,
    limit: Duration,
    prepared: Arc<Prepared>,
    strain: AtomicU32,
    /// One engine per thread, each parsed separately. Copies of one engine count references to one syntax tree, and two
    /// threads that do so are no faster than one.
    seats: [Seat; SEATS],
}

/// The engine of one thread, which every evaluation writes to. Aligned to two cache lines, which processors fetch
/// together, so that threads in adjacent seats do not wait for each other.
#[derive(Default)]
#[repr(align(128))]
struct Seat(Mutex<Option<Engine>>);

/// A handle to the threads. They exit when it is dropped.
pub(crate) struct TrustedThreads {
    queue: Arc<Queue>,
}

struct Job {
    policy: Digest,
    prepared: Arc<Prepared>,
    evaluation: Evaluation,
    reply: oneshot::Sender<Result<Evaluated, EvalError>>,
}

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    ready: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    closed: bool,
}

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Threads are numbered in the order in which they first get here.
    static THREAD: usize = THREADS.fetch_add(1, Ordering::Relaxed);
}

// === impl TrustedThreads ===

impl TrustedThreads {
    pub(crate) fn start(threads: usize) -> Result<Self, StartError> {
        let queue = Arc::new(Queue::default());
        let trusted = Self { queue: Arc::clone(&queue) };
        for number in 0..threads.max(1) {
            let queue = Arc::clone(&queue);
            std::thread::Builder::new()
                .name(format!("policy-{number}"))
                .stack_size(STACK_BYTES)
                .spawn(move || work(&queue))
                .map_err(StartError::Thread)?;
        }
        Ok(trusted)
    }

    pub(crate) async fn evaluate(
        &self,
        trusted: &TrustedPolicy,
        evaluation: Evaluation,
    ) -> Result<Evaluated, EvalError> {
        // Explanations evaluate every rule, so they are not quick.
        if trusted.is_quick() && !evaluation.explain && evaluation.input.len() <= INLINE_INPUT_BYTES_MAX {
            match trusted.evaluate(&evaluation) {
                // The recorder keeps the answers to lookups, so the repetition sees the same registry.
                Err(EvalError::Exceeded(_)) => {}
                outcome => return outcome,
            }
        }
        let (reply, answer) = oneshot::channel();
        let (policy, prepared) = (trusted.source.digest(), Arc::clone(&trusted.prepared));
        self.queue.push(Job { policy, prepared, evaluation, reply })?;
        answer.await.unwrap_or(Err(EvalError::Busy))
    }
}

impl Drop for TrustedThreads {
    fn drop(&mut self) {
        let mut state = self.queue.state();
        state.closed = true;
        state.jobs.clear();
        self.queue.ready.notify_all();
    }
}

// === impl TrustedPolicy ===

impl TrustedPolicy {
    /// Parses and checks the policy on the calling thread. No evaluation of it takes longer than `limit`.
    pub(crate) fn new(source: PolicySource, limit: Duration) -> Result<Self, Refused> {
        let prepared = Prepared::new(&source, limit)?;
        let deep = prepared.facts().depth > DEPTH_MAX;
        let strain = AtomicU32::new(if deep { STRAIN_MAX } else { 0 });
        let seats = Default::default();
        Ok(Self { source, limit, prepared: Arc::new(prepared), strain, seats })
    }

    pub(crate) fn facts(&self) -> &Facts {
        self.prepared.facts()
    }

    /// Evaluates on the calling thread for at most [`INLINE_MAX`], and records whether that was slow.
    fn evaluate(&self, evaluation: &Evaluation) -> Result<Evaluated, EvalError> {
        let mut seat = self.seat();
        let mut temporary = None;
        let engine = match &mut seat {
            Some(seat) => seat.get_or_insert_with(|| self.engine()),
            // Another thread is using this engine.
            None => temporary.insert(self.inline_engine(Arc::clone(&self.prepared))),
        };
        let started = clock::now();
        let outcome = engine.evaluate(&evaluation.input, Box::new(evaluation.host.clone()), false);
        self.took(started.elapsed());
        outcome
    }

    fn is_quick(&self) -> bool {
        self.strain.load(Ordering::Relaxed) < STRAIN_MAX
    }

    fn took(&self, time: Duration) {
        if time > QUICK_MAX {
            self.strain.fetch_add(STRAIN_OF_SLOW, Ordering::Relaxed);
        } else if self.strain.load(Ordering::Relaxed) > 0 {
            // Two threads may subtract the same point: the strain is only a hint.
            let _ =
                self.strain.try_update(Ordering::Relaxed, Ordering::Relaxed, |strain| strain.checked_sub(1));
        }
    }

    /// The engine slot of the calling thread, unless another thread is using it.
    fn seat(&self) -> Option<MutexGuard<'_, Option<Engine>>> {
        match self.seats.get(THREAD.with(|number| number % SEATS))?.0.try_lock() {
            Ok(seat) => Some(seat),
            Err(TryLockError::Poisoned(seat)) => Some(seat.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Creates an engine that shares nothing with any other, by parsing the policy again.
    fn engine(&self) -> Engine {
        let prepared = Prepared::new(&self.source, self.limit);
        self.inline_engine(prepared.map_or_else(|_| Arc::clone(&self.prepared), Arc::new))
    }

    fn inline_engine(&self, prepared: Arc<Prepared>) -> Engine {
        Engine::new(prepared).with_limit(INLINE_MAX.min(self.limit))
    }
}

// === impl Queue ===

impl Queue {
    fn push(&self, job: Job) -> Result<(), EvalError> {
        let mut state = self.state();
        if state.jobs.len() >= WAITING_MAX {
            return Err(EvalError::Busy);
        }
        state.jobs.push_back(job);
        drop(state);
        self.ready.notify_one();
        Ok(())
    }

    /// The next job, or `None` once the queue is closed.
    fn pop(&self) -> Option<Job> {
        let waited = self.ready.wait_while(self.state(), |state| state.jobs.is_empty() && !state.closed);
        waited.unwrap_or_else(PoisonError::into_inner).jobs.pop_front()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The main loop of one thread.
fn work(queue: &Queue) {
    let mut engines: HashMap<Digest, Engine> = HashMap::new();
    while let Some(Job { policy, prepared, evaluation, reply }) = queue.pop() {
        if reply.is_closed() {
            continue; // the caller no longer waits
        }
        if engines.len() >= ENGINES_MAX && !engines.contains_key(&policy) {
            engines.clear();
        }
        let engine = engines.entry(policy).or_insert_with(|| Engine::new(prepared));
        let Evaluation { input, host, explain } = evaluation;
        // If the caller no longer waits for the answer, it is dropped.
        let _ = reply.send(engine.evaluate(&input, Box::new(host), explain));
    }
}

#[cfg(test)]
mod tests;
