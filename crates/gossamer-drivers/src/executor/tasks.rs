//! The tasks of a driver, each with its executor. All drivers that start processes on this machine share this code.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{broadcast, oneshot};
use tokio_util::task::TaskTracker;

use super::groups::Group;
use super::record::Order;
use super::{Config, Running};
use crate::driver::EVENTS_MAX;
use crate::task_registry::{Claim, TaskRegistry};
use crate::{Error, Event, Exit, Handle, Signal, Status, TaskId};

#[derive(Debug)]
pub(crate) struct Tasks {
    pub(crate) config: Config,
    registry: TaskRegistry<Running>,
    events: broadcast::Sender<Event>,
    /// Background tasks that must finish even if no caller waits for them.
    pub(crate) watchers: TaskTracker,
}

// === impl Tasks ===

impl Tasks {
    pub(crate) fn new(config: Config) -> Self {
        let events = broadcast::Sender::new(EVENTS_MAX);
        Self { config, registry: TaskRegistry::default(), events, watchers: TaskTracker::new() }
    }

    pub(crate) fn get(&self, id: &TaskId) -> Result<Arc<Running>, Error> {
        self.registry.get(id)
    }

    /// Like [`get`](Self::get), but fails if the task has ended.
    pub(crate) fn running(&self, id: &TaskId) -> Result<Arc<Running>, Error> {
        let task = self.get(id)?;
        if task.has_ended() { Err(Error::HasEnded(id.clone())) } else { Ok(task) }
    }

    pub(crate) fn claim(&self, id: &TaskId) -> Result<Claim<'_, Running>, Error> {
        self.registry.claim(id)
    }

    /// Starts a task, and kills it again if the caller was cancelled meanwhile.
    pub(crate) async fn start(&self, claim: Claim<'_, Running>, order: Order) -> Result<(), Error> {
        let (answer, answered) = oneshot::channel();
        let config = self.config.clone();
        self.watchers.spawn(async move {
            if let Err(Ok(running)) = answer.send(Running::start(config, order).await) {
                tokio::join!(running.stop(Signal::KILL, Duration::ZERO), running.watch());
            }
        });
        let running = answered.await.map_err(Error::failed("start an executor"))??;
        self.keep(claim, running);
        Ok(())
    }

    pub(crate) fn recover(&self, handle: &Handle) -> Result<(), Error> {
        self.recover_into(handle, None)
    }

    /// `shared` is the group in which tasks without limits run now.
    pub(crate) fn recover_into(&self, handle: &Handle, shared: Option<&Group>) -> Result<(), Error> {
        if let Ok(claim) = self.claim(&handle.task) {
            let mut running = Running::find(&handle.task, &handle.directory)?;
            running.rejoin(shared);
            self.keep(claim, running);
        }
        Ok(())
    }

    pub(crate) async fn wait(&self, id: &TaskId) -> Result<Exit, Error> {
        let task = self.get(id)?;
        Ok(task.ended().await.exit)
    }

    pub(crate) async fn stop(&self, id: &TaskId, signal: Signal, grace: Duration) -> Result<(), Error> {
        let task = self.get(id)?;
        task.stop(signal, grace).await;
        Ok(())
    }

    pub(crate) async fn destroy(&self, id: &TaskId, force: bool) -> Result<(), Error> {
        let task = self.get(id)?;
        if !task.has_ended() {
            if !force {
                return Err(Error::StillRunning(id.clone()));
            }
            task.stop(Signal::KILL, Duration::ZERO).await;
        }
        self.registry.remove(id);
        task.forget()
    }

    /// Forgets a task and kills it in the background.
    pub(crate) fn abandon(&self, id: &TaskId) {
        if let Ok(task) = self.get(id) {
            self.registry.remove(id);
            self.watchers.spawn(async move { task.stop(Signal::KILL, Duration::ZERO).await });
        }
    }

    pub(crate) fn inspect(&self, id: &TaskId) -> Result<Status, Error> {
        Ok(self.get(id)?.status(id))
    }

    pub(crate) fn signal(&self, id: &TaskId, signal: Signal) -> Result<(), Error> {
        self.running(id)?.signal(signal).map_err(|_| Error::HasEnded(id.clone()))
    }

    pub(crate) fn events(&self) -> broadcast::Receiver<Event> {
        self.events.subscribe()
    }

    /// Registers the task, and watches for its end.
    fn keep(&self, claim: Claim<'_, Running>, running: Running) {
        let (id, running) = claim.keep(running);
        // There may be no receiver.
        let _ = self.events.send(Event::now(&id, "started"));
        let events = self.events.clone();
        self.watchers.spawn(async move {
            let exit = running.watch().await;
            let _ = events.send(Event::now(&id, exit.to_string()));
        });
    }
}
