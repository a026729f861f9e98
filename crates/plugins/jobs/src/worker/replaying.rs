//! Queues replays, and marks the runs that they make stale.

use std::collections::BTreeSet;

use gossamer_sdk::beskar::ApiError;
use time::OffsetDateTime;

use super::commands::Refusal;
use super::{View, Worker};
use crate::history::{Jobs, REPLAYED_MAX, batch_id};
use crate::record::{Run, State};
use crate::store::Error;
use crate::types::{Replay, Runs};

impl Worker {
    pub(super) async fn replay(&mut self, replay: &Replay, now: OffsetDateTime) -> Result<Runs, Refusal> {
        let runs = self.project.view.borrow().planned(replay, now)?;
        let mut runs = self.with_unblocked(runs, now);
        let stale = self.project.view.borrow().left_stale(&runs);
        let queued_before = self.project.view.borrow().queued_before(replay, now).len();
        if !replay.dry_run {
            let id = batch_id("replay", &replay.name, now);
            for run in runs.iter_mut().filter(|run| run.state == State::Waiting) {
                run.batch = Some(id.clone());
            }
            self.record_all(runs.clone()).await?;
        }
        Ok(Runs { stale, queued_before: Some(queued_before), ..Runs::of(runs) })
    }

    /// Before a replay begins, since even one that fails may change what others have read.
    pub(super) async fn mark_stale_after(&mut self, run: &Run, jobs: &Jobs) -> Result<(), Error> {
        if run.is_live() {
            return Ok(());
        }
        let marked = |view: &View| {
            let dependents = view.history.dependents(std::slice::from_ref(run), jobs);
            dependents.filter_map(|dependent| dependent.made_stale_by(&run.id)).collect()
        };
        let stale = marked(&self.project.view.borrow());
        self.record_all(stale).await
    }
}

impl View {
    fn planned(&self, replay: &Replay, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        let mut runs = self.replayed(replay, now)?;
        if replay.downstream {
            // So the command can be repeated after an interruption, or to add the flag.
            let upstream: Vec<_> =
                self.queued_before(replay, now).into_iter().chain(&runs).cloned().collect();
            runs.extend(self.replayed_downstream(&upstream, now)?);
        }
        if !runs.is_empty() {
            return Ok(runs);
        }
        Err(match self.history.find(&replay.name).filter(|run| !run.state.has_ended()) {
            Some(run) => ApiError::Aborted(format!("{} is {}", run.id, run.state)),
            None => ApiError::InvalidArgument(format!("{} has nothing to replay in that time", replay.name)),
        })
    }

    /// The runs that a replay asks for, and which another has queued already.
    fn queued_before(&self, replay: &Replay, now: OffsetDateTime) -> Vec<&Run> {
        let times = replay.from.map(|from| from..=replay.to.unwrap_or(now));
        let is_meant = |run: &&Run| match &times {
            Some(times) => run.job == replay.name && times.contains(&run.scheduled_at),
            None => run.id == replay.name,
        };
        self.history.all().filter(|run| !run.is_live() && !run.state.has_ended()).filter(is_meant).collect()
    }

    fn replayed_downstream(&self, runs: &[Run], now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        let Some(deployment) = &self.deployment else {
            return Err(ApiError::FailedPrecondition(
                "the project cannot run, so its dependencies are unknown".to_owned(),
            ));
        };
        let dependents = self.history.replay_dependents(runs, &deployment.jobs, now);
        if dependents.len() > REPLAYED_MAX {
            return Err(ApiError::InvalidArgument(format!(
                "{} runs depend on these, and the most is {REPLAYED_MAX}; replay a shorter time, or each job by itself",
                dependents.len()
            )));
        }
        Ok(dependents)
    }

    /// The IDs of the results that rest on these runs, and are not made again.
    fn left_stale(&self, runs: &[Run]) -> Vec<String> {
        let Some(deployment) = &self.deployment else { return Vec::new() };
        let replayed: BTreeSet<_> = runs.iter().map(|run| &run.id).collect();
        let is_left =
            |run: &&Run| matches!(run.state, State::Success | State::Running) && !replayed.contains(&run.id);
        self.history.dependents(runs, &deployment.jobs).filter(is_left).map(|run| run.id.clone()).collect()
    }

    fn replayed_run(&self, id: &str, now: OffsetDateTime) -> Result<Vec<Run>, ApiError> {
        let run = self.run(id)?;
        if run.is_skipped && run.is_swept {
            return Err(ApiError::NotFound(format!("the artifact of {id}")));
        }
        if run.is_skipped {
            let slot = Some(run.scheduled_at);
            return self
                .replayed(&Replay { name: run.job.clone(), from: slot, to: slot, ..Replay::default() }, now);
        }
        if run.scheduling.is_withdrawn {
            return Err(ApiError::InvalidArgument(format!(
                "{id} is a slot of an earlier schedule; replay its job with --from"
            )));
        }
        if !run.state.has_ended() {
            return Ok(Vec::new());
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
        Replay { name, from, to, .. }: &Replay,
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
        if to < *from {
            return invalid(format!(
                "{name} has nothing to replay in that time, which ends before it begins"
            ));
        }
        let mut runs =
            self.history.replay(&job.spec, (*from, to), now).or_else(|error| invalid(error.to_string()))?;
        let pushes =
            self.history.all().filter(|run| run.job == *name && run.push.is_some() && run.state.has_ended());
        // Another sweep repeats those that have succeeded.
        let pushes = pushes.filter(|run| !(run.is_skipped || (run.is_swept && run.state == State::Success)));
        runs.extend(
            pushes.filter(|run| (*from..=to).contains(&run.scheduled_at)).map(|run| run.replayed(now)),
        );
        match runs.len() {
            0..=REPLAYED_MAX => Ok(runs),
            _ => invalid(format!(
                "{name} has more than {REPLAYED_MAX} runs in that time; replay a shorter one"
            )),
        }
    }
}
