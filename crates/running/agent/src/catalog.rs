//! Follows the catalog's plugins: asks the cores what to run, fetches it, and hands it to the supervision.
//!
//! Each plugin is a configuration of its own, with one process. So a change neither waits until another plugin is
//! ready nor reads the agent's own files again, which somebody may be editing.

mod cores;
pub(crate) mod progress;
mod store;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gossamer_oci::PluginName;
use gossamer_sdk::Chain;
use gossamer_wire::agent_status::{AssignmentState, AssignmentStatus};
use gossamer_wire::assignment::{Assignment, AssignmentsRequest};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::agent::{Agent, ReloadError, Stopping};
use crate::config::{Loaded, Source};
use crate::mesh::Mesh;
use crate::restarts::now;
use progress::{Followed, Progress};
pub(crate) use store::{DIRECTORY, is_its_manifest};
use store::{Obstacle, Store};

/// How soon an agent learns of a change.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// How often it looks at its processes while one is changing. A command is waiting for that.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How long an agent that starts waits for a core, before it runs what it has stored.
const FIRST_ANSWER_MAX: Duration = Duration::from_secs(3);

/// The plugins of the catalog on one agent.
pub(crate) struct Catalog {
    store: Store,
    plugins: BTreeMap<PluginName, Followed>,
    statuses: watch::Sender<Vec<AssignmentStatus>>,
}

impl Catalog {
    /// Returns what the last agent ran, so that the processes go on although no core answers. Blocks.
    pub(crate) fn open(source: &Source, program: PathBuf) -> (Self, BTreeMap<String, Loaded>) {
        let store = Store::new(&source.config.data, program);
        let mut plugins = store.read_all();
        let mut parts = BTreeMap::new();
        for (name, followed) in &mut plugins {
            let Some(adopted) = followed.adopted.as_ref().filter(|_| source.keys.catalog_plugins) else {
                continue;
            };
            match store.load(source, adopted, followed.served.as_ref()) {
                Ok(part) => drop(parts.insert(name.to_string(), part)),
                Err(error) => {
                    warn!(plugin = %name, error = %Chain(&error), "Cannot start a plugin of the catalog, will retry");
                    followed.adopted = None;
                }
            }
        }
        (Self { store, plugins, statuses: watch::Sender::default() }, parts)
    }

    pub(crate) fn statuses(&self) -> watch::Receiver<Vec<AssignmentStatus>> {
        self.statuses.subscribe()
    }

    /// Takes those out of `parts` that were removed while no agent ran, if a core says so soon. An instance that starts
    /// only to be stopped would bring its routes back.
    pub(crate) async fn drop_removed(
        &mut self,
        mesh: &Mesh,
        agent: &str,
        parts: &mut BTreeMap<String, Loaded>,
    ) {
        let asking = async {
            while !parts.is_empty() && !self.ask(mesh, agent.to_owned()).await {
                sleep(LOOK_EVERY).await;
            }
        };
        drop(timeout(FIRST_ANSWER_MAX, asking).await);
        for (name, _) in self.plugins.iter().filter(|(_, followed)| followed.target().is_none()) {
            parts.remove(name.as_str());
        }
    }

    /// Returns whether a core has answered.
    async fn ask(&mut self, mesh: &Mesh, agent: String) -> bool {
        let served = self.plugins.iter().filter_map(|(name, followed)| {
            Some((name.clone(), followed.served.as_ref()?.archive.as_ref()?.digest))
        });
        let answers = cores::ask(mesh, &AssignmentsRequest { agent, served: served.collect() }).await;
        let has_cores = !answers.is_empty();
        progress::learn(&mut self.plugins, answers);
        has_cores
    }

    /// Returns once the agent has stopped.
    pub(crate) async fn follow(mut self, agent: Agent, mesh: Mesh) -> Stopping {
        let mut sources = agent.sources();
        let mut next_question = Instant::now();
        let mut has_cores = false;
        loop {
            let source = Arc::clone(&sources.borrow_and_update());
            if !source.keys.catalog_plugins {
                self.plugins.values_mut().for_each(Followed::unassign);
                has_cores = true; // stopping needs none
            } else if next_question <= Instant::now() {
                has_cores = self.ask(&mesh, source.name()).await;
                next_question = Instant::now() + ASK_EVERY;
            }
            let is_changing = match self.reconcile(&agent, &mesh, &source, has_cores).await {
                Ok(is_changing) => is_changing,
                Err(stopping) => return stopping,
            };
            let pause = match (is_changing, source.keys.catalog_plugins) {
                (true, _) => LOOK_EVERY,
                (false, true) => ASK_EVERY,
                (false, false) => Duration::MAX,
            };
            if timeout(pause, sources.changed()).await.is_ok() {
                // Keys such as `confine` apply to these plugins too.
                self.plugins.values_mut().for_each(Followed::load_again);
            }
        }
    }

    /// Returns whether some plugin is on its way to another state.
    async fn reconcile(
        &mut self,
        agent: &Agent,
        mesh: &Mesh,
        source: &Arc<Source>,
        has_cores: bool,
    ) -> Result<bool, Stopping> {
        for (name, followed) in &mut self.plugins {
            if followed.is_due(now()) {
                let target = followed.target().cloned();
                let adopting = Adopting { store: &self.store, agent, mesh, source };
                match adopting.adopt(name, target.as_ref(), followed.served.as_ref()).await {
                    Ok(()) => followed.adopt(target),
                    Err(Obstacle::Reload(ReloadError::Stopping(stopping))) => return Err(stopping),
                    Err(obstacle) => {
                        let reason = Chain(&obstacle).to_string();
                        warn!(plugin = %name, reason, "Cannot follow a plugin of the catalog, will retry");
                        followed.obstruct(reason, now());
                    }
                }
            }
        }
        self.observe(agent, has_cores).await
    }

    async fn observe(&mut self, agent: &Agent, has_cores: bool) -> Result<bool, Stopping> {
        if self.plugins.is_empty() {
            return Ok(false);
        }
        let mut progress = agent.progress(self.plugins.keys().map(ToString::to_string).collect()).await?;
        let mut statuses = Vec::new();
        let mut gone = Vec::new();
        for (name, followed) in &mut self.plugins {
            let progress = progress.remove(name.as_str()).unwrap_or(Progress::Absent);
            let status = followed.observe(name, progress, has_cores, now());
            if followed.take_change() {
                let store = self.store.clone();
                let (plugin, stored) = (name.clone(), followed.clone());
                let is_settled = status.as_ref().is_none_or(|it| it.state == AssignmentState::Serving);
                drop(spawn_blocking(move || store.keep(&plugin, &stored, is_settled)).await);
            }
            match status {
                Some(status) => statuses.push(status),
                None => gone.push(name.clone()),
            }
        }
        self.plugins.retain(|name, _| !gone.contains(name));
        let is_changing = statuses
            .iter()
            .any(|status| matches!(status.state, AssignmentState::Starting | AssignmentState::Stopping));
        self.statuses.send_replace(statuses);
        Ok(is_changing && has_cores)
    }
}

/// What it takes to hand a plugin to the supervision.
struct Adopting<'a> {
    store: &'a Store,
    agent: &'a Agent,
    mesh: &'a Mesh,
    source: &'a Arc<Source>,
}

impl Adopting<'_> {
    /// Without a `target`, the plugin stops. After an error, all runs as before.
    async fn adopt(
        &self,
        name: &PluginName,
        target: Option<&Assignment>,
        served: Option<&Assignment>,
    ) -> Result<(), Obstacle> {
        let part = match target {
            Some(target) => Some(self.load(target, served).await?),
            None => None,
        };
        self.agent.assign(name.to_string(), part).await?;
        info!(plugin = %name, revision = target.map(|it| it.revision), "Following the catalog");
        Ok(())
    }

    async fn load(&self, target: &Assignment, served: Option<&Assignment>) -> Result<Loaded, Obstacle> {
        if let Some(archive) = &target.archive {
            self.store.fetch(self.mesh, &target.plugin, archive).await?;
        }
        let (store, source) = (self.store.clone(), Arc::clone(self.source));
        let (target, served) = (target.clone(), served.cloned());
        let loaded = spawn_blocking(move || store.load(&source, &target, served.as_ref())).await;
        loaded.map_err(|_| ReloadError::Stopping(Stopping))?
    }
}
