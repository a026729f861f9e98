//! The routes below `/artifacts/jobs/PROJECT`. Cores send them to the project's owner.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Bytes, to_bytes};
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use gossamer_jobs::run::Log;
use gossamer_sdk::beskar::ApiError;
use serde::Deserialize;
use time::OffsetDateTime;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::Jobs;
use crate::health::Health;
use crate::record::Run;
use crate::store::{self, Error};
use crate::types::{Job, ProjectName, Replay, Runs, Status, Wanted};
use crate::worker::{Command, Order, Project, View};

const LIMIT: usize = 50;
const LIMIT_MAX: usize = 1000;

/// How long a request waits for this instance to become the owner and to load the project.
const LOADED_WITHIN: Duration = Duration::from_secs(5);
/// A command whose records the registry refuses is answered then, before the core gives up on it.
const RECORDED_WITHIN: Duration = Duration::from_secs(10);

/// The offset in the log at which an answer begins.
const LOG_OFFSET: &str = "log-offset";

type Shared = State<Arc<Jobs>>;

#[derive(Deserialize)]
struct Offset {
    #[serde(default)]
    from: u64,
    /// Only so many bytes at the end are wanted.
    last: Option<usize>,
    /// 1 for the result before the last replay, and so on.
    #[serde(default)]
    earlier: usize,
}

pub(crate) fn router(jobs: Arc<Jobs>) -> Router {
    Router::new()
        .route("/artifacts/jobs/{project}", get(status).delete(delete))
        .route("/artifacts/jobs/{project}/runs", get(runs))
        .route("/artifacts/jobs/{project}/runs/{id}", get(run))
        .route("/artifacts/jobs/{project}/runs/{id}/log", get(output))
        .route("/artifacts/jobs/{project}/runs/{id}/cancel", post(cancel))
        .route("/artifacts/jobs/{project}/replay", post(replay))
        .route("/artifacts/jobs/{project}/jobs/{job}/trigger", post(trigger))
        .route("/artifacts/jobs/{project}/jobs/{job}/pause", post(pause))
        .route("/artifacts/jobs/{project}/jobs/{job}/resume", post(resume))
        .route("/artifacts/jobs/{project}/jobs/{job}/sweep", post(sweep))
        .route("/artifacts/jobs/{project}/batches/{id}/cancel", post(cancel_batch))
        .with_state(jobs)
}

async fn loaded(jobs: &Jobs, name: &str) -> Result<Arc<Project>, ApiError> {
    // Cores authorise the name as it is written.
    let parsed = name.parse::<ProjectName>().ok().filter(|parsed| parsed.to_string() == name);
    let (unknown, deadline) =
        (|| ApiError::NotFound(format!("the deployed project {name}")), Instant::now() + LOADED_WITHIN);
    let name = parsed.ok_or_else(unknown)?;
    let is_deleted = |project: Arc<Project>| {
        let view = project.view.borrow();
        view.is_loaded && view.saved.last.is_none()
    };
    if jobs.owned(&name).is_none_or(is_deleted)
        && jobs.host.context.registry.tags(name.pushed()).await?.is_empty()
    {
        return Err(unknown());
    }
    loop {
        let project = jobs.owned(&name);
        if let Some(project) = project.as_ref().filter(|project| project.view.borrow().is_loaded) {
            return Ok(Arc::clone(project));
        }
        if Instant::now() >= deadline {
            let problem = project.and_then(|project| {
                project.view.borrow().problem.clone().or(project.trouble.borrow().clone())
            });
            return Err(problem.map_or_else(|| ApiError::not_owner(&name), ApiError::Busy));
        }
        sleep(Duration::from_millis(20)).await;
    }
}

async fn status(State(jobs): Shared, Path(name): Path<String>) -> Result<Json<Status>, ApiError> {
    let (project, now) = (loaded(&jobs, &name).await?, OffsetDateTime::now_utc());
    let (view, trouble) = (project.view.borrow(), project.trouble.borrow().clone());
    let jobs = view.deployment.iter().flat_map(|deployment| &deployment.jobs).map(|(name, job)| {
        let health = Health::of(view.history.of_job(name), job.spec.notify.sla, view.is_paused(name), now);
        Job {
            name: name.clone(),
            interval: job.spec.has_schedule.then(|| job.spec.job.schedule.interval.to_string()),
            next: view.history.next_slot(&job.spec, now),
            on: job.spec.on.iter().flat_map(|on| on.repositories()).map(str::to_owned).collect(),
            upstream: job.upstream.iter().cloned().collect(),
            paused: view.is_paused(name),
            last_run: health.last.map(|run| explained(&view, run)),
            failed: health.failed,
            overdue: health.overdue,
            stale: health.stale,
            oldest_stale: health.oldest_stale.map(|run| run.id.clone()),
            sweep: view.saved.sweeps.get(name).map(|sweep| view.history.sweep_status(&job.spec, sweep, now)),
            undelivered: view.undelivered.get(name).cloned().unwrap_or_default(),
        }
    });
    Ok(Json(Status {
        deployed: view.saved.deployed,
        deployer: view.deployer().map(str::to_owned),
        last: view.saved.last.clone(),
        problem: trouble
            .or(view.problem.clone())
            .or(view.feed_problem.clone())
            .or(view.deployer_problem())
            .or(view.schedule_problem())
            .or(view.clock_problem(now)),
        missed_pushes_at: view.saved.missed_pushes_at,
        jobs: jobs.collect(),
    }))
}

async fn runs(
    State(jobs): Shared,
    Path(name): Path<String>,
    Query(wanted): Query<Wanted>,
) -> Result<Json<Runs>, ApiError> {
    let project = loaded(&jobs, &name).await?;
    let (view, limit) = (project.view.borrow(), wanted.limit.unwrap_or(LIMIT).clamp(1, LIMIT_MAX));
    let is_known = |job: &&String| {
        view.deployment.iter().any(|deployment| deployment.jobs.contains_key(*job))
            || view.history.all().any(|run| run.job == **job)
    };
    if let Some(job) = wanted.job.as_ref().filter(|job| !is_known(job)) {
        return Err(ApiError::NotFound(format!("the job {job}")));
    }
    let after = wanted.after.as_deref().map(|id| view.run(id)).transpose()?;
    let is_wanted = |run: &&Run| {
        wanted.job.as_ref().is_none_or(|job| *job == run.job)
            && wanted.state.is_none_or(|state| state == run.state)
            && wanted.batch.as_ref().is_none_or(|batch| run.is_part_of(batch))
            && (!wanted.stale || run.stale_after.is_some())
            && after.is_none_or(|after| (run.key(), &run.id) < (after.key(), &after.id))
    };
    let mut found: Vec<_> = view.history.all().filter(is_wanted).collect();
    found.sort_by_key(|run| Reverse((run.key(), &run.id)));
    let runs: Vec<_> = found.iter().take(limit).map(|run| without_marks(explained(&view, run))).collect();
    Ok(Json(Runs {
        next: runs.last().filter(|_| found.len() > limit).map(|last| last.id.clone()),
        ..Runs::of(runs)
    }))
}

async fn run(State(jobs): Shared, Path((name, id)): Path<(String, String)>) -> Result<Json<Run>, ApiError> {
    let project = loaded(&jobs, &name).await?;
    let view = project.view.borrow();
    Ok(Json(explained(&view, view.run(&id)?)))
}

/// Keeps lists small.
fn without_marks(run: Run) -> Run {
    Run { marks: Vec::new(), earlier: run.earlier.into_iter().map(without_marks).collect(), ..run }
}

fn explained(view: &View, run: &Run) -> Run {
    let marks = view.live.get(&run.id).map_or_else(|| run.marks.clone(), |live| live.log.marks());
    let run = &Run { progress: None, marks, ..run.clone() };
    if let Some(reason) = view.live.get(&run.id).and_then(|live| live.reason.borrow().clone()) {
        return Run { reason: Some(reason), ..run.clone() };
    }
    Run { reason: view.waits_for(run, OffsetDateTime::now_utc()).or(run.reason.clone()), ..run.clone() }
}

async fn output(
    State(jobs): Shared,
    Path((name, id)): Path<(String, String)>,
    Query(Offset { from, last, earlier }): Query<Offset>,
) -> Result<Response, ApiError> {
    let project = loaded(&jobs, &name).await?;
    let from = usize::try_from(from).unwrap_or(usize::MAX);
    let live = project.view.borrow().live.get(&id).cloned();
    let run = project.view.borrow().run(&id)?.clone();
    let run = [&run].into_iter().chain(&run.earlier).nth(earlier);
    let run = run.ok_or_else(|| ApiError::NotFound(format!("the earlier result {earlier} of {id}")))?;
    let output: Bytes = match (live.filter(|_| !run.state.has_ended()), run.log) {
        (Some(live), _) => live.log.so_far(from).into(),
        (None, Some(blob)) => {
            // A log is no artifact for admission to judge, but reading it takes the user's `pull`.
            let registry = &jobs.host.context.registry;
            registry.manifest(&project.name.runs, &blob.into()).await?;
            let body = registry.as_plugin().blob(&project.name.runs, &blob).await?;
            let whole =
                to_bytes(body.ok_or_else(|| ApiError::NotFound(format!("the log of {id}")))?, usize::MAX)
                    .await
                    .map_err(ApiError::internal)?;
            // Until the run has ended, only the beginning stays as it is.
            let end = if run.state.has_ended() { whole.len() } else { whole.len().min(Log::HALF_BYTES) };
            whole.slice(from.min(end)..end)
        }
        (None, None) => Bytes::new(),
    };
    let skipped = last.map_or(0, |last| output.len().saturating_sub(last));
    let offset = [(LOG_OFFSET, from.saturating_add(skipped).to_string())];
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], offset, output.slice(skipped..))
        .into_response())
}

async fn cancel(
    State(jobs): Shared,
    Path((name, id)): Path<(String, String)>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::Cancel(id)).await
}

async fn replay(
    State(jobs): Shared,
    Path(name): Path<String>,
    Json(replay): Json<Replay>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::Replay(replay)).await
}

async fn trigger(
    State(jobs): Shared,
    Path((name, job)): Path<(String, String)>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::Trigger(job)).await
}

async fn pause(
    State(jobs): Shared,
    Path((name, job)): Path<(String, String)>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::Pause(job)).await
}

async fn resume(
    State(jobs): Shared,
    Path((name, job)): Path<(String, String)>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::Resume(job)).await
}

async fn sweep(
    State(jobs): Shared,
    Path((name, job)): Path<(String, String)>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::Sweep(job)).await
}

async fn cancel_batch(
    State(jobs): Shared,
    Path((name, id)): Path<(String, String)>,
) -> Result<Json<Runs>, ApiError> {
    order(&jobs, &name, Order::CancelBatch(id)).await
}

/// 202 with the runs that are still being stopped.
async fn delete(State(jobs): Shared, Path(name): Path<String>) -> Result<(StatusCode, Json<Runs>), ApiError> {
    let stopping = order(&jobs, &name, Order::Delete).await?;
    Ok((if stopping.runs.is_empty() { StatusCode::OK } else { StatusCode::ACCEPTED }, stopping))
}

async fn order(jobs: &Jobs, name: &str, order: Order) -> Result<Json<Runs>, ApiError> {
    let project = loaded(jobs, name).await?;
    store::authorise(&jobs.host.context.registry, &project.name).await.map_err(|error| match error {
        Error::Registry(error) => error.into(),
        Error::Superseded | Error::Io(_) => ApiError::internal(error),
    })?;
    if let Some(reason) = project.trouble.borrow().as_ref() {
        return Err(ApiError::Busy(format!("nothing was changed, as {name} {reason}")));
    }
    let (answer, answered) = oneshot::channel();
    let gone = || ApiError::Busy(format!("the owner of {name} is changing"));
    project.commands.try_send(Command { order, answer }).map_err(|error| match error {
        TrySendError::Full(_) => ApiError::Busy(format!("too many commands for {name} are waiting")),
        TrySendError::Closed(_) => ApiError::not_owner(name),
    })?;
    let is_stuck = async {
        loop {
            sleep(RECORDED_WITHIN).await;
            if let Some(reason) = project.trouble.borrow().clone() {
                return reason;
            }
        }
    };
    tokio::select! {
        runs = answered => Ok(Json(runs.map_err(|_| gone())??)),
        reason = is_stuck => Err(ApiError::Aborted(format!(
            "{name} {reason}. The command may take effect once it can; look at `gossamer job runs` before you repeat it"
        ))),
    }
}
