//! The commands of `gossamer job` about a deployed project.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use gossamer_jobs::job::JobName;
use gossamer_jobs::runtime::parse_time;
use gossamer_jobs::workspace::Workspace;
use gossamer_plugin_jobs::types::{Job, ProjectName, Replay, Run, Runs, State, Status, Wanted};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::time::Instant;

use crate::api::Api;
use crate::cli::{Deployed, InProject, Output};
use crate::command::answer::items;
use crate::exit::{Class, Failure};
use crate::{names, print};

/// How long a log is followed while no instance of the plugin answers.
const OWNER_CHANGE_MAX: Duration = Duration::from_secs(60);

/// How long the first run of a job that is due is awaited.
const RECORDED_WITHIN: Duration = Duration::from_secs(30);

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
        Deployed::Trigger { job, follow, project } => {
            let base = base(api, project).await?;
            let runs = order(api, &base, &job, "trigger").await?;
            if let Some(run) = runs.first().filter(|_| follow) {
                return logs(api, &base, &run.id, true, output).await;
            }
            list(&runs, output)?;
        }
        Deployed::Pause { job, project } => switch(api, project, &job, "pause", output).await?,
        Deployed::Resume { job, project } => switch(api, project, &job, "resume", output).await?,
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

/// Returns the runs that have changed.
async fn order(api: &Api, base: &str, job: &str, verb: &str) -> anyhow::Result<Vec<Run>> {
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

fn after_common_lines<'a>(shown: &[u8], log: &'a [u8]) -> &'a [u8] {
    let mut rest = log;
    for line in shown.split_inclusive(|byte| *byte == b'\n') {
        let Some(after) = rest.strip_prefix(line) else { break };
        rest = after;
    }
    rest
}

/// The log is that after `seen` bytes if the run still has these replays and attempts, and else all of it.
async fn run_and_log(
    api: &Api,
    path: &str,
    attempt: Option<(u32, u32)>,
    seen: usize,
) -> anyhow::Result<(Run, Vec<u8>)> {
    // In this order, the output of a run that has ended is complete.
    let run: Run = get(api, path).await?;
    let from = if attempt == Some((run.replays, run.attempts)) { seen } else { 0 };
    let log = api.send(api.request(Method::GET, &format!("{path}/log?from={from}"))).await?.bytes().await?;
    // The request may have waited for the next owner, in whose log the offset means something else.
    if from > 0 && !log.is_empty() && !run.state.has_ended() {
        let Run { attempts, .. } = get(api, path).await?;
        if attempts != run.attempts {
            return Ok((run, Vec::new()));
        }
    }
    Ok((run, log.into()))
}

/// Waits for the first run of a job that is due, which is recorded a moment after its deployment.
async fn newest_run(api: &Api, base: &str, name: &str) -> anyhow::Result<Run> {
    let deadline = Instant::now() + RECORDED_WITHIN;
    loop {
        // In this order, because a slot ceases to be the next when its run is recorded.
        let status: Status = get(api, base).await?;
        let mut wanted = Wanted::default();
        wanted.job = Some(name.to_owned());
        if let Some(run) = runs(api, base, wanted, 1).await?.pop() {
            return Ok(run);
        }
        let next = status.jobs.iter().find(|job| job.name == name && !job.paused).and_then(|job| job.next);
        if next.is_none_or(|slot| slot > OffsetDateTime::now_utc()) || Instant::now() >= deadline {
            return Err(Failure::new(Class::NotFound, format!("{name} has no run yet")).into());
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

async fn logs(api: &Api, base: &str, name: &str, follows: bool, output: Output) -> anyhow::Result<ExitCode> {
    let mut path = path_of(base, name);
    if api.find(api.request(Method::GET, &path)).await?.is_none() {
        path = path_of(base, &newest_run(api, base, name).await?.id);
    }
    let (mut seen, mut attempt) = (Vec::new(), None);
    let mut answered_at = Instant::now();
    let run = loop {
        let (run, more) = match run_and_log(api, &path, attempt, seen.len()).await {
            Err(error)
                if follows
                    && Failure::status_of(&error).is_some_and(|status| status.is_server_error())
                    && answered_at.elapsed() < OWNER_CHANGE_MAX =>
            {
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
            answer => answer?,
        };
        answered_at = Instant::now();
        // The log of the next attempt begins with what was recorded, which may be less than was shown.
        let mut shown = Vec::new();
        match attempt.replace((run.replays, run.attempts)) {
            Some((replays, _)) if replays != run.replays => seen.clear(),
            Some((_, attempts)) if attempts != run.attempts => shown = std::mem::take(&mut seen),
            Some(_) | None => {}
        }
        let new = after_common_lines(&shown, &more);
        if output == Output::Text
            && std::io::stdout().write_all(new).and_then(|()| std::io::stdout().flush()).is_err()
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
    }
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
            names::shortened(&pushed.unwrap_or_default()).to_owned(),
            run.reason.clone().unwrap_or_default(),
        ]
    };
    print::table(
        ["RUN", "STATE", "STARTED", "TOOK", "PUSH", "REASON"],
        &runs.iter().map(row).collect::<Vec<_>>(),
    );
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
