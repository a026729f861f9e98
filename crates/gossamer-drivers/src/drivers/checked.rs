//! A driver whose tasks all pass a check of its host before they start.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{broadcast, watch};

use crate::{
    Capabilities, Driver, Error, Event, ExecInputs, ExecOutputs, Exit, Fingerprint, Handle, Output, Signal,
    Status, Task, TaskId, UsageStream,
};

/// Gets the name of the driver, and may change the task.
pub(super) type Check = dyn Fn(&str, &mut Task) -> Result<(), Error> + Send + Sync;

pub(super) struct Checked {
    pub(super) driver: Arc<dyn Driver>,
    pub(super) check: Arc<Check>,
}

#[async_trait]
impl Driver for Checked {
    fn name(&self) -> &str {
        self.driver.name()
    }

    fn capabilities(&self) -> Capabilities {
        self.driver.capabilities()
    }

    fn fingerprint(&self) -> watch::Receiver<Fingerprint> {
        self.driver.fingerprint()
    }

    async fn start(&self, mut task: Task) -> Result<Handle, Error> {
        let check = Arc::clone(&self.check);
        let name = self.name().to_owned();
        let checked = tokio::task::spawn_blocking(move || check(&name, &mut task).map(|()| task));
        self.driver.start(checked.await.map_err(Error::failed("check the task"))??).await
    }

    async fn recover(&self, handle: &Handle) -> Result<(), Error> {
        self.driver.recover(handle).await
    }

    async fn wait(&self, task: &TaskId) -> Result<Exit, Error> {
        self.driver.wait(task).await
    }

    async fn stop(&self, task: &TaskId, signal: Signal, grace: Duration) -> Result<(), Error> {
        self.driver.stop(task, signal, grace).await
    }

    async fn destroy(&self, task: &TaskId, force: bool) -> Result<(), Error> {
        self.driver.destroy(task, force).await
    }

    async fn inspect(&self, task: &TaskId) -> Result<Status, Error> {
        self.driver.inspect(task).await
    }

    async fn signal(&self, task: &TaskId, signal: Signal) -> Result<(), Error> {
        self.driver.signal(task, signal).await
    }

    async fn exec(
        &self,
        task: &TaskId,
        command: &[String],
        timeout: Option<Duration>,
    ) -> Result<Output, Error> {
        self.driver.exec(task, command, timeout).await
    }

    async fn exec_streaming(
        &self,
        task: &TaskId,
        command: &[String],
        tty: bool,
        input: ExecInputs,
    ) -> Result<ExecOutputs, Error> {
        self.driver.exec_streaming(task, command, tty, input).await
    }

    async fn stats(&self, task: &TaskId, interval: Duration) -> Result<UsageStream, Error> {
        self.driver.stats(task, interval).await
    }

    fn events(&self) -> broadcast::Receiver<Event> {
        self.driver.events()
    }
}
