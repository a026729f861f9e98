//! What an attempt at a run shares with the project's worker: signals, output, and the state to be recorded.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use gossamer_jobs::run::{Log, Mark};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::progress::{FinishedStep, Progress};
use crate::record::Run;

/// The error of a step that has not ended by itself.
pub(crate) const STOPPED: &str = "it was stopped";

#[derive(Clone, Debug)]
pub(crate) struct Signals {
    /// This instance gives up the project. Steps at a provider go on.
    pub(crate) shutdown: CancellationToken,
    /// Ends the steps on this machine.
    pub(crate) stop: CancellationToken,
    /// Leaves them no time for that, as another instance repeats them.
    pub(crate) kill: CancellationToken,
    /// Ends the step at a provider, as the run is cancelled or cannot go on.
    pub(crate) abort: CancellationToken,
}

/// What requests see of a run that goes on.
#[derive(Clone, Debug, Default)]
pub(crate) struct Live {
    pub(crate) log: Log,
    /// Why its step waits at a provider.
    pub(crate) reason: watch::Sender<Option<String>>,
}

/// The part of a run's record that its attempt decides.
#[derive(Clone, Debug)]
pub(crate) struct Snapshot {
    pub(crate) id: String,
    pub(crate) steps: Vec<FinishedStep>,
    pub(crate) progress: Progress,
    /// None if the stored one stays.
    pub(crate) log: Option<Bytes>,
    marks: Vec<Mark>,
}

/// Asks the worker for a write.
pub(crate) struct Checkpoint {
    pub(crate) snapshot: Snapshot,
    pub(crate) recorded: oneshot::Sender<()>,
}

pub(crate) struct Attempt {
    pub(crate) signals: Signals,
    pub(crate) live: Live,
    state: Mutex<Snapshot>,
    /// Below `signals.abort`. A timeout ends the step at a provider with it, and later steps get a new one.
    step_abort: Mutex<CancellationToken>,
    checkpoints: mpsc::Sender<Checkpoint>,
}

impl Signals {
    pub(crate) fn below(worker: &CancellationToken) -> Self {
        let shutdown = worker.child_token();
        Self {
            stop: shutdown.child_token(),
            kill: CancellationToken::new(),
            abort: CancellationToken::new(),
            shutdown,
        }
    }

    pub(crate) fn cancel(&self) {
        self.stop.cancel();
        self.abort.cancel();
    }
}

impl Snapshot {
    pub(crate) fn set_log(&mut self, log: &Log) {
        self.log = Some(log.whole().into());
        self.marks = log.marks();
    }

    /// Returns the run's new record, and its log if that has changed.
    pub(crate) fn applied_to(self, run: Run) -> (Run, Option<Bytes>) {
        let Self { id: _, steps, progress, log, marks } = self;
        (Run { steps, marks, progress: Some(Box::new(progress)), ..run }, log.filter(|log| !log.is_empty()))
    }
}

impl Attempt {
    pub(crate) fn new(
        run: &Run,
        signals: Signals,
        live: Live,
        checkpoints: mpsc::Sender<Checkpoint>,
    ) -> Self {
        if run.is_cancelling {
            signals.cancel();
        }
        let progress = run.progress.as_deref().cloned().unwrap_or_default();
        let state = Snapshot {
            id: run.id.clone(),
            steps: run.steps.clone(),
            progress,
            log: None,
            marks: run.marks.clone(),
        };
        let step_abort = Mutex::new(signals.abort.child_token());
        Self { signals, live, state: Mutex::new(state), step_abort, checkpoints }
    }

    pub(crate) fn step_abort(&self) -> CancellationToken {
        self.step_abort.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn renew_step_abort(&self) {
        *self.step_abort.lock().unwrap_or_else(PoisonError::into_inner) = self.signals.abort.child_token();
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, Snapshot> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns once the state is in the registry. If the worker is gone, the attempt stops.
    pub(crate) async fn record(&self) -> Result<(), String> {
        let (recorded, answer) = oneshot::channel();
        let snapshot = self.state().clone();
        if self.checkpoints.send(Checkpoint { snapshot, recorded }).await.is_err() || answer.await.is_err() {
            self.signals.shutdown.cancel();
            return Err(STOPPED.to_owned());
        }
        self.state().log = None;
        Ok(())
    }
}
