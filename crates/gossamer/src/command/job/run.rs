//! `gossamer job run`: runs a job once on this machine.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::Name;
use gossamer_jobs::document::Checked;
use gossamer_jobs::job::Spec;
use gossamer_jobs::run::{Report, Run, State, plan};
use gossamer_jobs::runtime::{Runtime, parse_time};
use gossamer_jobs::workspace::Workspace;
use tempfile::TempDir;
use time::UtcDateTime;
use tokio_util::sync::CancellationToken;

use crate::cli::{JobRun, Output};
use crate::command::{driver, manifest, stop_signal};
use crate::exit::{Class, Failure};
use crate::print;

/// What a run leaves concerns nobody else. A step that runs as another user makes it possible to pass.
const PRIVATE: u32 = 0o700;

pub(super) async fn run(options: JobRun, output: Output) -> anyhow::Result<ExitCode> {
    let JobRun { job, scheduled_at, project, manifests, drivers, directory, listen } = options;
    let Checked { value: mut spec, warnings } = find(&job)?;
    warnings.iter().for_each(|warning| eprintln!("gossamer: {}: warning: {warning}", job.display()));
    spec.project.name = project.unwrap_or(spec.project.name);
    let Some(scheduled_at) = time_of(&spec, scheduled_at.as_deref())? else {
        if output == Output::Json {
            print::json(
                &serde_json::json!({ "project": spec.project.name, "job": spec.job.name.as_str(), "state": "not_due", "steps": [] }),
            )?;
        }
        return Ok(ExitCode::SUCCESS);
    };
    let manifests = manifests.iter().map(|given| read(given)).collect::<Result<BTreeMap<_, _>, _>>()?;
    let runtime = Runtime::of(spec, super::plugins()?);
    let plan = plan(&runtime).await?;
    let (config, drivers) = driver::open(drivers.as_deref()).await?;
    let (directory, temporary) = prepare(directory)?;
    let server = runtime.serve(listen).await.with_context(|| format!("cannot listen on {listen}"))?;
    let stop = CancellationToken::new();
    let run = Run {
        runtime: &runtime,
        address: server.address(),
        scheduled_at,
        drivers: &drivers,
        secrets: &config.secrets,
        manifests: &manifests,
        directory,
        is_loud: output == Output::Text,
        tell: &|what| eprintln!("gossamer: {what}"),
        stop: stop.clone(),
    };
    let stopped = stop_signal()?;
    let mut running = std::pin::pin!(run.run(&plan));
    let report = tokio::select! {
        report = &mut running => report,
        () = stopped => {
            stop.cancel();
            running.await
        }
    };
    drop(temporary);
    conclude(&report, output)
}

/// None outside the job's dates, which is no failure: cron goes on asking. A time that is given is a deliberate choice.
fn time_of(spec: &Spec, given: Option<&str>) -> anyhow::Result<Option<UtcDateTime>> {
    let (name, schedule) = (&spec.job.name, &spec.job.schedule);
    let time = match given {
        Some(time) => parse_time(time).map_err(anyhow::Error::msg)?,
        None if !spec.has_schedule => UtcDateTime::now().truncate_to_second(),
        None => schedule.interval.latest(UtcDateTime::now()).context("the job is never due")?,
    };
    if schedule.includes(time) {
        return Ok(Some(time));
    }
    let dates = format!(
        "from {}{}",
        schedule.start_date,
        schedule.end_date.map(|end| format!(" to {end}")).unwrap_or_default()
    );
    match given {
        Some(given) => eprintln!("gossamer: warning: {name} is due {dates}, not at {given}"),
        None => {
            eprintln!("gossamer: {name} is not due: it runs {dates}. To run it anyway, give --scheduled-at.")
        }
    }
    Ok(given.map(|_| time))
}

fn conclude(report: &Report, output: Output) -> anyhow::Result<ExitCode> {
    if output == Output::Json {
        print::json(report)?;
    }
    let what = match report.state {
        State::Success => return Ok(ExitCode::SUCCESS),
        State::Failed => "has failed",
        State::Stopped => "was stopped",
    };
    eprintln!("gossamer: {} {what}", report.job);
    Ok(ExitCode::from(Class::StepFailed.code()))
}

/// Finds the job by its place, or by its name in the project around the working directory.
fn find(job: &Path) -> anyhow::Result<Checked<Spec>> {
    if job.exists() {
        let directory = super::directory(job);
        return Ok(Workspace::around(directory)?.spec(directory)?);
    }
    let workspace = Workspace::around(Path::new("."))?;
    let (mut named, mut broken) = (Vec::new(), Vec::new());
    for directory in workspace.directories() {
        match workspace.spec(&directory) {
            Ok(spec) => {
                named.extend((Path::new(spec.value.job.name.as_str()) == job).then_some((directory, spec)))
            }
            Err(error) => broken.push(error),
        }
    }
    if let [(one, _), (other, _), ..] = named.as_slice() {
        bail!(
            "{} and {} are both called {}: give a directory",
            one.display(),
            other.display(),
            job.display()
        );
    }
    if let Some((_, spec)) = named.pop() {
        return Ok(spec);
    }
    let failure = Failure::new(Class::NotFound, format!("there is no job {}", job.display()));
    Err(match broken.first() {
        Some(error) => failure.advise(format!("It may be one that cannot be read: {error}")),
        None => failure.advise("Give its directory, or its name in the directory of its project."),
    }
    .into())
}

/// Reads `NAME=FILE`.
fn read(given: &str) -> anyhow::Result<(Name, Manifest)> {
    let Some((name, file)) = given.split_once('=') else { bail!("{given:?} is not NAME=FILE") };
    let checked = manifest::read(Path::new(file))?.with_context(|| format!("{file} cannot be used"))?;
    for warning in &checked.warnings {
        eprintln!("gossamer: {file}: {warning}");
    }
    Ok((name.parse()?, checked.manifest))
}

/// Returns the directory of the run, and its guard if it is a temporary one.
fn prepare(directory: Option<PathBuf>) -> anyhow::Result<(PathBuf, Option<TempDir>)> {
    if let Some(directory) = directory {
        let directory = std::path::absolute(directory)?;
        let above = directory.parent().map_or(Ok(()), std::fs::create_dir_all);
        let created =
            above.and_then(|()| std::fs::DirBuilder::new().recursive(true).mode(PRIVATE).create(&directory));
        created.with_context(|| format!("cannot create {}", directory.display()))?;
        return Ok((directory, None));
    }
    let private = Permissions::from_mode(PRIVATE);
    let ours = tempfile::Builder::new().prefix("gossamer-job-").permissions(private).tempdir();
    let ours = ours.context("cannot create a directory for the run")?;
    Ok((ours.path().to_owned(), Some(ours)))
}
