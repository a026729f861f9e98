//! The commands of `gossamer job` about a deployed project.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use gossamer_jobs::job::JobName;
use gossamer_jobs::runtime::parse_time;
use gossamer_jobs::workspace::Workspace;
use gossamer_plugin_jobs::types::{Job, ProjectName, Replay, Run, Runs, Status, Wanted};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{batches, logs};
use crate::api::Api;
use crate::cli::{Deployed, InProject, Output};
use crate::command::answer::items;
use crate::exit::{Class, Failure};
use crate::{names, print};

pub(super) async fn run(command: Deployed, api: &Api, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        Deployed::Status(project) => show(&get(api, &base(api, project).await?).await?, output)?,
        Deployed::Runs { job, state, of, stale, limit, all, project } => {
            let mut wanted = Wanted::default();
            (wanted.job, wanted.state) = (job, serde_json::from_value(json!(state))?);
            wanted.batch = of;
            wanted.stale = stale;
            list(
                &runs(api, &base(api, project).await?, wanted, if all { usize::MAX } else { limit }).await?,
                output,
            )?;
        }
        Deployed::Logs { run, follow, earlier, project } => {
            let path = logs::find(api, &base(api, project).await?, &run).await?;
            if follow {
                return logs::follow(api, &path, output).await;
            }
            logs::show(api, &path, earlier, output).await?;
        }
        Deployed::Replay { run, from, to, downstream, dry_run, project } => {
            let mut replay = Replay::default();
            (replay.name, replay.from, replay.to) = (run, time(from, "00:00:00")?, time(to, "23:59:59")?);
            replay.downstream = downstream;
            replay.dry_run = dry_run;
            batches::replay(api, &base(api, project).await?, &replay, output).await?;
        }
        Deployed::Sweep { job, follow, project } => {
            return batches::sweep(api, &base(api, project).await?, &job, follow, output).await;
        }
        Deployed::Delete { project, yes } => delete(api, &project.parse()?, yes, output).await?,
        Deployed::Trigger { job, follow, project } => {
            let base = base(api, project).await?;
            let runs = order(api, &base, &job, "trigger").await?;
            if let Some(run) = runs.first().filter(|_| follow) {
                return logs::follow(api, &path_of(&base, &run.id), output).await;
            }
            list(&runs, output)?;
        }
        Deployed::Pause { job, project } => switch(api, project, &job, "pause", output).await?,
        Deployed::Resume { job, project } => switch(api, project, &job, "resume", output).await?,
        Deployed::Cancel { run, project } if batches::is_id(&run) => {
            batches::cancel(api, &base(api, project).await?, &run, output).await?;
        }
        Deployed::Cancel { run, project } => {
            let path = path_of(&base(api, project).await?, &run);
            api.send(api.request(Method::POST, &format!("{path}/cancel"))).await?;
            let mut run: Run = get(api, &path).await?;
            while !run.state.has_ended() {
                tokio::time::sleep(Duration::from_millis(200)).await;
                run = get(api, &path).await?;
            }
            list(&[run], output)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn delete(api: &Api, name: &ProjectName, is_confirmed: bool, output: Output) -> anyhow::Result<()> {
    if !is_confirmed {
        let question = format!("Stop the project {name}, and delete all its runs and logs?");
        crate::command::repo::catalog::confirm(&format!("the project {name}"), &question)?;
    }
    let mut stopping = 0;
    loop {
        let left: Runs =
            api.send(api.request(Method::DELETE, &format!("/artifacts/jobs/{name}"))).await?.json().await?;
        if left.runs.is_empty() {
            break;
        }
        if std::mem::replace(&mut stopping, left.runs.len()) != stopping {
            eprintln!("gossamer: waiting for {} to stop", count_of_runs(stopping));
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    match output {
        Output::Json => print::json(&json!({ "deleted": name.to_string() }))?,
        Output::Text => println!("deleted the project {name}"),
    }
    Ok(())
}

pub(super) fn count_of_runs(count: usize) -> String {
    if count == 1 { "1 run".to_owned() } else { format!("{count} runs") }
}

/// Returns the runs that have changed.
pub(super) async fn order(api: &Api, base: &str, job: &str, verb: &str) -> anyhow::Result<Vec<Run>> {
    let path = format!("{base}/jobs/{}/{verb}", job.parse::<JobName>()?);
    Ok(api.send(api.request(Method::POST, &path)).await?.json::<Runs>().await?.runs)
}

/// Pauses or resumes a job, and shows its status.
async fn switch(api: &Api, project: InProject, job: &str, verb: &str, output: Output) -> anyhow::Result<()> {
    let base = base(api, project).await?;
    order(api, &base, job, verb).await?;
    let mut status: Status = get(api, &base).await?;
    status.jobs.retain(|other| other.name == job);
    show(&status, output)
}

pub(super) async fn get<T: DeserializeOwned>(api: &Api, path: &str) -> anyhow::Result<T> {
    serde_json::from_value(api.get(path).await?).context("cannot read the answer of the jobs plugin")
}

/// The path of the project's routes.
async fn base(api: &Api, InProject { project }: InProject) -> anyhow::Result<String> {
    let here = Workspace::around(Path::new(".")).ok().filter(Workspace::is_project);
    if let Some(name) = project.or(here.map(|here| here.project(here.root()).name)) {
        return Ok(format!("/artifacts/jobs/{}", name.parse::<ProjectName>()?));
    }
    let names = deployed_projects(api).await?;
    match names.as_slice() {
        [name] => Ok(format!("/artifacts/jobs/{name}")),
        [] => Err(Failure::new(Class::NotFound, "no project is deployed")
            .advise("Deploy one with `gossamer job deploy`.")
            .into()),
        _ => Err(Failure::new(Class::Failed, "there are several projects")
            .advise(format!("Give --project: {}.", names.join(", ")))
            .into()),
    }
}

/// A refused deployment leaves a repository without a tag, which does not count.
async fn deployed_projects(api: &Api) -> anyhow::Result<Vec<String>> {
    let catalog = api.get("/v2/_catalog?last=artifacts/jobs&n=1000").await?;
    let names = items(&catalog, "repositories")
        .filter_map(|name| name.as_str()?.strip_prefix("artifacts/jobs/")?.strip_suffix("/project"));
    let mut deployed = Vec::new();
    for name in names {
        let tags = api.get(&format!("/v2/artifacts/jobs/{name}/project/tags/list?n=1")).await?;
        if items(&tags, "tags").next().is_some() {
            deployed.push(name.to_owned());
        }
    }
    Ok(deployed)
}

pub(super) fn path_of(base: &str, run: &str) -> String {
    format!("{base}/runs/{}", run.replace(['/', '?', '#', '%'], "+"))
}

pub(super) async fn runs(
    api: &Api,
    base: &str,
    mut wanted: Wanted,
    limit: usize,
) -> anyhow::Result<Vec<Run>> {
    let mut runs = Vec::new();
    while runs.len() < limit {
        wanted.limit = Some(limit - runs.len());
        let page: Runs =
            api.send(api.request(Method::GET, &format!("{base}/runs")).query(&wanted)).await?.json().await?;
        runs.extend(page.runs);
        wanted.after = page.next;
        if wanted.after.is_none() {
            return Ok(runs);
        }
    }
    if limit > 1 {
        eprintln!("gossamer: there are older runs; see --limit and --all");
    }
    Ok(runs)
}

pub(super) fn show(status: &Status, output: Output) -> anyhow::Result<()> {
    if output == Output::Json {
        return print::json(status);
    }
    let last = |run: &Run| format!("{} {}", written(Some(run.scheduled_at)), run.state);
    let row = |job: &Job| {
        [
            job.name.clone(),
            job.interval.clone().unwrap_or_default(),
            if job.paused { "paused".to_owned() } else { written(job.next) },
            job.last_run.as_ref().map(last).unwrap_or_default(),
            job.failed.to_string(),
            job.overdue.to_string(),
            job.on.join(" "),
            job.upstream.join(" "),
        ]
    };
    print::table(
        ["JOB", "INTERVAL", "NEXT", "LAST RUN", "FAILED", "OVERDUE", "ON", "AFTER"],
        &status.jobs.iter().map(row).collect::<Vec<_>>(),
    );
    status
        .last
        .iter()
        .flat_map(|last| &last.problems)
        .for_each(|problem| println!("the last push was refused: {problem}"));
    status.deployer.iter().for_each(|deployer| println!("pushes start jobs where {deployer} may pull"));
    status.problem.iter().for_each(|problem| println!("problem: {problem}"));
    for job in &status.jobs {
        job.undelivered.iter().for_each(|line| println!("job {}: {line}", job.name));
        job.sweep.iter().for_each(|sweep| println!("job {}: {}", job.name, batches::progress(sweep)));
        if let Some(oldest) = &job.oldest_stale {
            println!(
                "job {}: {} stale, the oldest is {oldest}; see `gossamer job runs --stale`",
                job.name, job.stale
            );
        }
    }
    if status.missed_pushes_at.is_some() {
        println!(
            "pushes before {} may have started no run: the event log had been trimmed",
            written(status.missed_pushes_at)
        );
    }
    Ok(())
}

pub(super) fn list(runs: &[Run], output: Output) -> anyhow::Result<()> {
    if output == Output::Json {
        return print::json(&runs);
    }
    let row = |run: &Run| {
        let took = run
            .started_at
            .zip(run.ended_at)
            .map(|(started, ended)| format!("{:.1}s", (ended - started).as_seconds_f64()));
        let pushed = run.push.as_ref().map(|push| match &push.tag {
            Some(tag) => format!("{}:{tag}", push.repository),
            None => format!("{}@{}", push.repository, push.digest),
        });
        [
            run.id.clone(),
            state(run),
            written(run.started_at),
            took.unwrap_or_default(),
            names::shortened(&pushed.unwrap_or_default()).to_owned(),
            reason(run),
        ]
    };
    print::table(
        ["RUN", "STATE", "STARTED", "TOOK", "PUSH", "REASON"],
        &runs.iter().map(row).collect::<Vec<_>>(),
    );
    Ok(())
}

pub(super) fn state(run: &Run) -> String {
    if run.is_skipped { "skipped".to_owned() } else { run.state.to_string() }
}

pub(super) fn reason(run: &Run) -> String {
    let notes = [
        run.reason.clone(),
        run.stale_after.as_ref().map(|upstream| format!("stale since the replay of {upstream}")),
        run.standing().map(|earlier| format!("until it starts, its result is {}", earlier.state)),
        run.batch.as_ref().filter(|_| !run.state.has_ended()).map(|batch| format!("part of {batch}")),
    ];
    notes.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

pub(super) fn written(time: Option<OffsetDateTime>) -> String {
    time.and_then(|time| time.to_utc().truncate_to_second().format(&Rfc3339).ok()).unwrap_or_default()
}

/// A day stands for this time of it.
fn time(text: Option<String>, of_day: &str) -> anyhow::Result<Option<OffsetDateTime>> {
    let parse = |text: String| {
        parse_time(&format!("{text}T{of_day}Z")).or_else(|_| parse_time(&text)).map_err(anyhow::Error::msg)
    };
    Ok(text.map(parse).transpose()?.map(Into::into))
}
