//! The steps of one run at a compute provider.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_compute::{Error, Kind, Provider, State, Status, Stream};
use gossamer_drivers::{Ended, Exit, Manifest, Secret, Secrets};
use gossamer_jobs::mask::{Mask, MaskedStream};
use gossamer_jobs::run::Remote;
use gossamer_sdk::Chain;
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
    /// Those of the project, as this run sees them.
    pub(crate) secrets: &'a Secrets,
    /// Of the run's relay.
    pub(crate) password: &'a Secret,
}

/// One step, across all attempts to follow it.
struct Step {
    manifest: Manifest,
    /// With this key, the provider starts the step only once.
    key: String,
    /// How long it may run, if the provider does not enforce that itself.
    limit: Option<Duration>,
    /// The provider's name for it, once it is started.
    started: OnceLock<String>,
}

/// Where the output of a step goes, masked.
struct Log {
    file: File,
    stdout: MaskedStream,
    stderr: MaskedStream,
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
            let step = Step { manifest, key: format!("{}/{position}", self.key), limit, started: OnceLock::new() };
            let patiently = async {
                let mask = self.mask(&step.manifest).await?;
                loop {
                    match self.follow(&step, &log, &mask).await {
                        Err(Error::Unavailable(reason)) => {
                            warn!(provider = %self.kind, reason = mask.apply(&reason), "Cannot follow a step, will retry")
                        }
                        ended => return ended.map_err(|error| format!("{}: {error}", self.kind)),
                    }
                    sleep(RETRY_AFTER).await;
                }
            };
            if let Some(ended) = self.signals.stop.run_until_cancelled(patiently).await {
                return ended.and_then(exit);
            }
            if let Some(run) = step.started.get().filter(|_| self.signals.cancelled.is_cancelled()) {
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
    /// The provider reads a step's secrets itself, so only those are known here that this machine has a source for, too.
    async fn mask(&self, manifest: &Manifest) -> Result<Mask, String> {
        for credential in &manifest.credentials {
            match self.secrets.resolve(std::slice::from_ref(credential)).await {
                Ok(_) | Err(gossamer_drivers::Error::Refused { .. }) => {}
                Err(error) => {
                    warn!(secret = credential.secret, error = %Chain(&error), "Cannot read a secret, so it is not masked");
                }
            }
        }
        let mut known = self.secrets.resolved();
        known.push(self.password.clone());
        let built = tokio::task::spawn_blocking(move || Mask::default().with(&known));
        built.await.map_err(|error| error.to_string())
    }

    /// None if it took too long.
    async fn follow(&self, step: &Step, log: &Path, mask: &Mask) -> Result<Option<Status>, Error> {
        let Step { manifest, key, limit, started } = step;
        let run = self.provider.start_once(manifest, key).await?;
        let run = started.get_or_init(|| run);
        let mut log = Log::create(log, mask)
            .map_err(|error| Error::Unavailable(format!("cannot write the log: {error}")))?;
        let (began, mut beginnings) = tokio::sync::watch::channel(None);
        let mut sink = |stream, bytes: &[u8]| log.write(stream, bytes);
        let note =
            |status: &Status| _ = began.send_replace((status.state == State::Running).then(Instant::now));
        let too_late = async {
            loop {
                let deadline = beginnings.borrow_and_update().zip(*limit).map(|(began, limit)| began + limit);
                tokio::select! {
                    () = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => return,
                    _ = beginnings.changed() => {}
                }
            }
        };
        let ended = tokio::select! {
            ended = self.provider.follow(run, &mut sink, note) => Some(ended?),
            () = too_late => self.provider.cancel(run).await.map(|()| None)?,
        };
        log.finish();
        Ok(ended)
    }
}

impl Log {
    fn create(path: &Path, mask: &Mask) -> io::Result<Self> {
        Ok(Self { file: File::create(path)?, stdout: mask.stream(), stderr: mask.stream() })
    }

    /// A full disk is no reason to lose sight of the step.
    fn write(&mut self, stream: Stream, bytes: &[u8]) {
        let masked = match stream {
            Stream::Stdout => self.stdout.push(bytes),
            Stream::Stderr => self.stderr.push(bytes),
        };
        drop(self.file.write_all(&masked));
    }

    fn finish(mut self) {
        drop(self.file.write_all(&[self.stdout.finish(), self.stderr.finish()].concat()));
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
