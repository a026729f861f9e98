//! A job queue: its platform, and how a job gets into it once although `SubmitJob` is not idempotent.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::aws::Service;
use super::settings::Platform;
use super::status::Jobs;
use crate::Error;
use crate::http::retrying;

/// The variable that tells a job from others of its name. A tag would need a further permission.
pub(super) const SUBMISSION: &str = "GOSSAMER_SUBMISSION";

/// A new job is listed only after a moment.
const LISTING_DELAY: Duration = Duration::from_secs(2);

/// The limit of `DescribeJobs`.
const DESCRIBED_MAX: usize = 100;

pub(super) struct Queue<'a> {
    pub(super) batch: &'a Service,
    pub(super) name: &'a str,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    job_id: String,
    #[serde(default)]
    job_name: String,
}

impl Queue<'_> {
    /// All compute environments of a queue have the same.
    pub(super) async fn platform(&self) -> Result<Option<Platform>, Error> {
        let queues: Value =
            self.batch.call("v1/describejobqueues", &json!({ "jobQueues": [self.name] })).await?;
        let Some(first) = queues.pointer("/jobQueues/0/computeEnvironmentOrder/0/computeEnvironment") else {
            return Ok(None);
        };
        let query = json!({ "computeEnvironments": [first] });
        let found: Value = self.batch.call("v1/describecomputeenvironments", &query).await?;
        let kind = found.pointer("/computeEnvironments/0/computeResources/type").and_then(Value::as_str);
        Ok(Some(if matches!(kind, Some("FARGATE" | "FARGATE_SPOT")) {
            Platform::Fargate
        } else {
            Platform::Ec2
        }))
    }

    /// The id of the job with this name and, if the name is not unique, this value of [`SUBMISSION`].
    pub(super) async fn find(&self, name: &str, submission: Option<&str>) -> Result<Option<String>, Error> {
        let query = json!({ "jobQueue": self.name, "filters": [{ "name": "JOB_NAME", "values": [name] }] });
        let listed: Vec<Summary> = self.batch.list("v1/listjobs", query, "jobSummaryList").await?;
        let ids: Vec<_> =
            listed.into_iter().filter(|job| job.job_name == name).map(|job| job.job_id).collect();
        let Some(submission) = submission else { return Ok(ids.into_iter().next()) };
        for ids in ids.chunks(DESCRIBED_MAX) {
            let Jobs { jobs } = self.batch.call("v1/describejobs", &json!({ "jobs": ids })).await?;
            if let Some(job) = jobs.into_iter().find(|job| job.variable(SUBMISSION) == Some(submission)) {
                return Ok(Some(job.job_id));
            }
        }
        Ok(None)
    }

    /// After a call that may have had its effect, submits again only if the job cannot be [found](Self::find).
    pub(super) async fn submit(
        &self,
        job: &Value,
        name: &str,
        submission: Option<&str>,
    ) -> Result<String, Error> {
        let may_exist = AtomicBool::new(false);
        let submitted = retrying(|| async {
            if may_exist.load(Ordering::Relaxed) {
                sleep(LISTING_DELAY).await;
                if let Some(id) = self.find(name, submission).await? {
                    return Ok(id);
                }
            }
            let answer = self.batch.call_once::<Summary>("v1/submitjob", job).await;
            may_exist.fetch_or(answer.as_ref().is_err_and(|failed| failed.is_ambiguous), Ordering::Relaxed);
            answer.map(|job| job.job_id).map_err(|failed| failed.error)
        });
        match submitted.await {
            Err(error) if may_exist.load(Ordering::Relaxed) => Err(Error::Unavailable(format!(
                "{error}; a job {name} may have been started all the same, see the queue {}",
                self.name
            ))),
            answer => answer,
        }
    }
}
