//! Nomad: a manifest is a parameterized job, and a run is one dispatch of it.

mod api;
mod auxiliary;
pub(crate) mod definition;
mod logs;
mod objects;
mod start;
mod status;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use gossamer_drivers::Manifest;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::sleep;

use self::api::Api;
use self::objects::{Allocation, Job, Run};
use self::start::Parent;
use crate::error::optional;
use crate::{Cursor, Error, Parameters, Provider, Registration, Sink, State, Status, http, manifest};

/// A node buffers a task's output for 100 ms, and does not wait for that before it reports the task's end.
const LOG_FLUSH: Duration = Duration::from_millis(250);

pub(crate) struct Nomad {
    api: Api,
    /// Keeps the steps of this process from overwriting each other's parent job before it is dispatched.
    dispatching: Mutex<HashMap<String, Arc<Mutex<()>>>>,
}

impl Nomad {
    pub(crate) fn from_env() -> Result<Self, Error> {
        Ok(Self { api: Api::from_env()?, dispatching: Mutex::default() })
    }

    async fn lock_parent(&self, name: &str) -> OwnedMutexGuard<()> {
        let mut locks = self.dispatching.lock().await;
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        let lock = Arc::clone(locks.entry(name.to_owned()).or_default());
        drop(locks);
        lock.lock_owned().await
    }

    /// Refuses any other job, so that a mistyped name cancels no service.
    async fn run(&self, run: &str) -> Result<Run, Error> {
        let job = optional(self.api.get::<Job>(&["job", run], &[]).await)?;
        let job = job.filter(Job::is_run).ok_or_else(|| Error::no_run(run))?;
        let (mut allocations, now) =
            self.api.get_dated::<Vec<Allocation>>(&["job", run, "allocations"]).await?;
        allocations.sort_by_key(|allocation| allocation.create_index);
        let evaluations = if allocations.is_empty() {
            self.api.get(&["job", run, "evaluations"], &[]).await?
        } else {
            Vec::new()
        };
        let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Ok(Run { job, allocations, evaluations, now: u64::try_from(now.as_nanos()).unwrap_or(u64::MAX) })
    }
}

#[async_trait]
impl Provider for Nomad {
    async fn register(&self, manifest: &Manifest) -> Result<Registration, Error> {
        Parent::of_manifest(manifest.name.as_str(), definition::of(manifest)?.job).register(&self.api).await
    }

    async fn submit(&self, manifest: &Manifest, parameters: &Parameters) -> Result<String, Error> {
        let definition = definition::of(manifest)?;
        let values = manifest::values(manifest, parameters)?;
        if let Some((name, _)) = values.iter().find(|(_, value)| value.contains("${")) {
            return Err(Error::refused(
                format!("parameters.{name}"),
                "Nomad would replace ${…} in its value",
            ));
        }
        start::check_secrets(&self.api, &definition.secrets).await?;
        let token = hex::encode(start::random::<16>()?);
        Parent::of_manifest(manifest.name.as_str(), definition.job).dispatch(&self.api, values, &token).await
    }

    async fn start_once(&self, manifest: &Manifest, key: &str) -> Result<String, Error> {
        let name = manifest.name.as_str();
        let id = manifest::run_name(manifest, key);
        if let Some(run) = start::find_step(&self.api, name, &id).await? {
            return Ok(run);
        }
        let definition = definition::of(manifest)?;
        manifest::values(manifest, &Parameters::new())?;
        start::check_secrets(&self.api, &definition.secrets).await?;
        // ACLs grant variables by a job's ID, and only a dispatch counts as its parent.
        if !definition.secrets.is_empty() {
            let _turn = self.lock_parent(name).await;
            let parent = Parent::of_step(name, definition.job.clone());
            let started = parent.dispatch(&self.api, Parameters::new(), &id).await;
            // A failure here is not the step's, and the next `register` or `run` mends it.
            drop(start::restore_registered(&self.api, name).await);
            // If the name is taken or dispatching is denied, the step may still get its secrets, or says why not.
            if !matches!(started, Err(Error::Refused(_) | Error::Denied(_))) {
                return started;
            }
        }
        start::create(&self.api, &id, definition.job).await?;
        Ok(id)
    }

    async fn find(&self, manifest: &Manifest, key: &str) -> Result<Option<String>, Error> {
        start::find_step(&self.api, manifest.name.as_str(), &manifest::run_name(manifest, key)).await
    }

    async fn status(&self, run: &str) -> Result<Status, Error> {
        let found = self.run(run).await?;
        let mut status = status::of(&found);
        if !status::must_stop(&found) {
            return Ok(status);
        }
        match self.api.stop(run).await {
            Ok(()) => Ok(status::of(&self.run(run).await?)),
            // That stop was only a precaution.
            Err(Error::Denied(_)) if status.state == State::Succeeded && found.allocations.len() == 1 => {
                Ok(status)
            }
            Err(Error::Denied(_)) => {
                let advice = "its job may go on, since this token cannot stop it".to_owned();
                status.reason =
                    Some(status.reason.into_iter().chain([advice]).collect::<Vec<_>>().join("; "));
                Ok(status)
            }
            Err(error) => Err(error),
        }
    }

    async fn logs(&self, run: &str, cursor: &mut Cursor, sink: &mut Sink<'_>) -> Result<(), Error> {
        let run = self.run(run).await?;
        if status::of(&run).state.has_ended() {
            sleep(LOG_FLUSH).await;
        }
        // Whoever follows tries again, and looks at the status in between.
        if cursor.follows {
            return logs::read(&self.api, &run.allocations, cursor, sink).await;
        }
        let reader = Mutex::new((cursor, sink));
        http::retrying(|| async {
            let (cursor, sink) = &mut *reader.lock().await;
            logs::read(&self.api, &run.allocations, cursor, &mut **sink).await
        })
        .await
    }

    async fn cancel(&self, run: &str) -> Result<(), Error> {
        if !self.status(run).await?.state.has_ended() {
            self.api.stop(run).await?;
        }
        Ok(())
    }
}
