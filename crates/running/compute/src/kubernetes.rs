//! Kubernetes: a manifest is a suspended CronJob, and a run is a Job.

pub(crate) mod definition;
mod logs;
mod request;
mod status;

use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt as _;
use gossamer_drivers::Manifest;
use http::header::{HeaderValue, USER_AGENT};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams, PostParams, WatchParams};
use kube::{Api, Client, Config, ResourceExt as _};
use serde_json::json;
use tokio::time::{sleep, timeout};

use self::definition::{LABEL, Settings};
use self::request::{answer, retried};
use crate::error::optional;
use crate::{Cursor, Error, Parameters, Provider, Registration, Sink, State, Status, manifest};

/// A Job does not change when its pod does, so a watch on it is not enough for long.
const WATCH_MAX: Duration = Duration::from_secs(2);

/// Keeps a watch that fails at once from making a busy loop.
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) struct Kubernetes {
    definitions: Api<CronJob>,
    jobs: Api<Job>,
    pods: Api<Pod>,
    events: Api<Event>,
    settings: Settings,
}

impl Kubernetes {
    pub(crate) async fn from_env() -> Result<Self, Error> {
        let mut config =
            Config::infer().await.map_err(|error| Error::Settings(format!("{error}; set KUBECONFIG")))?;
        let agent = HeaderValue::from_static(concat!("gossamer/", env!("CARGO_PKG_VERSION")));
        config.headers.push((USER_AGENT, agent));
        let client = Client::try_from(config).map_err(Error::settings)?;
        Ok(Self {
            definitions: Api::default_namespaced(client.clone()),
            jobs: Api::default_namespaced(client.clone()),
            pods: Api::default_namespaced(client.clone()),
            events: Api::default_namespaced(client),
            settings: Settings::from_env()?,
        })
    }

    /// Refuses any other Job, so that a mistyped name cancels nothing.
    async fn job(&self, run: &str) -> Result<Job, Error> {
        let is_name = !run.is_empty() && run.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let job = if is_name { retried(|| self.jobs.get_opt(run)).await? } else { None };
        job.filter(|job| job.labels().contains_key(LABEL)).ok_or_else(|| Error::no_run(run))
    }

    async fn pods(&self, job: &Job) -> Result<Vec<Pod>, Error> {
        let label = format!("batch.kubernetes.io/controller-uid={}", job.uid().unwrap_or_default());
        let of_job = ListParams::default().labels(&label);
        let mut pods = retried(|| self.pods.list(&of_job)).await?.items;
        pods.sort_by_key(Pod::creation_timestamp);
        Ok(pods)
    }

    /// The last warning about the pod that waits, such as a missing Secret, or else about the Job that cannot create one,
    /// such as a quota or Pod Security. The user may lack the right to see it.
    async fn obstacle(&self, job: &Job, pods: &[Pod]) -> Option<String> {
        let fields = match pods.last().filter(|pod| !status::has_ended(pod)) {
            Some(pod) if status::is_explained(pod) => return None,
            Some(pod) => format!("involvedObject.uid={},type=Warning", pod.uid()?),
            None => format!("involvedObject.uid={},reason=FailedCreate", job.uid()?),
        };
        let last = self.last_event(&fields).await.ok()??;
        status::explanation(last.reason.as_deref(), last.message.as_deref())
    }

    /// Whether the pod that counts as a success was stopped. Such a pod is soon gone, and only events tell of it.
    async fn was_interrupted(&self, job: &Job, pods: &[Pod]) -> Result<bool, Error> {
        if let Some(pod) = status::succeeded(pods) {
            return Ok(status::was_stopped(pod));
        }
        if job.status.as_ref().and_then(|status| status.succeeded).unwrap_or(0) == 0 {
            return Ok(false);
        }
        let creation =
            format!("involvedObject.uid={},reason=SuccessfulCreate", job.uid().unwrap_or_default());
        let message = self.last_event(&creation).await?.and_then(|event| event.message).unwrap_or_default();
        let Some((_, pod)) = message.split_once("Created pod: ") else { return Ok(false) };
        let kill = format!(
            "involvedObject.name={pod},involvedObject.fieldPath=spec.containers{{main}},reason=Killing"
        );
        Ok(self.last_event(&kill).await?.is_some())
    }

    /// None also if the user may not list events.
    async fn last_event(&self, fields: &str) -> Result<Option<Event>, Error> {
        match answer(self.events.list(&ListParams::default().fields(fields))).await {
            Err(Error::Denied(_)) => Ok(None),
            events => Ok(events?.items.into_iter().max_by_key(|event| event.last_timestamp.clone())),
        }
    }

    fn new_job(&self, run: &str, manifest: &Manifest, parameters: &Parameters) -> Result<Job, Error> {
        let job = definition::job(run, manifest, &manifest::values(manifest, parameters)?, &self.settings)?;
        serde_json::from_value(job).map_err(|error| Error::Rejected(error.to_string()))
    }

    /// Only this run has the Job's name, so one that exists was created by a request whose answer was lost.
    async fn create(&self, job: &Job) -> Result<(), Error> {
        let created = retried(|| async {
            match self.jobs.create(&PostParams::default(), job).await {
                Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
                answer => answer.map(drop),
            }
        });
        match created.await {
            // The quota is checked before the name, and this very Job may have filled it.
            Err(Error::Denied(reason))
                if reason.contains("exceeded quota") || reason.contains("unknown for quota") =>
            {
                optional(self.job(&job.name_any()).await)?.map(drop).ok_or(Error::Unavailable(reason))
            }
            Err(Error::Unavailable(reason) | Error::Busy(reason)) => Err(Error::Unavailable(format!(
                "{reason}; the run {} may have been started all the same",
                job.name_any()
            ))),
            answer => answer,
        }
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
        let name = definition::name(manifest.name.as_str());
        let object = Patch::Apply(definition::cron_job(manifest, &self.settings)?);
        let known = retried(|| self.definitions.get_opt(&name)).await?;
        if known.is_some_and(|known| !known.labels().contains_key(LABEL)) {
            return Err(Error::name_taken("a CronJob"));
        }
        let how = PatchParams::apply("gossamer").force().validation_strict();
        let stored = retried(|| self.definitions.patch(&name, &how, &object)).await?;
        Ok(Registration { name, revision: stored.metadata.generation.unwrap_or(1).unsigned_abs() })
    }

    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error> {
        let run = format!("{}-{}", definition::name(manifest.name.as_str()), manifest::random_id()?);
        let job = self.new_job(&run, manifest, parameters)?;
        self.register(manifest).await?;
        self.create(&job).await?;
        Ok(run)
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        let run = manifest::run_name(manifest, key);
        if optional(self.job(&run).await)?.is_none() {
            self.create(&self.new_job(&run, manifest, &Parameters::new())?).await?;
        }
        Ok(run)
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        let mut job = self.job(run).await?;
        let pods = self.pods(&job).await?;
        if !status::has_annotation(&job, status::INTERRUPTED) && self.was_interrupted(&job, &pods).await? {
            job.annotations_mut().insert(status::INTERRUPTED.to_owned(), "true".to_owned());
            let patch =
                Patch::Merge(json!({ "metadata": { "annotations": { status::INTERRUPTED: "true" } } }));
            // Only later readers need it, and this user may lack the right.
            drop(answer(self.jobs.patch(run, &PatchParams::default(), &patch)).await);
        }
        let mut status = status::of(&job, &pods, Timestamp::now());
        if status.state == State::Pending {
            status.reason = self.obstacle(&job, &pods).await.or(status.reason);
        }
        Ok(status)
    }

    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        let job = self.job(run).await?;
        logs::pass_on(&self.pods, &job, &self.pods(&job).await?, cursor, sink).await
    }

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        if !status::of(&self.job(run).await?, &[], Timestamp::now()).state.has_ended() {
            // Unlike a deletion or a suspension, a deadline leaves a Job that has ended.
            let patch = json!({
                "metadata": { "annotations": { status::CANCELLED: "true" } }, "spec": { "activeDeadlineSeconds": 1 },
            });
            let patch = Patch::Merge(patch);
            let how = PatchParams::default();
            retried(|| self.jobs.patch(run, &how, &patch)).await?;
        }
        Ok(())
    }

    async fn changed(&self, run: &str) {
        drop(tokio::join!(timeout(WATCH_MAX, self.watch(run)), sleep(PAUSE)));
    }
}
