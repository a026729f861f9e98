//! Replays and sweeps, which queue many runs under one ID.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use gossamer_plugin_jobs::types::{Replay, Run, Runs, State, Status, SweepStatus, Wanted};
use reqwest::Method;
use tokio::time::{Instant, sleep};

use super::deployed::{count_of_runs, get, list, order, path_of, runs, written};
use super::logs::is_owner_changing;
use crate::api::Api;
use crate::cli::Output;
use crate::exit::Class;
use crate::print;

/// The stale runs that a replay names.
const NAMED_MAX: usize = 10;

const PROGRESS_EVERY: Duration = Duration::from_secs(5);

pub(super) fn is_id(text: &str) -> bool {
    let hash = text.strip_prefix("replay-").or(text.strip_prefix("sweep-"));
    hash.is_some_and(|hash| hash.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

pub(super) async fn replay(api: &Api, base: &str, replay: &Replay, output: Output) -> anyhow::Result<()> {
    let request = api.request(Method::POST, &format!("{base}/replay")).json(replay);
    let Runs { runs, stale, queued_before, .. } = api.send(request).await?.json().await?;
    list(&runs, output)?;
    let mut queued = runs.iter().filter(|run| run.state == State::Waiting);
    let count = count_of_runs(queued.clone().count());
    if replay.dry_run {
        eprintln!("gossamer: this would queue {count}; nothing was changed");
    } else if let Some(id) = queued.find_map(|run| run.batch.as_ref()) {
        eprintln!("gossamer: queued {count}; `gossamer job cancel {id}` ends the replay");
    }
    if let Some(count) = queued_before.filter(|count| *count > 0) {
        eprintln!(
            "gossamer: warning: left out {} that another replay or sweep has queued",
            count_of_runs(count)
        );
    }
    if !stale.is_empty() {
        let named = stale.iter().take(NAMED_MAX).cloned().collect::<Vec<_>>().join(", ");
        let more = if stale.len() > NAMED_MAX { ", …" } else { "" };
        let advice = if replay.downstream {
            "replay them once they have ended"
        } else {
            "--downstream repeats them too"
        };
        eprintln!(
            "gossamer: warning: this leaves {} stale: {named}{more}; {advice}",
            count_of_runs(stale.len())
        );
    }
    Ok(())
}

/// Returns once all runs have ended.
pub(super) async fn cancel(api: &Api, base: &str, id: &str, output: Output) -> anyhow::Result<()> {
    let request = api.request(Method::POST, &format!("{base}/batches/{id}/cancel"));
    let mut cancelled = api.send(request).await?.json::<Runs>().await?.runs;
    let mut wanted = Wanted::default();
    wanted.batch = Some(id.to_owned());
    wanted.state = Some(State::Running);
    for mut run in runs(api, base, wanted, usize::MAX).await? {
        while !run.state.has_ended() {
            sleep(Duration::from_millis(200)).await;
            run = get::<Run>(api, &path_of(base, &run.id)).await?;
        }
        cancelled.push(run);
    }
    match output {
        Output::Json => print::json(&cancelled)?,
        Output::Text => println!("cancelled {id}"),
    }
    Ok(())
}

pub(super) async fn sweep(
    api: &Api,
    base: &str,
    job: &str,
    follows: bool,
    output: Output,
) -> anyhow::Result<ExitCode> {
    let has_begun = last_sweep(get(api, base).await?, job).is_ok_and(|sweep| !sweep.state.has_ended());
    if !(follows && has_begun) {
        order(api, base, job, "sweep").await?;
    }
    let mut sweep = last_sweep(get(api, base).await?, job)?;
    let mut answered_at = Instant::now();
    let mut tell_at = Instant::now();
    while follows && !sweep.state.has_ended() {
        sleep(Duration::from_millis(500)).await;
        let status: Status = match get(api, base).await {
            Err(error) if is_owner_changing(&error, answered_at) => continue,
            status => status?,
        };
        answered_at = Instant::now();
        let problem = status.problem.as_ref().map(|problem| format!("; {problem}")).unwrap_or_default();
        let last = last_sweep(status, job)?;
        sweep = if last.id == sweep.id { last } else { judged_by_runs(api, base, sweep).await? };
        if answered_at >= tell_at && !sweep.state.has_ended() {
            eprintln!("gossamer: {}{problem}", progress(&sweep));
            tell_at = answered_at + PROGRESS_EVERY;
        }
    }
    match output {
        Output::Json => print::json(&sweep)?,
        Output::Text if follows => println!("{}", progress(&sweep)),
        Output::Text => println!("{} has begun; `gossamer job status` shows its progress", sweep.id),
    }
    Ok(ExitCode::from(if follows && sweep.state != State::Success { Class::StepFailed.code() } else { 0 }))
}

/// For a sweep that the next one has followed at once.
async fn judged_by_runs(api: &Api, base: &str, mut sweep: SweepStatus) -> anyhow::Result<SweepStatus> {
    let mut wanted = Wanted::default();
    wanted.batch = Some(sweep.id.clone());
    let runs = runs(api, base, wanted, usize::MAX).await?;
    sweep.found = sweep.found.max(runs.len());
    sweep.ended = sweep.found;
    sweep.unsuccessful = runs.iter().filter(|run| run.state != State::Success && !run.is_skipped).count();
    sweep.state = if sweep.unsuccessful + sweep.unreadable == 0 { State::Success } else { State::Failed };
    Ok(sweep)
}

fn last_sweep(status: Status, name: &str) -> anyhow::Result<SweepStatus> {
    let job = status.jobs.into_iter().find(|job| job.name == name);
    job.and_then(|job| job.sweep).with_context(|| format!("a deployment has ended the sweep of {name}"))
}

pub(super) fn progress(sweep: &SweepStatus) -> String {
    let SweepStatus { id, state, found, ended, unsuccessful, .. } = sweep;
    let bound = if sweep.is_listed { "" } else { "at least " };
    let mut text = format!(
        "{id} of {}: {state}, {ended} of {bound}{found} runs have ended",
        written(Some(sweep.started_at))
    );
    if *unsuccessful > 0 {
        text.push_str(&format!(", {unsuccessful} without success (`gossamer job runs --of {id}`)"));
    }
    if sweep.unreadable > 0 {
        text.push_str(&format!(
            "; repositories that the deployer or plugin/jobs may not pull: {}",
            sweep.unreadable
        ));
    } else if *found == 0 && sweep.is_listed {
        text.push_str("; nothing that plugin/jobs may pull matches the job's `on`");
    }
    if sweep.next.is_some() && state.has_ended() {
        text.push_str(&format!("; the next is due at {}", written(sweep.next)));
    }
    text
}
