//! The plans of this core: requested by operators, ended by guards, received from other cores, stored on disk.

mod file;
mod table;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gossamer_oci::PluginName;
use gossamer_policy::rollout::{
    Attempts, Command, Ended, Input, Outcome, Output, Plan, Rollouts, Tally, Unwanted, Verdict, Versions,
};
use gossamer_server_base::{info, warn};
use gossamer_wire::{NodeId, VersionPlan};
use semver::Version;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval};
use tokio_util::sync::CancellationToken;

pub use table::{PlanTable, Retirement, Stamp};

/// How often canaries without requests are checked for promotion, which depends on time alone.
const TICK: Duration = Duration::from_secs(1);

/// The plans of this core. Cheap to clone; all clones share them.
#[derive(Clone)]
pub struct Plans {
    shared: Arc<Shared>,
}

struct Shared {
    me: NodeId,
    state: Mutex<State>,
    table: watch::Sender<Arc<PlanTable>>,
    file: PathBuf,
    /// One writer of the file at a time, so that the latest plans are written last.
    writing: tokio::sync::Mutex<()>,
}

struct State {
    rollouts: Rollouts,
    stamps: BTreeMap<PluginName, Stamp>,
    retired: BTreeMap<PluginName, Retirement>,
}

/// Stores what guards and other cores decide.
pub(crate) struct Worker {
    plans: Plans,
    table: watch::Receiver<Arc<PlanTable>>,
}

/// Why an operator's request was not met.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    #[error(transparent)]
    Unwanted(#[from] Unwanted),
    /// The plan is in effect but would not survive a restart.
    #[error("the plan is in effect, but cannot be stored on disk")]
    Kept(#[source] io::Error),
}

// === impl Plans ===

impl Plans {
    pub(crate) fn open(file: PathBuf, me: NodeId) -> io::Result<(Self, Worker)> {
        let kept = file::load(&file, me)?;
        let plans = kept.iter().map(|(plugin, plan)| (plugin.clone(), plan.clone()));
        let rollouts = Rollouts::resume(plans.collect(), Instant::now().into_std());
        let state = State { rollouts, stamps: kept.stamps().clone(), retired: kept.retired.clone() };
        let (sender, table) = watch::channel(Arc::new(kept));
        let shared = Shared {
            me,
            state: Mutex::new(state),
            table: sender,
            file,
            writing: tokio::sync::Mutex::default(),
        };
        let plans = Self { shared: Arc::new(shared) };
        Ok((plans.clone(), Worker { plans, table }))
    }

    /// Returns the current plans.
    pub fn table(&self) -> Arc<PlanTable> {
        Arc::clone(&self.shared.table.borrow())
    }

    /// Returns a receiver that is notified of every change.
    pub fn watch(&self) -> watch::Receiver<Arc<PlanTable>> {
        self.shared.table.subscribe()
    }

    /// Carries out an operator's request. The plan is in effect and on disk when this returns.
    pub async fn ask(
        &self,
        plugin: PluginName,
        command: Command,
        versions: Versions,
    ) -> Result<Plan, AskError> {
        info!(%plugin, ?command, "An operator requests another plan");
        self.handle(Input::Asked { plugin: plugin.clone(), command, versions })?;
        let table = self.save().await.map_err(AskError::Kept)?;
        Ok(table.get(&plugin).cloned().unwrap_or_default())
    }

    /// Adopts plans of other cores that take precedence. They are in effect when this returns, and on disk soon after.
    pub fn adopt(&self, told: &[VersionPlan]) {
        let mut state = self.state();
        for (plugin, stamp, plan) in self.table().later(told) {
            info!(%plugin, by = %stamp.by, "Adopting a plan of another core");
            let adopted = Input::Adopted { plugin: plugin.clone(), plan };
            state.rollouts.handle(adopted, Instant::now().into_std());
            state.retired.remove(&plugin);
            state.stamps.insert(plugin, stamp);
        }
        // A retirement is an entry of its own, with the stamp of its plan.
        for VersionPlan { plugin, generation, by, plan } in told {
            if state.stamps.get(plugin) == Some(&Stamp { generation: *generation, by: *by })
                && let Ok(retirement) = serde_json::from_slice(plan)
            {
                state.retired.insert(plugin.clone(), retirement);
            }
        }
        self.publish(&state);
    }

    /// It is on disk when this returns.
    pub async fn retire(&self, plugin: &PluginName, retirement: Retirement) -> Result<(), AskError> {
        let earlier = self.table().retired.get(plugin).copied();
        self.set_retirement(plugin, earlier.max(Some(retirement)));
        self.save().await.map(drop).map_err(AskError::Kept)
    }

    pub(crate) fn set_retirement(&self, plugin: &PluginName, retirement: Option<Retirement>) {
        let mut state = self.state();
        if retirement == Some(Retirement::Removed) {
            let withdrawn = Input::Adopted { plugin: plugin.clone(), plan: Plan::default() };
            state.rollouts.handle(withdrawn, Instant::now().into_std());
        }
        state.retired.remove(plugin);
        state.retired.extend(retirement.map(|retirement| (plugin.clone(), retirement)));
        let stamp = Stamp::after(state.stamps.get(plugin).copied(), self.shared.me);
        state.stamps.insert(plugin.clone(), stamp);
        self.publish(&state);
    }

    pub(crate) fn count_events(&self, plugin: &PluginName, instances: &[(Version, Attempts)]) {
        self.state().rollouts.count_events(plugin, instances, Instant::now().into_std());
    }

    /// Like [`tallies`](Self::tallies), for events.
    pub fn events(&self, plugin: &PluginName) -> [Attempts; 2] {
        self.state().rollouts.events(plugin)
    }

    /// Counts how a request that `version` decided ended. Costs next to nothing if there is no canary.
    pub fn answered(&self, plugin: &PluginName, version: &Version, outcome: Outcome) {
        let is_watched = |table: &PlanTable| table.get(plugin).is_some_and(|plan| plan.canary.is_some());
        if !is_watched(&self.shared.table.borrow()) {
            return;
        }
        let answered = Input::Answered { plugin: plugin.clone(), version: version.clone(), outcome };
        self.apply(answered);
    }

    /// Returns the counts for the canary of `plugin` and for the version beside it.
    pub fn tallies(&self, plugin: &PluginName) -> Option<(Tally, Tally)> {
        self.state().rollouts.tallies(plugin, Instant::now().into_std())
    }

    fn apply(&self, input: Input) {
        if let Err(unwanted) = self.handle(input) {
            warn!(%unwanted, "A plan could not be changed");
        }
    }

    fn handle(&self, input: Input) -> Result<(), Unwanted> {
        let mut state = self.state();
        for output in state.rollouts.handle(input, Instant::now().into_std()) {
            match output {
                Output::Refused(unwanted) => return Err(unwanted),
                Output::Ended { plugin, ended } => note(&plugin, &ended),
                Output::Planned(plugin) => {
                    let stamp = Stamp::after(state.stamps.get(&plugin).copied(), self.shared.me);
                    state.stamps.insert(plugin, stamp);
                    self.publish(&state);
                }
            }
        }
        Ok(())
    }

    fn publish(&self, state: &State) {
        let table =
            PlanTable::new(state.rollouts.plans().clone(), state.stamps.clone(), state.retired.clone());
        if *self.table() != table {
            self.shared.table.send_replace(Arc::new(table));
        }
    }

    async fn save(&self) -> io::Result<Arc<PlanTable>> {
        let _turn = self.shared.writing.lock().await;
        let path = self.shared.file.clone();
        let table = self.table();
        let written = Arc::clone(&table);
        spawn_blocking(move || file::store(&path, &written)).await.map_err(io::Error::other)??;
        Ok(table)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn note(plugin: &PluginName, ended: &Ended) {
    let Ended { version, verdict, reason } = ended;
    let verdict = match verdict {
        Verdict::Promoted => "promoted",
        Verdict::RolledBack => "rolled_back",
    };
    metrics::counter!("gossamer_rollout_ended_total", "plugin" => plugin.to_string(), "verdict" => verdict)
        .increment(1);
    info!(%plugin, %version, verdict, reason, "A canary has ended");
}

// === impl Worker ===

impl Worker {
    pub(crate) async fn run(mut self, closing: CancellationToken) {
        let mut ticks = interval(TICK);
        loop {
            tokio::select! {
                () = closing.cancelled() => break,
                Ok(()) = self.table.changed() => {
                    self.table.mark_unchanged();
                    self.save().await;
                }
                _ = ticks.tick() => self.plans.apply(Input::Tick),
            }
        }
    }

    async fn save(&self) {
        if let Err(error) = self.plans.save().await {
            warn!(%error, "Cannot store the plans of versions; a restart would lose the last change");
        }
    }
}

/// Returns the versions to follow: those that operators pinned, otherwise those that the configuration pins.
pub fn pins(configured: &BTreeMap<PluginName, Version>, plans: &PlanTable) -> BTreeMap<PluginName, Version> {
    let planned = plans.iter().filter_map(|(plugin, plan)| Some((plugin.clone(), plan.pin.clone()?)));
    configured.clone().into_iter().chain(planned).collect()
}
