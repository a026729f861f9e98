//! Accepts or refuses what was pushed.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use gossamer_jobs::bundle;
use gossamer_jobs::check::Finding;
use gossamer_sdk::{Chain, Digest, Manifest};
use time::OffsetDateTime;
use tracing::{info, warn};

use super::Worker;
use crate::deployer::Deployer;
use crate::deployment::{Deployment, shortened};
use crate::history::{REPLAYED_MAX, check_sweepable, late_upstream, unwritten};
use crate::secrets;
use crate::store::{Error, Limit, Saved};
use crate::types::Verdict;

/// Jobs of other projects that a deployment looks for.
const LOOKED_UP_MAX: usize = 20;

/// The due slots of a project that are counted, and those of a job from which its user is warned.
const COUNTED_MAX: usize = 100_000;
const BACKLOG_MIN: usize = 100;

impl Worker {
    /// Opens the accepted project unless it is open. It may need a plugin that this machine lacks.
    pub(super) async fn reopen(&mut self) {
        let saved = self.project.view.borrow().saved.clone();
        let (Some(manifest), Some((bundle, _)), None) = (saved.deployed, saved.bundle, self.deployment())
        else {
            return;
        };
        let opened = async {
            self.open_accepted(&saved, manifest, &self.store.bundle(&self.project.name.state, &bundle).await?)
                .await
        };
        let opened = opened.await.map_err(|error| Chain(&error).to_string());
        let opened =
            opened.and_then(|opened| opened.problems.first().map(Finding::to_string).map_or(Ok(opened), Err));
        self.project.view.send_modify(|view| {
            view.problem = opened
                .as_ref()
                .err()
                .map(|problem| format!("the deployed project cannot run on this instance: {problem}"));
            view.deployment = opened.ok().map(Arc::new);
        });
    }

    /// A core that is away ends no run: the next upkeep looks again.
    pub(super) async fn look_at_push(&mut self) -> Result<(), Error> {
        match self.judge_push().await {
            Err(error @ (Error::Registry(_) | Error::Io(_))) => {
                warn!(project = %self.project.name, error = %Chain(&error), "Cannot look at the pushed project, will retry");
                Ok(())
            }
            judged => judged,
        }
    }

    async fn judge_push(&mut self) -> Result<(), Error> {
        let mut saved = self.project.view.borrow().saved.clone();
        let is_new =
            |(pushed, _): &(Digest, _)| saved.last.as_ref().is_none_or(|last| last.manifest != *pushed);
        let Some((manifest, content)) = self.store.pushed().await?.filter(is_new) else { return Ok(()) };
        let (mut verdict, mut accepted) =
            (Verdict { manifest, problems: Vec::new(), warnings: Vec::new(), starts: None }, None);
        match layer(content.as_ref()) {
            Err(reason) => verdict.problems.push(Finding::whole(reason)),
            Ok(layer) => {
                let bundle = self.store.bundle(self.project.name.pushed(), &layer).await?;
                let deployment = self.examine(manifest, &bundle).await?;
                (verdict.problems, verdict.warnings) =
                    (deployment.problems.clone(), deployment.warnings.clone());
                accepted = verdict.problems.is_empty().then_some((deployment, bundle));
            }
        }
        if let Some((deployment, bundle)) = &accepted {
            saved = with_deployed(saved, manifest, bundle);
            saved.is_by_administrator = deployment.is_by_administrator;
            verdict.warnings.extend(self.note_edits(deployment, &mut saved));
            self.count_starts(deployment, &saved, &mut verdict);
            saved.cursor = match self.cursor.clone() {
                _ if !deployment.follows_pushes() => None,
                None => Some(self.host.context.registry.feed(None).await?.cursor),
                known => known,
            };
        }
        info!(project = %self.project.name, %manifest, is_accepted = accepted.is_some(), "Checked a pushed project");
        saved.last = Some(verdict);
        self.store.save(&saved, accepted.as_ref().map(|(_, bundle)| bundle.clone())).await?;
        if accepted.is_some() {
            (self.cursor, self.page) = (saved.cursor.clone(), tokio::task::JoinSet::new());
        }
        self.project.view.send_modify(|view| {
            view.set_saved(saved);
            if let Some((deployment, _)) = accepted {
                (view.deployment, view.problem, view.feed_problem) = (Some(Arc::new(deployment)), None, None);
                view.last_check = None;
            }
        });
        Ok(())
    }

    /// Notes in `saved` what follows from the edits of schedules, and returns what the user should know of them.
    fn note_edits(&self, new: &Deployment, saved: &mut Saved) -> Vec<Finding> {
        saved.paused.retain(|job| new.jobs.contains_key(job));
        saved
            .sweeps
            .retain(|name, _| new.jobs.get(name).is_some_and(|job| check_sweepable(job, &new.jobs).is_ok()));
        let view = self.project.view.borrow();
        let mut warnings = Vec::new();
        for (name, old) in view.deployment.iter().flat_map(|old| &old.jobs) {
            let Some(spec) = new.jobs.get(name).map(|job| &job.spec) else { continue };
            warnings.extend(view.history.left_out(&old.spec, spec));
            let is_widened = spec.on.as_ref().zip(old.spec.on.as_ref()).is_some_and(|(new, old)| {
                new.repositories().any(|pattern| old.repositories().all(|known| known != pattern))
            });
            if is_widened && saved.sweeps.contains_key(name) {
                warnings.push(format!(
                    "{name} follows further repositories; `gossamer job sweep {name}` checks what they hold"
                ));
            }
            let old_start = old.spec.job.schedule.start();
            if !spec.job.behavior.catch_up || spec.job.schedule.start_date >= old.spec.job.schedule.start_date
            {
                continue;
            }
            if view.history.backfill(spec, old_start.into(), OffsetDateTime::now_utc()).is_some() {
                saved.backfills.insert(name.clone(), old_start.unix_timestamp());
            } else {
                warnings.push(format!(
                    "the earlier start_date of {name} adds more than {REPLAYED_MAX} slots; they run only with `gossamer job replay`"
                ));
            }
        }
        shortened(warnings.into_iter().map(Finding::whole).collect())
    }

    fn count_starts(&self, deployment: &Deployment, saved: &Saved, verdict: &mut Verdict) {
        let history = &self.project.view.borrow().history;
        let now = OffsetDateTime::now_utc();
        let mut total = 0;
        let mut warnings = Vec::new();
        for (name, job) in &deployment.jobs {
            let limit = COUNTED_MAX.saturating_sub(total).max(BACKLOG_MIN);
            let until =
                saved.backfills.get(name).and_then(|until| OffsetDateTime::from_unix_timestamp(*until).ok());
            let added = until.and_then(|until| history.backfill(&job.spec, until, now)).unwrap_or_default();
            let count = history.backlog(&job.spec, now, limit) + added.len();
            total += count;
            if count >= BACKLOG_MIN {
                let bound = if count >= limit { "at least " } else { "" };
                warnings.push(format!("{name} has catch_up, and runs {bound}{count} past slots; `gossamer job pause {name}` stops that"));
            }
            if history.is_sweep_due(&job.spec, saved.sweeps.get(name), now) {
                warnings.push(format!("{name} begins a sweep now, with a run for each stored artifact"));
            }
        }
        verdict.starts = Some(total);
        verdict.warnings.extend(shortened(warnings.into_iter().map(Finding::whole).collect()));
    }

    /// Tells of jobs that will not run, or will run without their upstream.
    async fn schedule_warnings(&self, deployment: &Deployment) -> Vec<Finding> {
        let mut warnings = Vec::new();
        let mut foreign = BTreeSet::new();
        let now = OffsetDateTime::now_utc();
        for (name, job) in &deployment.jobs {
            let schedule = &job.spec.job.schedule;
            if job.spec.has_schedule && schedule.interval.next(schedule.start()).is_none() {
                warnings.push(format!("{name} is never due by the interval {}", schedule.interval));
            }
            for upstream in &job.upstream {
                // A project may have thousands of dependencies.
                tokio::task::yield_now().await;
                let spec = deployment.jobs.get(upstream).map(|job| &job.spec);
                warnings.extend(spec.and_then(|spec| late_upstream(&job.spec, spec, now)));
                warnings.extend(spec.and_then(|spec| unwritten(&job.spec, spec, now)));
                let end = spec.and_then(|spec| spec.job.schedule.end_date);
                if let Some(end) = end.filter(|end| schedule.end_date.is_none_or(|own| own > *end)) {
                    warnings.push(format!(
                        "{upstream} ends on {end}; after that, {name} needs only that its last slot has run"
                    ));
                }
                foreign.extend(upstream.split_once('/'));
            }
        }
        for (project, job) in foreign.into_iter().take(LOOKED_UP_MAX) {
            let Ok(name) = project.parse() else { continue };
            if self.store.runs(&name, Some(job)).await.is_ok_and(|runs| runs.is_empty()) {
                warnings.push(format!("the upstream job {project}/{job} has no run yet; check its name"));
            }
        }
        shortened(warnings.into_iter().map(Finding::whole).collect())
    }

    /// Opens a pushed project, and checks what its jobs may use.
    async fn examine(&self, manifest: Digest, bundle: &Bytes) -> Result<Deployment, Error> {
        let name = &self.project.name;
        let mut deployment = self.open(manifest, bundle, true).await?;
        let accepted = with_deployed(Saved::default(), manifest, bundle);
        let deployer = Deployer::of(&self.host.context.registry, name, &accepted);
        if self.host.provider.is_some()
            && let Some(deployer) = &deployer
        {
            deployment.is_by_administrator = deployer.is_administrator().await?;
        }
        let problems = secrets::problems(&self.host, name, &deployment).await?;
        deployment.add_problems(problems);
        deployment.check_service_accounts(&self.host, name);
        deployment.check_sweeps();
        deployment.warn_of_retry_delays(&self.host);
        let warnings = self.channel_warnings(&deployment).await;
        deployment.add_warnings(warnings);
        let warnings = self.schedule_warnings(&deployment).await;
        deployment.warnings.extend(warnings);
        deployment.warn_of_rights(&self.host).await;
        if let Some(deployer) = deployer {
            deployment.warn_of_deployer(&deployer).await;
        }
        Ok(deployment)
    }

    /// Opens a project with the meaning that it had when it was accepted. Its windows change with the next deployment,
    /// which can warn of the time that this leaves out.
    pub(super) async fn open_accepted(
        &self,
        saved: &Saved,
        manifest: Digest,
        bundle: &Bytes,
    ) -> Result<Deployment, Error> {
        let mut opened = self.open(manifest, bundle, saved.home.is_some()).await?;
        opened.is_by_administrator = saved.is_by_administrator;
        if !saved.honours_empty_truncation {
            opened.jobs.values_mut().for_each(|job| job.spec.truncate_by_default());
        }
        Ok(opened)
    }

    async fn open(&self, manifest: Digest, bundle: &Bytes, is_restricted: bool) -> Result<Deployment, Error> {
        Ok(Deployment::open(
            &self.host,
            &self.project.directory.join("files"),
            manifest,
            bundle,
            is_restricted,
        )
        .await?)
    }
}

fn with_deployed(saved: Saved, manifest: Digest, bundle: &Bytes) -> Saved {
    let bundle = Some((Digest::sha256(bundle), bundle.len() as u64));
    let home =
        saved.home.clone().or_else(|| Some(OffsetDateTime::now_utc().unix_timestamp_nanos().to_string()));
    Saved {
        deployed: Some(manifest),
        bundle,
        limit: Limit::Pull,
        honours_empty_truncation: true,
        home,
        ..saved
    }
}

fn layer(manifest: Option<&Manifest>) -> Result<Digest, &'static str> {
    match manifest.map(Manifest::layers) {
        None => {
            Err("it was stored without a check of the right `deploy`; push it with `gossamer job deploy`")
        }
        Some([layer]) if layer.size <= bundle::BYTES_MAX as u64 => Ok(layer.digest),
        Some(_) => Err("a project is one layer of at most 64 MiB"),
    }
}
