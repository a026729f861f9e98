//! Puts the catalog's plugins beside the processes of the configuration file, and says how far they have come.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_wire::rollout::Rollouts;

use super::Owner;
use crate::catalog::progress::Progress;
use crate::config::{InvalidConfig, Loaded};
use crate::supervision::{Input, SeatName, State};

impl Owner {
    /// Runs one plugin of the catalog as `part` says, or no longer. After an error, nothing has changed.
    pub(super) fn assign(
        &mut self,
        process: String,
        part: Option<Loaded>,
        rollouts: Option<Rollouts>,
    ) -> Result<(), InvalidConfig> {
        let mut assigned = self.assigned.clone();
        assigned.remove(&process);
        assigned.extend(part.map(|part| (process.clone(), part)));
        let loaded = self.file.with(&assigned);
        self.reload(loaded.clone(), rollouts.clone(), false)?;
        self.assigned = assigned;
        let is_own = !self.file.names().contains(&process);
        if is_own {
            self.call_off_replacements(&process, &loaded);
        }
        self.upgrades.rollouts = rollouts;
        self.adopt(loaded);
        if is_own {
            self.start_given_up(&process);
        }
        Ok(())
    }

    /// When new settings have failed, the instances that still run the old ones need no restart.
    fn call_off_replacements(&mut self, process: &str, loaded: &Loaded) {
        let Some(revision) = loaded.desired.workloads.get(process).map(|workload| &workload.revision) else {
            return;
        };
        let current = self.report().processes.into_iter().filter(|entry| entry.seat.process == process);
        for entry in current.filter(|entry| entry.revision.as_ref() == Some(revision)) {
            self.supervisor.keep(&entry.seat, revision);
        }
    }

    /// Adding a plugin again is how an administrator asks for another try.
    fn start_given_up(&mut self, process: &str) {
        let failed = self.supervisor.conditions().filter(|(seat, condition)| {
            seat.process == process
                && matches!(condition.state, State::GivenUp | State::Waiting | State::Outdated)
        });
        let failed: Vec<SeatName> = failed.map(|(seat, _)| seat.clone()).collect();
        for seat in failed {
            self.step(Input::Start(seat));
        }
    }

    pub(super) fn progress(&self, processes: Vec<String>) -> BTreeMap<String, Progress> {
        let taken = self.file.names();
        let report = self.report();
        let conditions = self.supervisor.conditions();
        let serving: BTreeSet<_> =
            conditions.filter_map(|(_, condition)| Some(condition.serving?.0)).collect();
        let others = self.runs.iter().filter(|(run, _)| !serving.contains(run));
        let with_other_runs: BTreeSet<_> = others.map(|(_, live)| &live.record.seat.process).collect();
        let mut progress = BTreeMap::new();
        for process in processes {
            let entries: Vec<_> =
                report.processes.iter().filter(|entry| entry.seat.process == process).collect();
            let is_trial = self.seats.kept.iter().any(|seat| seat.process == process);
            let state = if taken.contains(&process) {
                Progress::Overridden
            } else {
                Progress::of(&entries, with_other_runs.contains(&process), is_trial)
            };
            progress.insert(process, state);
        }
        progress
    }
}
