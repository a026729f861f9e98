//! `gossamer job deploy`: checks a project, pushes it, and waits for the plugin's verdict.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use gossamer_jobs::bundle::Bundle;
use gossamer_jobs::check::{CheckedProject, Finding, Missing};
use gossamer_jobs::workspace::Workspace;
use gossamer_oci::Digest;
use gossamer_plugin_jobs::types::{LATEST, ProjectName, Status};
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::time::{Instant, sleep};

use super::deployed;
use crate::api::Api;
use crate::cli::Output;
use crate::exit::{Class, Failure};
use crate::print;

/// Plugins that are programs may ask databases about each job.
const VERDICT_WITHIN: Duration = Duration::from_secs(300);

/// A plugin that restarts is back by then.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

pub(super) async fn deploy(
    directory: &Path,
    name: Option<String>,
    api: &Api,
    output: Output,
) -> anyhow::Result<ExitCode> {
    let root = Workspace::around(directory)
        .map_or_else(|_| directory.to_owned(), |workspace| workspace.root().to_owned());
    anyhow::ensure!(root.is_dir(), "{} is no directory", directory.display());
    let checked = CheckedProject::of(&root, super::plugins_from(&root), Missing::IsWarning).await;
    if !checked.problems.is_empty() {
        return refuse(&checked.problems, output);
    }
    let workspace = Workspace::around(&root)?;
    if checked.jobs.is_empty() && !workspace.is_project() {
        bail!("{} has no optimus.yaml and no job.yaml: give the directory of a project", root.display());
    }
    let name: ProjectName = name
        .unwrap_or_else(|| workspace.project(&root).name)
        .parse()
        .context("give another name with --project")?;
    let manifest = push(api, &name, packed(&workspace, &checked)?).await?;
    let status = verdict(api, &name, manifest).await?;
    let Some(verdict) = &status.last else { bail!("the plugin has given no verdict") };
    if !verdict.problems.is_empty() {
        return refuse(&verdict.problems, output);
    }
    verdict.warnings.iter().for_each(|warning| eprintln!("gossamer: warning: {warning}"));
    if output == Output::Text {
        println!("deployed {name} as {manifest}");
        if let Some(starts) = verdict.starts {
            eprintln!("gossamer: the schedules start {} now", deployed::count_of_runs(starts));
        }
    }
    deployed::show(&status, output).map(|()| ExitCode::SUCCESS)
}

/// Fails if a job would be read differently from the bundle.
fn packed(workspace: &Workspace, checked: &CheckedProject) -> anyhow::Result<Vec<u8>> {
    let (bundle, copy) = (Bundle::of(workspace)?, tempfile::tempdir()?);
    bundle.unpack(copy.path())?;
    let copied = Workspace::around(copy.path())?;
    for directory in copied.directories() {
        let spec = copied.spec(&directory)?.value;
        if checked.jobs.get(spec.job.name.as_str()).is_none_or(|job| job.spec != spec) {
            bail!(
                "{} depends on a path or on defaults outside the project; write paths in optimus.yaml relative to it",
                spec.job.name
            );
        }
    }
    Ok(bundle.to_json()?)
}

async fn push(api: &Api, name: &ProjectName, bundle: Vec<u8>) -> anyhow::Result<Digest> {
    let manifest = name.manifest(
        (Digest::sha256(&bundle), bundle.len() as u64),
        &OffsetDateTime::now_utc().format(&Rfc3339)?,
    )?;
    let config = Vec::new();
    api.push_image(name.pushed().as_str(), LATEST, vec![config, bundle], manifest.clone().into()).await?;
    Ok(Digest::sha256(&manifest))
}

async fn verdict(api: &Api, name: &ProjectName, manifest: Digest) -> anyhow::Result<Status> {
    let (began, mut answered, mut has_told) = (Instant::now(), Instant::now(), false);
    let undecided = |reason: String| {
        let advice = "It counts once the jobs plugin has checked it. Start that with `gossamer dev --plugins jobs` or `gossamer plugin run jobs`, and see `gossamer job status`.";
        Failure::new(Class::Unavailable, format!("{name} is pushed, but not deployed yet: {reason}"))
            .advise(advice)
    };
    loop {
        match deployed::get::<Status>(api, &format!("/artifacts/jobs/{name}")).await {
            Ok(status) if status.last.as_ref().is_some_and(|last| last.manifest == manifest) => {
                return Ok(status);
            }
            Ok(status) if began.elapsed() >= VERDICT_WITHIN => {
                return Err(undecided(status.problem.unwrap_or_else(|| {
                    "the plugin has not judged it, or another push has replaced it".to_owned()
                }))
                .into());
            }
            Ok(_) => answered = Instant::now(),
            Err(error) if answered.elapsed() >= ANSWER_WITHIN => {
                return Err(undecided(format!("{error:#}")).into());
            }
            Err(_) => {}
        }
        if began.elapsed() > Duration::from_secs(2) && !std::mem::replace(&mut has_told, true) {
            eprintln!("gossamer: {name} is pushed; waiting for the jobs plugin to check it");
        }
        sleep(Duration::from_millis(100)).await;
    }
}

fn refuse(problems: &[Finding], output: Output) -> anyhow::Result<ExitCode> {
    match output {
        Output::Json => print::json(&json!({ "problems": problems }))?,
        Output::Text => problems.iter().for_each(|problem| eprintln!("{problem}")),
    }
    eprintln!("gossamer: the project is refused; what was deployed before stays");
    Ok(ExitCode::FAILURE)
}
