//! The way of every call and event to the program, across its restarts: the shell around [`Crashes`].

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use gossamer_sdk::Finding;
use http::{Request, Response};
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard, Semaphore, watch};
use tokio::time::timeout;

use super::crashes::{Call, Crashes, Standing};
use super::monitor::{Answer, Monitor, Unanswered};
use super::refusal::Refusal;
use super::source::Source;
use crate::restarts::now;

/// How long a call waits for a restart, and how long for its turn. Cores give up on a request after 30 s.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// How many calls may wait. A format's calls each hold one of the runtime's 512 threads for blocking work, and the
/// restart needs some of those.
const WAITING_MAX: usize = 256;

/// Outlasts the runs of the program, and those of the plugin.
pub(super) struct Gate {
    state: watch::Sender<State>,
    /// A suspect's call has this alone, and events share it, so that the next crash has only one likely cause.
    turn: RwLock<()>,
    waiting: Semaphore,
}

#[derive(Default)]
struct State {
    program: Program,
    crashes: Crashes,
}

#[derive(Default)]
enum Program {
    Up(Arc<Monitor>),
    /// It has crashed during a call, and the plugin stays in the mesh until it is back.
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
    Unanswered(Unanswered),
}

/// The permission to send a call.
struct Admitted<'a> {
    monitor: Arc<Monitor>,
    /// The call, if it is a suspect's.
    suspected: Option<Call>,
    _turn: Option<RwLockWriteGuard<'a, ()>>,
}

// === impl Gate: calls and events ===

impl Gate {
    pub(super) fn new() -> Self {
        Self {
            state: watch::Sender::new(State::default()),
            turn: RwLock::new(()),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    pub(super) async fn send_call(
        &self,
        source: Arc<Source>,
        request: Request<Body>,
    ) -> Result<Response<Answer>, Failure> {
        let Admitted { monitor, suspected, _turn } = match self.open_to_all() {
            Some(monitor) => Admitted { monitor, suspected: None, _turn: None },
            // Boxed, or every request would have room for this.
            None => Box::pin(self.admit(source.call())).await?,
        };
        let mut answer = monitor.send(Some(source), request).await.map_err(Failure::Unanswered)?;
        if let Some(call) = suspected {
            let state = self.state.clone();
            answer.body_mut().on_survived(move || state.send_modify(|state| state.crashes.answered(&call)));
        }
        Ok(answer)
    }

    /// The program, if it runs and nobody is suspected or refused.
    fn open_to_all(&self) -> Option<Arc<Monitor>> {
        let state = self.state.borrow();
        state.monitor().filter(|_| state.crashes.is_all_clear(now()))
    }

    async fn admit(&self, call: Call) -> Result<Admitted<'_>, Failure> {
        let mut turn = None;
        let mut has_queued = false;
        loop {
            // The program may have crashed again during each wait.
            let (standing, monitor) = self.look_up(&call);
            match (standing, monitor) {
                (Standing::Refused(left), _) => return Err(Failure::Refused(Refusal { left })),
                (Standing::Suspect, Some(_)) if !has_queued => {
                    let _place = self.waiting.try_acquire().map_err(|_| Failure::Down)?;
                    // After that the call goes without its turn, because the suspect may be innocent.
                    turn = timeout(WAIT_MAX, self.turn.write()).await.ok();
                    has_queued = true;
                }
                (Standing::Suspect, Some(monitor)) => {
                    return Ok(Admitted { monitor, suspected: Some(call), _turn: turn });
                }
                (Standing::Clear, Some(monitor)) => {
                    return Ok(Admitted { monitor, suspected: None, _turn: None });
                }
                (Standing::Suspect | Standing::Clear, None) => {
                    let _place = self.waiting.try_acquire().map_err(|_| Failure::Down)?;
                    timeout(WAIT_MAX, self.after_restart()).await.ok().flatten().ok_or(Failure::Down)?;
                }
            }
        }
    }

    fn look_up(&self, call: &Call) -> (Standing, Option<Arc<Monitor>>) {
        let state = self.state.borrow();
        (state.crashes.standing(call, now()), state.monitor())
    }

    /// The program for an event, with a guard that keeps suspects' calls back. It waits for as long as a restart takes,
    /// because an error would cost the event an attempt.
    pub(super) async fn admit_event(&self) -> Option<(Arc<Monitor>, Option<RwLockReadGuard<'_, ()>>)> {
        let turn = timeout(WAIT_MAX, self.turn.read()).await.ok();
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
        let under_way = monitor.under_way();
        let is_of_call = !under_way.calls.is_empty() && !under_way.has_event;
        self.state.send_modify(|state| {
            state.crashes.crashed(&under_way, now());
            state.program = if is_of_call { Program::Restarting } else { Program::Gone };
        });
        // Only now, so that a client that learns of the crash and tries again finds it counted.
        monitor.end();
        is_of_call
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
        if let Some(reason) = self.silence() {
            let advice = "See the program's log. Other instances get its requests meanwhile. If it is only slow, give its manifest \
                          a `mesh.health` path that it answers during its work, or raise `mesh.probes`.";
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
}
