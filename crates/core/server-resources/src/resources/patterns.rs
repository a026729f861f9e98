//! The rules of patterns and teams: who may set them, and what a repository gets from them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use gossamer_guards::{ALL_IMAGES, Scope};
use gossamer_server_api::api;

use super::aspects::Aspect;
use super::draft::{Caller, Draft};
use super::readers::without_widening;
use super::repositories::Repository;
use super::state::State;
use super::{Error, Kind};

/// Marks the guard of a pattern from the time when only administrators could set those. A migration of the catalog writes it.
const ADMINISTERED_GUARD: &str = "administered-guard";

impl Draft<'_> {
    /// An owner sets the rules of the team, and those of patterns within its repositories.
    pub(super) fn require_wide_writer(
        &self,
        caller: &Caller<'_>,
        kind: Kind,
        name: &str,
    ) -> Result<(), Error> {
        let state = self.view().state;
        let Some(team) = kind.team(name, &state.shares()) else {
            return caller.require_administrator(
                "set rules for more than one team's repositories; name your team, or a pattern within it",
            );
        };
        caller.require_owner(&team)?;
        if state.is_administered(kind, name) {
            caller.require_administrator(
                "change this guard, which is older than the right of owners to do so; an administrator can remove it",
            )?;
        }
        Ok(())
    }

    pub(super) fn require_team_of(&self, name: &str) -> Result<(), Error> {
        match Scope::of(name) {
            Scope::Team(team) if self.view().state.team(team).is_none() => {
                Err(Error::unknown(Kind::Team, team))
            }
            Scope::Team(_) | Scope::Pattern(_) | Scope::Repository(_) => Ok(()),
        }
    }

    pub(super) fn put_wide(
        &mut self,
        caller: &Caller<'_>,
        wanted: &api::RepositoryResource,
    ) -> Result<(), Error> {
        let name = wanted.name.as_str();
        self.require_team_of(name)?;
        let has_others = wanted.settings.keys().any(|key| key != "immutable");
        if wanted.upstream.is_some() || !wanted.logins.is_empty() || has_others {
            return Err(Error::invalid("a pattern or a team has no setting but readers, keep and immutable"));
        }
        if !wanted.readers.is_empty() && matches!(Scope::of(name), Scope::Team(_)) {
            // They would also get whatever names the team is given later.
            return Err(Error::invalid(
                "a team has no readers: name a pattern, such as 'shop/**' or 'artifacts/*/shop/**'",
            ));
        }
        super::images::check(wanted)?;
        let present = self.view().state.repository(name).cloned().unwrap_or_default();
        if let Some(rule) = &wanted.keep {
            rule.check(false).map_err(Error::Invalid)?;
            if wanted.keep != present.keep {
                require_origins(name, rule)?;
            }
        }
        let mut rules = Repository::of_rules(wanted);
        rules.readers = without_widening(&wanted.readers, &present.readers);
        self.check_readers(name, &rules.readers, &present.readers)?;
        if rules.readers.iter().any(|reader| !present.readers.contains(reader)) {
            self.require_right_to_open_caches(caller, name)?;
        }
        self.stated_patterns.insert(name.to_owned());
        self.store_repository(caller, name, rules)
    }

    /// The readers of a cache of images pull with its login, and are an administrator's choice also within a team.
    pub(super) fn require_right_to_open_caches(&self, caller: &Caller<'_>, name: &str) -> Result<(), Error> {
        for cache in self.view().state.caches() {
            if Scope::of(name).reaches_below(&cache.name) {
                caller.require_administrator(&format!(
                    "open images of the cache {}; name only what is outside it",
                    cache.name
                ))?;
            }
        }
        Ok(())
    }

    /// The readers that an owner has named must not get a cache that an administrator adds later.
    pub(super) fn refuse_caches_that_owners_open(&self) -> Result<(), Error> {
        let (before, after) = (self.before().state, self.view().state);
        let shares = after.shares();
        for cache in after.caches() {
            if before.repository(&cache.name).is_some_and(|earlier| earlier.upstream.is_some()) {
                continue;
            }
            for (pattern, rules) in after.repositories_with(Aspect::Readers) {
                let is_stated =
                    self.stated_patterns.contains(pattern) || self.is_edited(Kind::Repository, pattern);
                let is_of_owners = Kind::Repository.team(pattern, &shares).is_some() && !is_stated;
                if is_of_owners
                    && Scope::of(pattern).reaches_below(&cache.name)
                    && let Some(reader) = rules.readers.iter().find(|reader| !cache.readers.contains(reader))
                {
                    return Err(Error::Conflict(format!(
                        "{pattern} would open the cache {} to {reader}: choose another name, or agree with --readers {reader}",
                        cache.name
                    )));
                }
            }
        }
        Ok(())
    }

    /// The rules of patterns are for names, whoever owns them, so they stay. The next team with those names gets them.
    pub(super) fn note_patterns_of(&mut self, team: &str) {
        let state = self.before().state;
        let mut names = BTreeSet::new();
        for kind in [Kind::Repository, Kind::Guard] {
            names.extend(
                state.of_team(kind, team, self.formats).into_keys().filter(|name| name.contains('*')),
            );
        }
        if !names.is_empty() {
            let names = Vec::from_iter(names).join(", ");
            self.notes
                .push(format!("these patterns keep their guards, clean-ups and immutable tags: {names}"));
        }
    }

    /// The next guard of such a pattern is its team's.
    pub(super) fn hand_over_removed_guards(&mut self) {
        for name in self.edited(Kind::Guard) {
            if self.view().state.entry(Kind::Guard, &name).is_none() {
                self.set_mark(ADMINISTERED_GUARD, &name, None);
            }
        }
    }
}

impl State {
    /// Whether only administrators see and change it, although it may be within a team.
    pub(super) fn is_administered(&self, kind: Kind, name: &str) -> bool {
        kind == Kind::Guard && self.mark(ADMINISTERED_GUARD, name).is_some()
    }

    /// What the repository with this name gets from patterns and from its team. `keeps_by` names the one whose clean-up applies.
    pub(super) fn inherited(&self, name: &str, keeps_by: Option<&str>) -> Vec<api::InheritedRules> {
        let serves_others = self.repository(name).is_some_and(|repository| repository.serves_others(name));
        // The rules of a cache or a group are those of any image in it.
        let name = if serves_others { format!("{name}/0") } else { name.to_owned() };
        let shares = self.shares();
        let team = shares.owner(&name).map(|share| share.team.as_str());
        let has_own_tags = !self.layout.is_in_cache(&name) && self.layout.group_of(&name).is_none();
        let mut immutable = BTreeMap::<_, Vec<_>>::new();
        if has_own_tags && let Ok(name) = name.parse() {
            for (from, pattern) in self.immutable.of(&name, &shares).patterns() {
                immutable.entry(from.clone()).or_default().push(pattern.clone());
            }
        }
        let mut all = Vec::new();
        for (from, rules) in self.repositories_with(Aspect::Wide) {
            if !Scope::of(from).covers(&name, team) {
                continue;
            }
            let mut inherited = api::InheritedRules::default();
            inherited.readers.clone_from(&rules.readers);
            inherited.immutable = immutable.remove(from).unwrap_or_default();
            if keeps_by == Some(from) {
                inherited.keep.clone_from(&rules.keep);
            }
            if inherited != api::InheritedRules::default() {
                from.clone_into(&mut inherited.from);
                all.push(inherited);
            }
        }
        all
    }
}

/// What every name that matches the pattern begins with.
pub(super) fn literal_start(pattern: &str) -> &str {
    if pattern == ALL_IMAGES { "" } else { pattern.split('*').next().unwrap_or_default() }
}

/// A time is often meant for caches, and the rule of a team or a pattern also covers releases that nobody has seen yet.
pub(super) fn require_origins(name: &str, rule: &api::KeepRule) -> Result<(), Error> {
    let reaches_formats =
        name.starts_with("team:") || name.starts_with("artifacts/") || name.starts_with('*');
    if reaches_formats && rule.has_time() && rule.only.is_none() {
        return Err(Error::invalid(
            "a rule with a time for many repositories must say what it deletes: add --only fetched to trim caches, --only own, \
             or --only both",
        ));
    }
    Ok(())
}
