//! How commands fail: the only place that prints errors, and an exit code per class of failure.

use std::fmt;
use std::process::ExitCode;

use gossamer_oci::refusal::Code;
use reqwest::StatusCode;

/// A class of failure, with an exit code that scripts can check.
///
/// Clap uses code 2 for a command line that it cannot parse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// 1: any other failure.
    Failed,
    /// 3: the requested object does not exist.
    NotFound,
    /// 4: the user is not allowed to do this.
    Refused,
    /// 5: the core cannot be reached or is not ready; trying again may help.
    Unavailable,
    /// 6: a diagnosis found a problem.
    Ailing,
    /// 7: a step of a job failed.
    StepFailed,
}

impl Class {
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::NotFound => 3,
            Self::Refused => 4,
            Self::Unavailable => 5,
            Self::Ailing => 6,
            Self::StepFailed => 7,
        }
    }
}

/// An error with a class, and optionally advice on what to do next.
#[derive(Debug)]
pub(crate) struct Failure {
    pub class: Class,
    pub message: String,
    pub advice: Option<String>,
    /// The status and the code of the answer, if a core or a plugin has refused a request.
    pub status: Option<StatusCode>,
    pub code: Option<Code>,
}

impl Failure {
    pub(crate) fn new(class: Class, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), advice: None, status: None, code: None }
    }

    pub(crate) fn status_of(error: &anyhow::Error) -> Option<StatusCode> {
        error.downcast_ref::<Self>()?.status
    }

    pub(crate) fn is_not_found(error: &anyhow::Error) -> bool {
        error.downcast_ref::<Self>().is_some_and(|failure| failure.class == Class::NotFound)
    }

    pub(crate) fn code_of(error: &anyhow::Error) -> Option<Code> {
        error.downcast_ref::<Self>()?.code
    }

    pub(crate) fn advise(mut self, advice: impl Into<String>) -> Self {
        self.advice = Some(advice.into());
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Prints `error` with its causes and its advice, and returns the exit code.
pub(crate) fn report(error: &anyhow::Error) -> ExitCode {
    eprintln!("gossamer: {error:#}");
    let failure = error.downcast_ref::<Failure>();
    let for_quota = (Failure::code_of(error) == Some(Code::Quota))
        .then_some("`gossamer usage` shows what takes the space. What you delete stops counting at once.");
    if let Some(advice) = failure.and_then(|failure| failure.advice.as_deref()).or(for_quota) {
        eprintln!("  {advice}");
    }
    ExitCode::from(failure.map_or(Class::Failed, |failure| failure.class).code())
}
