//! The `exec` driver: runs programs of this machine as processes.

mod exec_task;
mod options;
mod stdio;

pub use options::PATH;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use async_trait::async_trait;
use futures::stream;
use tokio::sync::{broadcast, watch};

use crate::confinement::{self, Enforced};
use crate::driver::{Capabilities, Driver, Event, Fingerprint, Health, UsageStream};
use crate::executor::groups::{Parent, Parents};
use crate::executor::record::Order;
use crate::executor::{Tasks, main_loop, usage};
use crate::{Error, ExecInputs, ExecOutputs, Exit, Handle, Signal, Status, Task, TaskId};

pub use crate::executor::Config;

/// Measuring a task costs some reads of `/proc` for each of its processes.
const STATS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The `exec` driver, or a driver built on it by a [`Recipe`].
#[derive(Debug)]
pub struct Exec {
    recipe: Recipe,
    parents: Parents,
    tasks: Tasks,
    fingerprint: watch::Sender<Fingerprint>,
}

/// Defines a driver whose tasks are programs of this machine.
#[derive(Clone, Debug)]
pub struct Recipe {
    pub name: &'static str,
    /// Converts the requested task into a task of the `exec` driver.
    pub prepare: fn(Task) -> Result<Task, Error>,
    /// Whether the driver can work on this machine. The default is that of the `exec` driver.
    pub fingerprint: Option<Fingerprint>,
}

/// The main function of an executor's program: reads an order from standard input, answers on standard output, and
/// returns when the task has ended.
pub fn executor_main() -> ExitCode {
    // Some drivers run this program again as their task.
    let others = [
        crate::container::runner_main,
        crate::nomad::guard_main,
        crate::build_steps::builder_main,
        confinement::program_main,
    ];
    others.iter().find_map(|main| main()).unwrap_or_else(main_loop::main)
}

// === impl Exec ===

impl Exec {
    /// Checks what can be limited on this machine. All methods need a tokio runtime.
    pub fn new(config: Config) -> Self {
        Self::by(Recipe { name: "exec", prepare: Ok, fingerprint: None }, config)
    }

    /// Like [`new`](Self::new), for tasks that `recipe` creates.
    pub fn by(recipe: Recipe, config: Config) -> Self {
        let parents = Parents::find();
        let fingerprint = recipe.fingerprint.clone().unwrap_or_else(|| Fingerprint {
            health: Health::Healthy,
            description: "runs programs of this machine".to_owned(),
            attributes: attributes(&parents),
        });
        Self { recipe, parents, tasks: Tasks::new(config), fingerprint: watch::Sender::new(fingerprint) }
    }

    /// Gives the tasks the share of the processors that belongs to the agent with this data directory.
    #[doc(hidden)]
    #[must_use]
    pub fn of_agent(self, data: &Path) -> Self {
        Self { parents: Parents::of_agent(data), ..self }
    }
}

/// Returns how tasks are limited on this machine.
fn attributes(parents: &Parents) -> BTreeMap<String, String> {
    let say = |parent: &Result<Parent, String>, otherwise: &str| match parent {
        Ok(parent) => parent.version().to_owned(),
        Err(why) => format!("{otherwise} ({why})"),
    };
    BTreeMap::from([
        ("driver.exec.vcpu".to_owned(), say(&parents.cpu, "refused")),
        ("driver.exec.memory".to_owned(), say(&parents.memory, "for each process alone")),
    ])
}

/// Creates the task's own directories.
fn create_directories(directories: &[PathBuf], order: &Order) -> io::Result<()> {
    for directory in directories {
        fs::create_dir_all(directory)?;
        if let Some(user) = &order.surroundings.user {
            rustix::fs::chown(directory, Some(user.uid()), Some(user.gid()))?;
        }
    }
    Ok(())
}

#[async_trait]
impl Driver for Exec {
    fn name(&self) -> &str {
        self.recipe.name
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities { signal: true, exec: true }
    }

    fn fingerprint(&self) -> watch::Receiver<Fingerprint> {
        self.fingerprint.subscribe()
    }

    async fn start(&self, mut task: Task) -> Result<Handle, Error> {
        let claim = self.tasks.claim(&task.id)?;
        let confinement = Enforced::take(&mut task)?;
        let private_port = crate::PrivatePort::take(&mut task)?;
        let task = (self.recipe.prepare)(task)?;
        let handle = Handle::before_start(self.recipe.name, &task);
        let directories = [task.local(), task.shared.clone()];
        let mut order = options::prepare(task, &self.parents)?;
        order.surroundings.confinement = confinement;
        order.private_port = private_port;
        create_directories(&directories, &order).map_err(Error::failed("create the task's directory"))?;
        self.tasks.start(claim, order).await?;
        Ok(handle)
    }

    async fn recover(&self, handle: &Handle) -> Result<(), Error> {
        let shared = self.parents.cpu.as_ref().ok().and_then(Parent::shared);
        self.tasks.recover_into(handle, shared.as_ref())
    }

    async fn wait(&self, task: &TaskId) -> Result<Exit, Error> {
        self.tasks.wait(task).await
    }

    async fn stop(&self, task: &TaskId, signal: Signal, grace: Duration) -> Result<(), Error> {
        self.tasks.stop(task, signal, grace).await
    }

    async fn destroy(&self, task: &TaskId, force: bool) -> Result<(), Error> {
        self.tasks.destroy(task, force).await
    }

    async fn inspect(&self, task: &TaskId) -> Result<Status, Error> {
        self.tasks.inspect(task)
    }

    async fn signal(&self, task: &TaskId, signal: Signal) -> Result<(), Error> {
        self.tasks.signal(task, signal)
    }

    async fn exec_streaming(
        &self,
        task: &TaskId,
        command: &[String],
        tty: bool,
        input: ExecInputs,
    ) -> Result<ExecOutputs, Error> {
        exec_task::run(&self.tasks, self.tasks.running(task)?, command, (tty, input)).await
    }

    async fn stats(&self, task: &TaskId, interval: Duration) -> Result<UsageStream, Error> {
        let running = self.tasks.get(task)?;
        let state = (Arc::clone(&running), tokio::time::interval(interval.max(STATS_INTERVAL_MIN)));
        let looks = stream::unfold(state, async |(running, mut ticks)| {
            ticks.tick().await;
            Some((running.usage()?, (running, ticks)))
        });
        Ok(usage::follow(running, looks))
    }

    fn events(&self) -> broadcast::Receiver<Event> {
        self.tasks.events()
    }
}
