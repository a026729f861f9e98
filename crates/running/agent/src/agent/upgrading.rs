//! Applies a configuration: tells [`Upgrades`] what runs, and the supervision which seats follow from that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gossamer_wire::rollout::Rollouts;
use serde::Serialize;
use tracing::warn;

use super::{Owner, Target, home_path};
use crate::config::{InvalidConfig, Loaded};
use crate::confinement::Rules;
use crate::homes;
use crate::ledger::Record;
use crate::report::Entry;
use crate::supervision::{Input, SeatName, State, Step};
use crate::upgrades::{Actual, Configured, Seats, Stage, Upgrades};
use crate::workload::Workload;

/// How often the cores are asked while seats are kept.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// What a reload changes.
#[derive(Debug, Serialize)]
pub(crate) struct Changes {
    pub(crate) steps: Vec<Step>,
    kept: Vec<Kept>,
    /// The processes whose revision is another than at the last reload.
    changed: Vec<String>,
    /// The kept seats that have state, which the further ones lack.
    stateful: Vec<SeatName>,
}

/// A seat that stays at its revision.
#[derive(Debug, Serialize)]
pub(crate) struct Kept {
    pub(crate) seat: SeatName,
    reason: String,
    /// Whether the files of that revision are still there.
    pub(crate) startable: bool,
}

impl Owner {
    pub(super) fn reload(
        &mut self,
        loaded: Loaded,
        rollouts: Option<Rollouts>,
        is_meant: bool,
    ) -> Result<Changes, InvalidConfig> {
        let mut upgrades = self.upgrades.clone();
        upgrades.rollouts = rollouts;
        let seats = self.seats_for(&loaded, &mut upgrades);
        if let Some(process) = self.upgrades.chosen_lost_in(&upgrades).cloned() {
            let reason = "this would replace its canary; run `gossamer policy rollback`, or `promote` and wait until it has taken over";
            return Err(InvalidConfig::Process { process, reason });
        }
        let mut steps = self.supervisor.plan(&seats.wanted);
        steps.retain(|step| !matches!(step, Step::Replace(seat) if seats.kept.contains(seat)));
        let kept = kept(&seats, &upgrades).collect();
        let before = |process| self.loaded.desired.workloads.get(process).map(|workload| &workload.revision);
        let changed = loaded
            .desired
            .workloads
            .iter()
            .filter(|(process, next)| before(*process) != Some(&next.revision));
        let changed = changed.map(|(process, _)| process.clone()).collect();
        let stateful = self.homes.iter().filter(|(seat, home)| {
            seats.kept.contains(seat) && !homes::state(&home_path(&self.data, seat, **home)).is_empty()
        });
        let stateful = stateful.map(|(seat, _)| seat.clone()).collect();
        if is_meant {
            self.upgrades.rollouts = upgrades.rollouts;
            self.adopt(loaded);
        }
        Ok(Changes { steps, kept, changed, stateful })
    }

    pub(super) fn adopt(&mut self, loaded: Loaded) {
        self.hurry(|record| {
            let next = loaded.desired.workloads.get(&record.seat.process);
            next.is_none_or(|next| next.revision != record.revision)
        });
        self.confining.adopt(Arc::clone(&loaded.rules));
        self.loaded = loaded;
        // An answer that is on its way may be from before a pin.
        self.asking = tokio::task::JoinSet::new();
        self.follow_rollouts(true);
    }

    /// Follows everything that happens.
    pub(super) fn follow_rollouts(&mut self, is_reloaded: bool) {
        let mut upgrades = self.upgrades.clone();
        let seats = self.seats_for(&self.loaded, &mut upgrades);
        if upgrades.served != self.upgrades.served
            && let Err(error) = self.context.ledger.keep_served(&upgrades.served)
        {
            warn!(%error, "Cannot record which revisions serve: the next agent may not keep a pinned one");
        }
        self.upgrades = upgrades;
        if self.upgrades.needs_rollouts() && self.asking.is_empty() {
            let mesh = self.context.mesh.clone();
            self.asking.spawn(async move {
                tokio::time::sleep(ASK_EVERY).await;
                mesh.rollouts().await
            });
        }
        if is_reloaded || seats != self.seats {
            for (seat, wanted) in seats.wanted.iter().filter(|(seat, _)| seats.kept.contains(seat)) {
                self.supervisor.keep(seat, &wanted.revision);
            }
            if self.stopped.iter().any(|seat| !seats.wanted.contains_key(seat)) {
                self.stopped.retain(|seat| seats.wanted.contains_key(seat));
                self.note_stopped();
            }
            self.seats = seats;
            self.step(Input::Want(self.seats.wanted.clone()));
        }
    }

    fn seats_for(&self, loaded: &Loaded, upgrades: &mut Upgrades) -> Seats {
        // An agent outside the mesh learns of no pin.
        let workloads = loaded.desired.workloads.iter().filter(|_| self.context.mesh.is_wanted());
        let plugins = workloads.filter_map(|(process, workload)| {
            let earlier = loaded.earlier.as_ref().and_then(|(desired, _)| desired.workloads.get(process));
            Some(Configured {
                process,
                plugin: &workload.claim.as_ref()?.plugin,
                origin: loaded.origins.get(process)?,
                startable: earlier.map(|earlier| earlier.revision.as_str()),
            })
        });
        let actual = self.supervisor.conditions().map(|(seat, condition)| {
            let live = condition.serving.and_then(|(run, _)| self.runs.get(&run));
            let revision = live.map(|live| live.record.revision.clone());
            (seat.clone(), Actual { state: condition.state, revision, node: live.and_then(|live| live.node) })
        });
        upgrades.seats(
            &loaded.desired.seats,
            &plugins.collect::<Vec<_>>(),
            &actual.collect::<BTreeMap<_, _>>(),
        )
    }

    /// What the next run in a seat is made of, or why it has to wait.
    pub(super) fn next_in(&self, seat: &SeatName) -> Result<(Workload, Arc<Rules>), String> {
        let Loaded { desired, rules, earlier, .. } = &self.loaded;
        let (desired, rules) =
            match (self.upgrades.of(&seat.process).filter(|_| self.seats.kept.contains(seat)), earlier) {
                (None, _) => (desired, rules),
                (Some(upgrade), Some((desired, rules)))
                    if upgrade.is_startable && upgrade.stage != Stage::Asking =>
                {
                    (desired, rules)
                }
                (Some(upgrade), _) => return Err(upgrade.reason()),
            };
        Ok((desired.workloads.get(&seat.process).cloned().ok_or("its manifest is gone")?, Arc::clone(rules)))
    }

    /// Keeps a further seat from finding the events and the state of another revision's trial.
    pub(super) fn begin_trial(&self, Record { seat, run, revision, .. }: &Record) -> std::io::Result<()> {
        let ledger = &self.context.ledger;
        if self.loaded.desired.seats.contains_key(seat) || ledger.is_trial_of(seat, revision) {
            return Ok(());
        }
        if self.runs.values().all(|live| live.record.seat != *seat) {
            let processes = self.data.join("processes");
            homes::set_aside(&processes.join(seat.to_string()), &processes.join(format!("{seat}.{run}")))?;
        }
        ledger.keep_trial(seat, revision)
    }

    pub(super) fn kept_of(&self, target: &Target) -> Vec<Kept> {
        kept(&self.seats, &self.upgrades).filter(|kept| target.names(&kept.seat)).collect()
    }

    /// Says why a seat is kept. Only in a trial is that all that is wanted of it.
    pub(super) fn explained(&self, mut entry: Entry) -> Entry {
        let is_kept = self.seats.kept.contains(&entry.seat) && entry.state == State::Running;
        let Some(upgrade) = self.upgrades.of(&entry.seat.process).filter(|_| is_kept) else { return entry };
        entry.reason = Some(upgrade.reason());
        entry.state = match upgrade.stage {
            Stage::Trial | Stage::Replacing => return entry,
            Stage::Asking => State::Running,
            Stage::Starting => State::Replacing,
            Stage::RolledBack | Stage::Exclusive => State::Outdated,
        };
        entry.wanted = self.loaded.desired.seats.get(&entry.seat).map(|wanted| wanted.revision.clone());
        entry
    }
}

fn kept(seats: &Seats, upgrades: &Upgrades) -> impl Iterator<Item = Kept> {
    seats.kept.iter().filter_map(|seat| {
        let upgrade = upgrades.of(&seat.process)?;
        Some(Kept { seat: seat.clone(), reason: upgrade.reason(), startable: upgrade.is_startable })
    })
}
