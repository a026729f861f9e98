//! What every provider does, and how a run is followed.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use gossamer_drivers::Manifest;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::Error;
use crate::pod_log::PodLog;

const POLL: Duration = Duration::from_secs(1);

/// How long a run is followed without an answer: an election or a restart of the scheduler takes less.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

/// How long the result of a run waits for the end of its log.
const LOG_OUTAGE_MAX: Duration = Duration::from_secs(15);

/// Values of the `Ref::` arguments of a command.
pub type Parameters = BTreeMap<String, String>;

/// Takes the output of a run.
pub type Sink<'a> = dyn FnMut(Stream, &[u8]) + Send + 'a;

/// A scheduler. It names each run with a text of its own.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Stores the manifest as the newest revision of its name, unless it is that already.
    async fn register(&self, manifest: &Manifest) -> Result<Registration, Error>;

    /// Registers the manifest, and starts a run of it.
    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error>;

    /// Starts a run of a manifest that is not registered, or finds the one that was started with the same key.
    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error>;

    /// The run that [`start_once`](Self::start_once) would find. Starts nothing, and uses only the manifest's name.
    async fn find(&self, manifest: &Manifest, key: &str) -> Result<Option<String>, Error> {
        let run = crate::manifest::run_name(manifest, key);
        Ok(crate::error::optional(self.status(&run).await)?.map(|_| run))
    }

    async fn status(&self, run: &str) -> Result<Status, Error>;

    /// Passes on the output of all attempts that `cursor` has not seen.
    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error>;

    /// Asks for the end of a run. Does nothing to one that has ended.
    async fn cancel(&self, run: &str) -> Result<(), Error>;

    /// Returns when it is worth asking about the run again.
    async fn changed(&self, _run: &str) {
        sleep(POLL).await;
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Registration {
    /// The name at the provider.
    pub name: String,
    /// From 1.
    pub revision: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Status {
    pub state: State,
    /// How many have begun.
    pub attempts: u64,
    /// Of the last attempt that ended.
    pub exit_code: Option<i64>,
    /// Why it waits or has failed, in the provider's words.
    pub reason: Option<String>,
    /// Whether it is known to have failed because of its `execution_timeout`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub timed_out: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    #[default]
    Pending,
    Running,
    Succeeded,
    Failed,
    Cancelled,
}

/// Providers that merge the two pass everything as `Stdout`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Stream {
    Stdout,
    Stderr,
}

/// How far each log of a run has been read.
#[derive(Debug, Default)]
pub struct Cursor {
    /// Whether a provider may wait for more output.
    pub(crate) follows: bool,
    /// Whether the run was last reported as pending. To wait for output now would leave that report standing.
    pub(crate) is_pending: bool,
    pub(crate) offsets: HashMap<String, usize>,
    pub(crate) tokens: HashMap<String, String>,
    pub(crate) pods: BTreeMap<String, PodLog>,
}

impl dyn Provider {
    /// Passes on the output of a run and each new status, until the run has ended. Output that cannot be read is no
    /// error: a line in its place says what is missing. To get the last output of a cancelled run, keep following.
    pub async fn follow(
        &self,
        run: &str,
        sink: &mut Sink<'_>,
        mut report: impl FnMut(&Status) + Send,
    ) -> Result<Status, Error> {
        let mut cursor = Cursor { follows: true, ..Cursor::default() };
        let mut known = None;
        let mut has_told_of_denial = false;
        loop {
            let status = self.status_despite_outage(run).await?;
            if status.state.has_ended() {
                self.rest_of_log(run, &mut cursor, sink).await;
                return Ok(status);
            }
            cursor.is_pending = status.state == State::Pending;
            if known.as_ref() != Some(&status) {
                report(known.insert(status));
            }
            // After a failure, the next call goes on at the cursor. Only a denial is unlikely to pass.
            if let Err(error @ Error::Denied(_)) = self.logs(run, &mut cursor, sink).await
                && !has_told_of_denial
            {
                has_told_of_denial = true;
                note(sink, &format!("the run goes on, but its log cannot be read: {error}"));
            }
            self.changed(run).await;
        }
    }

    async fn status_despite_outage(&self, run: &str) -> Result<Status, Error> {
        let began = Instant::now();
        loop {
            match self.status(run).await {
                Err(error) if error.may_pass() && began.elapsed() < OUTAGE_MAX => sleep(POLL).await,
                answer => return answer,
            }
        }
    }

    async fn rest_of_log(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) {
        let began = Instant::now();
        while let Err(error) = self.logs(run, cursor, sink).await {
            if !error.may_pass() || began.elapsed() >= LOG_OUTAGE_MAX {
                return note(sink, &format!("the rest of the log is missing: {error}"));
            }
            sleep(POLL).await;
        }
    }
}

/// Adds a line of our own to a log, whose last line may be unfinished.
pub(crate) fn note(sink: &mut Sink<'_>, text: &str) {
    sink(Stream::Stderr, format!("\ngossamer: {text}\n").as_bytes());
}

impl State {
    pub fn has_ended(self) -> bool {
        !matches!(self, Self::Pending | Self::Running)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{:?}", self.state).to_lowercase())?;
        if self.attempts > 1 {
            write!(f, " in attempt {}", self.attempts)?;
        }
        if let Some(code) = self.exit_code.filter(|_| self.state == State::Failed) {
            write!(f, " with exit code {code}")?;
        }
        self.reason.iter().try_for_each(|reason| write!(f, ": {reason}"))
    }
}
