//! Records the slots that are due, and starts the runs whose turn it is.

use std::sync::atomic::Ordering;

use time::OffsetDateTime;
use tokio::time::Instant;

use super::pushes::WAITING_MAX;
use super::rights::Permission;
use super::{View, Worker};
use crate::history::{Decision, Jobs, set_window};
use crate::permits::Permit;
use crate::record::{Run, State};
use crate::store::Error;

/// Runs that end faster than they start must not keep commands and schedules waiting.
const STARTS_MAX: usize = 32;

impl Worker {
    pub(super) async fn record_due(&mut self) -> Result<(), Error> {
        let Some(deployment) = self.deployment() else { return Ok(()) };
        let now = OffsetDateTime::now_utc();
        self.record_backfills(&deployment.jobs, now).await?;
        loop {
            let Some(run) = self.project.view.borrow().history.undeployed(&deployment.jobs, now) else {
                break;
            };
            self.record(run, None).await?;
        }
        for job in deployment.jobs.values() {
            loop {
                let due = self.project.view.borrow().history.due(&job.spec, now);
                let skipped = self.project.view.borrow().history.skipped(&job.spec, due.as_ref(), now);
                for row in skipped {
                    self.record(row, None).await?;
                }
                let Some(run) = due else { break };
                self.record(run, None).await?;
            }
        }
        let released = self.project.view.borrow().history.waited_enough(&deployment.jobs, now);
        for run in released {
            self.record(run, None).await?;
        }
        Ok(())
    }

    async fn record_backfills(&mut self, jobs: &Jobs, now: OffsetDateTime) -> Result<(), Error> {
        let backfills = self.project.view.borrow().saved.backfills.clone();
        if backfills.is_empty() {
            return Ok(());
        }
        let missing = |(job, until): (String, i64)| {
            let until = OffsetDateTime::from_unix_timestamp(until).ok()?;
            self.project.view.borrow().history.backfill(&jobs.get(&job)?.spec, until, now)
        };
        let runs = backfills.into_iter().filter_map(missing).flatten().collect();
        let runs = self.with_unblocked(runs, now);
        self.record_all(runs).await?;
        self.save(|saved| saved.backfills.clear()).await
    }

    /// Returns whether more may be ready.
    pub(super) async fn start_ready(&mut self) -> Result<bool, Error> {
        let Some(deployment) = self.deployment() else { return Ok(false) };
        let jobs = &deployment.jobs;
        for _ in 0..STARTS_MAX {
            // A crash would repeat all that have ended and are not recorded.
            while let Some(ended) = self.executions.try_join_next() {
                self.record_end(ended.map_err(std::io::Error::other)?).await?;
            }
            let now = OffsetDateTime::now_utc();
            let Some((mut run, decision)) = self.next(jobs, now) else {
                self.share.pass(!jobs.is_empty());
                return Ok(false);
            };
            if let Decision::End(state, reason) = decision {
                self.record(run.not_started(state, reason, now), None).await?;
                continue;
            }
            let Some(permit) = self.permit(&run, jobs) else { return Ok(false) };
            match self.permission(&run).await? {
                Permission::Granted => {}
                // Only an attempt can stop a step that goes on at a provider.
                Permission::Refused(_) if run.is_submitted() => run.is_cancelling = true,
                Permission::Refused(reason) => {
                    self.record(run.ended(State::Cancelled, Some(reason), now), None).await?;
                    continue;
                }
                Permission::Undecided => continue,
            }
            if !run.is_interrupted()
                && let Some(skipped) = self.skipped_if_deleted(&run).await
            {
                self.record(skipped, None).await?;
                continue;
            }
            if let Some(job) = jobs.get(&run.job).filter(|_| !run.is_interrupted()) {
                set_window(&mut run, &job.spec);
                run.stale_after = self.project.view.borrow().history.stale_input(&run, jobs);
                self.mark_stale_after(&run, jobs).await?;
            }
            self.begin(run, &deployment, permit).await?;
        }
        Ok(true)
    }

    fn next(&self, jobs: &Jobs, now: OffsetDateTime) -> Option<(Run, Decision)> {
        let view = self.project.view.borrow();
        let (run, decision) = view.history.next(jobs, now, self.pushes_wait_until <= Instant::now())?;
        Some((run.clone(), decision))
    }

    fn permit(&mut self, run: &Run, jobs: &Jobs) -> Option<Permit> {
        if run.is_interrupted() && self.host.provider.is_some() {
            return Some(self.share.take());
        }
        let leaves_room =
            !run.is_interrupted() && self.project.view.borrow().history.must_leave_room(&run.job, jobs);
        // A run may have ended just now. Its job is then idle, so the permit may be the room that is left for it.
        // The worker decides again once it has recorded that end. It looks before it asks, too, since a permit that it
        // gives back has used up the project's turn.
        let is_settled = || self.ending.load(Ordering::SeqCst) == 0;
        if !is_settled() {
            return None;
        }
        let permit = self.share.ask(leaves_room)?;
        is_settled().then_some(permit)
    }
}

impl View {
    pub(crate) fn is_paused(&self, job: &str) -> bool {
        self.history.paused.contains(job)
    }

    /// Why a run has not started.
    pub(crate) fn waits_for(&self, run: &Run, now: OffsetDateTime) -> Option<String> {
        if run.state != State::Waiting {
            return None;
        }
        let Some(deployment) = &self.deployment else { return self.problem.clone() };
        match self.history.decide(run, &deployment.jobs, now) {
            Decision::Wait(reason) | Decision::End(_, reason) => Some(reason),
            Decision::Start => run.push.as_ref().and(self.deployer_problem()).or_else(|| {
                if run.is_interrupted() {
                    return Some("was interrupted, and is among the next to run".to_owned());
                }
                let running = self.history.running().count();
                Some(format!(
                    "waits for its share of GOSSAMER_JOBS_PARALLEL; its project has {running} going on"
                ))
            }),
        }
    }

    /// What keeps jobs from running until somebody acts.
    pub(crate) fn schedule_problem(&self) -> Option<String> {
        let jobs = &self.deployment.as_ref()?.jobs;
        if self.saved.cursor.is_some() && self.history.waiting_count() >= WAITING_MAX {
            return Some(format!(
                "{WAITING_MAX} runs wait, so no further pushes are read; resume or remove the job that has them"
            ));
        }
        self.history.loop_problem(jobs).or_else(|| self.sweep_problem.clone())
    }

    pub(crate) fn clock_problem(&self, now: OffsetDateTime) -> Option<String> {
        self.history.clock_problem(&self.deployment.as_ref()?.jobs, now)
    }
}
