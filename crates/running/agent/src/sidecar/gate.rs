//! The way of every call and event to the program, across its restarts: the shell around [`Crashes`].

#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Body;
use futures::FutureExt as _;
use gossamer_sdk::Finding;
use http::{Request, Response};
use tokio::sync::{RwLock, RwLockReadGuard, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::crashes::{Call, Crashes, Standing, TURN_MIN};
use super::monitor::{Answer, Monitor, Unanswered};
use super::refusal::Refusal;
use super::source::Source;
use crate::restarts::now;

/// How long a call waits for a restart, and how long for its turn. Cores give up on a request after 30 s.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a turn outlasts its call, so that a crash just after the answer does not fall into the next turn.
const AFTERMATH: Duration = Duration::from_millis(50);

/// How many calls may wait. A format's calls each hold one of the runtime's 512 threads for blocking work, and the
/// restart needs some of those.
const WAITING_MAX: usize = 256;

/// Outlasts the runs of the program, and those of the plugin.
pub(super) struct Gate {
    state: watch::Sender<State>,
    /// A suspect's call has both of these alone for its turn. Events share the first and clear calls the second, so that
    /// a suspect that waits for a slow event keeps no clear call waiting.
    events: Arc<RwLock<()>>,
    calls: Arc<RwLock<()>>,
    waiting: Semaphore,
}

#[derive(Default)]
struct State {
    program: Program,
    crashes: Crashes,
    /// The suspect's call whose turn it is. The turn holds the strong reference.
    on_trial: Weak<Call>,
}

#[derive(Default)]
enum Program {
    Up(Arc<Monitor>),
    /// It has crashed during a call, and the plugin is still in the mesh.
    Restarting,
    /// The plugin is not in the mesh, or is leaving it.
    #[default]
    Gone,
}

/// Why a call or an event has no answer.
pub(super) enum Failure {
    Refused(Refusal),
    /// It was not sent, because the program does not run.
    Down,
    /// It was not sent, because it has waited too long after a crash, or too many wait.
    Busy,
    Unanswered(Unanswered),
}

/// The permission to send a call.
struct Admitted {
    monitor: Arc<Monitor>,
    /// The call, if it is a suspect's.
    suspected: Option<Call>,
    /// Dropping it ends the turn.
    turn: Option<DropGuard>,
}

// === impl Gate: calls and events ===

impl Gate {
    pub(super) fn new() -> Self {
        Self {
            state: watch::Sender::new(State::default()),
            events: Arc::default(),
            calls: Arc::default(),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    pub(super) async fn send_call(
        &self,
        source: Arc<Source>,
        request: Request<Body>,
    ) -> Result<Response<Answer>, Failure> {
        let Admitted { monitor, suspected, turn } = match self.open_to_all() {
            Some(monitor) => Admitted { monitor, suspected: None, turn: None },
            // Boxed, or every request would have room for this.
            None => Box::pin(self.admit(source.call())).await?,
        };
        let mut answer = monitor.send(Some(source), request).await.map_err(Failure::Unanswered)?;
        if let Some(call) = suspected {
            let state = self.state.clone();
            answer.body_mut().on_survived(move || {
                state.send_modify(|state| state.crashes.answered(&call));
                drop(turn);
            });
        }
        Ok(answer)
    }

    /// The program, if it runs and nobody is suspected or refused.
    fn open_to_all(&self) -> Option<Arc<Monitor>> {
        let state = self.state.borrow();
        state.monitor().filter(|_| state.crashes.is_all_clear(now()))
    }

    async fn admit(&self, call: Call) -> Result<Admitted, Failure> {
        loop {
            let (standing, monitor) = self.look_up(&call);
            let locks: Box<dyn Send> = match (standing, monitor.is_some()) {
                (Standing::Refused(left), _) => return Err(Failure::Refused(Refusal { left })),
                (Standing::Suspect | Standing::Clear, false) => {
                    self.queue(self.after_restart()).await?.ok_or(Failure::Down)?;
                    continue;
                }
                (Standing::Clear, true) => {
                    let calls = self.queue(Arc::clone(&self.calls).read_owned()).await?;
                    Box::new(calls)
                }
                (Standing::Suspect, true) => {
                    let events = self.queue(Arc::clone(&self.events).write_owned()).await?;
                    // The calls before it in the queue have often cleared the suspect.
                    if self.look_up(&call).0 != Standing::Suspect {
                        continue;
                    }
                    let calls = self.queue(Arc::clone(&self.calls).write_owned()).await?;
                    Box::new((calls, events))
                }
            };
            // The program may have crashed again during the wait.
            let (standing_now, monitor) = self.look_up(&call);
            if let Some(monitor) = monitor.filter(|_| standing_now == standing) {
                let suspected = (standing == Standing::Suspect).then_some(call);
                let turn = match &suspected {
                    Some(call) => self.begin_trial(call, locks),
                    None => begin_turn(locks, TURN_MIN),
                };
                return Ok(Admitted { monitor, suspected, turn: Some(turn) });
            }
        }
    }

    /// Waits for what a call needs. Only a call that has to wait takes a place.
    async fn queue<T>(&self, needed: impl Future<Output = T>) -> Result<T, Failure> {
        let mut needed = pin!(needed);
        if let Some(ready) = needed.as_mut().now_or_never() {
            return Ok(ready);
        }
        let _place = self.waiting.try_acquire().map_err(|_| Failure::Busy)?;
        timeout(WAIT_MAX, needed).await.map_err(|_| Failure::Busy)
    }

    fn begin_trial(&self, call: &Call, locks: Box<dyn Send>) -> DropGuard {
        let time_max = self.state.borrow().crashes.turn(call, now());
        let on_trial = Arc::new(call.clone());
        self.state.send_modify(|state| state.on_trial = Arc::downgrade(&on_trial));
        begin_turn(Box::new((on_trial, locks)), time_max)
    }

    fn look_up(&self, call: &Call) -> (Standing, Option<Arc<Monitor>>) {
        let state = self.state.borrow();
        (state.crashes.standing(call, now()), state.monitor())
    }

    /// The program for an event, with a guard that keeps suspects' calls back. It waits for as long as a restart takes,
    /// because an error would cost the event an attempt.
    pub(super) async fn admit_event(&self) -> Option<(Arc<Monitor>, RwLockReadGuard<'_, ()>)> {
        let turn = self.events.read().await;
        Some((self.after_restart().await?, turn))
    }

    /// The program, unless it is gone.
    async fn after_restart(&self) -> Option<Arc<Monitor>> {
        let mut states = self.state.subscribe();
        let state = states.wait_for(|state| !matches!(state.program, Program::Restarting)).await.ok()?;
        state.monitor()
    }

    pub(super) fn refusal(&self, source: &Source) -> Option<Refusal> {
        match self.look_up(&source.call()).0 {
            Standing::Refused(left) => Some(Refusal { left }),
            Standing::Clear | Standing::Suspect => None,
        }
    }
}

// === impl Gate: the runs of the program ===

impl Gate {
    /// Lets calls through to a program that has become healthy.
    pub(super) fn open(&self, monitor: Arc<Monitor>) {
        self.state.send_modify(|state| state.program = Program::Up(monitor));
    }

    /// Counts a crash against the calls that were under way. Returns whether only they can have caused it. Further calls
    /// then wait until the gate is opened or closed.
    pub(super) fn count_crash(&self, monitor: &Monitor) -> bool {
        let mut under_way = monitor.under_way();
        let has_call = !under_way.calls.is_empty() || !under_way.lingering.is_empty();
        let is_of_call = has_call && !under_way.has_event;
        self.state.send_modify(|state| {
            under_way.on_trial = std::mem::take(&mut state.on_trial).upgrade();
            state.crashes.crashed(&under_way, now());
            state.program = if is_of_call { Program::Restarting } else { Program::Gone };
        });
        // Only now, so that a client that learns of the crash and tries again finds it counted.
        monitor.end();
        is_of_call
    }

    /// How long the restart after the last crash is put off.
    pub(super) fn pause(&self) -> Duration {
        self.state.borrow().crashes.pause()
    }

    /// Fails the calls that wait, and all further ones.
    pub(super) fn close(&self) {
        let monitor = self.state.borrow().monitor();
        self.state.send_modify(|state| state.program = Program::Gone);
        if let Some(monitor) = monitor {
            monitor.end();
        }
    }

    /// Why the program does not answer, if it does not.
    pub(super) fn silence(&self) -> Option<String> {
        match &self.state.borrow().program {
            Program::Up(monitor) => monitor.silence(),
            Program::Restarting => Some("it has crashed during a call, and is being restarted".to_owned()),
            Program::Gone => Some("it does not run".to_owned()),
        }
    }

    /// What `doctor` reports of the program.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        let breakage = self.state.borrow().breakage();
        if let Some(reason) = breakage.or_else(|| self.silence()) {
            let advice = "See the program's log. Other instances get its requests while it is down or silent. If it is only slow, \
                          give its manifest a `mesh.health` path that it answers during its work, or raise `mesh.probes`.";
            // Fault `program-silent`: The program behind a sidecar does not answer.
            findings.push(Finding::new("program-silent", vec![format!("the program: {reason}")], advice));
        }
        let refused = self.state.borrow().crashes.describe(now());
        if !refused.is_empty() {
            let advice = "See the program's log, and mend the program. Restarting or upgrading the plugin ends the refusals.";
            // Warning `call-refused`: A call has crashed the program behind a sidecar, and is refused for a while for
            // that caller and repository.
            findings.push(Finding::new("call-refused", refused, advice));
        }
        findings
    }
}

// === impl State ===

impl State {
    fn monitor(&self) -> Option<Arc<Monitor>> {
        match &self.program {
            Program::Up(monitor) => Some(Arc::clone(monitor)),
            Program::Restarting | Program::Gone => None,
        }
    }

    /// Why the program counts as broken. That is no silence, because only a further call can show that it is mended.
    fn breakage(&self) -> Option<String> {
        let is_mended = self.monitor().is_some_and(|monitor| monitor.has_answered());
        let is_broken = self.crashes.is_program_broken() && !is_mended;
        is_broken.then(|| "it crashes for one caller after another, and answers none".to_owned())
    }
}

/// Keeps `held` until the guard is dropped, or for `time_max`: a slow call goes on beside the others after that.
fn begin_turn(held: Box<dyn Send>, time_max: Duration) -> DropGuard {
    let over = CancellationToken::new();
    let guard = over.clone().drop_guard();
    TaskTracker::new().spawn(async move {
        let _ = timeout(time_max, over.cancelled()).await;
        sleep(AFTERMATH).await;
        drop(held);
    });
    guard
}
