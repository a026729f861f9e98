//! Begins and continues runs, and records what their attempts report.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use gossamer_jobs::run::Log;
use gossamer_sdk::ClientError;
use time::OffsetDateTime;
use tokio::time::{sleep, timeout};
use tracing::info;

use super::Worker;
use crate::attempt::{Attempt, Checkpoint, Live, Signals, Snapshot};
use crate::deployer::Deployer;
use crate::deployment::Deployment;
use crate::execution::{Conclusion, Endpoint, Execution};
use crate::progress::Progress;
use crate::record::{Run, State};
use crate::store::{Error, Saved};

/// A run that ends the plugin each time must not do so for ever.
const ATTEMPTS_MAX: u32 = 20;

/// How long a worker that ends waits for the registry.
const LAST_WRITE_MAX: Duration = Duration::from_secs(10);

/// When the logs of steps that are slow to stop are stored, in case the plugin is killed before they end.
const STORE_LOGS_AFTER: Duration = Duration::from_secs(2);

impl Worker {
    /// Begins the next attempt at a run. `deployment` is the current one, which only a first attempt gets.
    pub(super) async fn begin(
        &mut self,
        mut run: Run,
        deployment: &Arc<Deployment>,
        permit: impl Send + 'static,
    ) -> Result<(), Error> {
        let saved = self.project.view.borrow().saved.clone();
        let live = Live { log: self.log_so_far(&run).await?, ..Live::default() };
        let unrecorded_since = (run.attempts > 0 && self.host.provider.is_some())
            .then(|| run.started_at.unwrap_or(run.queued_at));
        if run.progress.is_none() {
            run.started_at = Some(OffsetDateTime::now_utc());
            run.deployed = Some(deployment.manifest);
        }
        let progress = run.progress.get_or_insert_with(|| {
            Box::new(Progress {
                bundle: saved.bundle,
                honours_empty_truncation: saved.honours_empty_truncation,
                unrecorded_since,
                ..Progress::default()
            })
        });
        let is_resumption = progress.submitted.is_some();
        let is_exhausted =
            !is_resumption && run.attempts.saturating_sub(progress.resumptions) >= ATTEMPTS_MAX;
        progress.resumptions += u32::from(is_resumption);
        progress.is_log_whole = false;
        let given = Saved {
            deployed: run.deployed,
            bundle: progress.bundle,
            is_by_administrator: saved.is_by_administrator && run.deployed == saved.deployed,
            honours_empty_truncation: progress.honours_empty_truncation,
            ..saved
        };
        let log = Some(Bytes::from(live.log.whole())).filter(|log| !log.is_empty());
        if is_exhausted {
            let reason = format!("it was interrupted {ATTEMPTS_MAX} times");
            return self
                .record_ended(run.ended(State::Failed, Some(reason), OffsetDateTime::now_utc()), log)
                .await;
        }
        run.attempts += 1;
        run.state = State::Running;
        let deployment = if deployment.jobs.contains_key(&run.job) {
            self.deployment_of(&given, deployment).await?
        } else {
            run.is_cancelling = true;
            Err("its job is no longer deployed".to_owned())
        };
        self.record(run.clone(), log).await?;
        let signals = Signals::below(&self.stop);
        self.signals.insert(run.id.clone(), signals.clone());
        self.project.view.send_modify(|view| drop(view.live.insert(run.id.clone(), live.clone())));
        let directory = self.project.directory_of(&run);
        let execution = Execution {
            host: Arc::clone(&self.host),
            project: self.project.name.clone(),
            deployment,
            deployer: Deployer::of(&self.host.context.registry, &self.project.name, &given),
            endpoint: Endpoint::of(&directory)?,
            home: given.home.as_ref().map(|name| self.project.directory.join("homes").join(name)),
            directory,
            attempt: Attempt::new(&run, signals, live, self.checkpoint_sender.clone()),
            run,
        };
        let ending = Arc::clone(&self.ending);
        self.executions.spawn(async move {
            let conclusion = Box::pin(execution.execute()).await;
            ending.fetch_add(1, Ordering::SeqCst);
            drop(permit);
            conclusion
        });
        Ok(())
    }

    async fn log_so_far(&self, run: &Run) -> Result<Log, Error> {
        let stored = self.store.log(run).await?;
        let log = Log::continuing(stored.as_deref().unwrap_or_default());
        if run.log.is_some() && stored.is_none() {
            log.note("the output of earlier attempts is missing from the registry");
        } else {
            log.continue_marks(&run.marks);
        }
        let is_whole = run.progress.as_ref().is_some_and(|progress| progress.is_log_whole);
        if run.attempts > 0 && !is_whole && self.host.provider.is_none() {
            log.note(&format!(
                "attempt {} was interrupted, and the rest of its output is missing",
                run.attempts
            ));
        }
        if run.attempts > 0 {
            log.mark("the run goes on after an interruption");
        }
        Ok(log)
    }

    /// The inner error is the reason why the run cannot go on.
    async fn deployment_of(
        &self,
        given: &Saved,
        current: &Arc<Deployment>,
    ) -> Result<Result<Arc<Deployment>, String>, Error> {
        let earlier = given.deployed.filter(|manifest| *manifest != current.manifest).zip(given.bundle);
        let Some((manifest, (bundle, _))) = earlier else { return Ok(Ok(Arc::clone(current))) };
        let problem = match self.store.bundle(&self.project.name.state, &bundle).await {
            Err(Error::Registry(ClientError::Nonsense(problem))) => problem.to_owned(),
            bundle => {
                let opened = self.open_accepted(given, manifest, &bundle?).await?;
                let Some(problem) = opened.problems.first() else { return Ok(Ok(Arc::new(opened))) };
                problem.to_string()
            }
        };
        Ok(Err(format!("the project that it began with cannot run on this instance: {problem}")))
    }

    /// Has a run stopped if a step of it may go on, and returns whether that is so. The wish is recorded first, as it
    /// may be for a later attempt to carry it out.
    pub(super) async fn cancel_begun(&mut self, run: &Run) -> Result<bool, Error> {
        let id = &run.id;
        if !run.is_submitted() && !self.signals.contains_key(id) {
            return Ok(false);
        }
        self.record(Run { is_cancelling: true, ..run.clone() }, None).await?;
        self.signals.get(id).into_iter().for_each(Signals::cancel);
        Ok(true)
    }

    pub(super) async fn record_checkpoint(
        &mut self,
        Checkpoint { snapshot, recorded }: Checkpoint,
    ) -> Result<(), Error> {
        let (run, log) = self.updated(snapshot)?;
        self.record(run, log).await?;
        let _ = recorded.send(());
        Ok(())
    }

    pub(super) async fn record_end(&mut self, Conclusion { snapshot, end }: Conclusion) -> Result<(), Error> {
        self.ending.fetch_sub(1, Ordering::SeqCst);
        let (run, log) = self.updated(snapshot)?;
        match end {
            Some((state, reason)) => {
                self.record_ended(run.ended(state, reason, OffsetDateTime::now_utc()), log).await
            }
            None => self.record(run, log).await,
        }
    }

    fn updated(&self, snapshot: Snapshot) -> Result<(Run, Option<Bytes>), Error> {
        let view = self.project.view.borrow();
        let run = view.history.running().find(|run| run.id == snapshot.id).ok_or(Error::Superseded)?;
        Ok(snapshot.applied_to(run.clone()))
    }

    async fn record_ended(&mut self, run: Run, log: Option<Bytes>) -> Result<(), Error> {
        info!(project = %self.project.name, run = run.id, state = %run.state, reason = run.reason, "A run has ended");
        let directory = self.project.directory_of(&run);
        let id = run.id.clone();
        self.signals.remove(&id);
        self.unrecorded = Some((run.clone(), log.clone()));
        self.record(run, log).await?;
        self.unrecorded = None;
        self.project.view.send_modify(|view| drop(view.live.remove(&id)));
        drop(tokio::fs::remove_dir_all(directory).await);
        Ok(())
    }

    /// Stops the steps on this machine, and records how far each run has come if that is still possible.
    pub(super) async fn end(&mut self) {
        self.stop.cancel();
        // Their conclusions have all that these wanted to record.
        self.checkpoints.close();
        while self.checkpoints.recv().await.is_some() {}
        drop(self.check_takeover().await);
        let mut is_reachable = true;
        if let Some((run, log)) = self.unrecorded.take() {
            is_reachable = timeout(LAST_WRITE_MAX, self.record_ended(run, log)).await.is_ok();
        }
        let mut is_slow = std::pin::pin!(sleep(STORE_LOGS_AFTER).fuse());
        while !self.executions.is_empty() {
            tokio::select! {
                biased;
                joined = self.executions.join_next() => if let (Some(Ok(conclusion)), true) = (joined, is_reachable) {
                    is_reachable = timeout(LAST_WRITE_MAX, self.record_end(conclusion)).await.is_ok();
                },
                () = &mut is_slow, if is_reachable && self.host.provider.is_none() => {
                    is_reachable = timeout(LAST_WRITE_MAX, self.record_logs()).await.is_ok();
                }
            }
        }
    }

    async fn record_logs(&mut self) -> Result<(), Error> {
        let live = self.project.view.borrow().live.clone();
        let running: Vec<_> = self.project.view.borrow().history.running().cloned().collect();
        for run in running {
            let Some(Live { log, .. }) = live.get(&run.id) else { continue };
            let marks = log.marks();
            let output = log.whole();
            if !output.is_empty() {
                self.record(Run { marks, ..run }, Some(output.into())).await?;
            }
        }
        Ok(())
    }
}
