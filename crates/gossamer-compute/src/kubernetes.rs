//! Kubernetes: a manifest is a suspended CronJob, and a run is a Job.

pub(crate) mod definition;
mod status;

use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use futures::{AsyncBufReadExt as _, StreamExt as _};
use gossamer_drivers::Manifest;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{ListParams, LogParams, Patch, PatchParams, PostParams, WatchParams};
use kube::{Api, Client, Config, ResourceExt as _};
use serde_json::json;
use tokio::time::{sleep, timeout};

use self::definition::LABEL;
use crate::{Cursor, Error, Parameters, Provider, Registration, Sink, State, Status, Stream, manifest};

/// The client itself would wait for ever.
const ANSWER_MAX: Duration = Duration::from_secs(30);

/// A Job does not change when its pod does, so a watch on it is not enough for long.
const WATCH_MAX: Duration = Duration::from_secs(2);

/// Keeps a watch that fails at once from making a busy loop.
const PAUSE: Duration = Duration::from_millis(200);

/// The offset in a log that has been read to its end.
const WHOLE: usize = usize::MAX;

pub(crate) struct Kubernetes {
    definitions: Api<CronJob>,
    jobs: Api<Job>,
    pods: Api<Pod>,
    events: Api<Event>,
}

impl Kubernetes {
    pub(crate) async fn from_env() -> Result<Self, Error> {
        let config =
            Config::infer().await.map_err(|error| Error::Settings(format!("{error}; set KUBECONFIG")))?;
        let client = Client::try_from(config).map_err(Error::settings)?;
        Ok(Self {
            definitions: Api::default_namespaced(client.clone()),
            jobs: Api::default_namespaced(client.clone()),
            pods: Api::default_namespaced(client.clone()),
            events: Api::default_namespaced(client),
        })
    }

    /// Refuses any other Job, so that a mistyped name cancels nothing.
    async fn job(&self, run: &str) -> Result<Job, Error> {
        let is_name = !run.is_empty() && run.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let job = if is_name { answer(self.jobs.get_opt(run)).await? } else { None };
        job.filter(|job| job.labels().contains_key(LABEL)).ok_or_else(|| Error::no_run(run))
    }

    async fn pods(&self, job: &Job) -> Result<Vec<Pod>, Error> {
        let label = format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default());
        let mut pods = answer(self.pods.list(&ListParams::default().labels(&label))).await?.items;
        pods.sort_by_key(Pod::creation_timestamp);
        Ok(pods)
    }

    /// Why a Job has no pod, such as a quota or Pod Security. The user may lack the right to see it.
    async fn obstacle(&self, job: &Job) -> Option<String> {
        let fields = format!("involvedObject.uid={},reason=FailedCreate", job.uid()?);
        answer(self.events.list(&ListParams::default().fields(&fields).limit(1)))
            .await
            .ok()?
            .items
            .pop()?
            .message
    }

    async fn watch(&self, run: &str) -> Option<()> {
        let version = self.jobs.get(run).await.ok()?.resource_version()?;
        let one = WatchParams::default().fields(&format!("metadata.name={run}")).disable_bookmarks();
        pin!(self.jobs.watch(&one, &version).await.ok()?).next().await.map(drop)
    }
}

#[async_trait]
impl Provider for Kubernetes {
    async fn register(&self, manifest: &Manifest) -> Result<Registration, Error> {
        let (name, object) = (definition::name(manifest.name.as_str()), definition::cron_job(manifest)?);
        let known = answer(self.definitions.get_opt(&name)).await?;
        if known.is_some_and(|known| !known.labels().contains_key(LABEL)) {
            return Err(Error::name_taken("a CronJob"));
        }
        let how = PatchParams::apply("gossamer").force().validation_strict();
        let stored = answer(self.definitions.patch(&name, &how, &Patch::Apply(object))).await?;
        Ok(Registration { name, revision: stored.metadata.generation.unwrap_or(1).unsigned_abs() })
    }

    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error> {
        let job = definition::job(manifest, &manifest::values(manifest, parameters)?)?;
        let job: Job = serde_json::from_value(job).map_err(|error| Error::Rejected(error.to_string()))?;
        self.register(manifest).await?;
        Ok(answer(self.jobs.create(&PostParams::default(), &job)).await?.name_any())
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        let (name, job) = (
            manifest::run_name(manifest, key),
            definition::job(manifest, &manifest::values(manifest, &Parameters::new())?)?,
        );
        let mut job: Job = serde_json::from_value(job).map_err(|error| Error::Rejected(error.to_string()))?;
        (job.metadata.name, job.metadata.generate_name) = (Some(name.clone()), None);
        if crate::error::optional(self.job(&name).await)?.is_none() {
            answer(self.jobs.create(&PostParams::default(), &job)).await?;
        }
        Ok(name)
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        let job = self.job(run).await?;
        let mut status = status::of(&job, &self.pods(&job).await?);
        if status.state == State::Pending && status.attempts == 0 {
            status.reason = self.obstacle(&job).await;
        }
        Ok(status)
    }

    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        for pod in self.pods(&self.job(run).await?).await? {
            let Some(state) = status::container(&pod).filter(|state| state.waiting.is_none()) else {
                continue;
            };
            let (name, mut position) = (pod.name_any(), 0);
            let seen = cursor.offsets.entry(name.clone()).or_default();
            if *seen == WHOLE {
                continue;
            }
            let how = LogParams {
                container: Some("main".to_owned()),
                follow: cursor.follows,
                ..LogParams::default()
            };
            let Some(log) = crate::error::optional(answer(self.pods.log_stream(&name, &how)).await)? else {
                continue;
            };
            let (mut log, lost) =
                (pin!(log), |error| Error::Unavailable(format!("the log of {name}: {error}")));
            // A log has no offsets, so what was seen before a connection broke is read again and skipped.
            while let piece @ [_, ..] = log.fill_buf().await.map_err(lost)? {
                sink(Stream::Stdout, piece.get(seen.saturating_sub(position)..).unwrap_or_default());
                let length = piece.len();
                position += length;
                *seen = position.max(*seen);
                log.consume_unpin(length);
            }
            if state.terminated.is_some() {
                *seen = WHOLE;
            }
        }
        Ok(())
    }

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        if !status::of(&self.job(run).await?, &[]).state.has_ended() {
            // Unlike a deletion or a suspension, a deadline leaves a Job that has ended.
            let patch = json!({
                "metadata": { "annotations": { status::CANCELLED: "true" } }, "spec": { "activeDeadlineSeconds": 1 },
            });
            answer(self.jobs.patch(run, &PatchParams::default(), &Patch::Merge(patch))).await?;
        }
        Ok(())
    }

    async fn changed(&self, run: &str) {
        drop(tokio::join!(timeout(WATCH_MAX, self.watch(run)), sleep(PAUSE)));
    }
}

async fn answer<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    match timeout(ANSWER_MAX, request).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(kube::Error::Api(status))) => Err(Error::of_status(status.code, status.message)),
        Ok(Err(error @ kube::Error::Auth(_))) => Err(Error::Denied(gossamer_failure::chain(&error))),
        Ok(Err(error)) => Err(Error::Unavailable(format!(
            "Kubernetes cannot be reached: {}",
            gossamer_failure::chain(&error)
        ))),
        Err(_) => Err(Error::Unavailable(format!("Kubernetes did not answer in {} s", ANSWER_MAX.as_secs()))),
    }
}
