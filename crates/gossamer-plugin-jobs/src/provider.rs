//! The steps of one run at a compute provider.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_compute::{Error, Kind, Provider, State, Status};
use gossamer_drivers::{Ended, Exit, Manifest};
use gossamer_jobs::run::Remote;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::execution::Signals;

const RETRY_AFTER: Duration = Duration::from_secs(5);

pub(crate) struct Steps<'a> {
    pub(crate) kind: Kind,
    pub(crate) provider: &'a (dyn Provider + 'static),
    /// The same for every owner, so that the next finds the steps that this one has started.
    pub(crate) key: String,
    pub(crate) signals: &'a Signals,
}

impl Remote for Steps<'_> {
    fn run(
        &self,
        mut manifest: Manifest,
        position: usize,
        log: PathBuf,
    ) -> BoxFuture<'_, Result<(u32, Exit), String>> {
        async move {
            // Nomad has no limit of its own.
            let limit = manifest.execution_timeout.take_if(|_| self.kind == Kind::Nomad);
            let (key, started) = (format!("{}/{position}", self.key), OnceLock::new());
            let patiently = async {
                loop {
                    match self.follow((&manifest, &key), (&started, limit), &log).await {
                        Err(Error::Unavailable(reason)) => {
                            warn!(provider = %self.kind, reason, "Cannot follow a step, will retry")
                        }
                        ended => return ended.map_err(|error| format!("{}: {error}", self.kind)),
                    }
                    sleep(RETRY_AFTER).await;
                }
            };
            if let Some(ended) = self.signals.stop.run_until_cancelled(patiently).await {
                return ended.and_then(exit);
            }
            if let Some(run) = started.get().filter(|_| self.signals.cancelled.is_cancelled()) {
                self.provider.cancel(run).await.map_err(|error| {
                    format!("it may go on, as {} did not cancel {run}: {error}", self.kind)
                })?;
            }
            Err("it was stopped".to_owned())
        }
        .boxed()
    }
}

impl Steps<'_> {
    /// None if it took too long.
    async fn follow(
        &self,
        (manifest, key): (&Manifest, &str),
        (started, limit): (&OnceLock<String>, Option<Duration>),
        log: &Path,
    ) -> Result<Option<Status>, Error> {
        let run = self.provider.start_once(manifest, key).await?;
        let run = started.get_or_init(|| run);
        let mut log = File::create(log)
            .map_err(|error| Error::Unavailable(format!("cannot write the log: {error}")))?;
        let (began, mut beginnings) = tokio::sync::watch::channel(None);
        // A full disk is no reason to lose sight of the step.
        let mut sink = |_, bytes: &[u8]| drop(log.write_all(bytes));
        let note =
            |status: &Status| _ = began.send_replace((status.state == State::Running).then(Instant::now));
        let too_late = async {
            loop {
                let deadline = beginnings.borrow_and_update().zip(limit).map(|(began, limit)| began + limit);
                tokio::select! {
                    () = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => return,
                    _ = beginnings.changed() => {}
                }
            }
        };
        tokio::select! {
            ended = self.provider.follow(run, &mut sink, note) => ended.map(Some),
            () = too_late => self.provider.cancel(run).await.map(|()| None),
        }
    }
}

fn exit(status: Option<Status>) -> Result<(u32, Exit), String> {
    let Some(status) = status else {
        return Ok((1, Exit { ended: Ended::Signal(15), oom_killed: false, timed_out: true }));
    };
    let failure = status
        .exit_code
        .and_then(|code| i32::try_from(code).ok())
        .filter(|code| *code != 0 && status.state == State::Failed);
    let code =
        if status.state == State::Succeeded { 0 } else { failure.ok_or_else(|| status.to_string())? };
    Ok((
        u32::try_from(status.attempts).unwrap_or(u32::MAX),
        Exit { ended: Ended::Code(code), oom_killed: false, timed_out: false },
    ))
}
