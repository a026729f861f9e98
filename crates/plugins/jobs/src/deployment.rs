//! A project whose files are unpacked and checked.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use gossamer_jobs::bundle::Bundle;
use gossamer_jobs::check::{CheckedProject, Finding, Missing};
use gossamer_sdk::{Digest, RepositoryName};
use tempfile::TempDir;

use crate::deployer::Deployer;
use crate::history::{Job, Jobs, check_sweepable};
use crate::host::Host;
use crate::service_accounts;
use crate::types::ProjectName;

/// Of each kind in a verdict, which is part of a manifest.
const FINDINGS_MAX: usize = 100;

/// Runs that have begun keep theirs when another is deployed.
#[derive(Debug)]
pub(crate) struct Deployment {
    pub(crate) manifest: Digest,
    pub(crate) files: TempDir,
    pub(crate) jobs: Jobs,
    /// The administrator names the receiver of a provider's secret by deploying it.
    pub(crate) is_by_administrator: bool,
    pub(crate) problems: Vec<Finding>,
    pub(crate) warnings: Vec<Finding>,
}

impl Deployment {
    /// Fails only for reasons of this machine.
    pub(crate) async fn open(
        host: &Host,
        below: &Path,
        manifest: Digest,
        bundle: &[u8],
        is_restricted: bool,
    ) -> io::Result<Self> {
        let files = tempfile::tempdir_in(below)?;
        let mut deployment = Self {
            manifest,
            files,
            jobs: Jobs::new(),
            is_by_administrator: false,
            problems: Vec::new(),
            warnings: Vec::new(),
        };
        let root = deployment.files.path();
        match Bundle::from_json(bundle).and_then(|bundle| bundle.unpack(root)) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Err(error),
            Err(error) => {
                deployment
                    .problems
                    .push(Finding::whole(format!("the artifact cannot be read as a project: {error}")));
                return Ok(deployment);
            }
        }
        let checked =
            CheckedProject::of(root, host.plugins(root, is_restricted).await?, Missing::IsProblem).await;
        deployment.jobs = checked
            .jobs
            .into_iter()
            .map(|(name, job)| (name, Job { spec: job.spec, upstream: job.upstream }))
            .collect();
        (deployment.problems, deployment.warnings) =
            (shortened(checked.problems), shortened(checked.warnings));
        Ok(deployment)
    }

    pub(crate) fn follows_pushes(&self) -> bool {
        self.jobs.values().any(|job| job.spec.on.is_some())
    }

    pub(crate) fn add_warnings(&mut self, warnings: Vec<Finding>) {
        self.warnings.extend(shortened(warnings));
    }

    /// Whether a job with a schedule depends on one that pushes start.
    pub(crate) fn has_slots_after_pushes(&self) -> bool {
        let mut upstream =
            self.jobs.values().filter(|job| job.spec.has_schedule).flat_map(|job| &job.upstream);
        upstream.any(|name| self.jobs.get(name).is_some_and(|job| job.spec.on.is_some()))
    }

    pub(crate) fn add_problems(&mut self, problems: Vec<Finding>) {
        self.problems.extend(shortened(problems));
    }

    /// Finds the accounts that jobs ask for and will not get. Runs check again, as the setting may change.
    pub(crate) fn check_service_accounts(&mut self, host: &Host, project: &ProjectName) {
        let mut problems = Vec::new();
        let mut warnings = Vec::new();
        for (name, job) in &self.jobs {
            let finding = |reason: &str| Finding::whole(format!("job {name}: {reason}"));
            let wanted = job.spec.service_account.as_deref();
            match host.service_accounts.choose(project, wanted) {
                Err(reason) => problems.push(finding(&reason)),
                Ok(None) if wanted.is_some() => warnings.push(finding(&format!(
                    "its service account has no effect, except on Kubernetes with {}",
                    service_accounts::SETTING
                ))),
                Ok(_) => {}
            }
        }
        self.add_problems(problems);
        self.warnings.extend(shortened(warnings));
    }

    pub(crate) fn check_sweeps(&mut self) {
        let sweeps = |job: &&Job| job.spec.on.as_ref().is_some_and(|on| on.sweep_interval().is_some());
        let reasons =
            self.jobs.values().filter(sweeps).filter_map(|job| check_sweepable(job, &self.jobs).err());
        self.add_problems(reasons.map(Finding::whole).collect());
    }

    pub(crate) fn warn_of_retry_delays(&mut self, host: &Host) {
        let Some((provider, _)) = &host.provider else { return };
        let delayed =
            self.jobs.iter().filter(|(_, job)| job.spec.retry.count > 0 && !job.spec.retry.delay.is_zero());
        let warnings = delayed.map(|(name, _)| {
            Finding::whole(format!(
                "job {name}: behavior.retry.delay has no effect, as {provider} makes the retries"
            ))
        });
        self.add_warnings(warnings.collect());
    }

    /// The first patterns in the jobs' `on`, each with a repository that it matches.
    fn followed(&self) -> Vec<(String, RepositoryName)> {
        let triggers = self.jobs.values().filter_map(|job| job.spec.on.as_ref());
        let patterns: BTreeSet<_> = triggers.flat_map(|on| on.repositories()).collect();
        let with_example =
            |pattern: &str| Some((pattern.to_owned(), pattern.replace('*', "a").parse().ok()?));
        patterns.into_iter().filter_map(with_example).take(FINDINGS_MAX).collect()
    }

    /// Tells where the deployer's rights end. That is no reason to refuse the project: rights change, and `**` is a
    /// good way to ask for all that one may pull.
    pub(crate) async fn warn_of_deployer(&mut self, deployer: &Deployer) {
        if !self.follows_pushes() {
            return;
        }
        let followed = self.followed();
        let examples = followed.iter().map(|(_, example)| example.clone()).collect();
        let rights = match deployer.rights(examples).await {
            Ok(rights) => rights,
            Err(error) => return self.warnings.push(Finding::whole(error.to_string())),
        };
        for (pattern, example) in followed {
            let place = if pattern.contains('*') { format!("some or all of {pattern}") } else { pattern };
            if !rights.may_pull(&example) {
                let refusal = rights.refusal("pull", &place);
                self.warnings.push(Finding::whole(format!("{refusal}, so pushes there start no run")));
            } else if !rights.may_attach(&example) {
                let refusal = rights.refusal("create", &place);
                self.warnings.push(Finding::whole(format!("{refusal}, so runs can attach nothing there")));
            }
        }
    }

    /// Tells of the repositories to which runs could attach nothing. A core checks the right before it reads a manifest,
    /// so an empty one finds out and changes nothing.
    pub(crate) async fn warn_of_rights(&mut self, host: &Host) {
        for (pattern, example) in self.followed() {
            let path = format!("/v2/{example}/manifests/{}", Digest::sha256(b""));
            let Ok(request) = Request::put(path).body(Body::empty()) else { continue };
            if host
                .context
                .registry
                .relay(request)
                .await
                .is_ok_and(|answer| answer.status() == StatusCode::FORBIDDEN)
            {
                self.warnings.push(Finding::whole(format!(
                    "runs cannot attach results in {pattern} until an administrator runs `gossamer rule set NAME \
                     --principals plugin/jobs --repositories '{pattern}' --rights create`"
                )));
            }
        }
    }
}

pub(crate) fn shortened(mut findings: Vec<Finding>) -> Vec<Finding> {
    let more = findings.len().saturating_sub(FINDINGS_MAX);
    findings.truncate(FINDINGS_MAX);
    findings.iter_mut().for_each(|finding| finding.reason = finding.reason.chars().take(1000).collect());
    findings.extend((more > 0).then(|| Finding::whole(format!("and {more} more"))));
    findings
}
