//! Starts a run once, and with exactly its definition, while others write to the same name.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::api::{Api, unless_conflict};
use super::definition::Item;
use super::objects::{Evaluation, Job};
use crate::error::optional;
use crate::manifest::sha256;
use crate::{Error, Parameters, Registration};

/// How the guard of a parent begins, if it is that of a registered manifest or of a deployed job's step.
const MANIFEST_GUARD: &str = "gossamer_definition";
const STEP_GUARD: &str = "gossamer_step";

const CONFLICTS_MAX: u32 = 60;

/// A parameterized job.
pub(super) struct Parent<'a> {
    name: &'a str,
    job: Value,
    /// A parameter that is named after the definition's digest. A dispatch cannot name a version, but Nomad refuses
    /// one with a parameter that the current version lacks.
    guard: String,
}

#[derive(Deserialize)]
struct Dispatched {
    #[serde(rename = "DispatchedJobID")]
    id: String,
    /// Empty if an earlier call has created the job.
    #[serde(rename = "EvalID", default)]
    evaluation: String,
}

#[derive(Deserialize)]
struct Listed {
    #[serde(rename = "ID")]
    id: String,
}

#[derive(Deserialize)]
struct Versions {
    #[serde(rename = "Versions")]
    newest_first: Vec<Job>,
}

#[derive(Deserialize)]
struct Variable {
    #[serde(rename = "Items")]
    items: BTreeMap<String, IgnoredAny>,
}

impl<'a> Parent<'a> {
    /// Its guard is optional, so that `nomad job dispatch` works as well.
    pub(super) fn of_manifest(name: &'a str, job: Value) -> Self {
        Self::guarded(name, job, MANIFEST_GUARD, "/ParameterizedJob/MetaOptional")
    }

    /// Its guard is required, so that nobody repeats the step by accident.
    pub(super) fn of_step(name: &'a str, job: Value) -> Self {
        Self::guarded(name, job, STEP_GUARD, "/ParameterizedJob/MetaRequired")
    }

    fn guarded(name: &'a str, mut job: Value, prefix: &str, list: &str) -> Self {
        let guard = format!("{prefix}_{:.32}", sha256(job.to_string().as_bytes()));
        if let Some(parameters) = job.pointer_mut(list).and_then(Value::as_array_mut) {
            parameters.push(guard.as_str().into());
        }
        Self { name, job, guard }
    }

    pub(super) async fn register(&self, api: &Api) -> Result<Registration, Error> {
        let version = self.store_and(api, || async {
            let stored: Job = api.get(&["job", self.name], &[]).await?;
            let is_this = stored.parameters().any(|name| name == self.guard);
            Ok(is_this.then_some(stored.version))
        });
        Ok(Registration { name: self.name.to_owned(), revision: version.await? + 1 })
    }

    /// Nomad starts one run for all calls with the same token.
    pub(super) async fn dispatch(
        &self,
        api: &Api,
        mut values: Parameters,
        token: &str,
    ) -> Result<String, Error> {
        values.insert(self.guard.clone(), "1".to_owned());
        // `find_step` knows a step by the token in its ID.
        let infix = if self.guard.starts_with(STEP_GUARD) { token } else { "" };
        let body = json!({ "Meta": values, "IdPrefixTemplate": infix });
        let dispatched = self.store_and(api, || async {
            unless_conflict(
                api.post(&["job", self.name, "dispatch"], &[("idempotency_token", token)], &body).await,
            )
        });
        let Dispatched { id, evaluation } = dispatched.await?;
        if evaluation.is_empty() {
            ensure_evaluation(api, &id).await?;
        }
        Ok(id)
    }

    /// Stores the job and calls `next`, which returns `None` if it has met another version. Both are then repeated.
    async fn store_and<T, F>(&self, api: &Api, next: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<Option<T>, Error>>,
    {
        validate(api, &self.job).await?;
        for conflicts in 0..CONFLICTS_MAX {
            let known = optional(api.get::<Job>(&["job", self.name], &[]).await)?;
            if known.as_ref().is_some_and(|job| !job.is_ours()) {
                return Err(Error::name_taken("a job"));
            }
            if store(api, &self.job, known.map_or(0, |job| job.modify_index)).await?
                && let Some(done) = next().await?
            {
                return Ok(done);
            }
            let [share] = random()?;
            let longest =
                gossamer_failure::backoff(Duration::from_millis(100), Duration::from_secs(4), conflicts);
            sleep(longest * u32::from(share) / u32::from(u8::MAX)).await;
        }
        Err(Error::Unavailable(format!("others keep changing the job {}; try again", self.name)))
    }
}

/// The step that was started as the job `id`, or dispatched from `name` with `id` as its token.
pub(super) async fn find_step(api: &Api, name: &str, id: &str) -> Result<Option<String>, Error> {
    if let Some(job) = optional(api.get::<Job>(&["job", id], &[]).await)? {
        return if job.is_run() { Ok(Some(id.to_owned())) } else { Err(Error::name_taken("a job")) };
    }
    let prefix = format!("{name}/dispatch-{id}-");
    let found = match api.get::<Vec<Listed>>(&["jobs"], &[("prefix", &prefix)]).await {
        // Slower, but `read-job` is enough for it.
        Err(Error::Denied(_)) => {
            let filter = format!("JobID contains {}", json!(prefix));
            let mut evaluations: Vec<Evaluation> = api.get(&["evaluations"], &[("filter", &filter)]).await?;
            evaluations.pop().map(|evaluation| evaluation.job_id)
        }
        jobs => jobs?.pop().map(|job| job.id),
    };
    let Some(id) = found else { return Ok(None) };
    ensure_evaluation(api, &id).await?;
    Ok(Some(id))
}

/// Starts the definition as a job of its own, unless that exists.
pub(super) async fn create(api: &Api, id: &str, mut job: Value) -> Result<(), Error> {
    if let Some(job) = job.as_object_mut() {
        job.remove("ParameterizedJob");
        job.insert("ID".to_owned(), id.into());
    }
    validate(api, &job).await?;
    store(api, &job, 0).await.map(drop)
}

/// If a step has taken the place of a registered manifest, makes that the newest version again.
pub(super) async fn restore_registered(api: &Api, name: &str) -> Result<(), Error> {
    let Versions { newest_first } = api.get(&["job", name, "versions"], &[]).await?;
    let is_step = |job: &Job| job.parameters().any(|name| name.starts_with(STEP_GUARD));
    let step = newest_first.first().filter(|job| is_step(job));
    let registered = newest_first.iter().find(|job| !is_step(job));
    if let Some((step, registered)) = step.zip(registered) {
        let order =
            json!({ "JobID": name, "JobVersion": registered.version, "EnforcePriorVersion": step.version });
        api.post::<IgnoredAny>(&["job", name, "revert"], &[], &order).await?;
    }
    Ok(())
}

/// A task would wait for a missing variable for ever.
pub(super) async fn check_secrets(api: &Api, secrets: &[Item]) -> Result<(), Error> {
    for Item { attribute, path, key, .. } in secrets.iter().filter(|item| !item.is_optional) {
        let segments: Vec<_> = ["var"].into_iter().chain(path.split('/')).collect();
        match optional(api.get::<Variable>(&segments, &[]).await) {
            Ok(Some(variable)) if variable.items.contains_key(key) => {}
            // The task may have a right that its user lacks.
            Err(Error::Denied(_)) => {}
            Err(error) => return Err(error),
            Ok(_) => {
                let reason = format!("the variable {path} has no {key}; add it with `nomad var put`");
                return Err(Error::refused(attribute, reason));
            }
        }
    }
    Ok(())
}

pub(super) fn random<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes)
        .map_err(|_| Error::Settings("the system gives no random numbers".to_owned()))?;
    Ok(bytes)
}

/// Nomad answers an invalid job with 500, like an outage; this call tells them apart.
async fn validate(api: &Api, job: &Value) -> Result<(), Error> {
    let verdict: Value = api.post(&["validate", "job"], &[], &json!({ "Job": job })).await?;
    let error = verdict.get("Error").and_then(Value::as_str).filter(|error| !error.is_empty());
    error.map_or(Ok(()), |error| Err(Error::Rejected(error.trim().to_owned())))
}

/// False if the stored job is no longer at this index. The index 0 stands for no job.
async fn store(api: &Api, job: &Value, index: u64) -> Result<bool, Error> {
    let body = json!({ "Job": job, "EnforceIndex": true, "JobModifyIndex": index });
    Ok(unless_conflict(api.post::<IgnoredAny>(&["jobs"], &[], &body).await)?.is_some())
}

/// A dispatch writes the job and then its evaluation. If the leader has changed in between, it would never be placed.
async fn ensure_evaluation(api: &Api, id: &str) -> Result<(), Error> {
    let evaluations: Vec<IgnoredAny> = api.get(&["job", id, "evaluations"], &[]).await?;
    if evaluations.is_empty() && api.get::<Job>(&["job", id], &[]).await?.status == "pending" {
        api.post::<IgnoredAny>(&["job", id, "evaluate"], &[], &json!({ "JobID": id })).await?;
    }
    Ok(())
}
