//! AWS Batch: a manifest is a job definition, and a run is a job.

mod aws;
pub(crate) mod definition;
mod status;

use std::collections::BTreeMap;

use async_trait::async_trait;
use gossamer_drivers::Manifest;
use gossamer_drivers::manifest::Credential;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use self::aws::{Aws, Service};
use self::definition::{DIGEST, EXECUTION_ROLE, Roles};
use self::status::Job;
use crate::error::optional;
use crate::http::variable;
use crate::manifest::{self, SecretName, without_nulls};
use crate::{Cursor, Error, Parameters, Provider, Registration, Sink, Status, Stream};

const QUEUE: &str = "GOSSAMER_BATCH_QUEUE";

/// Where Batch writes, unless a definition says otherwise.
const LOG_GROUP: &str = "/aws/batch/job";

pub(crate) struct Batch {
    batch: Service,
    logs: Service,
    secrets: Service,
    roles: Roles,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Definitions {
    job_definitions: Vec<Definition>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
struct Definition {
    revision: u64,
    tags: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Submitted {
    job_id: String,
    #[serde(default)]
    job_name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summaries {
    job_summary_list: Vec<Submitted>,
}

#[derive(Deserialize)]
struct Jobs {
    jobs: Vec<Job>,
}

#[derive(Deserialize)]
struct Secret {
    #[serde(rename = "ARN")]
    arn: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Lines {
    events: Vec<Line>,
    next_forward_token: String,
}

#[derive(Deserialize)]
struct Line {
    message: String,
}

impl Batch {
    pub(crate) async fn from_env() -> Result<Self, Error> {
        let aws = Aws::from_env().await?;
        Ok(Self {
            batch: aws.service("batch", "BATCH")?,
            logs: aws.service("logs", "CLOUDWATCH_LOGS")?,
            secrets: aws.service("secretsmanager", "SECRETS_MANAGER")?,
            roles: Roles { execution: variable(EXECUTION_ROLE), job: variable("GOSSAMER_BATCH_JOB_ROLE") },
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

    async fn newest(&self, name: &str) -> Result<Option<Definition>, Error> {
        let (mut newest, mut token) = (None, None);
        loop {
            let query =
                without_nulls(json!({ "jobDefinitionName": name, "status": "ACTIVE", "nextToken": token }));
            let page: Definitions = self.batch.call("v1/describejobdefinitions", &query).await?;
            newest =
                page.job_definitions.into_iter().chain(newest).max_by_key(|definition| definition.revision);
            if page.next_token.is_none() || page.next_token == token {
                return Ok(newest);
            }
            token = page.next_token;
        }
    }

    async fn job(&self, run: &str) -> Result<Job, Error> {
        let Jobs { mut jobs } = self.batch.call("v1/describejobs", &json!({ "jobs": [run] })).await?;
        jobs.pop().ok_or_else(|| Error::no_run(run))
    }
}

fn queue() -> Result<String, Error> {
    variable(QUEUE).ok_or_else(|| Error::Settings(format!("set {QUEUE} to the name of a job queue")))
}

#[async_trait]
impl Provider for Batch {
    async fn register(&self, manifest: &Manifest) -> Result<Registration, Error> {
        let (name, mut arns) = (manifest.name.to_string(), BTreeMap::new());
        // What can be refused without asking AWS is refused first, and all at once.
        definition::of(manifest, &self.roles, &arns)?;
        for credential in &manifest.credentials {
            arns.insert(credential.secret.as_str(), self.arn(credential).await?);
        }
        let wanted = definition::of(manifest, &self.roles, &arns)?;
        if let Some(Definition { revision, tags }) = self.newest(&name).await? {
            let digest = tags.and_then(|mut tags| tags.remove(DIGEST));
            let digest = digest.ok_or_else(|| Error::name_taken("a job definition"))?;
            if wanted.pointer(&format!("/tags/{DIGEST}")) == Some(&Value::String(digest)) {
                return Ok(Registration { name, revision });
            }
        }
        let Definition { revision, .. } = self.batch.call("v1/registerjobdefinition", &wanted).await?;
        Ok(Registration { name, revision })
    }

    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error> {
        let queue = queue()?;
        let values = manifest::values(manifest, parameters)?;
        let Registration { name, revision } = self.register(manifest).await?;
        let job = json!({
            "jobName": name, "jobQueue": queue, "jobDefinition": format!("{name}:{revision}"), "parameters": values,
        });
        Ok(self.batch.call::<Submitted>("v1/submitjob", &job).await?.job_id)
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        let (queue, run) = (queue()?, manifest::run_name(manifest, key));
        let named = json!({ "jobQueue": queue, "filters": [{ "name": "JOB_NAME", "values": [run] }] });
        let Summaries { job_summary_list: known } = self.batch.call("v1/listjobs", &named).await?;
        if let Some(known) = known.into_iter().find(|known| known.job_name == run) {
            return Ok(known.job_id);
        }
        // Runs that differ only in their variables share a revision.
        let Registration { name, revision } =
            self.register(&Manifest { environment: Vec::new(), ..manifest.clone() }).await?;
        let variables = manifest::variables(&manifest.environment, &manifest.credentials).into_iter();
        let variables: Vec<_> =
            variables.map(|(name, value)| json!({ "name": name, "value": value })).collect();
        let job = json!({
            "jobName": run, "jobQueue": queue, "jobDefinition": format!("{name}:{revision}"),
            "containerOverrides": { "environment": variables },
        });
        Ok(self.batch.call::<Submitted>("v1/submitjob", &job).await?.job_id)
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        Ok(self.job(run).await?.status())
    }

    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        let job = self.job(run).await?;
        for stream in job.log_streams() {
            loop {
                let query = without_nulls(json!({
                    "logGroupName": LOG_GROUP, "logStreamName": stream, "startFromHead": true,
                    "nextToken": cursor.tokens.get(stream),
                }));
                // A stream is named before it exists.
                let page = optional(self.logs.call("Logs_20140328.GetLogEvents", &query).await)?;
                let Some(Lines { events, next_forward_token: token }) = page else { break };
                events.into_iter().for_each(|line| sink(Stream::Stdout, (line.message + "\n").as_bytes()));
                // A page may be empty before the end, which only the same token shows.
                if cursor.tokens.insert(stream.to_owned(), token.clone()) == Some(token) {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        if !self.status(run).await?.state.has_ended() {
            let order = json!({ "jobId": run, "reason": status::CANCELLED });
            self.batch.call::<IgnoredAny>("v1/terminatejob", &order).await?;
        }
        Ok(())
    }
}
