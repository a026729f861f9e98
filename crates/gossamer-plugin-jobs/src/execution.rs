//! One attempt at a run: its directory, the server that its steps ask, and the steps.

pub(crate) mod log;

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use bytes::Bytes;
use gossamer_drivers::Secret;
use gossamer_jobs::plan::Outcome;
use gossamer_jobs::run::{self, Extras, Remote, Report, StepReport, plan};
use gossamer_jobs::runtime::{Runtime, Server};
use gossamer_sdk::feed::Push;
use gossamer_sdk::{Chain, PluginError};
use time::OffsetDateTime;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::deployer::Deployer;
use crate::deployment::Deployment;
use crate::host::Host;
use crate::provider::Steps;
use crate::record::{Run, State};
use crate::relay;
use crate::types::ProjectName;

/// In a run's directory: its address and password, so that a step at a provider can go on using them after a restart.
const ENDPOINT: &str = "private/endpoint";

#[derive(Clone, Debug)]
pub(crate) struct Signals {
    /// Ends the steps on this machine.
    pub(crate) stop: CancellationToken,
    /// Set before `stop` if no other owner is to continue the run.
    pub(crate) cancelled: CancellationToken,
}

pub(crate) struct Execution {
    pub(crate) host: Arc<Host>,
    pub(crate) project: ProjectName,
    pub(crate) deployment: Arc<Deployment>,
    pub(crate) deployer: Option<Deployer>,
    pub(crate) directory: PathBuf,
    pub(crate) signals: Signals,
    pub(crate) run: Run,
}

impl Execution {
    /// Returns the run with its output. It has not ended if it was interrupted.
    pub(crate) async fn execute(self) -> (Run, Bytes) {
        let (state, reason) = match self.steps().await {
            Ok(report) if report.state == run::State::Success => (State::Success, None),
            _ if self.signals.stop.is_cancelled() && !self.signals.cancelled.is_cancelled() => {
                return (self.run, Bytes::new());
            }
            Ok(report) if report.state == run::State::Stopped => {
                (State::Cancelled, report.steps.iter().find_map(failure))
            }
            Ok(report) => (State::Failed, report.steps.iter().find_map(failure)),
            Err(error) => (State::Failed, Some(Chain(error.as_ref()).to_string())),
        };
        let output = log::whole(&self.directory)
            .await
            .unwrap_or_else(|error| format!("[cannot read the output: {error}]\n").into());
        (self.run.ended(state, reason, OffsetDateTime::now_utc()), output.into())
    }

    async fn steps(&self) -> Result<Report, PluginError> {
        let Self { host, project, deployment, deployer: _, directory, signals, run } = self;
        let job = deployment.jobs.get(&run.job).ok_or("its job is no longer deployed")?;
        let runtime = Runtime::of(job.spec.clone(), host.plugins(deployment.files.path()).await?);
        let plan = plan(&runtime).await?;
        let (server, password) = self.serve(&runtime).await?;
        let password = Secret::new(password);
        // The right to deploy was checked for this name. That in optimus.yaml is only a claim.
        let secrets = host.secrets.for_project(&project.to_string());
        let key =
            format!("{}/{project}/{}/{}", host.context.mesh, run.id, run.queued_at.unix_timestamp_nanos());
        let steps = host.provider.as_ref().map(|(kind, provider)| Steps {
            kind: *kind,
            provider: &**provider,
            key,
            signals,
            secrets: &secrets,
            password: &password,
        });
        let mut extras = Extras::default();
        extras.remote = steps.as_ref().map(|steps| -> &dyn Remote { steps });
        extras.variables.insert("GOSSAMER_RUN".to_owned(), run.id.clone());
        if let Some(push) = &run.push {
            extras.variables.extend(
                variables(push, server.address()).map(|(name, value)| (format!("GOSSAMER_{name}"), value)),
            );
            extras.credentials.insert("GOSSAMER_REGISTRY_PASSWORD".to_owned(), password.clone());
        }
        let steps = run::Run {
            runtime: &runtime,
            address: server.address(),
            scheduled_at: run.scheduled_at.to_utc(),
            drivers: &host.drivers,
            secrets: &secrets,
            manifests: &BTreeMap::new(),
            directory: directory.clone(),
            is_loud: false,
            tell: &|what| info!(%project, run = run.id, what, "A step did not succeed"),
            stop: signals.stop.clone(),
        };
        Ok(steps.run_with(&plan, &extras).await)
    }

    /// Empties the directory of what an earlier attempt has left.
    async fn serve(&self, runtime: &Runtime) -> io::Result<(Server, String)> {
        let file = self.directory.join(ENDPOINT);
        let known = fs::read_to_string(&file).ok().filter(|_| self.host.provider.is_some());
        let known = known.as_deref().and_then(|text| text.split_once(' '));
        let (port, password) = match known {
            Some((port, password)) if !password.is_empty() => {
                (port.parse().unwrap_or(0), password.to_owned())
            }
            Some(_) | None => {
                let mut random = [0; 32];
                getrandom::fill(&mut random).map_err(io::Error::other)?;
                (0, hex::encode(random))
            }
        };
        let registry =
            self.run.push.clone().zip(self.deployer.clone()).map_or_else(Router::new, |(push, deployer)| {
                relay::router(self.host.context.registry.clone(), deployer, push, &password)
            });
        let server = match runtime.serve_with((self.host.address, port).into(), registry.clone()).await {
            Err(_) if port != 0 => runtime.serve_with((self.host.address, 0).into(), registry).await,
            served => served,
        };
        let server = server
            .map_err(|error| io::Error::other(format!("cannot listen on {}: {error}", self.host.address)))?;
        drop(tokio::fs::remove_dir_all(&self.directory).await);
        DirBuilder::new().recursive(true).mode(0o700).create(file.parent().unwrap_or(&self.directory))?;
        if self.host.provider.is_some() {
            fs::write(file, format!("{} {password}", server.address().port()))?;
        }
        Ok((server, password))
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

fn failure(report: &StepReport) -> Option<String> {
    let what = report
        .error
        .clone()
        .or(report.exit.map(|exit| exit.to_string()))
        .filter(|_| report.outcome == Outcome::Failed)?;
    Some(format!(
        "{} {}: {}",
        report.step.kind,
        report.step.name,
        what.chars().take(1000).collect::<String>()
    ))
}
