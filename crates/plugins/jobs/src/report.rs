//! What `doctor` and the metrics say about the projects of this instance.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gossamer_sdk::Finding;
use metrics::gauge;
use time::OffsetDateTime;

use crate::health::Health;
use crate::record::Run;
use crate::types::ProjectName;
use crate::worker::Project;

const METER_EVERY: Duration = Duration::from_secs(5);

/// Its texts are lines of evidence.
#[derive(Default)]
struct Report {
    stopped: Vec<String>,
    early: Vec<String>,
    failed: Vec<String>,
    overdue: Vec<String>,
    undelivered: Vec<String>,
    failed_runs: usize,
    overdue_runs: usize,
    /// `doctor` has this as a finding about the deployer.
    ignores_pushes: bool,
}

impl Report {
    fn add(&mut self, project: &Project) {
        let now = OffsetDateTime::now_utc();
        let trouble = project.trouble.borrow().clone();
        let view = project.view.borrow();
        let problems = [trouble, view.problem.clone(), view.feed_problem.clone(), view.schedule_problem()];
        self.stopped
            .extend(problems.iter().flatten().map(|problem| format!("project {}: {problem}", project.name)));
        self.early
            .extend(view.clock_problem(now).map(|problem| format!("project {}: {problem}", project.name)));
        self.ignores_pushes |= view.deployer_problem().is_some();
        for (name, job) in view.deployment.iter().flat_map(|deployment| &deployment.jobs) {
            let place = format!("project {}, job {name}", project.name);
            let undelivered = view.undelivered.get(name).into_iter().flatten();
            self.undelivered.extend(undelivered.map(|line| format!("{place}: {line}")));
            // Whoever has paused it knows.
            if view.is_paused(name) {
                continue;
            }
            let Health { failed, newest_failed, overdue, oldest_overdue, .. } =
                Health::of(view.history.of_job(name), job.spec.notify.sla, false, now);
            let line = |what: String, run: &Run| {
                let at_provider = view.live.get(&run.id).and_then(|live| live.reason.borrow().clone());
                let reason = view.waits_for(run, now).or(at_provider).or(run.reason.clone());
                format!("{place}: {what} {}: {}", run.id, reason.unwrap_or_else(|| run.state.to_string()))
            };
            self.failed.extend(newest_failed.map(|run| line(format!("{failed} failed, the newest is"), run)));
            self.overdue
                .extend(oldest_overdue.map(|run| line(format!("{overdue} overdue, the oldest is"), run)));
            self.failed_runs += failed;
            self.overdue_runs += overdue;
        }
    }

    fn meter(&self, project: &ProjectName) {
        let labels = [("project", project.to_string())];
        gauge!("gossamer_jobs_failed_runs", &labels).set(self.failed_runs as f64);
        gauge!("gossamer_jobs_overdue_runs", &labels).set(self.overdue_runs as f64);
        gauge!("gossamer_jobs_failing_channels", &labels).set(self.undelivered.len() as f64);
        let is_stopped = self.ignores_pushes || !self.stopped.is_empty() || !self.early.is_empty();
        gauge!("gossamer_jobs_project_stopped", &labels).set(f64::from(is_stopped));
    }
}

pub(crate) fn findings(projects: &[Arc<Project>]) -> Vec<Finding> {
    let mut report = Report::default();
    projects.iter().for_each(|project| report.add(project));
    // Warning `project-stopped`: Some or all runs of a project do not start. The project cannot be loaded, its runs
    // cannot be recorded, or its jobs start each other in a loop.
    // Warning `runs-early`: Runs that are scheduled for the future have already happened, so the clock is or was wrong.
    // Warning `runs-failed`: A job has failed runs.
    // Warning `runs-overdue`: A job has overdue runs.
    // Warning `notifications-failing`: A channel for a job's notifications leads nowhere or keeps failing.
    let all = [
        (
            "project-stopped",
            report.stopped,
            "Some or all of its runs do not start until the cause is removed.",
        ),
        ("runs-early", report.early, "Check the clock. Without a replay, these slots do not run again."),
        (
            "runs-failed",
            report.failed,
            "See `gossamer job logs RUN`, then `gossamer job replay RUN`. A paused job is not reported.",
        ),
        (
            "runs-overdue",
            report.overdue,
            "See `gossamer job runs JOB`. Remove what they wait for, cancel them, or pause the job.",
        ),
        (
            "notifications-failing",
            report.undelivered,
            "Mend the receiver or its secret, or deploy the job with another channel. The notifications wait.",
        ),
    ];
    let found = all.into_iter().filter(|(_, evidence, _)| !evidence.is_empty());
    found.map(|(cause, evidence, advice)| Finding::new(cause, evidence, advice)).collect()
}

/// Keeps the metrics current. It is no part of a project's worker, whose being stuck it must show.
pub(crate) async fn meter(owned: impl Fn() -> Vec<Arc<Project>>) {
    let mut before = BTreeSet::new();
    loop {
        let mut names = BTreeSet::new();
        for project in owned() {
            let mut report = Report::default();
            report.add(&project);
            report.meter(&project.name);
            names.insert(project.name.clone());
        }
        // The recorder cannot forget a series.
        before.difference(&names).for_each(|gone| Report::default().meter(gone));
        before = names;
        tokio::time::sleep(METER_EVERY).await;
    }
}
