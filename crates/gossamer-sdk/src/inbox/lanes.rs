//! Handles the events in the inbox: one at a time per repository, many repositories concurrently.

mod attempt;

use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::{BoxFuture, join};
use gossamer_events::delivery::FailurePolicy;
use gossamer_events::{Event, LogId};
use gossamer_oci::RepositoryName;
use gossamer_wire::batch::GivenUpEvent;
use gossamer_wire::summary;
use metrics::counter;
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, Span, info_span, warn};

use super::failed::Failed;
use super::schedule::{Schedule, Turn};
use super::table::{Outcome, Pending};
use super::{Arrivals, Handled, Inbox, Reporter};
use crate::database::Commit;
use crate::{ClientError, EVENTS_CONCURRENCY_MAX, Effect, Retry};
use attempt::Halt;

/// Commits that a lane makes per turn, so that a busy repository does not delay the others.
const TURN_COMMITS: usize = 32;

/// A turn begins no further event after this time, since a slow handler may have only few lanes.
const TURN_TIME_MAX: Duration = Duration::from_secs(1);

/// Events of one repository whose effects share a commit, if the plugin allows that.
const GROUP_MAX: usize = 32;

/// How long effects wait for the handlers of later events: a request may be waiting for them.
const GROUP_TIME_MAX: Duration = Duration::from_millis(500);

/// Lanes that wait for a deferred commit. A crash repeats their handlers.
const UNCOMMITTED_MAX: usize = 64;

/// Reports an event that its handler gave up to a core.
pub(crate) type Report =
    Arc<dyn Fn(GivenUpEvent) -> BoxFuture<'static, Result<(), ClientError>> + Send + Sync>;

/// What happens to events that the handler fails on.
#[derive(Clone)]
pub(crate) struct Failures {
    pub(crate) policy: FailurePolicy,
    pub(crate) report: Report,
}

/// Handles one event, which is identified by its log and its sequence there.
pub(crate) type Handler =
    Arc<dyn Fn(LogId, Arc<Event>) -> BoxFuture<'static, Result<Effect, Retry>> + Send + Sync>;

/// Owns the schedule and the tasks that run lanes.
pub(crate) struct Lanes {
    inbox: Inbox,
    handler: Handler,
    failures: Failures,
    group_max: usize,
    running_max: usize,
    arrivals: Arrivals,
    schedule: Schedule,
    running: JoinSet<(RepositoryName, AfterHandling)>,
    committing: JoinSet<(RepositoryName, Turn)>,
}

/// The state of a turn that needs no handler any more.
enum AfterHandling {
    Ended(Turn),
    /// This commits the turn's last events, and ends it.
    Uncommitted(Box<dyn FnOnce(Commit) -> BoxFuture<'static, Turn> + Send>),
}

/// What came of the next events of a lane.
enum Step {
    /// The number of events that are settled, and whether the lane has more.
    Settled(usize, Result<bool, Halt>),
    /// The lane's last events are handled, and nobody waits for their commit.
    Deferred { group: Vec<Handled>, recoveries: u64 },
}

// === impl Lanes ===

impl Lanes {
    pub(crate) fn new(inbox: Inbox, arrivals: Arrivals, handler: Handler, failures: Failures) -> Self {
        let (schedule, running) = (Schedule::default(), JoinSet::new());
        Self {
            inbox,
            handler,
            failures,
            group_max: 1,
            running_max: EVENTS_CONCURRENCY_MAX,
            arrivals,
            schedule,
            running,
            committing: JoinSet::new(),
        }
    }

    /// See [`Plugin::GROUP_COMMIT`](crate::Plugin::GROUP_COMMIT).
    pub(crate) fn with_group_commit(self, is_allowed: bool) -> Self {
        Self { group_max: if is_allowed { GROUP_MAX } else { 1 }, ..self }
    }

    /// See [`Plugin::EVENTS_CONCURRENCY`](crate::Plugin::EVENTS_CONCURRENCY).
    pub(crate) fn with_concurrency(self, running_max: usize) -> Self {
        Self { running_max, ..self }
    }

    /// Like [`Self::run`], once it is known which of the last run's events are still this instance's.
    pub(crate) async fn resume(self, reporter: Reporter, shutdown: CancellationToken) {
        if shutdown.run_until_cancelled(reporter.before_handling()).await.is_some() {
            self.run(shutdown).await;
        }
    }

    /// Handles what was left by the last run, then new events. Once told to stop, finishes the events in progress and
    /// returns.
    pub(crate) async fn run(mut self, shutdown: CancellationToken) {
        match self.inbox.waiting().await {
            Ok(waiting) => waiting.into_iter().for_each(|repository| self.schedule.wake(repository)),
            Err(error) => warn!(%error, "Cannot read the unhandled events of the last run"),
        }
        loop {
            self.start_ready(&shutdown);
            tokio::select! {
                () = shutdown.cancelled() => break,
                Some(repository) = self.arrivals.recv() => self.wake(repository),
                Some(ended) = self.running.join_next() => self.finished(ended),
                Some(ended) = self.committing.join_next() => self.committed(ended),
                () = sleep_until(self.schedule.deadline()) => {}
            }
            self.schedule.expire(now());
        }
        while let Some(ended) = self.running.join_next().await {
            self.finished(ended);
        }
        while self.committing.join_next().await.is_some() {}
    }

    fn wake(&mut self, repository: RepositoryName) {
        if self.inbox.attempts().is_given_up(&repository) {
            self.schedule.hurry(&repository, now());
        }
        self.schedule.wake(repository);
    }

    fn start_ready(&mut self, shutdown: &CancellationToken) {
        while self.committing.len() < UNCOMMITTED_MAX
            && let Some((repository, failed)) = self.schedule.start_next(self.running_max)
        {
            let span = info_span!("lane", %repository);
            let work = Work {
                inbox: self.inbox.clone(),
                handler: Arc::clone(&self.handler),
                failures: self.failures.clone(),
                // An effect that fails takes its group with it. Alone, it holds back only what follows it.
                group_max: if failed == 0 { self.group_max } else { 1 },
            };
            let turn = work.run_turn(repository, failed, shutdown.clone());
            self.running.spawn(turn.instrument(span));
        }
    }

    fn finished(&mut self, ended: Result<(RepositoryName, AfterHandling), JoinError>) {
        match ended {
            Ok((repository, AfterHandling::Ended(turn))) => self.schedule.finished(repository, turn, now()),
            Ok((repository, AfterHandling::Uncommitted(commit))) => {
                let has_more = self.schedule.release(&repository);
                let turn = commit(if has_more { Commit::Now } else { Commit::Deferred });
                self.committing.spawn(async { (repository, turn.await) });
            }
            Err(error) => warn!(%error, "A lane ended unexpectedly"),
        }
    }

    fn committed(&mut self, ended: Result<(RepositoryName, Turn), JoinError>) {
        match ended {
            Ok((repository, turn)) => self.schedule.end_turn(repository, turn, now()),
            Err(error) => warn!(%error, "A lane ended unexpectedly"),
        }
    }
}

/// What a turn of a lane needs.
struct Work {
    inbox: Inbox,
    handler: Handler,
    failures: Failures,
    group_max: usize,
}

// === impl Work ===

impl Work {
    /// `failed`: how often the first event has failed before.
    async fn run_turn(
        self,
        repository: RepositoryName,
        failed: u32,
        shutdown: CancellationToken,
    ) -> (RepositoryName, AfterHandling) {
        let mut attempts = failed.saturating_add(1);
        let mut progress = false;
        let deadline = now() + TURN_TIME_MAX;
        for _ in 0..TURN_COMMITS {
            if shutdown.is_cancelled() || (progress && now() > deadline) {
                break;
            }
            let (settled, outcome) = match self.run_next(&repository).await {
                Step::Settled(settled, outcome) => (settled, outcome),
                Step::Deferred { group, recoveries } => {
                    let lane = repository.clone();
                    let span = Span::current();
                    let commit = move |when| {
                        let committing = async move {
                            let (_, outcome) = self.settle(group, recoveries, when, Ok(false)).await;
                            self.conclude(&lane, outcome, attempts, progress).unwrap_or(Turn::More)
                        };
                        committing.instrument(span).boxed()
                    };
                    return (repository, AfterHandling::Uncommitted(Box::new(commit)));
                }
            };
            if settled > 0 {
                (attempts, progress) = (1, true);
            }
            if let Some(turn) = self.conclude(&repository, outcome, attempts, progress) {
                return (repository, AfterHandling::Ended(turn));
            }
        }
        (repository, AfterHandling::Ended(Turn::More))
    }

    /// How the turn ends after a step with this outcome. None if it may go on.
    fn conclude(
        &self,
        repository: &RepositoryName,
        outcome: Result<bool, Halt>,
        attempts: u32,
        progress: bool,
    ) -> Option<Turn> {
        match outcome {
            Ok(has_more) => {
                self.inbox.attempts().end(repository);
                (!has_more).then_some(Turn::Done)
            }
            Err(Halt::Postponed(pause)) => Some(Turn::Retry { after: Some(pause), progress }),
            Err(Halt::Failed(Retry { reason, after, never: _ })) => {
                self.inbox.attempts().fail(repository, &reason);
                counter!("gossamer_inbox_retries_total").increment(1);
                warn!(error = reason, attempts, "Handling an event failed, will retry");
                Some(Turn::Retry { after: after.or_else(|| self.pause(attempts)), progress })
            }
        }
    }

    /// The pause that the plugin chose; none if it left that open.
    fn pause(&self, attempts: u32) -> Option<Duration> {
        let policy = self.failures.policy;
        let says = policy != FailurePolicy::default();
        says.then(|| {
            gossamer_failure::backoff(policy.backoff_min, policy.backoff_max, attempts.saturating_sub(1))
        })
    }

    /// Handles the next events of a lane, up to one that fails. An event that arrives meanwhile wakes the lane
    /// again.
    async fn run_next(&self, repository: &RepositoryName) -> Step {
        let recoveries = self.inbox.recoveries();
        let group = match self.inbox.next(repository, self.group_max).await {
            Ok(group) => group,
            Err(error) => return Step::Settled(0, Err(Halt::Failed(Retry::later(error)))),
        };
        let may_defer = group.iter().all(|pending| self.may_defer(pending));
        let mut handled = Vec::new();
        let mut outcome = Ok(group.last().is_some_and(|pending| !pending.is_last));
        let (mut settled, deadline) = (0, now() + GROUP_TIME_MAX);
        for pending in group {
            if !handled.is_empty() && now() > deadline {
                outcome = Ok(true);
                break;
            }
            let position = pending.position;
            let mut handling = pin!(self.attempt(repository, pending, recoveries));
            let answer = match timeout_at(deadline.into(), &mut handling).await {
                Ok(answer) => answer,
                Err(_) if handled.is_empty() => handling.await,
                Err(_) => {
                    let count = handled.len();
                    let (stored, answer) =
                        join(self.inbox.settle(take(&mut handled), recoveries, Commit::Now), handling).await;
                    if let Err(error) = stored {
                        return Step::Settled(settled, Err(Halt::Failed(Retry::later(error))));
                    }
                    settled += count;
                    answer
                }
            };
            match answer {
                // The event, or what its handler read and wrote, may be lost.
                _ if self.inbox.recoveries() != recoveries => return Step::Settled(0, Ok(true)),
                Ok((outcome, effect)) => handled.push(Handled { position, outcome, effect }),
                Err(halt) => {
                    outcome = Err(halt);
                    break;
                }
            }
        }
        // A core has a dead letter already.
        let is_handled = !handled.is_empty() && handled.iter().all(|one| one.outcome == Outcome::Handled);
        if may_defer && is_handled && settled == 0 && matches!(outcome, Ok(false)) {
            return Step::Deferred { group: handled, recoveries };
        }
        let (count, outcome) = self.settle(handled, recoveries, Commit::Now, outcome).await;
        Step::Settled(settled + count, outcome)
    }

    /// An upload may wait for the plugin that claims its event, and a core waits for an ephemeral one. After a failure or
    /// a crash, the next handler may well end the process before a deferred commit.
    fn may_defer(&self, pending: &Pending) -> bool {
        let received = summary::decode(&pending.encoded).unwrap_or_default();
        let is_awaited = self.inbox.is_ephemeral || !received.is_some_and(|received| received.is_subscribed);
        !is_awaited && pending.failed == Failed::default() && !self.inbox.crashes.is_recent()
    }

    /// Commits a group that has ended with `outcome`. Returns how many are settled, and the outcome after that.
    async fn settle(
        &self,
        group: Vec<Handled>,
        recoveries: u64,
        commit: Commit,
        outcome: Result<bool, Halt>,
    ) -> (usize, Result<bool, Halt>) {
        let count = group.len();
        match self.inbox.settle(group, recoveries, commit).await {
            // A recovery has kept them from being settled.
            Ok(()) if outcome.is_ok() && self.inbox.recoveries() != recoveries => (count, Ok(true)),
            Ok(()) => (count, outcome),
            Err(error) => (0, Err(Halt::Failed(Retry::later(error)))),
        }
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
