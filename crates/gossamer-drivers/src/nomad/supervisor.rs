//! The tasks of a Nomad driver, which survive restarts of its plugin.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use time::OffsetDateTime;
use tokio::sync::{broadcast, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Response, Status};
use tracing::warn;

use super::calls::{destroy, recover};
use super::guard::GuardedTask;
use super::proto::driver::{
    DriverTaskEvent, FingerprintRequest, InspectTaskRequest, StartTaskRequest, StartTaskResponse,
    StopTaskRequest, TaskConfig, TaskEventsRequest, TaskState, WaitTaskRequest,
};
use super::session::{Session, SessionError};
use super::task_entry::{Record, TaskEntry};
use super::{Config, convert, guard};
use crate::driver::{Capabilities, EVENTS_MAX, Event, Fingerprint, Health};
use crate::executor::record::Ending;
use crate::executor::{self, Running};
use crate::task::TIMEOUT_GRACE;
use crate::task_registry::{Claim, TaskRegistry};
use crate::{Ended, Error, Exit, Signal};

/// How long the end of a task may take to arrive after the driver has reported the task as stopped.
pub(super) const SETTLE: Duration = Duration::from_secs(5);

/// The shortest and longest pause between two starts of a plugin that keeps exiting. (Nomad waits 5 s, doubling to 2
/// min)
const AGAIN: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(120));

/// The driver's answer to `StartTask`, and the guard of the task.
type StartAnswer = (Result<Response<StartTaskResponse>, Status>, Option<Running>);

#[derive(Debug)]
pub(super) struct Supervisor {
    config: Config,
    executor: executor::Config,
    pub(super) capabilities: Capabilities,
    /// The plugin's latest session.
    session: tokio::sync::Mutex<Arc<Session>>,
    pub(super) tasks: TaskRegistry<TaskEntry>,
    pub(super) fingerprint: watch::Sender<Fingerprint>,
    pub(super) events: broadcast::Sender<Event>,
    pub(super) watchers: TaskTracker,
    /// Cancelled when the driver is no longer used.
    pub(super) closed: CancellationToken,
}

// === impl Supervisor ===

impl Supervisor {
    pub(super) async fn open(config: Config, executor: executor::Config) -> Result<Self, SessionError> {
        let session = Session::open(&config.program, &config.config).await?;
        let capabilities =
            Capabilities { signal: session.capabilities.send_signals, exec: session.capabilities.exec };
        // Drivers report their health at once.
        let mut said = session.client().fingerprint(FingerprintRequest {}).await?.into_inner();
        let first = said.message().await?.unwrap_or_default();
        Ok(Self {
            config,
            executor,
            capabilities,
            fingerprint: watch::Sender::new(convert::fingerprint(first, &session)),
            session: tokio::sync::Mutex::new(Arc::new(session)),
            tasks: TaskRegistry::default(),
            events: broadcast::Sender::new(EVENTS_MAX),
            watchers: TaskTracker::new(),
            closed: CancellationToken::new(),
        })
    }

    pub(super) async fn name(&self) -> String {
        self.session.lock().await.name.clone()
    }

    /// Returns the plugin's session. If the plugin has exited, it is restarted and recovers its tasks.
    pub(super) async fn session(&self) -> Result<Arc<Session>, Error> {
        let mut session = self.session.lock().await;
        if session.plugin.has_exited() {
            let opened = Session::open(&self.config.program, &self.config.config).await;
            let opened = opened.map_err(Error::failed("start the driver's plugin"))?;
            for (_, task) in self.tasks.all().into_iter().filter(|(_, task)| !task.has_ended()) {
                if let Err(error) = recover(&opened, &task.record).await {
                    warn!(driver = opened.name, task = task.record.id, %error, "The driver lost a task");
                    task.end(Ending { exit: convert::exit(None), at: OffsetDateTime::now_utc() });
                }
            }
            *session = Arc::new(opened);
        }
        Ok(Arc::clone(&session))
    }

    /// Receives the plugin's reports, and restarts the plugin whenever it has exited.
    pub(super) async fn run(self: Arc<Self>) {
        let mut delay = AGAIN.0;
        loop {
            match self.session().await {
                Ok(session) => {
                    let heard = tokio::time::Instant::now();
                    self.listen(&session).await;
                    if heard.elapsed() > AGAIN.1 {
                        delay = AGAIN.0;
                    }
                    self.mark_unhealthy("the driver's plugin has exited");
                }
                Err(error) => self.mark_unhealthy(&error.to_string()),
            }
            tokio::time::sleep(delay).await;
            delay = gossamer_failure::backoff(delay, AGAIN.1, 1);
        }
    }

    /// Receives the driver's health and events until the plugin exits.
    async fn listen(&self, session: &Session) {
        let health = async {
            let mut said = session.client().fingerprint(FingerprintRequest {}).await?.into_inner();
            while let Some(said) = said.message().await? {
                self.fingerprint.send_replace(convert::fingerprint(said, session));
            }
            Ok::<_, Status>(())
        };
        let events = async {
            let mut said = session.client().task_events(TaskEventsRequest {}).await?.into_inner();
            while let Some(said) = said.message().await? {
                self.forward_event(said);
            }
            Ok::<_, Status>(())
        };
        tokio::select! {
            _ = session.plugin.exited() => {}
            // A driver may have nothing to report and close its streams at once.
            _ = async { (tokio::join!(health, events), std::future::pending::<()>().await) } => {}
        }
    }

    fn mark_unhealthy(&self, description: &str) {
        self.fingerprint.send_modify(|fingerprint| {
            fingerprint.health = Health::Unhealthy;
            description.clone_into(&mut fingerprint.description);
        });
    }

    fn forward_event(&self, said: DriverTaskEvent) {
        let DriverTaskEvent { task_id, timestamp, message, annotations, .. } = said;
        let task = self.tasks.all().into_iter().find(|(_, task)| task.record.id == task_id);
        let at = timestamp.and_then(|at| OffsetDateTime::from_unix_timestamp(at.seconds).ok());
        if let Some((task, _)) = task {
            let at = at.unwrap_or_else(OffsetDateTime::now_utc);
            let _ =
                self.events.send(Event { task, at, message, annotations: annotations.into_iter().collect() });
        }
    }

    /// Starts a guard for the task that is about to start, unless the task may outlive us.
    async fn start_guard(&self, task: GuardedTask) -> Result<Option<Running>, Error> {
        TaskEntry::prepare(&task.directory).map_err(Error::failed("write into the task's directory"))?;
        guard::set(&self.config, &self.executor, task).await
    }

    /// Starts a guard, then a task with the driver, which can take as long as pulling an image. If the caller is
    /// cancelled meanwhile, the task is destroyed as soon as it has started.
    pub(super) async fn start(
        self: &Arc<Self>,
        session: Arc<Session>,
        config: TaskConfig,
        guarded: GuardedTask,
    ) -> Result<StartAnswer, Error> {
        let (answer, answered) = oneshot::channel();
        let supervisor = Arc::clone(self);
        self.watchers.spawn(async move {
            let id = config.id.clone();
            let request = StartTaskRequest { task: Some(config) };
            let started = match supervisor.start_guard(guarded).await {
                Ok(guard) => Ok((session.client().start_task(request).await, guard)),
                Err(error) => Err(error),
            };
            if let Err(Ok((_, guard))) = answer.send(started) {
                // This fails if the task has not started, which is fine.
                let _ = destroy(&session, &id, true).await;
                guard::dismiss(guard).await;
            }
        });
        answered.await.map_err(Error::failed("start the task"))?
    }

    /// Registers the task, and watches for its end.
    pub(super) fn keep(
        self: &Arc<Self>,
        claim: Claim<'_, TaskEntry>,
        task: TaskEntry,
        guard: Option<Running>,
    ) {
        let supervisor = Arc::clone(self);
        let (id, task) = claim.keep(task);
        if task.has_ended() {
            return;
        }
        // There may be no receiver.
        let _ = supervisor.events.send(Event::now(&id, "started"));
        let closed = supervisor.closed.clone();
        self.watchers.spawn(closed.run_until_cancelled_owned(async move {
            let mut ended = std::pin::pin!(supervisor.watch(&task));
            let exit = tokio::select! {
                exit = &mut ended => exit,
                () = task.record.time_is_up() => {
                    let (exit, ()) = tokio::join!(ended, supervisor.cut_short(&task));
                    Exit { timed_out: true, ..exit }
                }
            };
            task.end(Ending { exit, at: OffsetDateTime::now_utc() });
            guard::dismiss(guard).await;
            let _ = supervisor.events.send(Event::now(&id, exit.to_string()));
        }));
    }

    /// Waits for the end of `task`, across restarts of the plugin.
    async fn watch(&self, task: &TaskEntry) -> Exit {
        let mut delay = AGAIN.0;
        loop {
            let Ok(session) = self.session().await else {
                tokio::time::sleep(delay).await;
                delay = gossamer_failure::backoff(delay, AGAIN.1, 1);
                continue;
            };
            let request = WaitTaskRequest { task_id: task.record.id.clone() };
            match session.client().wait_task(request).await {
                Ok(answer) => {
                    let exit = convert::ending(answer.into_inner());
                    if exit.ended != Ended::Unseen {
                        return exit;
                    }
                    return recorded_exit(&session, &task.record).await.unwrap_or(exit);
                }
                // The plugin is exiting. Its next session will know more.
                Err(_) if tokio::time::timeout(SETTLE, session.plugin.exited()).await.is_ok() => {}
                Err(status) => {
                    warn!(driver = session.name, task = task.record.id, %status, "The driver cannot tell a task's end");
                    return convert::exit(None);
                }
            }
        }
    }

    /// Asks `task` to end, and kills it if it does not.
    async fn cut_short(&self, task: &TaskEntry) {
        let request = StopTaskRequest {
            task_id: task.record.id.clone(),
            timeout: Some(convert::duration(TIMEOUT_GRACE)),
            signal: Signal::TERM.to_string(),
        };
        if let Ok(session) = self.session().await {
            // The caller that waits for the task's end sees whether this worked.
            let _ = session.client().stop_task(request).await;
        }
    }
}

/// The exit that the driver has on record. Nomad's drivers kill a task's executor as soon as they have recorded it, which
/// can cut off the answer to those who wait. (`StopTask` in drivers/rawexec/driver.go)
async fn recorded_exit(session: &Session, record: &Record) -> Option<Exit> {
    let mut client = session.client();
    let request = InspectTaskRequest { task_id: record.id.clone() };
    let answer = tokio::time::timeout(SETTLE, client.inspect_task(request)).await.ok()?.ok()?;
    let status = answer.into_inner().task.filter(|status| status.state() == TaskState::Exited)?;
    // The record does not say why a task was lost, so one that looks like success proves nothing.
    Some(convert::exit(status.result)).filter(|exit| !exit.is_success())
}

/// Creates the directories that drivers expect. (Nomad's allocation directory; any user of a task may write there)
pub(super) fn create_directories(
    (home, shared): (&Path, &Path),
    allocation: &Path,
    logs: [&Path; 2],
) -> io::Result<()> {
    match std::os::unix::fs::symlink(".", allocation) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    for (path, mode) in [
        (home.join("local"), 0o777),
        (home.join("tmp"), 0o1777),
        (home.join("secrets"), 0o700),
        (shared.join("data"), 0o777),
        (shared.join("logs"), 0o777),
        (shared.join("tmp"), 0o1777),
    ] {
        fs::create_dir_all(&path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(mode))?;
    }
    // In Nomad, the pipes of its log collector exist by now.
    logs.iter().try_for_each(|log| fs::File::options().append(true).create(true).open(log).map(drop))
}
