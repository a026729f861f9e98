//! What users ask of a project's owner.

use gossamer_sdk::beskar::ApiError;
use time::OffsetDateTime;
use tokio::sync::oneshot;

use super::{View, Worker};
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
}

impl Worker {
    pub(super) async fn obey(&mut self, Command { order, answer }: Command) -> Result<(), Error> {
        let now = OffsetDateTime::now_utc();
        let changed = match &order {
            Order::Replay(replay) => self.project.view.borrow().replayed(replay, now),
            Order::Cancel(id) => self.project.view.borrow().run(id).and_then(|run| self.cancel(run, now)),
        };
        let changed = match changed {
            Ok(changed) => self.change(changed, now).await.map(Ok)?,
            Err(error) => Err(error),
        };
        drop(answer.send(changed));
        Ok(())
    }

    /// Also queues what has not run because of these.
    async fn change(&mut self, mut next: Vec<Run>, now: OffsetDateTime) -> Result<Vec<Run>, Error> {
        let mut changed = Vec::new();
        while !next.is_empty() {
            for run in next {
                self.record(run.clone(), None).await?;
                changed.push(run);
            }
            let view = self.project.view.borrow();
            next = view
                .deployment
                .iter()
                .flat_map(|deployment| view.history.unblocked(&deployment.jobs, now))
                .collect();
        }
        Ok(changed)
    }

    fn cancel(&self, run: &Run, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        if let Some(signals) = self.signals.get(&run.id) {
            signals.cancelled.cancel();
            signals.stop.cancel();
            return Ok(Vec::new());
        }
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
            let run = self.run(name)?;
            return run
                .state
                .has_ended()
                .then(|| vec![run.replayed(now)])
                .ok_or_else(|| ApiError::Aborted(format!("{name} is {}", run.state)));
        };
        let (job, to) =
            (job.ok_or_else(|| ApiError::NotFound(format!("the job {name}")))?, to.unwrap_or(now));
        let Some(mut runs) = self.history.replay(&job.spec, (*from, to), now) else {
            return invalid(format!(
                "{name} has more than {REPLAYED_MAX} slots in that time; replay a shorter one"
            ));
        };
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
