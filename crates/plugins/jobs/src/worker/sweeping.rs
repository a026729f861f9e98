//! Begins sweeps, and records a run for each artifact that they find.

use std::time::Duration;

use gossamer_jobs::job::Trigger;
use gossamer_sdk::beskar::ApiError;
use gossamer_sdk::feed::{PUSHES_MAX, Push};
use gossamer_sdk::{ClientError, RegistryClient, RepositoryName};
use time::OffsetDateTime;
use tokio::time::{sleep, timeout};
use tracing::info;

use super::commands::Refusal;
use super::{RETRY_AFTER, View, Worker};
use crate::deployer::Deployer;
use crate::history::{Position, Sweep, check_sweepable};
use crate::record::Run;
use crate::store::Error;

/// Repositories are listed until so many artifacts are found.
const FOUND_MIN: usize = 32;

/// A run starts anyway if no core says by then whether its artifact is still there.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The next artifacts of a sweep, or why they are not known.
pub(super) struct Listed {
    job: String,
    sweep: Sweep,
    found: Result<Found, String>,
}

#[derive(Default)]
struct Found {
    artifacts: Vec<Push>,
    unreadable: usize,
    position: Option<Position>,
}

struct Lister {
    registry: RegistryClient,
    deployer: Deployer,
    on: Trigger,
}

impl Worker {
    pub(super) async fn sweep(&mut self, name: &str) -> Result<(), Refusal> {
        self.project.view.borrow().check_sweep(name)?;
        Ok(self.begin_sweep(name).await?)
    }

    pub(super) async fn begin_due_sweeps(&mut self) -> Result<(), Error> {
        let Some(deployment) = self.deployment() else { return Ok(()) };
        let now = OffsetDateTime::now_utc();
        for (name, job) in &deployment.jobs {
            let is_due = |view: &View| view.history.is_sweep_due(&job.spec, view.saved.sweeps.get(name), now);
            if is_due(&self.project.view.borrow()) {
                self.begin_sweep(name).await?;
            }
        }
        Ok(())
    }

    async fn begin_sweep(&mut self, job: &str) -> Result<(), Error> {
        let sweep =
            Sweep::new(job, self.project.view.borrow().saved.sweeps.get(job), OffsetDateTime::now_utc());
        info!(project = %self.project.name, job, sweep = sweep.id, "A sweep begins");
        self.save(|saved| _ = saved.sweeps.insert(job.to_owned(), sweep)).await
    }

    /// Clean-up goes on during a sweep, and what it has deleted needs no check.
    pub(super) async fn skipped_if_deleted(&self, run: &Run) -> Option<Run> {
        let stored = run.push.as_ref().filter(|_| run.is_swept)?;
        let reference = stored.digest.into();
        let found =
            timeout(ANSWER_MAX, self.host.context.registry.manifest(&stored.repository, &reference)).await;
        let skipped =
            || run.clone().skipped("its artifact was deleted".to_owned(), OffsetDateTime::now_utc());
        matches!(found, Ok(Ok(None))).then(skipped)
    }

    pub(super) fn ask_for_artifacts(&mut self) {
        let Some((deployment, deployer)) = self.deployment().zip(self.deployer()) else { return };
        let view = self.project.view.borrow();
        let wanting = view
            .saved
            .sweeps
            .iter()
            .filter(|(job, sweep)| sweep.is_listing() && view.history.wants_artifacts(job));
        let next = wanting.min_by_key(|(_, sweep)| sweep.found).filter(|_| self.listing.is_empty());
        let Some((job, sweep)) = next.map(|(job, sweep)| (job.clone(), sweep.clone())) else { return };
        let on = deployment.jobs.get(&job).and_then(|job| job.spec.on.clone());
        let Some((on, position)) = on.zip(sweep.position.clone()) else { return };
        let lister = Lister { registry: self.host.context.registry.clone(), deployer, on };
        let has_failed = view.sweep_problem.is_some();
        self.listing.spawn(async move {
            if has_failed {
                sleep(RETRY_AFTER).await;
            }
            Listed { job, sweep, found: lister.list(position).await }
        });
    }

    /// The position moves afterwards. A run's ID follows from its artifact, so after a crash none is recorded twice.
    pub(super) async fn record_artifacts(
        &mut self,
        Listed { job, mut sweep, found }: Listed,
    ) -> Result<(), Error> {
        let is_current = self.project.view.borrow().saved.sweeps.get(&job) == Some(&sweep);
        let problem = found.as_ref().err().map(|reason| format!("the sweep of {job} waits: {reason}"));
        self.project.view.send_modify(|view| view.sweep_problem = problem.filter(|_| is_current));
        let Some(Found { artifacts, unreadable, position }) = found.ok().filter(|_| is_current) else {
            return Ok(());
        };
        sweep.found += artifacts.len();
        sweep.unreadable += unreadable;
        sweep.position = position;
        for artifact in artifacts {
            let run = sweep.run(&job, artifact, OffsetDateTime::now_utc());
            if self.project.view.borrow().history.get(&job, run.key()).is_none() {
                self.record(run, None).await?;
            }
        }
        self.save(|saved| _ = saved.sweeps.insert(job, sweep)).await
    }
}

impl View {
    fn check_sweep(&self, name: &str) -> Result<(), ApiError> {
        let jobs = &self.deployment_with(name)?.jobs;
        if let Some(job) = jobs.get(name) {
            check_sweepable(job, jobs).map_err(ApiError::FailedPrecondition)?;
        }
        if self.is_paused(name) {
            return Err(ApiError::FailedPrecondition(format!(
                "{name} is paused; `gossamer job resume {name}` ends that"
            )));
        }
        match self.saved.sweeps.get(name).filter(|sweep| self.history.is_sweeping(name, sweep)) {
            Some(Sweep { id, .. }) => Err(ApiError::Aborted(format!(
                "{name} is sweeping already; `gossamer job cancel {id}` ends that"
            ))),
            None => Ok(()),
        }
    }
}

impl Lister {
    async fn list(&self, position: Position) -> Result<Found, String> {
        let (repositories, cursor) = match position {
            Position::Within { repository, cursor } => (vec![repository], cursor),
            Position::After(name) => (self.repositories_after(name).await.map_err(unlisted)?, String::new()),
        };
        let rights = self.deployer.rights(repositories.iter().cloned().collect()).await;
        let rights = rights.map_err(|error| error.to_string())?;
        if rights.is_deployer_removed() {
            return Err(
                "the user who deployed the project is removed or disabled; deploy it again".to_owned()
            );
        }
        let mut found = Found::default();
        for repository in repositories {
            found.position = Some(Position::After(repository.to_string()));
            if !rights.may_pull(&repository) {
                found.unreadable += 1;
                continue;
            }
            let page = self.registry.stored(&repository, &cursor).await.map_err(unlisted)?;
            found.unreadable += usize::from(page.has_gap);
            let is_wanted = |stored: &Push| self.on.matches(&repository, stored.media_type.as_ref());
            found.artifacts.extend(page.pushes.into_iter().filter(is_wanted));
            if !page.cursor.is_empty() {
                found.position = Some(Position::Within { repository, cursor: page.cursor });
                break;
            }
            if found.artifacts.len() >= FOUND_MIN {
                break;
            }
        }
        Ok(found)
    }

    /// The next of those that the job follows; empty at the end.
    async fn repositories_after(&self, mut name: String) -> Result<Vec<RepositoryName>, ClientError> {
        // Among the records of runs, a sweep would find its own without end.
        let is_wanted =
            |name: &RepositoryName| self.on.follows(name) && !name.as_str().starts_with("artifacts/jobs/");
        loop {
            let page = self.registry.repositories_after("", &name).await?;
            let Some(last) = page.last() else { return Ok(page) };
            name = last.to_string();
            let wanted: Vec<_> = page.into_iter().filter(is_wanted).take(PUSHES_MAX).collect();
            if !wanted.is_empty() {
                return Ok(wanted);
            }
        }
    }
}

fn unlisted(error: ClientError) -> String {
    format!("cannot list what is stored: {}", error.reason())
}
