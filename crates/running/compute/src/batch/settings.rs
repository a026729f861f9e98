//! What the operator says about the jobs in Batch.

use crate::Error;
use crate::http::variable;

/// Variable `GOSSAMER_BATCH_EXECUTION_ROLE`: The ARN of the role with which AWS Batch pulls images and reads secrets.
/// Fargate needs it.
pub(super) const EXECUTION_ROLE: &str = "GOSSAMER_BATCH_EXECUTION_ROLE";
/// Variable `GOSSAMER_BATCH_PUBLIC_IP`: With `true`, jobs on Fargate get a public address. They need one to pull images
/// in a subnet without NAT or endpoints.
pub(super) const PUBLIC_IP: &str = "GOSSAMER_BATCH_PUBLIC_IP";
/// Variable `GOSSAMER_BATCH_PLATFORM`: Whether AWS Batch runs jobs on `ec2` or on `fargate`. By default it is the
/// queue's platform.
const PLATFORM: &str = "GOSSAMER_BATCH_PLATFORM";
/// Variable `GOSSAMER_BATCH_QUEUE`: The job queue of AWS Batch.
const QUEUE: &str = "GOSSAMER_BATCH_QUEUE";

#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) queue: Option<String>,
    /// Without one, that of the queue.
    pub(crate) platform: Option<Platform>,
    /// Reads the secrets and pulls the image.
    pub(crate) execution_role: Option<String>,
    /// The program's own.
    pub(crate) job_role: Option<String>,
    pub(crate) has_public_ip: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Platform {
    Ec2,
    Fargate,
}

impl Settings {
    pub(super) fn from_env() -> Result<Self, Error> {
        Ok(Self {
            queue: variable(QUEUE),
            platform: either(PLATFORM, [("ec2", Platform::Ec2), ("fargate", Platform::Fargate)])?,
            execution_role: variable(EXECUTION_ROLE),
            // Variable `GOSSAMER_BATCH_JOB_ROLE`: The ARN of the role that the program itself has in AWS Batch.
            job_role: variable("GOSSAMER_BATCH_JOB_ROLE"),
            has_public_ip: either(PUBLIC_IP, [("true", true), ("false", false)])?.unwrap_or(false),
        })
    }

    pub(super) fn queue(&self) -> Result<&str, Error> {
        self.queue
            .as_deref()
            .ok_or_else(|| Error::Settings(format!("set {QUEUE} to the name of a job queue")))
    }
}

fn either<T: Copy>(name: &str, choices: [(&str, T); 2]) -> Result<Option<T>, Error> {
    let Some(text) = variable(name) else { return Ok(None) };
    let [(one, _), (other, _)] = choices;
    let chosen = choices.into_iter().find(|(word, _)| word.eq_ignore_ascii_case(&text));
    chosen
        .map(|(_, value)| Some(value))
        .ok_or_else(|| Error::Settings(format!("{name} is {one} or {other}, not {text:?}")))
}
