//! Time, collections, exports, backups and the upstream. A restart changes nothing.

use super::settings::assign;
use super::{Judgement, Model, Upstream, skip_if};
use crate::names::{Item, Kind, Place, Repo, Scope, Team, Version, Who};
use crate::step::{Operation, Setting, Step};

impl Model {
    pub(super) fn judge_operation(&self, operation: Operation) -> Judgement {
        skip_if(operation == Operation::Apply && self.exported.is_none())?;
        if operation == Operation::Apply
            && let Some(exported) = &self.exported
        {
            let ends_wide_rule =
                self.settings.keep.keys().any(|it| it.is_wide() && !exported.keep.contains_key(it));
            skip_if(ends_wide_rule && self.settings.has_several_wide_rules())?;
            // Without its upstream, a mirror would be an ordinary repository.
            skip_if(self.is_following(Kind::Yum) && !exported.followers.contains(&Kind::Yum))?;
            for (scope, rule) in &exported.keep {
                if let Scope::Repo(group @ Repo(_, Place::Group)) = *scope {
                    skip_if(self.may_refuse_rule(group, Some(*rule)))?;
                }
            }
        }
        if let Operation::Offer(kind, item, build) = operation {
            skip_if(self.would_miss_offer(kind, item, build.is_some()))?;
        }
        skip_if(operation == Operation::Restore && self.backup.is_none())?;
        skip_if(operation == Operation::Outage(self.upstream.is_down))?;
        Ok(true)
    }

    pub(super) fn operate(&mut self, operation: Operation) {
        match operation {
            Operation::Wait { hours } => self.now.hours += hours,
            Operation::Collect { has_grace } => self.collect(has_grace),
            Operation::Export => self.exported = Some(self.settings.clone()),
            Operation::Apply => self.settings = self.exported.clone().unwrap(),
            Operation::Backup => {
                self.backup = Some((self.settings.clone(), self.repositories.clone()));
                self.copies_in_backup = self.copies.clone();
            }
            Operation::Restore => self.restore_registry(),
            Operation::Offer(kind, item, build) => {
                let Upstream { offers, ever_offered, ever_withdrawn, .. } = &mut self.upstream;
                // Other content under the same name withdraws the earlier one.
                if build.is_none() || offers.get(&(kind, item)).is_some_and(|earlier| Some(*earlier) != build)
                {
                    ever_withdrawn.insert((kind, item));
                }
                if build.is_some() {
                    // The first version is old when a run meets it.
                    let age = if item.1 == Version::V1 { 1_000 } else { 0 };
                    ever_offered.entry((kind, item)).or_insert(self.now.hours.cast_signed() - age);
                }
                assign(offers, (kind, item), build);
            }
            Operation::Outage(is_down) => self.upstream.is_down = is_down,
            Operation::RestartCore { .. } => self.doubt_pulls(),
            Operation::RestartPlugin(_) | Operation::Subscriber { .. } => {}
        }
    }

    fn restore_registry(&mut self) {
        let mut latest = std::mem::take(&mut self.settings);
        let (settings, repositories) = self.backup.clone().unwrap();
        // What was deleted since comes back under the blocks that have ended with it.
        for (repo, now) in
            self.repositories.iter().filter(|(repo, now)| now.ended > repositories[*repo].ended)
        {
            latest.blocks.extend(now.ended_blocks.iter().map(|item| (Scope::Repo(*repo), repo.0, *item)));
        }
        (self.settings, self.repositories) = (settings, repositories);
        self.copies = self.copies_in_backup.clone();
        self.settings.withdraw_again(&latest);
        self.served_from.clear();
        self.restored = Some(self.now);
        self.doubt_pulls();
        // A backup has only what is live.
        for repository in self.repositories.values_mut() {
            repository.deleted.clear();
            repository.live.iter_mut().for_each(|artifact| artifact.is_restored = true);
        }
    }

    fn collect(&mut self, has_grace: bool) {
        for repo in self.repos() {
            if repo.0 == Kind::Image {
                self.clean_up(repo, has_grace);
            }
            if !has_grace {
                let keeps_leftovers = self.may_have_open_uploads;
                let repository = self.at_mut(repo);
                if !keeps_leftovers {
                    repository.leftovers.clear();
                }
                repository.remains.clone_from(&repository.leftovers);
                repository.deleted.iter_mut().for_each(|deletion| deletion.is_kept = false);
            }
        }
    }

    /// Formats learn of the rule of a team or a pattern from `apply` only within an hour, and at once from these steps.
    pub fn wide_rules(&self) -> Vec<Step> {
        let set =
            |scope| Step::Set(Who::Admin, Setting::Keep(scope, self.settings.keep.get(&scope).copied()));
        let patterns = self.settings.keep.keys().copied().filter(|scope| matches!(scope, Scope::Pattern(..)));
        Team::ALL.iter().map(|team| Scope::Team(*team)).chain(patterns).map(set).collect()
    }

    /// What the upstream of a kind has now.
    pub fn offers(&self, kind: Kind) -> Vec<(Item, u8)> {
        let offers = self.upstream.offers.iter().filter(|((other, _), _)| *other == kind);
        offers.map(|((_, item), build)| (*item, *build)).collect()
    }

    pub fn hour_of_offer(&self, kind: Kind, item: Item) -> i64 {
        self.upstream.ever_offered[&(kind, item)]
    }

    /// Whether the minimum age withholds the upstream's version.
    pub(super) fn is_too_young(&self, cache: Repo, item: Item) -> bool {
        let age = |hour: &i64| self.now.hours.cast_signed() - hour;
        let age = self.upstream.ever_offered.get(&(cache.0, item)).map(age);
        self.has_minimum_age(cache) && age.is_some_and(|age| age < Setting::AGE_HOURS.cast_signed())
    }

    pub(super) fn has_minimum_age(&self, repo: Repo) -> bool {
        repo.1 == Place::Shop && self.settings.minimum_ages.contains(&repo.0)
    }

    /// The kinds whose upstream is set, and answers.
    pub fn reachable_upstreams(&self) -> Vec<Kind> {
        self.settings.upstreams.iter().copied().filter(|_| !self.upstream.is_down).collect()
    }

    pub fn upstreams(&self) -> Vec<Kind> {
        self.settings.upstreams.iter().copied().collect()
    }
}
