//! Runs tasks with any of Nomad's task drivers: a plugin program, loaded as Nomad itself would load it.
//!
//! ```text
//! program ── start ── who are you? ── config by its schema ── SetConfig ──► session ──► StartTask, WaitTask, …
//!    ▲                                                                        │
//!    └────────────── exited: restart it, RecoverTask for running tasks ◄──────┘
//! ```
//!
//! The plugin exits with this process, but its tasks keep running: drivers run them below processes of their own, and
//! find them again by the handles that are kept in the tasks' directories.

mod calls;
mod convert;
mod exec_task;
mod groups;
mod guard;
pub mod plugin;
mod proto;
mod schema;
mod session;
mod supervisor;
mod task_entry;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt, stream};
use serde::Deserialize;
use serde_json::{Map, Value};
use time::OffsetDateTime;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;
use tokio_util::sync::DropGuard;
use tonic::{Code, Response};
use tracing::warn;

use crate::driver::{Capabilities, Driver, Event, Fingerprint, UsageStream};
use crate::executor::Running;
use crate::streaming::{self, ExecInputs, ExecOutputs};
use crate::{Error, Exit, Handle, Output, Signal, Status, Task, TaskId, exec};
use calls::failed;
use proto::driver::exec_task_streaming_request::Setup;
use proto::driver::{SignalTaskRequest, StopTaskRequest, TaskStatsRequest, start_task_response};
use supervisor::Supervisor;
use task_entry::{Record, TaskEntry};

pub(crate) use guard::main as guard_main;
pub use schema::Schema;
pub use session::SessionError;

/// A driver's plugin program and its configuration.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The plugin's program.
    pub program: PathBuf,
    /// The driver's configuration, which Nomad has in `plugin "…" { config { … } }`.
    #[serde(default)]
    pub config: Map<String, Value>,
}

/// A task driver of Nomad.
#[derive(Debug)]
pub struct Nomad {
    /// The name that the plugin reports.
    name: String,
    supervisor: Arc<Supervisor>,
    _open: DropGuard,
}

/// Measuring a task costs the plugin some reads for each of its processes.
const STATS_INTERVAL_MIN: Duration = Duration::from_millis(100);

// === impl Nomad ===

impl Nomad {
    /// Starts the plugin and configures it. `executor` is the same as for the `exec` driver.
    ///
    /// # Errors
    ///
    /// The plugin does not start, is not a task driver, or rejects its configuration.
    pub async fn new(config: Config, executor: exec::Config) -> Result<Self, SessionError> {
        let supervisor = Arc::new(Supervisor::open(config, executor).await?);
        let name = supervisor.name().await;
        let running = Arc::clone(&supervisor).run();
        supervisor.watchers.spawn(supervisor.closed.clone().run_until_cancelled_owned(running));
        let _open = supervisor.closed.clone().drop_guard();
        Ok(Self { name, supervisor, _open })
    }

    /// Starts `task` with the driver, and stores what is needed to find it again. `mark` is in the environment of its
    /// processes.
    async fn begin(&self, task: Task, mark: String) -> Result<(TaskEntry, Option<Running>), Error> {
        let directory = task.directory.clone();
        let timeout = task.timeout;
        let survival = task.survival;
        let (home, shared) = (task.home.clone(), task.shared.clone());
        let (stdout, stderr) = (task.stdout.clone(), task.stderr.clone());
        let program = task.command.iter().flatten().next().cloned().unwrap_or_else(|| self.name.clone());
        let session = self.supervisor.session().await?;
        let config = convert::task_config(task, &session)?;
        let id = config.id.clone();
        let allocation = PathBuf::from(&config.alloc_dir);
        supervisor::create_directories((&home, &shared), &allocation, [&stdout, &stderr])
            .map_err(Error::failed("create the task's directories"))?;
        let groups = groups::Scope::new(&config);
        let config = groups.make(config).map_err(Error::failed("create the task's control groups"))?;
        let guarded = guard::GuardedTask { directory: directory.clone(), mark, survival };
        let (answer, guard) = self.supervisor.start(Arc::clone(&session), config, guarded).await?;
        let cannot = |reason: String| Error::Start { program, source: reason.into() };
        let entry = match answer.map(Response::into_inner) {
            Ok(answer) if answer.result() == start_task_response::Result::Success => {
                let record = Record::new(&answer.handle.unwrap_or_default(), id.clone(), (timeout, survival));
                TaskEntry::keep(&directory, record).map_err(Error::failed("write into the task's directory"))
            }
            Ok(answer) => Err(cannot(answer.driver_error_msg)),
            Err(status) => Err(cannot(status.message().to_owned())),
        };
        match entry {
            Ok(entry) => Ok((entry, guard)),
            Err(error) => {
                // Without a record, a started task could not be found again.
                let _ = calls::destroy(&session, &id, true).await;
                guard::dismiss(guard).await;
                Err(error)
            }
        }
    }

    fn running(&self, task: &TaskId) -> Result<Arc<TaskEntry>, Error> {
        let entry = self.supervisor.tasks.get(task)?;
        if entry.has_ended() { Err(Error::HasEnded(task.clone())) } else { Ok(entry) }
    }

    fn unsupported(&self, verb: &'static str) -> Error {
        Error::Unsupported { driver: self.name.clone(), verb }
    }
}

#[async_trait]
impl Driver for Nomad {
    fn name(&self) -> &str {
        &self.name
    }

    fn capabilities(&self) -> Capabilities {
        self.supervisor.capabilities
    }

    fn fingerprint(&self) -> watch::Receiver<Fingerprint> {
        self.supervisor.fingerprint.subscribe()
    }

    async fn start(&self, mut task: Task) -> Result<Handle, Error> {
        let claim = self.supervisor.tasks.claim(&task.id)?;
        let handle = Handle::before_start(&self.name, &task);
        let mark = format!("{}@{}", task.id, OffsetDateTime::now_utc().unix_timestamp_nanos());
        task.environment.insert(guard::MARK.to_owned(), mark.clone());
        let (entry, guard) = self.begin(task, mark).await?;
        self.supervisor.keep(claim, entry, guard);
        Ok(handle)
    }

    async fn recover(&self, handle: &Handle) -> Result<(), Error> {
        let Ok(claim) = self.supervisor.tasks.claim(&handle.task) else { return Ok(()) };
        crate::executor::record::check_format(&handle.directory)?;
        let entry =
            TaskEntry::find(&handle.directory).map_err(|_| Error::UnknownTask(handle.task.clone()))?;
        if !entry.has_ended() {
            let session = self.supervisor.session().await?;
            calls::recover(&session, &entry.record).await.map_err(|status| {
                if status.code() == Code::Unavailable || session.plugin.has_exited() {
                    return failed("find the task again")(status); // the driver did not answer
                }
                warn!(driver = self.name, task = %handle.task, %status, "The driver lost a task");
                Error::UnknownTask(handle.task.clone())
            })?;
        }
        let guard = if entry.has_ended() {
            None
        } else {
            guard::find(&handle.task, &handle.directory, entry.record.survival)?
        };
        self.supervisor.keep(claim, entry, guard);
        Ok(())
    }

    async fn wait(&self, task: &TaskId) -> Result<Exit, Error> {
        let entry = self.supervisor.tasks.get(task)?;
        Ok(entry.ended().await.exit)
    }

    async fn stop(&self, task: &TaskId, signal: Signal, grace: Duration) -> Result<(), Error> {
        let entry = self.supervisor.tasks.get(task)?;
        if entry.has_ended() {
            return Ok(());
        }
        let request = StopTaskRequest {
            task_id: entry.record.id.clone(),
            timeout: Some(convert::duration(grace)),
            signal: signal.to_string(),
        };
        let stopped = self.supervisor.session().await?.client().stop_task(request).await;
        // The task may have ended meanwhile, which drivers report as an error.
        match (tokio::time::timeout(supervisor::SETTLE, entry.ended()).await, stopped) {
            (Err(_), Err(status)) => Err(failed("stop the task")(status)),
            (Err(_), Ok(_)) => {
                entry.ended().await;
                Ok(())
            }
            (Ok(_), _) => Ok(()),
        }
    }

    async fn destroy(&self, task: &TaskId, force: bool) -> Result<(), Error> {
        let entry = self.supervisor.tasks.get(task)?;
        if !entry.has_ended() && !force {
            return Err(Error::StillRunning(task.clone()));
        }
        let session = self.supervisor.session().await?;
        let mut destroyed = calls::destroy(&session, &entry.record.id, force).await;
        // A plugin that was started after the task's end does not know the task, but parts of it may still be left.
        if destroyed.as_ref().is_err_and(calls::is_unknown)
            && calls::recover(&session, &entry.record).await.is_ok()
        {
            destroyed = calls::destroy(&session, &entry.record.id, true).await;
        }
        if let Err(status) = destroyed
            && !calls::is_unknown(&status)
        {
            return Err(failed("destroy the task")(status));
        }
        self.supervisor.tasks.remove(task);
        let config = entry.record.handle().config.unwrap_or_default();
        groups::Scope::new(&config).remove().await;
        // This is a link to the directory above, created for the driver.
        let _ = std::fs::remove_file(&config.alloc_dir);
        entry.forget().map_err(Error::failed("remove the record of the task"))
    }

    async fn inspect(&self, task: &TaskId) -> Result<Status, Error> {
        Ok(self.supervisor.tasks.get(task)?.status(task))
    }

    async fn signal(&self, task: &TaskId, signal: Signal) -> Result<(), Error> {
        let entry = self.running(task)?;
        if !self.capabilities().signal {
            return Err(self.unsupported("send signals"));
        }
        let request = SignalTaskRequest { task_id: entry.record.id.clone(), signal: signal.to_string() };
        let sent = self.supervisor.session().await?.client().signal_task(request).await;
        sent.map(drop).map_err(failed("send a signal"))
    }

    async fn exec(
        &self,
        task: &TaskId,
        command: &[String],
        timeout: Option<Duration>,
    ) -> Result<Output, Error> {
        let (input, began) = (Box::pin(stream::empty()), Instant::now());
        match self.exec_streaming(task, command, false, input).await {
            // Nomad's own drivers mix the two outputs here and keep 4 KiB of them.
            Err(Error::Unsupported { .. }) if self.capabilities().exec => {
                let (entry, session) = (self.running(task)?, self.supervisor.session().await?);
                let said = exec_task::run_to_end(&session, &entry.record.id, command, timeout).await;
                said.map_err(failed("run a command alongside the task"))
            }
            said => {
                let left = timeout.map(|timeout| timeout.saturating_sub(began.elapsed()));
                streaming::collect(said?, left).await
            }
        }
    }

    async fn exec_streaming(
        &self,
        task: &TaskId,
        command: &[String],
        tty: bool,
        input: ExecInputs,
    ) -> Result<ExecOutputs, Error> {
        let entry = self.running(task)?;
        if !self.capabilities().exec {
            return Err(self.unsupported("run further commands"));
        }
        let session = self.supervisor.session().await?;
        let setup = Setup { task_id: entry.record.id.clone(), command: command.to_vec(), tty };
        match exec_task::stream(session, setup, input).await {
            Err(status) if exec_task::cannot_stream(&status) => {
                Err(self.unsupported("stream the output of further commands"))
            }
            said => said.map_err(failed("run a command alongside the task")),
        }
    }

    async fn stats(&self, task: &TaskId, interval: Duration) -> Result<UsageStream, Error> {
        let entry = self.supervisor.tasks.get(task)?;
        let request = TaskStatsRequest {
            task_id: entry.record.id.clone(),
            collection_interval: Some(convert::duration(interval.max(STATS_INTERVAL_MIN))),
        };
        let session = self.supervisor.session().await?;
        let said = session.client().task_stats(request).await.map_err(failed("ask what the task uses"))?;
        let usage = said.into_inner().filter_map(async |said| said.ok()?.stats.map(convert::usage));
        // Some drivers continue after the task has ended.
        let ended = async move { entry.ended().await };
        // The session keeps the plugin alive as long as the stream is used.
        let held = stream::unfold((Box::pin(usage), session), async |(mut usage, session)| {
            usage.next().await.map(|next| (next, (usage, session)))
        });
        Ok(Box::pin(held.take_until(Box::pin(ended))))
    }

    fn events(&self) -> broadcast::Receiver<Event> {
        self.supervisor.events.subscribe()
    }
}
