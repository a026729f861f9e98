//! One attempt at a run: its directory, the server that its steps ask, and the steps.

mod directory;
mod journal;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use axum::Router;
use gossamer_drivers::{Secret, Secrets};
use gossamer_jobs::run::{self, Extras, Report};
use gossamer_jobs::runtime::{Runtime, Server};
use gossamer_sdk::feed::Push;
use gossamer_sdk::{Chain, PluginError};
use time::OffsetDateTime;
use tracing::{info, warn};

pub(crate) use journal::Conclusion;

use crate::attempt::Attempt;
use crate::deployer::Deployer;
use crate::deployment::Deployment;
use crate::host::Host;
use crate::provider::Steps;
use crate::record::Run;
use crate::relay;
use crate::types::ProjectName;
use journal::Journal;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Whoever may push can start such runs, with content on which a step hangs.
const TIMEOUT_OF_PUSHES: Duration = Duration::from_secs(3600);

pub(crate) struct Execution {
    pub(crate) host: Arc<Host>,
    pub(crate) project: ProjectName,
    /// The one that the run began with, or why the run cannot go on.
    pub(crate) deployment: Result<Arc<Deployment>, String>,
    pub(crate) deployer: Option<Deployer>,
    pub(crate) directory: PathBuf,
    /// The project's own. None for one from before 0.5.0, which sees that of the machine's user.
    pub(crate) home: Option<PathBuf>,
    pub(crate) endpoint: Endpoint,
    pub(crate) attempt: Attempt,
    pub(crate) run: Run,
}

/// How steps reach the run's server.
pub(crate) struct Endpoint {
    /// 0 for any.
    port: u16,
    password: Secret,
}

impl Endpoint {
    /// That of an earlier attempt in this directory, or a new one.
    pub(crate) fn of(directory: &Path) -> io::Result<Self> {
        let known = fs::read_to_string(directory.join(directory::ENDPOINT)).unwrap_or_default();
        let mut random = [0; 32];
        if let Some((port, password)) = known.split_once(' ')
            && password.len() == 2 * random.len()
        {
            return Ok(Self { port: port.parse().unwrap_or(0), password: Secret::new(password) });
        }
        getrandom::fill(&mut random).map_err(io::Error::other)?;
        Ok(Self { port: 0, password: Secret::new(hex::encode(random)) })
    }
}

impl Execution {
    pub(crate) async fn execute(self) -> Conclusion {
        let Self { host, project, directory, endpoint, attempt, run, .. } = &self;
        // The right to deploy was checked for this name. That in optimus.yaml is only a claim.
        let secrets = match &self.deployment {
            Ok(deployment) if self.home.is_some() => {
                host.secrets_of_steps(project, deployment.is_by_administrator)
            }
            Ok(_) | Err(_) => host.secrets_of(project, self.home.is_some()),
        };
        let key =
            format!("{}/{project}/{}/{}", host.context.mesh, run.id, run.queued_at.unix_timestamp_nanos());
        let remote = host.provider.as_ref().map(|(kind, provider)| Steps {
            kind: *kind,
            provider: &**provider,
            key: &key,
            attempt,
            secrets: &secrets,
            password: &endpoint.password,
            retry_after: RETRY_AFTER,
        });
        let prepared = self.prepare_directory().await;
        let has_shared = remote.is_none() && matches!(prepared, Ok(true));
        let is_shared_lost = attempt.state().progress.shared.is_some() && !has_shared;
        let mark = format!("{}/{}", run.queued_at.unix_timestamp_nanos(), run.attempts);
        let journal = Journal { attempt, remote, directory, mark, is_shared_lost };
        let report = match prepared {
            Err(error) if host.provider.is_none() => Err(format!("cannot create its directory: {error}")),
            Ok(_) | Err(_) => {
                self.steps(&journal, &secrets).await.map_err(|error| Chain(error.as_ref()).to_string())
            }
        };
        journal.conclude(report).await
    }

    async fn prepare_directory(&self) -> io::Result<bool> {
        let directory = self.directory.clone();
        let mark = self.attempt.state().progress.shared.clone();
        tokio::task::spawn_blocking(move || directory::prepare(&directory, mark.as_deref())).await?
    }

    async fn steps(&self, journal: &Journal<'_>, secrets: &Secrets) -> Result<Report, PluginError> {
        let Self { host, project, directory, endpoint, attempt, run, .. } = self;
        let deployment = self.deployment.clone()?;
        let job = deployment.jobs.get(&run.job).ok_or("its job is no longer deployed")?;
        let mut spec = job.spec.clone();
        spec.service_account = host.service_accounts.choose(project, job.spec.service_account.as_deref())?;
        let runtime = Runtime::of(spec, host.plugins(deployment.files.path(), self.home.is_some()).await?);
        let now = OffsetDateTime::now_utc();
        let started_at = run.started_at.unwrap_or(now);
        runtime.fix_execution_time(started_at.to_utc());
        let server = self.serve(&runtime).await?;
        let mut extras = Extras::default();
        extras.elapsed = (now - started_at).try_into().unwrap_or_default();
        extras.variables.insert("GOSSAMER_RUN".to_owned(), run.id.clone());
        if let Some(push) = &run.push {
            extras.variables.extend(
                variables(push, server.address()).map(|(name, value)| (format!("GOSSAMER_{name}"), value)),
            );
            extras.credentials.insert("GOSSAMER_REGISTRY_PASSWORD".to_owned(), endpoint.password.clone());
            extras.default_timeout = Some(TIMEOUT_OF_PUSHES);
        }
        let steps = run::Run {
            runtime: &runtime,
            address: server.address(),
            scheduled_at: run.scheduled_at.to_utc(),
            drivers: &host.drivers_for(self.home.clone()),
            secrets,
            manifests: &BTreeMap::new(),
            directory: directory.clone(),
            is_loud: false,
            tell: &|what| info!(%project, run = run.id, what, "A step has a problem"),
            stop: attempt.signals.stop.clone(),
        };
        journal.run(&steps, extras).await
    }

    async fn serve(&self, runtime: &Runtime) -> io::Result<Server> {
        let port = self.endpoint.port;
        let password = self.endpoint.password.expose();
        let registry =
            self.run.push.clone().zip(self.deployer.clone()).map_or_else(Router::new, |(push, deployer)| {
                relay::router(self.host.context.registry.clone(), deployer, push, password)
            });
        let server = match runtime.serve_with((self.host.address, port).into(), registry.clone()).await {
            Err(_) if port != 0 => runtime.serve_with((self.host.address, 0).into(), registry).await,
            served => served,
        };
        let server = server
            .map_err(|error| io::Error::other(format!("cannot listen on {}: {error}", self.host.address)))?;
        let served_port = server.address().port();
        if self.host.provider.is_some()
            && served_port != port
            && let Err(error) =
                fs::write(self.directory.join(directory::ENDPOINT), format!("{served_port} {password}"))
        {
            warn!(run = self.run.id, %error, "Cannot save a run's address, so its step loses it at a restart");
        }
        Ok(server)
    }
}

fn variables(push: &Push, address: SocketAddr) -> [(&'static str, String); 6] {
    [
        ("ARTIFACT", format!("{address}/{}@{}", push.repository, push.digest)),
        ("REGISTRY", format!("http://{address}")),
        ("REPOSITORY", push.repository.to_string()),
        ("DIGEST", push.digest.to_string()),
        ("TAG", push.tag.as_ref().map(ToString::to_string).unwrap_or_default()),
        ("MEDIA_TYPE", push.media_type.as_ref().map(ToString::to_string).unwrap_or_default()),
    ]
}
