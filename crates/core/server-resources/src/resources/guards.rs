//! Guards as resources: who may change which, and what the history keeps of a change. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_guards::{Guard, GuardSet, IMAGE, NO_ECOSYSTEM, Reach, Scope, Waiver};
use gossamer_registry::management::TeamShares;
use serde_json::Value;

use super::Error;
use super::draft::{Caller, Draft};
use super::state::{Kind, Record, State};
use super::teams::Team;

/// Some eight thousand blocks.
pub(super) const BYTES_MAX: usize = 1 << 20;

/// The guards in the catalog of a backup.
pub struct RecordedGuards {
    stored: Vec<Guard>,
    guards: GuardSet,
    shares: TeamShares,
}

impl RecordedGuards {
    /// Takes the names and the records of all guards and all teams.
    pub fn read(guards: &[(String, String)], teams: &[(String, String)]) -> serde_json::Result<Self> {
        let guards: Vec<Guard> =
            guards.iter().map(|(_, record)| serde_json::from_str(record)).collect::<Result<_, _>>()?;
        let mut shares = Vec::new();
        for (name, record) in teams {
            shares.extend(serde_json::from_str::<Team>(record)?.share(name));
        }
        let by_name = guards.iter().map(|guard| (guard.name.as_str(), Some(guard))).collect();
        Ok(Self { guards: GuardSet::new(&by_name), shares: TeamShares::new(shares), stored: guards })
    }

    /// The repository's own, as it was stored.
    pub fn of(&self, repository: &str) -> Option<&Guard> {
        self.stored.iter().find(|guard| guard.name == repository)
    }

    pub fn covering(&self, repository: &str) -> Vec<Guard> {
        let team = self.shares.owner(repository).map(|share| share.team.as_str());
        self.guards.covering(repository, team).iter().map(|active| active.guard.clone()).collect()
    }
}

impl State {
    pub(super) fn guard(&self, name: &str) -> Option<&Guard> {
        if let Record::Guard(guard) = &*self.entry(Kind::Guard, name)?.record { Some(guard) } else { None }
    }

    pub(super) fn guard_set(&self) -> GuardSet {
        let guards: BTreeMap<_, _> =
            self.of_kind(Kind::Guard).map(|(name, _)| (name, self.guard(name))).collect();
        GuardSet::new(&guards)
    }
}

impl Draft<'_> {
    pub(super) fn put_guard(&mut self, caller: &Caller<'_>, wanted: &Guard) -> Result<(), Error> {
        let name = wanted.name.as_str();
        let state = self.view().state;
        let present = state.guard(name).cloned().unwrap_or_else(|| Guard::empty(name));
        let mut guard = Guard { revision: None, warnings: Vec::new(), ..wanted.clone() };
        let opts_out = guard.ecosystems.contains(NO_ECOSYSTEM) && !present.ecosystems.contains(NO_ECOSYSTEM);
        let drops_ecosystem = present.named_ecosystems().any(|it| !guard.ecosystems.contains(it));
        if opts_out || drops_ecosystem || (present.also_published && !guard.also_published) {
            self.require_writer_of_dependent_guards(caller, &present)?;
        }
        if guard == Guard::empty(name) {
            self.set(Kind::Guard, name, None);
            return Ok(());
        }
        for waiver in &mut guard.waivers {
            waiver.overrides.get_or_insert(caller.is_administrator);
        }
        if guard == present {
            return Ok(());
        }
        let has_scanners = state.guard("**").is_some_and(|registry| !registry.scanners.is_empty());
        guard.check(has_scanners).map_err(Error::Invalid)?;
        self.check_names(&guard, &present)?;
        let is_new = |waiver: &Waiver| !present.waivers.contains(waiver);
        if guard.waivers.iter().any(|waiver| waiver.overrides == Some(true) && is_new(waiver)) {
            caller.require_administrator("waive what other guards demand")?;
        }
        let record = Record::Guard(Box::new(guard));
        let bytes = record.text().len();
        if bytes > BYTES_MAX {
            return Err(Error::invalid(format!(
                "it can have {BYTES_MAX} bytes at most: keep long lists as advisories"
            )));
        }
        if bytes > Record::Guard(Box::new(present)).text().len() && !caller.is_administrator {
            self.grown.push(name.to_owned());
        }
        self.set(Kind::Guard, name, Some(record));
        self.refuse_guard_named_like_cache(name)
    }

    /// It would cover none of the images of the cache, or of the group.
    pub(super) fn refuse_guard_named_like_cache(&self, name: &str) -> Result<(), Error> {
        let state = self.view().state;
        let is_cache = || state.caches().iter().any(|cache| cache.name == name);
        let is_group = || state.repository(name).is_some_and(|it| it.of_images().is_group());
        if state.guard(name).is_some() && (is_cache() || is_group()) {
            return Err(Error::invalid(format!(
                "the guard of a cache or a group must be named {name}/**: remove the one named {name}"
            )));
        }
        Ok(())
    }

    /// Wider guards, and those of groups and snapshots, apply the advisories that this one selects.
    fn require_writer_of_dependent_guards(&self, caller: &Caller<'_>, present: &Guard) -> Result<(), Error> {
        let may_depend = |other: &Guard| match (other.scope().reach(), present.scope().reach()) {
            (Reach::Images, _) => false,
            (Reach::Format(its), own) => own.includes(Some(its)),
            (Reach::Formats | Reach::Everything, _) => true,
        };
        let state = self.view().state;
        let guards = state.of_kind(Kind::Guard).filter_map(|(name, _)| state.guard(name));
        let mut dependent = guards.filter(|other| other.judges_flaws() && may_depend(other));
        if dependent.all(|other| self.require_writer(caller, Kind::Guard, &other.name).is_ok()) {
            return Ok(());
        }
        caller
            .require_administrator("set --ecosystem none, or remove --ecosystem or --also-published, on which other guards may depend")
    }

    /// The team and the formats must exist. A format that has left does not keep the guard from changing.
    fn check_names(&self, guard: &Guard, present: &Guard) -> Result<(), Error> {
        let first = guard.name.split('/').next().unwrap_or_default();
        let is_new = *present == Guard::empty(&guard.name);
        match guard.scope() {
            Scope::Team(team) if self.view().state.team(team).is_none() => {
                return Err(Error::unknown(Kind::Team, team));
            }
            Scope::Pattern(name) | Scope::Repository(name) if is_new && self.formats.contains(first) => {
                return Err(Error::ShortName(name.to_owned()));
            }
            Scope::Repository(name) => drop(super::repositories::parse_name(name)?),
            Scope::Team(_) | Scope::Pattern(_) => {}
        }
        let known = if is_new { BTreeSet::new() } else { formats(present) };
        match formats(guard).difference(&known).find(|format| !self.formats.contains(**format)) {
            Some(format) => {
                Err(Error::Unknown(format!("there is no format {format:.80}: see `gossamer mesh plugins`")))
            }
            None => Ok(()),
        }
    }
}

fn formats(guard: &Guard) -> BTreeSet<&str> {
    let own = if let Reach::Format(format) = guard.scope().reach() { Some(format) } else { None };
    let waived = guard.waivers.iter().map(|it| it.format.as_str());
    let named = guard.blocks.iter().map(|it| it.format.as_str()).chain(waived);
    named.filter(|format| *format != IMAGE).chain(own).collect()
}

/// The latest guard, with all that the earlier one has refused, and only the waivers that both have.
pub(super) fn tightened(earlier: Guard, latest: &Guard) -> Guard {
    let mut guard = latest.clone();
    guard.waivers.retain(|waiver| earlier.waivers.contains(waiver));
    if !earlier.refuse.is_empty() {
        let had_none = guard.refuse.is_empty();
        guard.only_fixed = earlier.only_fixed && (had_none || guard.only_fixed);
        guard.only_packages = earlier.only_packages && (had_none || guard.only_packages);
        guard.also_published |= earlier.also_published;
    }
    guard.refuse.extend(earlier.refuse);
    let lifted = earlier.blocks.into_iter().filter(|block| !latest.blocks.iter().any(|it| it.is_same(block)));
    guard.blocks.extend(lifted);
    if !earlier.signers.is_empty() {
        guard.report_unsigned =
            earlier.report_unsigned && (guard.signers.is_empty() || guard.report_unsigned);
    }
    guard.signers = trusted_by_both(earlier.signers, guard.signers);
    guard.scanners = trusted_by_both(earlier.scanners, guard.scanners);
    guard
}

/// An empty set would demand no key at all, so of two sets without a common key the latest counts.
fn trusted_by_both(earlier: BTreeSet<String>, latest: BTreeSet<String>) -> BTreeSet<String> {
    [&earlier & &latest, latest, earlier].into_iter().find(|keys| !keys.is_empty()).unwrap_or_default()
}

/// Leaves out the blocks and waivers that both have, or each change would record thousands.
pub(super) fn hide_unchanged(before: &mut Value, after: &mut Value) {
    for key in ["blocks", "waivers"] {
        let (Some(Value::Array(old)), Some(Value::Array(new))) = (before.get_mut(key), after.get_mut(key))
        else {
            continue;
        };
        let texts = |items: &[Value]| items.iter().map(Value::to_string).collect::<BTreeSet<_>>();
        let common = &texts(old) & &texts(new);
        old.retain(|item| !common.contains(&item.to_string()));
        new.retain(|item| !common.contains(&item.to_string()));
    }
}
