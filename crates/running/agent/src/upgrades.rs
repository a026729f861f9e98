//! Makes the upgrade of a plugin follow its rollout at the cores. Pure: it turns the seats of the configuration into those
//! that are wanted now.
//!
//! While the running version is pinned, its seats are *kept* at their revision, and as many further seats run the new one.
//! Once that is pinned, or nothing is, the kept seats are replaced as usual, and the further ones end after that.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use gossamer_oci::PluginName;
use gossamer_wire::NodeId;
use gossamer_wire::rollout::{Rollout, Rollouts};
use semver::Version;
use serde::{Deserialize, Serialize};

use crate::config::Origin;
use crate::supervision::{Replacing, SeatName, State, Wanted};

/// Further seats are numbered from a multiple of this, so that no change of `instances` gives them the home of another.
pub(crate) const FURTHER_FROM: u16 = 1000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Upgrades {
    /// By the names of processes.
    pub(crate) served: BTreeMap<String, Served>,
    open: BTreeMap<String, Upgrade>,
    /// None if no core has answered since the configuration was read.
    pub(crate) rollouts: Option<Rollouts>,
}

/// The last revision that has taken over a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Served {
    pub(crate) revision: String,
    /// None for a run that an agent of 0.1.0 has started.
    pub(crate) origin: Option<Origin>,
    /// The instances whose state a later revision may have changed, so that this one is not started there unasked.
    replaced: BTreeSet<u16>,
}

/// A process of the configuration that is a plugin.
pub(crate) struct Configured<'a> {
    pub(crate) process: &'a str,
    pub(crate) plugin: &'a PluginName,
    pub(crate) origin: &'a Origin,
    /// The earlier revision whose files are still there.
    pub(crate) startable: Option<&'a str>,
}

/// A seat as it is now.
pub(crate) struct Actual {
    pub(crate) state: State,
    /// The revision and the node of the run that serves.
    pub(crate) revision: Option<String>,
    pub(crate) node: Option<NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Seats {
    pub(crate) wanted: BTreeMap<SeatName, Wanted>,
    pub(crate) kept: BTreeSet<SeatName>,
}

#[derive(Clone, Debug)]
pub(crate) struct Upgrade {
    plugin: PluginName,
    /// The new one.
    revision: String,
    from: Option<Version>,
    to: Option<Version>,
    pub(crate) stage: Stage,
    has_further: bool,
    /// Whether the earlier revision could be started again.
    pub(crate) is_startable: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No core has said whether anything is pinned.
    Asking,
    /// Only the new program can say which version it is.
    Starting,
    Trial,
    RolledBack,
    /// The program cannot run twice.
    Exclusive,
    Replacing,
}

impl Upgrades {
    pub(crate) fn of(&self, process: &str) -> Option<&Upgrade> {
        self.open.get(process)
    }

    /// Whether a rollback could still stop a replacement, or seats are kept.
    pub(crate) fn needs_rollouts(&self) -> bool {
        self.open.values().any(|upgrade| upgrade.has_further || upgrade.stage != Stage::Replacing)
    }

    pub(crate) fn seats(
        &mut self,
        configured: &BTreeMap<SeatName, Wanted>,
        plugins: &[Configured<'_>],
        actual: &BTreeMap<SeatName, Actual>,
    ) -> Seats {
        let names: BTreeSet<_> = plugins.iter().map(|plugin| plugin.process).collect();
        self.served.retain(|process, _| names.contains(process.as_str()));
        let mut before = std::mem::take(&mut self.open);
        let mut seats = Seats { wanted: configured.clone(), kept: BTreeSet::new() };
        for plugin in plugins {
            let upgrade = self.follow(plugin, before.remove(plugin.process), actual, &mut seats);
            self.open.extend(upgrade.map(|upgrade| (plugin.process.to_owned(), upgrade)));
        }
        seats
    }

    /// A process of which `next` would replace the canary, or the pinned version while that is still taking over.
    pub(crate) fn chosen_lost_in(&self, next: &Self) -> Option<&String> {
        self.open.iter().find_map(|(process, upgrade)| {
            let Rollout { pin, canary, .. } =
                next.rollouts.as_ref().or(self.rollouts.as_ref())?.get(&upgrade.plugin)?;
            let Upgrade { from, to, stage, .. } = upgrade;
            let is_chosen =
                to.is_some() && to != from && (to == pin || (to == canary && *stage == Stage::Trial));
            let is_lost =
                next.served.contains_key(process) && next.of(process).is_none_or(|next| next.to != *to);
            (is_chosen && upgrade.has_further && is_lost).then_some(process)
        })
    }

    /// None if the process is not being upgraded.
    fn follow(
        &mut self,
        plugin: &Configured<'_>,
        known: Option<Upgrade>,
        actual: &BTreeMap<SeatName, Actual>,
        seats: &mut Seats,
    ) -> Option<Upgrade> {
        let seat = |instance| SeatName { process: plugin.process.to_owned(), instance };
        let all = || seat(0)..=seat(u16::MAX);
        let (last, wanted) = seats.wanted.range(all()).next_back()?;
        let (count, wanted) = (last.instance, wanted.clone());
        let own: Vec<_> = (1..=count).map(|instance| actual.get(&seat(instance))).collect();
        let served = self.note_served(plugin, &wanted.revision, &own)?;
        let mut upgrade =
            known.filter(|known| known.revision == wanted.revision).unwrap_or_else(|| Upgrade {
                plugin: plugin.plugin.clone(),
                revision: wanted.revision.clone(),
                from: served.origin.and_then(|origin| origin.version),
                to: plugin.origin.version.clone(),
                stage: Stage::Asking,
                has_further: false,
                is_startable: false,
            });
        upgrade.is_startable = plugin.startable == Some(&served.revision);
        let kept = (1..=count).zip(&own).filter_map(|(instance, now)| {
            let running = now.and_then(|now| now.revision.as_ref());
            let is_startable = upgrade.is_startable && !served.replaced.contains(&instance);
            let revision = running.or(is_startable.then_some(&served.revision))?.clone();
            (revision != wanted.revision).then(|| (seat(instance), Wanted { revision, ..wanted.clone() }))
        });
        let kept: Vec<_> = kept.collect();
        if kept.is_empty() {
            upgrade.stage = Stage::Replacing;
        } else if let Some(rollouts) = &self.rollouts {
            let rollout = rollouts.get(plugin.plugin).cloned().unwrap_or_default();
            let version = |revision: &String| {
                let mut running =
                    actual.range(all()).filter(|(_, now)| now.revision.as_ref() == Some(revision));
                running.find_map(|(_, now)| rollout.instances.get(&now.node?).cloned())
            };
            upgrade.from = upgrade.from.or_else(|| version(&served.revision));
            upgrade.to = upgrade.to.or_else(|| version(&wanted.revision));
            upgrade.stage = upgrade.stage_in(&rollout, wanted.replacing);
        }
        let is_stopped = own.iter().all(|now| now.is_some_and(|now| now.state == State::Stopped));
        let is_wanted = |further: &SeatName| match upgrade.stage {
            Stage::Starting | Stage::Trial => !is_stopped || actual.contains_key(further),
            Stage::Asking | Stage::Replacing => actual.get(further).is_some_and(|now| {
                now.revision
                    .as_ref()
                    .map_or(now.state != State::Stopping, |revision| *revision == wanted.revision)
            }),
            Stage::RolledBack | Stage::Exclusive => false,
        };
        let further = (1..=count)
            .filter_map(|instance| count.checked_next_multiple_of(FURTHER_FROM)?.checked_add(instance))
            .map(seat);
        seats.wanted.extend(further.filter(is_wanted).map(|further| (further, wanted.clone())));
        upgrade.has_further = seats.wanted.range(all()).count() > count.into();
        if upgrade.stage != Stage::Replacing {
            seats.kept.extend(kept.iter().map(|(seat, _)| seat.clone()));
            seats.wanted.extend(kept);
        } else if let Some(served) = self.served.get_mut(plugin.process) {
            let is_left = |instance: &u16| {
                actual
                    .get(&seat(*instance))
                    .is_some_and(|now| now.revision.as_ref() == Some(&served.revision))
            };
            served.replaced.extend((1..=count).filter(|instance| !is_left(instance)));
        }
        Some(upgrade)
    }

    /// Returns what has served before, unless `revision` has taken over.
    fn note_served(
        &mut self,
        plugin: &Configured<'_>,
        revision: &str,
        own: &[Option<&Actual>],
    ) -> Option<Served> {
        let running = || own.iter().flatten().filter_map(|now| now.revision.as_deref());
        let is_settled = |now: &Actual| {
            now.revision.is_some() || [State::Stopped, State::GivenUp, State::Done].contains(&now.state)
        };
        let known = self.served.get(plugin.process).map(|served| served.revision.as_str());
        let is_gone = known.is_none_or(|known| {
            running().all(|running| running != known) && own.iter().all(|now| now.is_some_and(is_settled))
        });
        let next = running().find(|running| *running != revision).or(running().next());
        let served = next.filter(|_| is_gone && known != Some(revision)).map(|next| Served {
            revision: next.to_owned(),
            origin: (next == revision).then(|| plugin.origin.clone()),
            replaced: BTreeSet::new(),
        });
        // The same manifest may have moved.
        let served = served.or_else(|| {
            (known == Some(revision)).then(|| Served {
                revision: revision.to_owned(),
                origin: Some(plugin.origin.clone()),
                replaced: BTreeSet::new(),
            })
        });
        self.served.extend(served.map(|served| (plugin.process.to_owned(), served)));
        self.served.get(plugin.process).filter(|served| served.revision != revision).cloned()
    }
}

impl Upgrade {
    fn stage_in(&self, Rollout { pin, canary, rolled_back, .. }: &Rollout, replacing: Replacing) -> Stage {
        let Self { from, to, .. } = self;
        let is_chosen = pin.is_some() && (from.is_none() || from == pin || from == canary);
        if !is_chosen || (to.is_some() && (to == pin || to == from)) {
            Stage::Replacing
        } else if replacing == Replacing::StopFirst {
            Stage::Exclusive
        } else if to.is_none() {
            Stage::Starting
        } else if to == rolled_back {
            Stage::RolledBack
        } else {
            Stage::Trial
        }
    }

    /// Why its seats are kept.
    pub(crate) fn reason(&self) -> String {
        let [from, to] = [&self.from, &self.to]
            .map(|version| version.as_ref().map_or("VERSION".to_owned(), Version::to_string));
        let plugin = &self.plugin;
        match self.stage {
            Stage::Asking => "waits for a core to say whether its version is pinned".to_owned(),
            Stage::Starting => "its version is pinned; if the new program has another, that runs beside it for `gossamer policy canary`".to_owned(),
Stage::Trial | Stage::Replacing => format!(
                "its version is pinned, so the new one runs beside it; go on with `gossamer policy canary {plugin} {to}`, \
                 then `promote` or `rollback`"
            ),
            Stage::RolledBack => format!(
                "{to} was rolled back; put another version in its place, or try it again with `gossamer policy pin {plugin} {from}`"
            ),
            Stage::Exclusive => format!(
                "its version is pinned, and stop_first lets no other run beside it; run `gossamer policy pin {plugin} --off`"
            ),
        }
    }
}
