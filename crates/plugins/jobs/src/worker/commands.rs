//! What users ask of a project's owner.

use std::sync::Arc;

use gossamer_sdk::beskar::ApiError;
use time::OffsetDateTime;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::info;

use super::{Notifier, View, Worker};
use crate::deployment::Deployment;
use crate::history::REPLAYED_MAX;
use crate::record::Run;
use crate::store::Error;
use crate::types::{Replay, Runs};

pub(crate) struct Command {
    pub(crate) order: Order,
    /// Gets the runs that were changed.
    pub(crate) answer: oneshot::Sender<Result<Runs, ApiError>>,
}

pub(crate) enum Order {
    Replay(Replay),
    /// With the ID of a run.
    Cancel(String),
    /// With the ID of a replay or sweep.
    CancelBatch(String),
    Delete,
    /// This and the following with the name of a job.
    Trigger(String),
    Pause(String),
    Resume(String),
    Sweep(String),
}

/// Why an order was not carried out.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error(transparent)]
    OfOrder(#[from] ApiError),
    /// The worker ends.
    #[error(transparent)]
    OfStore(#[from] Error),
}

impl Worker {
    pub(super) async fn obey(&mut self, Command { order, answer }: Command) -> Result<(), Error> {
        // Its user has got an error meanwhile.
        if answer.is_closed() {
            return Ok(());
        }
        match self.carry_out(order).await {
            Ok(runs) => drop(answer.send(Ok(runs))),
            Err(Refusal::OfOrder(error)) => drop(answer.send(Err(error))),
            Err(Refusal::OfStore(error)) => return Err(error),
        }
        Ok(())
    }

    async fn carry_out(&mut self, order: Order) -> Result<Runs, Refusal> {
        let now = OffsetDateTime::now_utc();
        let changed = match order {
            Order::Replay(replay) => return self.replay(&replay, now).await,
            Order::Delete => return self.delete().await.map(Runs::of),
            Order::Sweep(job) => self.sweep(&job).await.map(|()| Vec::new())?,
            Order::Trigger(job) => self.project.view.borrow().triggered(&job, now)?,
            Order::Pause(job) => self.set_paused(&job, true).await?,
            Order::Resume(job) => self.set_paused(&job, false).await?,
            Order::Cancel(id) => self.cancel(&id, now).await?,
            Order::CancelBatch(id) => self.cancel_batch(&id, now).await?,
        };
        let changed = self.with_unblocked(changed, now);
        self.record_all(changed.clone()).await?;
        Ok(Runs::of(changed))
    }

    /// Returns the runs that the brake on loops lets go.
    async fn set_paused(&mut self, job: &str, is_paused: bool) -> Result<Vec<Run>, Refusal> {
        let deployment = self.project.view.borrow().deployment_with(job)?;
        if is_paused {
            self.save(|saved| _ = saved.paused.insert(job.to_owned())).await?;
            return Ok(Vec::new());
        }
        self.save(|saved| _ = saved.paused.remove(job)).await?;
        Ok(self.project.view.borrow().history.resumed(job, &deployment.jobs))
    }

    /// Adds what has not run because of these.
    pub(super) fn with_unblocked(&self, mut runs: Vec<Run>, now: OffsetDateTime) -> Vec<Run> {
        if let Some(deployment) = self.deployment() {
            self.project.view.send_modify(|view| {
                runs = view.history.with_unblocked(std::mem::take(&mut runs), &deployment.jobs, now);
            });
        }
        runs
    }

    pub(super) async fn record_all(&mut self, runs: Vec<Run>) -> Result<(), Error> {
        for run in runs {
            self.record(run, None).await?;
        }
        Ok(())
    }

    async fn cancel(&mut self, id: &str, now: OffsetDateTime) -> Result<Vec<Run>, Refusal> {
        let run = self.project.view.borrow().run(id)?.clone();
        if run.state.has_ended() {
            return Err(ApiError::FailedPrecondition(format!("{id} has ended: {}", run.state)).into());
        }
        Ok(self.cancel_all(vec![run], now).await?)
    }

    async fn cancel_batch(&mut self, id: &str, now: OffsetDateTime) -> Result<Vec<Run>, Refusal> {
        let is_open = |run: &&Run| run.is_part_of(id) && !run.state.has_ended();
        let open: Vec<_> = self.project.view.borrow().history.all().filter(is_open).cloned().collect();
        let mut sweeps = self.project.view.borrow().saved.sweeps.clone();
        let sweep = sweeps.values_mut().find(|sweep| sweep.id == id);
        if open.is_empty() && sweep.as_ref().is_none_or(|sweep| !sweep.is_listing()) {
            return Err(ApiError::NotFound(format!("an unfinished replay or sweep {id}")).into());
        }
        if let Some(sweep) = sweep {
            sweep.is_cancelled = true;
            self.save(|saved| saved.sweeps = sweeps).await?;
        }
        Ok(self.cancel_all(open, now).await?)
    }

    /// Stops those that go on, and returns the new records of the others.
    async fn cancel_all(&mut self, runs: Vec<Run>, now: OffsetDateTime) -> Result<Vec<Run>, Error> {
        let mut cancelled = Vec::new();
        for run in runs {
            if !self.cancel_begun(&run).await? {
                cancelled.push(run.cancelled(now));
            }
        }
        Ok(cancelled)
    }

    /// Returns the runs that have to stop first. The order is to be repeated until there are none.
    async fn delete(&mut self) -> Result<Vec<Run>, Refusal> {
        if let Some(deployment) = self.deployment() {
            self.save(|saved| saved.paused.extend(deployment.jobs.keys().cloned())).await?;
        }
        let may_run = |run: &&Run| !run.state.has_ended() && (run.attempts > 0 || run.is_on_demand);
        let begun: Vec<_> = self.project.view.borrow().history.all().filter(may_run).cloned().collect();
        if let Some(run) = begun.iter().find(|run| run.is_submitted() && self.deployment().is_none()) {
            let reason = format!(
                "a step of {} may go on at a provider; deploy the project without jobs to stop it",
                run.id
            );
            return Err(ApiError::FailedPrecondition(reason).into());
        }
        if !begun.is_empty() {
            let cancelled = self.cancel_all(begun.clone(), OffsetDateTime::now_utc()).await?;
            self.record_all(cancelled).await?;
            return Ok(begun);
        }
        self.store.delete_project().await.map_err(|error| {
            ApiError::FailedPrecondition(format!(
                "the project is paused, but not all of it is deleted: {error}"
            ))
        })?;
        info!(project = %self.project.name, "Deleted a project");
        self.project.view.send_replace(View { is_loaded: true, ..View::default() });
        self.notifier = Notifier::of(std::iter::empty());
        self.cursor = None;
        self.page = JoinSet::new();
        self.share.pass(false);
        Ok(Vec::new())
    }
}

impl View {
    pub(crate) fn run(&self, id: &str) -> Result<&Run, ApiError> {
        self.history.find(id).ok_or_else(|| ApiError::NotFound(format!("the run {id}")))
    }

    pub(super) fn deployment_with(&self, job: &str) -> Result<Arc<Deployment>, ApiError> {
        match (&self.deployment, &self.problem) {
            (Some(deployment), _) if deployment.jobs.contains_key(job) => Ok(Arc::clone(deployment)),
            (None, Some(problem)) => Err(ApiError::FailedPrecondition(problem.clone())),
            (Some(_) | None, _) => Err(ApiError::NotFound(format!("the job {job}"))),
        }
    }

    fn triggered(&self, name: &str, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        if self.deployment_with(name)?.jobs.get(name).is_some_and(|job| !job.spec.has_schedule) {
            return Err(ApiError::FailedPrecondition(format!(
                "{name} has no schedule and needs an artifact; push one, or run it for those that are stored with `gossamer job sweep {name}`"
            )));
        }
        if self.history.waiting().filter(|run| run.is_on_demand).nth(REPLAYED_MAX - 1).is_some() {
            return Err(ApiError::FailedPrecondition(format!(
                "{REPLAYED_MAX} runs on demand are waiting already"
            )));
        }
        // IDs have whole seconds.
        let mut run = Run::on_demand(name, now);
        while self.history.get(name, run.key()).is_some() {
            run = Run::on_demand(name, run.scheduled_at + time::Duration::SECOND);
        }
        Ok(vec![Run { queued_at: now, ..run }])
    }
}
