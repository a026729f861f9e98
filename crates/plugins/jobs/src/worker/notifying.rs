//! Sends what the outbox decides, beside the scheduler, and records what has arrived.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossamer_jobs::check::Finding;
use gossamer_jobs::job::notify::Notify;
use metrics::counter;
use time::OffsetDateTime;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::{View, Worker};
use crate::deployment::Deployment;
use crate::notify::message::Message;
use crate::notify::{self, Delivery, Failure, Outbox, Wanted};
use crate::record::{Run, State};
use crate::store::Error;
use crate::webhooks;

/// How often retries and SLAs are looked at, at most.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Records of each kind that are written before the scheduler has its turn again.
const WRITES_MAX: usize = 16;

/// How long a deployment waits for the secrets and addresses of all its channels.
const CHECKED_WITHIN: Duration = Duration::from_secs(3);

type Sent = (Delivery, Result<(), Failure>);

pub(super) struct Notifier {
    outbox: Outbox,
    pub(super) requests: JoinSet<Sent>,
    /// The outbox counts its time from here.
    began: Instant,
    next_look: Instant,
}

impl Notifier {
    pub(super) fn of<'a>(runs: impl Iterator<Item = &'a Run>) -> Self {
        let now = Instant::now();
        Self { outbox: Outbox::of(runs), requests: JoinSet::new(), began: now, next_look: now }
    }
}

impl Worker {
    /// For each run that is about to be recorded.
    pub(super) fn add_notices(&mut self, run: &mut Run) {
        let now = OffsetDateTime::now_utc();
        let view = self.project.view.borrow();
        let job = view.deployment.as_ref().and_then(|deployment| deployment.jobs.get(&run.job));
        let mut notify = job.map_or_else(Notify::default, |job| job.spec.notify.clone());
        let before = view.history.get(&run.job, run.key());
        // A new run that is late already is noticed a moment later, when it is known whether it has to wait.
        if view.is_paused(&run.job) || before.is_none() {
            notify.sla = None;
        }
        // What a run waits for belongs in its notice, but would go stale in its record.
        let reason = run.reason.clone();
        if run.state == State::Waiting && notify::misses_sla(run, &notify, now) {
            run.reason = view.waits_for(run, now);
        }
        if let Some(live) = view.live.get(&run.id).filter(|_| run.state == State::Running) {
            run.reason.clone_from(&live.reason.borrow());
        }
        self.notifier.outbox.stamp(run, before, &notify, now);
        run.reason = reason;
    }

    /// Waits for no receiver.
    pub(super) async fn notify(&mut self) -> Result<(), Error> {
        let deployment = self.deployment().filter(|_| self.notifier.next_look <= Instant::now());
        let Some(deployment) = deployment else { return Ok(()) };
        let wanted: Wanted<'_> =
            deployment.jobs.iter().map(|(name, job)| (name.as_str(), &job.spec.notify)).collect();
        let late = self.project.view.borrow().late(&wanted, OffsetDateTime::now_utc());
        for run in late {
            self.record(run, None).await?;
        }
        self.notifier.outbox.sweep(&wanted);
        for delivery in self.notifier.outbox.start(&wanted, self.notifier.began.elapsed()) {
            self.send(&deployment, delivery);
        }
        for _ in 0..WRITES_MAX {
            let Some((job, key)) = self.notifier.outbox.take_unsaved() else { break };
            let run = self.project.view.borrow().history.get(&job, key).cloned();
            if let Some(run) = run {
                self.record(run, None).await?;
            }
        }
        let dropped = self.notifier.outbox.take_dropped();
        if dropped > 0 {
            warn!(project = %self.project.name, dropped, "Dropped the oldest notifications, as too many wait");
            count("dropped", dropped);
        }
        let undelivered = self.notifier.outbox.undelivered(&wanted);
        self.project.view.send_modify(|view| view.undelivered = undelivered);
        self.notifier.next_look = Instant::now() + LOOK_EVERY;
        Ok(())
    }

    fn send(&mut self, deployment: &Deployment, delivery: Delivery) {
        let project = self.project.name.to_string();
        let view = self.project.view.borrow();
        let about = deployment.jobs.get(&delivery.job).zip(view.history.get(&delivery.job, delivery.run));
        let message = about.map(|(job, run)| Message::new(&project, &job.spec, run, &delivery));
        let secrets = self.host.secrets_of(&self.project.name, view.saved.home.is_some());
        let host = Arc::clone(&self.host);
        self.notifier.requests.spawn(async move {
            // Neither is missing: a delivery is for a deployed job, and runs with notices are kept.
            let Some(message) = message else { return (delivery, Ok(())) };
            let result = host.webhooks.post(&delivery.channel, &secrets, &message).await;
            count(if result.is_ok() { "delivered" } else { "failed" }, 1);
            (delivery, result)
        });
    }

    pub(super) fn note_sent(&mut self, (delivery, result): Sent) {
        if let Err(Failure { reason, .. }) = &result {
            let Delivery { job, channel, .. } = &delivery;
            warn!(project = %self.project.name, job, %channel, reason, "Cannot deliver a notification, will retry");
        }
        self.notifier.outbox.settle(&delivery, result, self.notifier.began.elapsed());
        self.notifier.next_look = Instant::now();
    }

    /// One for each channel that leads nowhere.
    pub(super) async fn channel_warnings(&self, deployment: &Deployment) -> Vec<Finding> {
        let mut channels = BTreeMap::new();
        for (name, job) in &deployment.jobs {
            for (_, channel) in &job.spec.notify.channels {
                channels.entry(channel).or_insert(name);
            }
        }
        let secrets = self.host.secrets_of(&self.project.name, true);
        let deadline = Instant::now() + CHECKED_WITHIN;
        let mut warnings = Vec::new();
        for (channel, job) in channels {
            let checked = match webhooks::check_secrets(channel, &secrets) {
                Err(reason) => Some(Err(reason)),
                Ok(()) if Instant::now() >= deadline => None,
                Ok(()) => timeout_at(deadline, self.host.webhooks.check(channel, &secrets)).await.ok(),
            };
            warnings.push(Finding::whole(match checked {
                Some(Ok(())) => continue,
                Some(Err(reason)) => format!("job {job}: notifications cannot reach {channel}: {reason}"),
                None => format!("job {job}: {channel} could not be checked in time"),
            }));
        }
        warnings
    }
}

impl View {
    /// The first runs that have missed their SLA since they were recorded.
    fn late(&self, wanted: &Wanted<'_>, now: OffsetDateTime) -> Vec<Run> {
        let is_late = |run: &&Run| {
            wanted.get(run.job.as_str()).is_some_and(|notify| notify::misses_sla(run, notify, now))
                && !self.is_paused(&run.job)
        };
        self.history
            .running()
            .chain(self.history.waiting())
            .filter(is_late)
            .take(WRITES_MAX)
            .cloned()
            .collect()
    }
}

fn count(outcome: &'static str, notifications: u64) {
    counter!("gossamer_jobs_notifications_total", "outcome" => outcome).increment(notifications);
}
