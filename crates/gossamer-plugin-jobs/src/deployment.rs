//! A project whose files are unpacked and checked.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use gossamer_jobs::bundle::Bundle;
use gossamer_jobs::check::{CheckedProject, Finding, Missing};
use gossamer_sdk::Digest;
use tempfile::TempDir;

use crate::history::{Job, Jobs};
use crate::host::Host;

/// Of each kind in a verdict, which is part of a manifest.
const FINDINGS_MAX: usize = 100;

/// Runs that have begun keep theirs when another is deployed.
#[derive(Debug)]
pub(crate) struct Deployment {
    pub(crate) manifest: Digest,
    pub(crate) files: TempDir,
    pub(crate) jobs: Jobs,
    pub(crate) problems: Vec<Finding>,
    pub(crate) warnings: Vec<Finding>,
}

impl Deployment {
    /// Fails only for reasons of this machine.
    pub(crate) async fn open(host: &Host, below: &Path, manifest: Digest, bundle: &[u8]) -> io::Result<Self> {
        let files = tempfile::tempdir_in(below)?;
        let mut deployment =
            Self { manifest, files, jobs: Jobs::new(), problems: Vec::new(), warnings: Vec::new() };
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
        let checked = CheckedProject::of(root, host.plugins(root).await?, Missing::IsProblem).await;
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

    /// Tells of the repositories to which runs could attach nothing. A core checks the right before it reads a manifest,
    /// so an empty one finds out and changes nothing.
    pub(crate) async fn warn_of_rights(&mut self, host: &Host) {
        let patterns: BTreeSet<_> = self
            .jobs
            .values()
            .filter_map(|job| job.spec.on.as_ref())
            .flat_map(|on| on.repositories())
            .collect();
        for pattern in patterns.into_iter().take(FINDINGS_MAX).collect::<Vec<_>>() {
            let path = format!("/v2/{}/manifests/{}", pattern.replace('*', "a"), Digest::sha256(b""));
            let Ok(request) = Request::put(path).body(Body::empty()) else { continue };
            if host
                .context
                .registry
                .relay(request)
                .await
                .is_ok_and(|answer| answer.status() == StatusCode::FORBIDDEN)
            {
                let rule = format!(
                    "{{ principals = [\"plugin/jobs\"], repositories = [\"{pattern}\"], actions = [\"create\"] }}"
                );
                self.warnings.push(Finding::whole(format!(
                    "runs cannot attach results in {pattern} until access.rules has {rule}"
                )));
            }
        }
    }
}

fn shortened(mut findings: Vec<Finding>) -> Vec<Finding> {
    let more = findings.len().saturating_sub(FINDINGS_MAX);
    findings.truncate(FINDINGS_MAX);
    findings.iter_mut().for_each(|finding| finding.reason = finding.reason.chars().take(1000).collect());
    findings.extend((more > 0).then(|| Finding::whole(format!("and {more} more"))));
    findings
}
