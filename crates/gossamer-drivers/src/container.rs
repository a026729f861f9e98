//! The `container` driver: runs images with the daemon of Docker or Podman.
//!
//! Each task has a *runner*, a process of this program that is attached to the container and ends with it. The runner
//! is a task like those of the `exec` driver, so its exit is known even if the agent was away, and nothing outlives
//! what it should not.
//!
//! ```text
//! driver ──create──► daemon ◄──attach, start, signals── runner ◄── executor
//!                      └── container ──what it says──────► └──► stdout, stderr
//! ```

mod api;
mod exec;
mod gateway;
mod logins;
mod options;
mod runner;
mod stats;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{broadcast, oneshot, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::driver::{Capabilities, Driver, Event, Fingerprint, Health, UsageStream};
use crate::executor::{self, Tasks, record, usage};
use crate::{Ended, Error, ExecInputs, ExecOutputs, Exit, Handle, Signal, Status, Task, TaskId};
use api::{Api, ApiError, part};
use options::Prepared;
use runner::{Instructions, StartOutcome};

pub(crate) use logins::files as login_files;
pub use options::LOCAL;
pub(crate) use runner::main as runner_main;

/// How to reach the daemon.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The socket of dockerd, or of `podman system service`. By default that of `DOCKER_HOST` or `CONTAINER_HOST`.
    pub socket: PathBuf,
    /// The registry for images whose references name none, such as `127.0.0.1:5000`. The default is Docker Hub.
    pub registry: Option<String>,
}

/// The `container` driver.
#[derive(Debug)]
pub struct Container {
    api: Api,
    registry: Option<String>,
    tasks: Tasks,
    fingerprint: watch::Sender<Fingerprint>,
    /// Cancelled once something has needed the daemon, which is not asked before.
    needed: CancellationToken,
    _pulse: DropGuard,
}

const NAME: &str = "container";

/// The stream of standard error. (Engine API, "Attach to a container")
const STDERR: u8 = 2;

/// How often to check whether the daemon still answers.
const PULSE: Duration = Duration::from_secs(30);

/// How often to check for the daemon while it does not answer. A check costs next to nothing.
const SEARCH: Duration = Duration::from_secs(3);

/// How often to check whether the runner has started the container, which takes some tenths of a second.
const BEGINNING: Duration = Duration::from_millis(20);

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        let mut named =
            ["DOCKER_HOST", "CONTAINER_HOST"].into_iter().filter_map(|name| std::env::var(name).ok());
        let url = named.find(|url| !url.is_empty()).unwrap_or_else(|| "/var/run/docker.sock".to_owned());
        let socket = match url.split_once("://") {
            Some(("unix", path)) => path.into(),
            // It is refused when it is needed. The rest may have a password.
            Some((scheme, _)) => format!("{scheme}://").into(),
            None => url.into(),
        };
        Self { socket, registry: None }
    }
}

// === impl Container ===

impl Container {
    /// Asks the daemon for its version, and checks on it from time to time. `executor` is the same as for the `exec`
    /// driver.
    pub async fn new(config: Config, executor: executor::Config) -> Self {
        let driver = Self::on_demand(config, executor);
        let mut known = driver.fingerprint.subscribe();
        driver.needed.cancel();
        drop(known.changed().await); // the sender is the driver's
        driver
    }

    /// Like [`new`](Self::new), but leaves the daemon alone until a task needs it.
    pub(crate) fn on_demand(config: Config, executor: executor::Config) -> Self {
        let Config { socket, registry } = config;
        let api = Api::new(socket);
        let tasks = Tasks::new(executor);
        let fingerprint = watch::Sender::new(Fingerprint {
            health: Health::Undetected,
            description: "the daemon is not asked until a manifest needs it".to_owned(),
            attributes: BTreeMap::new(),
        });
        let (needed, ended) = (CancellationToken::new(), CancellationToken::new());
        let (pulse, known, first_need) = (api.clone(), fingerprint.clone(), needed.clone().cancelled_owned());
        let beating = async move {
            first_need.await;
            known.send_replace(self::fingerprint(&pulse).await);
            loop {
                let is_there = known.borrow().health == Health::Healthy;
                tokio::time::sleep(if is_there { PULSE } else { SEARCH }).await;
                let now = self::fingerprint(&pulse).await;
                known.send_if_modified(|then| {
                    let changed = *then != now;
                    *then = now;
                    changed
                });
            }
        };
        tasks.watchers.spawn(ended.clone().run_until_cancelled_owned(beating));
        Self { api, registry, tasks, fingerprint, needed, _pulse: ended.drop_guard() }
    }

    /// Makes the daemon pull `image` unless it has it.
    async fn pull(&self, image: &str) -> Result<(), ApiError> {
        match self.api.get(&format!("/images/{}/json", part(image))).await {
            Err(error) if error.status() == Some(StatusCode::NOT_FOUND) => {}
            known => return known.map(drop),
        }
        // Without a tag, the daemon would pull all of them.
        let tagged = image.rsplit('/').next().is_some_and(|name| name.contains([':', '@']));
        let tag = if tagged { "" } else { "&tag=latest" };
        let path = format!("/images/create?fromImage={}{tag}", part(image));
        let mut news = self.api.pull(&path, logins::of(image).await?).await?;
        while let Some(news) = news.line().await? {
            if let Some(error) = news.get("error").and_then(Value::as_str) {
                return Err(ApiError::Unexpected(error.to_owned()));
            }
        }
        Ok(())
    }

    /// Creates the container of `task`. If the caller is cancelled meanwhile, the container is removed.
    async fn create(&self, task: &TaskId, container: Value) -> Result<(), Error> {
        let (answer, answered) = oneshot::channel();
        let (api, create) = (self.api.clone(), format!("/containers/create?name={}", name(task)));
        let path = path(task);
        self.tasks.watchers.spawn(async move {
            let created = api.post(&create, Some(container)).await;
            if let Err(Ok(_)) = answer.send(created) {
                remove(&api, &path).await;
            }
        });
        let created = answered.await.map_err(Error::failed("create a container"))?;
        created.map(drop).map_err(Error::failed("create a container"))
    }

    /// Waits until the runner of `task` has reported whether the container has started.
    async fn wait_for_start(&self, handle: &Handle, program: String, privileged: bool) -> Result<(), Error> {
        let state = record::state(&handle.directory);
        let task = self.tasks.get(&handle.task)?;
        let ended = async { task.ended().await.exit };
        let StartOutcome::Refused(refusal) = start_outcome(&state, ended).await else { return Ok(()) };
        self.tasks.destroy(&handle.task, true).await?;
        if privileged && refusal.contains("operation not permitted") {
            return Err(Error::refused(
                "privileged",
                format!("the daemon does not have these privileges itself: {refusal}"),
            ));
        }
        Err(Error::Start { program, source: refusal.into() })
    }

    /// Removes the container if its executor and runner were killed before they could.
    fn ensure_removal(&self, id: &TaskId) -> Result<(), Error> {
        let (task, api, path) = (self.tasks.get(id)?, self.api.clone(), path(id));
        self.tasks.watchers.spawn(async move {
            if task.ended().await.exit.ended == Ended::Unseen {
                remove(&api, &path).await;
            }
        });
        Ok(())
    }
}

/// Kills the task when it is dropped before the container has started.
struct StartGuard<'a> {
    tasks: &'a Tasks,
    task: &'a TaskId,
    has_begun: bool,
}

impl Drop for StartGuard<'_> {
    fn drop(&mut self) {
        if !self.has_begun {
            self.tasks.abandon(self.task);
        }
    }
}

/// Removes a container, running or not. It may be gone already. If the daemon cannot be reached, the container stays.
async fn remove(api: &Api, path: &str) {
    let _ = api.delete(&format!("{path}?force=1&v=1")).await;
}

/// Returns the API path of a task's container.
fn path(id: &TaskId) -> String {
    format!("/containers/{}", name(id))
}

fn name(id: &TaskId) -> String {
    format!("gossamer-{id}")
}

async fn fingerprint(api: &Api) -> Fingerprint {
    let (health, description, version) = match api.get("/version").await {
        Ok(said) => {
            let text = |key| said.get(key).and_then(Value::as_str).unwrap_or("unknown").to_owned();
            (Health::Healthy, "runs images".to_owned(), text("Version"))
        }
        Err(error @ ApiError::Unreachable { .. }) => (Health::Undetected, error.to_string(), String::new()),
        Err(error) => (Health::Unhealthy, error.to_string(), String::new()),
    };
    let attribute = (!version.is_empty()).then(|| ("driver.container.version".to_owned(), version));
    Fingerprint { health, description, attributes: attribute.into_iter().collect::<BTreeMap<_, _>>() }
}

#[async_trait]
impl Driver for Container {
    fn name(&self) -> &str {
        NAME
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { signal: true, exec: true }
    }

    fn fingerprint(&self) -> watch::Receiver<Fingerprint> {
        self.fingerprint.subscribe()
    }

    async fn start(&self, mut task: Task) -> Result<Handle, Error> {
        self.needed.cancel();
        gateway::resolve(&self.api, &mut task).await?;
        let claim = self.tasks.claim(&task.id)?;
        let handle = Handle::before_start(NAME, &task);
        let privileged = task.privileged;
        let (directory, shared) = (task.directory.clone(), [task.local(), task.shared.clone()]);
        let instructions = Instructions::new(self.api.clone(), &handle);
        let Prepared { image, program, container, order } =
            options::prepare(task, self.registry.as_deref(), &instructions, &self.tasks.config)?;
        options::create_directories(&directory, &shared, &instructions.state)
            .map_err(Error::failed("create the task's directory"))?;
        self.pull(&image)
            .await
            .map_err(|error| Error::Start { program: image.clone(), source: error.into() })?;
        self.create(&handle.task, container).await?;
        if let Err(error) = self.tasks.start(claim, order).await {
            remove(&self.api, &path(&handle.task)).await;
            return Err(error);
        }
        let mut start_guard = StartGuard { tasks: &self.tasks, task: &handle.task, has_begun: false };
        self.ensure_removal(&handle.task)?;
        self.wait_for_start(&handle, program.unwrap_or(image), privileged).await?;
        start_guard.has_begun = true;
        drop(start_guard);
        Ok(handle)
    }

    async fn recover(&self, handle: &Handle) -> Result<(), Error> {
        self.tasks.recover(handle)?;
        self.needed.cancel();
        self.ensure_removal(&handle.task)
    }

    async fn wait(&self, task: &TaskId) -> Result<Exit, Error> {
        self.tasks.wait(task).await
    }

    async fn stop(&self, task: &TaskId, signal: Signal, grace: Duration) -> Result<(), Error> {
        let running = self.tasks.get(task)?;
        // The daemon supports more signals than a runner can forward. The container may have ended just now.
        let _ = self.signal(task, signal).await;
        if tokio::time::timeout(grace, running.ended()).await.is_err() {
            running.stop(Signal::KILL, Duration::ZERO).await;
        }
        Ok(())
    }

    async fn destroy(&self, task: &TaskId, force: bool) -> Result<(), Error> {
        self.tasks.destroy(task, force).await
    }

    async fn inspect(&self, task: &TaskId) -> Result<Status, Error> {
        let status = self.tasks.inspect(task)?;
        let mut attributes = BTreeMap::from([("container".to_owned(), name(task))]);
        // As the daemon knows it, which may run on another machine.
        let about = self.api.get(&format!("{}/json", path(task))).await.unwrap_or_default();
        let pid = about.pointer("/State/Pid").and_then(Value::as_u64).filter(|pid| *pid > 0);
        attributes.extend(pid.map(|pid| ("pid".to_owned(), pid.to_string())));
        Ok(Status { pid: None, attributes, ..status })
    }

    async fn signal(&self, task: &TaskId, signal: Signal) -> Result<(), Error> {
        self.tasks.running(task)?;
        let path = format!("{}/kill?signal={signal}", path(task));
        match self.api.post(&path, None).await {
            Err(error) if error.status() == Some(StatusCode::CONFLICT) => Err(Error::HasEnded(task.clone())),
            sent => sent.map(drop).map_err(Error::failed("send a signal to a container")),
        }
    }

    async fn exec_streaming(
        &self,
        task: &TaskId,
        command: &[String],
        tty: bool,
        input: ExecInputs,
    ) -> Result<ExecOutputs, Error> {
        self.tasks.running(task)?;
        let command = exec::Command::create(&self.api, &path(task), command, tty).await?;
        command.start(input, &self.tasks.watchers).await
    }

    async fn stats(&self, task: &TaskId, interval: Duration) -> Result<UsageStream, Error> {
        let looks = stats::looks(self.api.clone(), &path(task), interval);
        Ok(usage::follow(self.tasks.get(task)?, looks))
    }

    fn events(&self) -> broadcast::Receiver<Event> {
        self.tasks.events()
    }
}

/// What the runner reports in the directory `state`, at the latest when it has `ended`.
async fn start_outcome(state: &Path, ended: impl Future<Output = Exit>) -> StartOutcome {
    let told = async {
        loop {
            if let Ok(told) = record::read(state, runner::BEGAN) {
                break told;
            }
            tokio::time::sleep(BEGINNING).await;
        }
    };
    let exit = tokio::select! {
        told = told => return told,
        exit = ended => exit,
    };
    // It may have reported and ended between two looks.
    record::read(state, runner::BEGAN).unwrap_or_else(|_| StartOutcome::Refused(format!("its runner {exit}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_report_counts_also_if_the_runner_ends_right_after_it() {
        let state = tempfile::tempdir().unwrap();
        let ended = async {
            tokio::task::yield_now().await;
            record::write(state.path(), runner::BEGAN, &StartOutcome::Started).unwrap();
            Exit { ended: Ended::Code(0), oom_killed: false, timed_out: false }
        };
        assert_eq!(start_outcome(state.path(), ended).await, StartOutcome::Started);
    }
}
