//! The commands of `gossamer job` about a deployed project.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use gossamer_jobs::runtime::parse_time;
use gossamer_jobs::workspace::Workspace;
use gossamer_plugin_jobs::types::{Job, ProjectName, Replay, Run, Runs, State, Status, Wanted};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::api::Api;
use crate::cli::{Deployed, InProject, Output};
use crate::command::answer::items;
use crate::exit::{Class, Failure};
use crate::print;

pub(super) async fn run(command: Deployed, api: &Api, output: Output) -> anyhow::Result<ExitCode> {
    match command {
        Deployed::Status(project) => show(&get(api, &base(api, project).await?).await?, output)?,
        Deployed::Runs { job, state, limit, all, project } => {
            let mut wanted = Wanted::default();
            (wanted.job, wanted.state) = (job, serde_json::from_value(json!(state))?);
            list(
                &runs(api, &base(api, project).await?, wanted, if all { usize::MAX } else { limit }).await?,
                output,
            )?;
        }
        Deployed::Logs { run, follow, project } => {
            return logs(api, &base(api, project).await?, &run, follow, output).await;
        }
        Deployed::Replay { run, from, to, project } => {
            let mut replay = Replay::default();
            (replay.name, replay.from, replay.to) = (run, time(from, "00:00:00")?, time(to, "23:59:59")?);
            let request = api.request(Method::POST, &format!("{}/replay", base(api, project).await?));
            list(&api.send(request.json(&replay)).await?.json::<Runs>().await?.runs, output)?;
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

fn path_of(base: &str, run: &str) -> String {
    format!("{base}/runs/{}", run.replace(['/', '?', '#', '%'], "+"))
}

async fn runs(api: &Api, base: &str, mut wanted: Wanted, limit: usize) -> anyhow::Result<Vec<Run>> {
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

async fn logs(api: &Api, base: &str, name: &str, follows: bool, output: Output) -> anyhow::Result<ExitCode> {
    let mut path = path_of(base, name);
    if api.find(api.request(Method::GET, &path)).await?.is_none() {
        let mut wanted = Wanted::default();
        wanted.job = Some(name.to_owned());
        let newest = runs(api, base, wanted, 1)
            .await?
            .pop()
            .ok_or_else(|| Failure::new(Class::NotFound, format!("{name} has no run yet")))?;
        path = path_of(base, &newest.id);
    }
    let (mut seen, mut attempt) = (Vec::new(), None);
    let run = loop {
        // In this order, the output of a run that has ended is complete.
        let run: Run = get(api, &path).await?;
        if attempt.replace((run.replays, run.attempts)) != Some((run.replays, run.attempts)) {
            seen.clear();
        }
        let more = api
            .send(api.request(Method::GET, &format!("{path}/log?from={}", seen.len())))
            .await?
            .bytes()
            .await?;
        if output == Output::Text
            && std::io::stdout().write_all(&more).and_then(|()| std::io::stdout().flush()).is_err()
        {
            return Ok(ExitCode::SUCCESS);
        }
        seen.extend_from_slice(&more);
        if !follows || run.state.has_ended() {
            break run;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    };
    match output {
        Output::Json => print::json(&json!({ "run": run, "output": String::from_utf8_lossy(&seen) }))?,
        Output::Text => eprintln!(
            "gossamer: {}: {}{}",
            run.id,
            run.state,
            run.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default()
        ),
    }
    Ok(ExitCode::from(if follows && run.state != State::Success { Class::StepFailed.code() } else { 0 }))
}

pub(super) fn show(status: &Status, output: Output) -> anyhow::Result<()> {
    if output == Output::Json {
        return print::json(status);
    }
    let row = |job: &Job| {
        [
            job.name.clone(),
            job.interval.clone().unwrap_or_default(),
            written(job.next),
            job.on.join(" "),
            job.upstream.join(" "),
        ]
    };
    print::table(
        ["JOB", "INTERVAL", "NEXT", "ON", "AFTER"],
        &status.jobs.iter().map(row).collect::<Vec<_>>(),
    );
    status
        .last
        .iter()
        .flat_map(|last| &last.problems)
        .for_each(|problem| println!("the last push was refused: {problem}"));
    status.deployer.iter().for_each(|deployer| println!("pushes start jobs where {deployer} may pull"));
    status.problem.iter().for_each(|problem| println!("problem: {problem}"));
    if status.missed_pushes_at.is_some() {
        println!(
            "pushes before {} may have started no run: the event log had been trimmed",
            written(status.missed_pushes_at)
        );
    }
    Ok(())
}

fn list(runs: &[Run], output: Output) -> anyhow::Result<()> {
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
            run.state.to_string(),
            written(run.started_at),
            took.unwrap_or_default(),
            pushed.unwrap_or_default(),
            run.reason.clone().unwrap_or_default(),
        ]
    };
    print::table(["RUN", "STATE", "STARTED", "TOOK", "PUSH", ""], &runs.iter().map(row).collect::<Vec<_>>());
    Ok(())
}

fn written(time: Option<OffsetDateTime>) -> String {
    time.and_then(|time| time.to_utc().truncate_to_second().format(&Rfc3339).ok()).unwrap_or_default()
}

/// A day stands for this time of it.
fn time(text: Option<String>, of_day: &str) -> anyhow::Result<Option<OffsetDateTime>> {
    let parse = |text: String| {
        parse_time(&format!("{text}T{of_day}Z")).or_else(|_| parse_time(&text)).map_err(anyhow::Error::msg)
    };
    Ok(text.map(parse).transpose()?.map(Into::into))
}
