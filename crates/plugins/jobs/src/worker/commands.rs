//! What users ask of a project's owner.

use std::sync::Arc;

use gossamer_sdk::beskar::ApiError;
use time::OffsetDateTime;
use tokio::sync::oneshot;

use super::{View, Worker};
use crate::deployment::Deployment;
use crate::history::REPLAYED_MAX;
use crate::record::{Run, State};
use crate::store::Error;
use crate::types::Replay;

pub(crate) struct Command {
    pub(crate) order: Order,
    /// Gets the runs that were changed.
    pub(crate) answer: oneshot::Sender<Result<Vec<Run>, ApiError>>,
}

pub(crate) enum Order {
    Replay(Replay),
    /// With the ID of a run.
    Cancel(String),
    /// This and the following with the name of a job.
    Trigger(String),
    Pause(String),
    Resume(String),
}

impl Worker {
    pub(super) async fn obey(&mut self, Command { order, answer }: Command) -> Result<(), Error> {
        // Its user has got an error meanwhile.
        if answer.is_closed() {
            return Ok(());
        }
        if let Order::Cancel(id) = &order
            && self.cancel_begun(id).await?
        {
            drop(answer.send(Ok(Vec::new())));
            return Ok(());
        }
        let now = OffsetDateTime::now_utc();
        let changed = match &order {
            Order::Trigger(job) => self.project.view.borrow().triggered(job, now),
            Order::Pause(job) => self.set_paused(job, true).await?,
            Order::Resume(job) => self.set_paused(job, false).await?,
            Order::Replay(replay) => self.project.view.borrow().replayed(replay, now),
            Order::Cancel(id) => self.project.view.borrow().run(id).and_then(|run| Self::cancel(run, now)),
        };
        let changed = match changed {
            Ok(changed) => self.change(changed, now).await.map(Ok)?,
            Err(error) => Err(error),
        };
        drop(answer.send(changed));
        Ok(())
    }

    /// Returns the runs that the brake on loops lets go.
    async fn set_paused(&mut self, job: &str, is_paused: bool) -> Result<Result<Vec<Run>, ApiError>, Error> {
        let deployment = match self.project.view.borrow().deployment_with(job) {
            Ok(deployment) => deployment,
            Err(error) => return Ok(Err(error)),
        };
        if is_paused {
            self.save(|saved| _ = saved.paused.insert(job.to_owned())).await?;
            return Ok(Ok(Vec::new()));
        }
        self.save(|saved| _ = saved.paused.remove(job)).await?;
        Ok(Ok(self.project.view.borrow().history.resumed(job, &deployment.jobs)))
    }

    /// Also queues what has not run because of these.
    pub(super) async fn change(
        &mut self,
        mut next: Vec<Run>,
        now: OffsetDateTime,
    ) -> Result<Vec<Run>, Error> {
        let mut changed = Vec::new();
        while !next.is_empty() {
            let queued = next.iter().filter(|run| run.state == State::Waiting && !run.is_on_demand);
            let jobs = queued.map(|run| run.job.clone()).collect();
            for run in next {
                self.record(run.clone(), None).await?;
                changed.push(run);
            }
            let view = self.project.view.borrow();
            next = view
                .deployment
                .iter()
                .flat_map(|deployment| view.history.unblocked(&deployment.jobs, &jobs, now))
                .collect();
        }
        Ok(changed)
    }

    fn cancel(run: &Run, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        if run.state.has_ended() {
            return Err(ApiError::FailedPrecondition(format!("{} has ended: {}", run.id, run.state)));
        }
        Ok(vec![run.clone().ended(State::Cancelled, None, now)])
    }
}

impl View {
    pub(crate) fn run(&self, id: &str) -> Result<&Run, ApiError> {
        self.history.find(id).ok_or_else(|| ApiError::NotFound(format!("the run {id}")))
    }

    fn deployment_with(&self, job: &str) -> Result<Arc<Deployment>, ApiError> {
        match (&self.deployment, &self.problem) {
            (Some(deployment), _) if deployment.jobs.contains_key(job) => Ok(Arc::clone(deployment)),
            (None, Some(problem)) => Err(ApiError::FailedPrecondition(problem.clone())),
            (Some(_) | None, _) => Err(ApiError::NotFound(format!("the job {job}"))),
        }
    }

    fn triggered(&self, name: &str, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        if self.deployment_with(name)?.jobs.get(name).is_some_and(|job| !job.spec.has_schedule) {
            return Err(ApiError::FailedPrecondition(format!(
                "{name} has no schedule and needs an artifact; push one, or replay one of its runs"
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

    fn replayed_run(&self, id: &str, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        let run = self.run(id)?;
        if run.scheduling.is_withdrawn {
            return Err(ApiError::InvalidArgument(format!(
                "{id} is a slot of an earlier schedule; replay its job with --from"
            )));
        }
        if !run.state.has_ended() {
            return Err(ApiError::Aborted(format!("{id} is {}", run.state)));
        }
        let Some(job) = self.deployment.as_ref().and_then(|deployment| deployment.jobs.get(&run.job)) else {
            return Ok(vec![run.replayed(now)]);
        };
        self.history
            .replay_run(&job.spec, run, now)
            .map_err(|error| ApiError::InvalidArgument(error.to_string()))
    }

    fn replayed(
        &self,
        Replay { name, from, to }: &Replay,
        now: OffsetDateTime,
    ) -> Result<Vec<Run>, ApiError> {
        let job = self.deployment.as_ref().and_then(|deployment| deployment.jobs.get(name));
        let invalid = |reason: String| Err(ApiError::InvalidArgument(reason));
        let Some(from) = from else {
            if job.is_some() || to.is_some() {
                return invalid(format!("say from when {name} is to be replayed, or give the ID of a run"));
            }
            return self.replayed_run(name, now);
        };
        let (job, to) =
            (job.ok_or_else(|| ApiError::NotFound(format!("the job {name}")))?, to.unwrap_or(now));
        let mut runs =
            self.history.replay(&job.spec, (*from, to), now).or_else(|error| invalid(error.to_string()))?;
        let pushes =
            self.history.all().filter(|run| run.job == *name && run.push.is_some() && run.state.has_ended());
        runs.extend(
            pushes.filter(|run| (*from..=to).contains(&run.scheduled_at)).map(|run| run.replayed(now)),
        );
        match runs.len() {
            0 => invalid(format!("{name} has nothing to replay in that time")),
            1..=REPLAYED_MAX => Ok(runs),
            _ => invalid(format!(
                "{name} has more than {REPLAYED_MAX} runs in that time; replay a shorter one"
            )),
        }
    }
}
