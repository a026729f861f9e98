//! AWS Batch: a manifest is a job definition, and a run is a job.

mod aws;
pub(crate) mod definition;
mod failure;
mod logs;
mod queue;
pub(crate) mod settings;
mod size;
mod status;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use async_trait::async_trait;
use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::Credential;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use self::aws::{Aws, Service};
use self::definition::DIGEST;
use self::queue::{Queue, SUBMISSION};
use self::settings::{Platform, Settings};
use self::status::{Job, Jobs};
use crate::error::optional;
use crate::manifest::{self, SecretName};
use crate::{Cursor, Error, Parameters, Provider, Registration, Sink, Status};

pub(crate) struct Batch {
    batch: Service,
    logs: Service,
    secrets: Service,
    settings: Settings,
    platform_of_queue: OnceLock<Platform>,
}

#[derive(Deserialize)]
struct Definition {
    revision: u64,
    tags: Option<BTreeMap<String, String>>,
}

/// Which revision will do, if it has the same definition.
#[derive(Clone, Copy)]
enum Reuse {
    Newest,
    /// Jobs that share a plugin take turns, and would otherwise add a revision each time.
    Any,
}

#[derive(Deserialize)]
struct Secret {
    #[serde(rename = "ARN")]
    arn: String,
}

impl Definition {
    fn digest(&self) -> Option<&str> {
        self.tags.as_ref()?.get(DIGEST).map(String::as_str)
    }
}

impl Batch {
    pub(crate) async fn from_env() -> Result<Self, Error> {
        let aws = Aws::from_env().await?;
        Ok(Self {
            batch: aws.service("batch", "BATCH")?,
            logs: aws.service("logs", "CLOUDWATCH_LOGS")?,
            secrets: aws.service("secretsmanager", "SECRETS_MANAGER")?,
            settings: Settings::from_env()?,
            platform_of_queue: OnceLock::new(),
        })
    }

    /// Batch takes only the ARN of a secret, which ends in random letters.
    async fn arn(&self, credential: &Credential) -> Result<String, Error> {
        if credential.secret.starts_with("arn:") {
            return Ok(credential.secret.clone());
        }
        let refused = |reason: String| Error::refused(manifest::path(credential), reason);
        let SecretName { name, key } = SecretName::parse(&credential.secret)
            .ok_or_else(|| refused("write NAME, NAME:KEY or an ARN".to_owned()))?;
        let found = self.secrets.call("secretsmanager.DescribeSecret", &json!({ "SecretId": name })).await;
        let Secret { arn } =
            optional(found)?.ok_or_else(|| refused(format!("Secrets Manager has no secret {name}")))?;
        Ok(key.map_or_else(|| arn.clone(), |key| format!("{arn}:{key}::")))
    }

    fn queue(&self) -> Result<Queue<'_>, Error> {
        Ok(Queue { batch: &self.batch, name: self.settings.queue()? })
    }

    /// EC2 if there is no queue, or no permission to look at it.
    async fn platform(&self) -> Result<Platform, Error> {
        if let Some(known) = self.settings.platform.or(self.platform_of_queue.get().copied()) {
            return Ok(known);
        }
        let Ok(queue) = self.queue() else { return Ok(Platform::Ec2) };
        match queue.platform().await {
            Ok(Some(platform)) => Ok(*self.platform_of_queue.get_or_init(|| platform)),
            Err(error) if error.may_pass() => Err(error),
            Ok(None) | Err(_) => Ok(Platform::Ec2),
        }
    }

    /// Revisions never change, so a job that names one gets exactly this manifest.
    async fn revision(&self, manifest: &Manifest, reuse: Reuse) -> Result<u64, Error> {
        let platform = self.platform().await?;
        // All that can be refused without the secrets is refused at once.
        definition::check(manifest, &self.settings, platform)?;
        let mut arns = BTreeMap::new();
        for credential in &manifest.credentials {
            arns.insert(credential.secret.as_str(), self.arn(credential).await?);
        }
        let wanted = definition::of(manifest, &self.settings, platform, &arns)?;
        let digest = wanted.pointer(&format!("/tags/{DIGEST}")).and_then(Value::as_str);
        let query = json!({ "jobDefinitionName": manifest.name, "status": "ACTIVE" });
        let known: Vec<Definition> =
            self.batch.list("v1/describejobdefinitions", query, "jobDefinitions").await?;
        let newest = known.iter().max_by_key(|definition| definition.revision);
        if newest.is_some_and(|newest| newest.digest().is_none()) {
            return Err(Error::name_taken("a job definition"));
        }
        let same = match reuse {
            Reuse::Newest => newest.filter(|newest| newest.digest() == digest),
            Reuse::Any => known.iter().find(|known| known.digest() == digest),
        };
        match same {
            Some(same) => Ok(same.revision),
            None => Ok(self.batch.call::<Definition>("v1/registerjobdefinition", &wanted).await?.revision),
        }
    }

    async fn job(&self, run: &str) -> Result<Job, Error> {
        let Jobs { mut jobs } = self.batch.call("v1/describejobs", &json!({ "jobs": [run] })).await?;
        jobs.pop().ok_or_else(|| Error::no_run(run))
    }
}

#[async_trait]
impl Provider for Batch {
    async fn register(&self, manifest: &Manifest) -> Result<Registration, Error> {
        Ok(Registration {
            name: manifest.name.to_string(),
            revision: self.revision(manifest, Reuse::Newest).await?,
        })
    }

    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error> {
        let queue = self.queue()?;
        let values = manifest::values(manifest, parameters)?;
        let Registration { name, revision } = self.register(manifest).await?;
        let submission = manifest::random_id()?;
        let job = json!({
            "jobName": name, "jobQueue": queue.name, "jobDefinition": format!("{name}:{revision}"), "parameters": values,
            "containerOverrides": { "environment": [{ "name": SUBMISSION, "value": submission }] },
        });
        queue.submit(&job, &name, Some(&submission)).await
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        if let Some(known) = self.find(manifest, key).await? {
            return Ok(known);
        }
        let queue = self.queue()?;
        let run = manifest::run_name(manifest, key);
        // Runs that differ only in their variables share a revision.
        let revision =
            self.revision(&Manifest { environment: Vec::new(), ..manifest.clone() }, Reuse::Any).await?;
        let variables = manifest::variables(&manifest.environment, &manifest.credentials).into_iter();
        let variables: Vec<_> =
            variables.map(|(name, value)| json!({ "name": name, "value": value })).collect();
        let job = json!({
            "jobName": run, "jobQueue": queue.name, "jobDefinition": format!("{}:{revision}", manifest.name),
            "containerOverrides": { "environment": variables },
        });
        queue.submit(&job, &run, None).await
    }

    async fn find(&self, manifest: &Manifest, key: &str) -> Result<Option<String>, Error> {
        self.queue()?.find(&manifest::run_name(manifest, key), None).await
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        Ok(self.job(run).await?.status())
    }

    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        logs::pass_on(&self.logs, &self.job(run).await?, cursor, sink).await
    }

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        if !self.status(run).await?.state.has_ended() {
            let order = json!({ "jobId": run, "reason": status::CANCELLED });
            self.batch.call::<IgnoredAny>("v1/terminatejob", &order).await?;
        }
        Ok(())
    }
}
