//! The steps of one run at a compute provider, which forgets a step some time after its end.

mod bindings;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use gossamer_compute::{Error, Kind, Provider, State, Status, Stream};
use gossamer_drivers::manifest::Credential;
use gossamer_drivers::{Ended, Exit, Manifest, Secret, Secrets};
use gossamer_jobs::check;
use gossamer_jobs::mask::Mask;
use gossamer_jobs::plan::Plan;
use gossamer_jobs::plugin::Phase;
use gossamer_jobs::run::{Remote, Run};
use gossamer_sdk::Chain;
use time::OffsetDateTime;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::attempt::{Attempt, STOPPED};
use crate::progress::{self, Adopted, Submitted, shortened};

/// Providers keep an ended step for hours. So one that is unknown this soon after it was submitted has never arrived.
const REMEMBERED_FOR: Duration = Duration::from_secs(15 * 60);

/// How long a cancelled step is followed. Providers kill it half a minute after SIGTERM.
const LAST_WORDS_MAX: Duration = Duration::from_secs(90);

/// How often a step ran and how it ended, or why that is not known.
pub(crate) type StepResult = Result<(u32, Exit), String>;

/// The number of the provider's attempt at a step, while one runs.
type Running = watch::Sender<Option<u64>>;

pub(crate) struct Steps<'a> {
    pub(crate) kind: Kind,
    pub(crate) provider: &'a (dyn Provider + 'static),
    /// The same for every owner, so that the next finds the steps that this one has started.
    pub(crate) key: &'a str,
    pub(crate) attempt: &'a Attempt,
    /// Those of the project, as this run sees them.
    pub(crate) secrets: &'a Secrets,
    /// Of the run's relay.
    pub(crate) password: &'a Secret,
    /// The pause after a call that has failed.
    pub(crate) retry_after: Duration,
}

impl Remote for Steps<'_> {
    fn run(&self, mut manifest: Manifest, _position: usize, _log: PathBuf) -> BoxFuture<'_, StepResult> {
        if self.kind == Kind::Nomad {
            bindings::drop_inherited(self.secrets, &mut manifest);
        }
        let run = async move {
            let names = manifest.credentials.iter().map(|credential| credential.secret.clone());
            self.attempt.state().progress.secrets.extend(names);
            let mask = self.mask().await?;
            let run = self.start(&manifest, &mask).await?;
            self.result_of(&run, &mask).await
        };
        self.until_shutdown(run).boxed()
    }
}

impl Steps<'_> {
    /// Looks for all steps of a run whose steps were not recorded: the first may be forgotten while a later one goes on.
    pub(crate) async fn adopt(&self, run: &Run<'_>, plan: &Plan) -> Result<(), String> {
        let Some(since) = self.attempt.state().progress.unrecorded_since else { return Ok(()) };
        let names = check::secrets(run.runtime.spec(), run.runtime.plugins()).await;
        self.attempt.state().progress.secrets.extend(names);
        let mask = self.until_shutdown(self.mask()).await?;
        let mut found = Vec::new();
        for (position, step) in plan.steps().iter().enumerate() {
            let (_, manifest) = run.manifest(step).await.map_err(|error| Chain(&error).to_string())?;
            let name = self.until_shutdown(self.find(&manifest, &self.key_at(position), &mask)).await?;
            let timeout = manifest.execution_timeout.filter(|_| self.kind == Kind::Nomad);
            found.push(name.map(|name| Submitted {
                run: Some(name),
                at: since,
                timeout,
                ..self.intent(&manifest)
            }));
        }
        let mut adopted = progress::adopted(&found, plan);
        if adopted.is_empty() && !is_remembered(since) {
            let ordinary = plan.steps().iter().take_while(|step| step.phase != Some(Phase::Fail));
            adopted.extend(ordinary.map(|_| Adopted::Unknown));
        }
        let mut state = self.attempt.state();
        state.progress.adopted = adopted;
        state.progress.unrecorded_since = None;
        Ok(())
    }

    /// The result of the current step, if it is adopted and forgotten. One that was found becomes the submitted step.
    pub(crate) fn continue_adopted(&self) -> Option<StepResult> {
        let mut state = self.attempt.state();
        match state.progress.adopted.get(state.steps.len())?.clone() {
            Adopted::Found(submitted) => {
                state.progress.submitted = Some(submitted);
                None
            }
            Adopted::Succeeded => {
                self.attempt
                    .live
                    .log
                    .note(&format!("the output of a step is missing: {} has forgotten it", self.kind));
                Some(Ok((1, Exit { ended: Ended::Code(0), oom_killed: false, timed_out: false })))
            }
            Adopted::Unknown => Some(Err(self.in_doubt())),
        }
    }

    fn in_doubt(&self) -> String {
        format!(
            "{} has forgotten it or never got it, so its result is unknown; replay the run if that is safe",
            self.kind
        )
    }

    /// Follows the step that an earlier attempt has started, if there is one.
    pub(crate) async fn resume(&self) -> Option<StepResult> {
        self.attempt.state().progress.submitted.as_ref()?;
        let resume = async {
            let mask = self.mask().await?;
            let Some(run) = self.submitted(&mask).await? else { return Ok(None) };
            self.result_of(&run, &mask).await.map(Some)
        };
        self.until_shutdown(resume).await.transpose()
    }

    async fn until_shutdown<T>(&self, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        let result = self.attempt.signals.shutdown.run_until_cancelled(work).await;
        self.attempt.live.reason.send_replace(None);
        result.unwrap_or_else(|| Err(STOPPED.to_owned()))
    }

    /// With this key, the provider starts the current step only once, as long as it remembers it.
    fn step_key(&self) -> String {
        self.key_at(self.attempt.state().steps.len())
    }

    fn key_at(&self, position: usize) -> String {
        format!("{}/{position}", self.key)
    }

    /// Records the intent first, as the answer may be lost.
    async fn start(&self, manifest: &Manifest, mask: &Mask) -> Result<String, String> {
        let abort = self.attempt.step_abort();
        // A step that has only waited for the provider to come back is never in doubt.
        if let Some(run) =
            abort.run_until_cancelled(self.find(manifest, &self.step_key(), mask)).await.ok_or(STOPPED)??
        {
            self.note_intent(manifest);
            return self.record_name(run).await;
        }
        if self.kind == Kind::Nomad {
            for Credential { secret, .. } in &manifest.credentials {
                bindings::check(self.secrets, manifest.name.as_str(), secret)
                    .map_err(|error| error.to_string())?;
            }
        }
        let mut recorded_at: Option<Instant> = None;
        while !abort.is_cancelled() {
            self.note_intent(manifest);
            if recorded_at.is_none_or(|time| time.elapsed() > REMEMBERED_FOR / 10) {
                self.attempt.record().await?;
                recorded_at = Some(Instant::now());
            }
            match self.provider.start_once(manifest, &self.step_key()).await {
                Ok(run) => return self.record_name(run).await,
                Err(error) if error.may_pass() => self.pause(&error, mask).await,
                Err(error) => return Err(format!("{}: {error}", self.kind)),
            }
            if let Some(run) = self.submitted(mask).await? {
                return Ok(run);
            }
        }
        Err(STOPPED.to_owned())
    }

    fn note_intent(&self, manifest: &Manifest) {
        self.attempt.state().progress.submitted = Some(self.intent(manifest));
    }

    fn intent(&self, manifest: &Manifest) -> Submitted {
        Submitted {
            provider: self.kind.to_string(),
            manifest: manifest.name.to_string(),
            at: OffsetDateTime::now_utc(),
            run: None,
            timeout: None,
        }
    }

    async fn record_name(&self, run: String) -> Result<String, String> {
        if let Some(submitted) = &mut self.attempt.state().progress.submitted {
            submitted.run = Some(run.clone());
        }
        self.attempt.record().await.map(|()| run)
    }

    /// The provider's name for the current step. None if it was not started.
    async fn submitted(&self, mask: &Mask) -> Result<Option<String>, String> {
        let Some(submitted) = self.attempt.state().progress.submitted.clone() else { return Ok(None) };
        if submitted.run.is_some() {
            return Ok(submitted.run);
        }
        let manifest =
            Manifest::named(submitted.manifest.parse().map_err(|error| Chain(&error).to_string())?);
        match self.find(&manifest, &self.step_key(), mask).await? {
            Some(run) => self.record_name(run).await.map(Some),
            None if is_remembered(submitted.at) => {
                self.attempt.state().progress.submitted = None;
                Ok(None)
            }
            None => Err(self.in_doubt()),
        }
    }

    async fn find(&self, manifest: &Manifest, key: &str, mask: &Mask) -> Result<Option<String>, String> {
        loop {
            match self.provider.find(manifest, key).await {
                Err(error) if error.may_pass() => self.pause(&error, mask).await,
                found => return found.map_err(|error| format!("{}: {error}", self.kind)),
            }
        }
    }

    /// Follows a step also while it is being cancelled, for its last words.
    async fn result_of(&self, run: &str, mask: &Mask) -> StepResult {
        let limit = self.attempt.state().progress.submitted.as_ref().and_then(|submitted| submitted.timeout);
        let running = watch::Sender::new(None);
        let mut is_overdue = false;
        let cancel = async {
            let overdue = until_overdue(limit, &running);
            is_overdue = self.attempt.step_abort().run_until_cancelled(overdue).await.is_some();
            loop {
                match self.provider.cancel(run).await {
                    Ok(()) | Err(Error::NotFound(_)) => break,
                    Err(error) if error.may_pass() => self.pause(&error, mask).await,
                    Err(error) => {
                        return format!("it may go on, as {} did not cancel {run}: {error}", self.kind);
                    }
                }
            }
            sleep(LAST_WORDS_MAX).await;
            format!("{} was told to cancel {run}, but has not reported its end", self.kind)
        };
        let followed = tokio::select! {
            biased;
            reason = cancel => Err(reason),
            followed = self.follow(run, mask, &running) => followed,
        };
        let note = |reason: &String| {
            self.attempt
                .live
                .log
                .note(&mask.apply(&format!("the rest of the step's output is missing: {reason}")));
        };
        let mut status = followed.inspect_err(note)?;
        if is_overdue && status.state == State::Cancelled {
            status.state = State::Failed;
            status.exit_code = None;
            status.timed_out = true;
        }
        exit(&status)
    }

    /// Only the provider knows the result, so no error ends this while it may still know the step.
    async fn follow(&self, run: &str, mask: &Mask, running: &Running) -> Result<Status, String> {
        let log = &self.attempt.live.log;
        let mut has_output = false;
        loop {
            let mut stdout = mask.stream();
            let mut stderr = mask.stream();
            let mut is_repetition = has_output;
            let mut sink = |stream, bytes: &[u8]| {
                if std::mem::take(&mut is_repetition) {
                    log.note(&format!(
                        "{} answers again; the step's output follows from its beginning",
                        self.kind
                    ));
                }
                has_output = true;
                log.write(&match stream {
                    Stream::Stdout => stdout.push(bytes),
                    Stream::Stderr => stderr.push(bytes),
                });
            };
            let report = |status: &Status| {
                let number = (status.state == State::Running).then_some(status.attempts);
                let is_new = running.send_if_modified(|known| std::mem::replace(known, number) != number);
                if let Some(number) = number.filter(|_| is_new) {
                    log.mark(&format!("{} runs attempt {number} of the step", self.kind));
                }
                let pending = (status.state == State::Pending).then_some("the step has not started yet");
                self.show_reason(status.reason.as_deref().or(pending), mask);
            };
            match self.provider.follow(run, &mut sink, report).await {
                Ok(status) => {
                    log.write(&[stdout.finish(), stderr.finish()].concat());
                    return Ok(status);
                }
                Err(Error::NotFound(_)) => {
                    return Err(format!(
                        "{} has forgotten {run}, so its result is unknown; replay the run if that is safe",
                        self.kind
                    ));
                }
                Err(error) => self.pause(&error, mask).await,
            }
        }
    }

    async fn pause(&self, error: &Error, mask: &Mask) {
        let reason = error.to_string();
        warn!(provider = %self.kind, reason = mask.apply(&reason), "A call for a step has failed, will retry");
        self.show_reason(Some(&reason), mask);
        sleep(self.retry_after).await;
    }

    fn show_reason(&self, reason: Option<&str>, mask: &Mask) {
        let reason =
            reason.map(|reason| format!("waits at {}: {}", self.kind, shortened(&mask.apply(reason))));
        self.attempt.live.reason.send_replace(reason);
    }

    /// The provider reads a step's secrets itself, so only those are known here that this machine has a source for, too.
    pub(crate) async fn mask(&self) -> Result<Mask, String> {
        let names: BTreeSet<_> = self.attempt.state().progress.secrets.clone();
        for secret in names {
            let name = "SECRET".parse().map_err(|error| Chain(&error).to_string())?;
            match self.secrets.resolve(&[Credential { name, secret: secret.clone() }]).await {
                Ok(_) | Err(gossamer_drivers::Error::Refused { .. }) => {}
                Err(error) => {
                    warn!(secret, error = %Chain(&error), "Cannot read a secret, so it is not masked")
                }
            }
        }
        let mut known = self.secrets.resolved();
        known.push(self.password.clone());
        let built = tokio::task::spawn_blocking(move || Mask::default().with(&known));
        built.await.map_err(|error| error.to_string())
    }
}

fn is_remembered(submitted_at: OffsetDateTime) -> bool {
    (OffsetDateTime::now_utc() - submitted_at).unsigned_abs() < REMEMBERED_FOR
}

/// Returns once one attempt has been seen running for as long as `limit`.
async fn until_overdue(limit: Option<Duration>, running: &Running) {
    let mut running = running.subscribe();
    loop {
        let left = running.borrow_and_update().and(limit).unwrap_or(Duration::MAX);
        if timeout(left, running.changed()).await.is_err() {
            return;
        }
    }
}

/// An error where the provider says more than an exit can.
fn exit(status: &Status) -> StepResult {
    let code = status.exit_code.and_then(|code| i32::try_from(code).ok());
    let ended = match (status.state, code) {
        (State::Succeeded, _) => Ended::Code(0),
        (State::Failed, _) if status.timed_out => code.map_or(Ended::Signal(15), Ended::Code),
        (State::Failed, Some(code)) if code != 0 && status.reason.is_none() => Ended::Code(code),
        (State::Failed | State::Cancelled | State::Pending | State::Running, _) => {
            return Err(status.to_string());
        }
    };
    let runs = u32::try_from(status.attempts).unwrap_or(u32::MAX);
    Ok((runs, Exit { ended, oom_killed: false, timed_out: status.timed_out }))
}
