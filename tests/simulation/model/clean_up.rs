//! What the rules of `repo keep` give up.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::platforms::with_platforms;
use super::repository::{Artifact, Repository};
use super::{Model, Time};
use crate::names::{Build, Item, Kind, Pattern, Repo, Scope, Who, platforms};
use crate::step::{Keep, Setting, Step};

impl Model {
    /// A repository's own rule comes first, then that of a pattern within its team, its team's, and that of a wider pattern.
    pub(super) fn rule_of(&self, repo: Repo) -> Option<(Scope, Keep)> {
        if self.at(repo).snapshot_of.is_some() {
            return None;
        }
        let pattern = |pattern| Scope::Pattern(repo.0, pattern);
        let order = [
            Scope::Repo(repo),
            pattern(Pattern::Beside),
            pattern(Pattern::Below),
            Scope::Team(repo.team()),
            pattern(Pattern::Wide),
        ];
        let mut covering = order.into_iter().filter(|scope| scope.covers(repo));
        covering.find_map(|scope| Some((scope, *self.settings.keep.get(&scope)?)))
    }

    /// `repo keep` applies a rule at once. If it lifts a repository's own, that is the inherited one.
    pub(super) fn apply_rule(&mut self, scope: Scope) {
        for repo in self.repos() {
            if self.rule_of(repo).is_some_and(|(source, _)| source == scope || scope == Scope::Repo(repo)) {
                if self.rule_of(repo).is_some_and(|(source, _)| source == scope) || repo.0 == Kind::Image {
                    self.at_mut(repo).live.iter_mut().for_each(|artifact| artifact.is_restored = false);
                }
                self.clean_up(repo, true);
            }
        }
        if let (Scope::Repo(repo), true) = (scope, self.settings.keep.contains_key(&scope)) {
            self.free_leftovers(repo);
        }
    }

    pub(super) fn clean_up(&mut self, repo: Repo, has_grace: bool) {
        let Some((_, rule)) = self.rule_of(repo) else { return };
        let now = self.now;
        if repo.0 == Kind::Image {
            let surplus = self.surplus_images(repo, rule, has_grace);
            let repository = self.at_mut(repo);
            let kept =
                repository.live.iter().map(|image| image.build).filter(|build| !surplus.contains(build));
            let needed = with_platforms(kept);
            repository.delete(now, |image| !needed.contains(&image.build));
            // A platform that only an index without a tag needs loses its own tags.
            let expired = repository.live.iter().filter(|image| surplus.contains(&image.build));
            let tags = expired.map(|image| Vec::from_iter(image.names.keys().copied()));
            for of_image in tags.filter(|tags| !tags.is_empty()).collect::<Vec<_>>() {
                repository.delete_tags(&of_image, now);
            }
        } else {
            let files = self.surplus_files(repo, self.at(repo), rule);
            self.at_mut(repo).delete_versions(now, |file| files.contains(&(file.item(), file.is_fetched)));
        }
    }

    /// A format also cleans up every hour, by a timer that a wait does not move. This step takes the place of that.
    pub fn hourly_clean_up(&self) -> Option<Step> {
        self.repos().into_iter().filter(|repo| repo.0 != Kind::Image).find_map(|repo| {
            let (scope, rule) = self.rule_of(repo)?;
            let is_due = !self.surplus_files(repo, self.at(repo), rule).is_empty();
            is_due.then_some(Step::Set(Who::Admin, Setting::Keep(scope, Some(rule))))
        })
    }

    pub(super) fn is_too_old_to_add(&self, repo: Repo, item: Item, is_latest: bool) -> bool {
        let Some((_, rule)) = self.rule_of(repo).filter(|_| repo.0.has_groups() && !is_latest) else {
            return false;
        };
        let mut repository = self.at(repo).clone();
        repository.put(Artifact::new(item, 0, self.now), self.now);
        self.surplus_files(repo, &repository, rule).contains(&(item, false))
    }

    /// Each with whether it was fetched.
    fn surplus_files(&self, repo: Repo, repository: &Repository, rule: Keep) -> BTreeSet<(Item, bool)> {
        let origins: &[bool] = match (rule.is_only_fetched, rule.has_older_than) {
            (true, _) => &[true],
            (false, true) => &[false, true],
            (false, false) => &[false],
        };
        let mut surplus = BTreeSet::new();
        for (is_fetched, package) in
            origins.iter().flat_map(|it| crate::names::Package::ALL.iter().map(|p| (*it, p)))
        {
            let is_spared = |item: &Item| is_fetched && self.is_irreplaceable(repo, *item);
            let highest_first = package
                .items()
                .rev()
                .filter(|item| !is_spared(item))
                .filter_map(|item| repository.find(item, is_fetched));
            let is_latest =
                |file: &Artifact| !is_fetched && repository.latest.get(package) == Some(&file.item().1);
            let files = self
                .beyond(repo, rule, highest_first)
                .into_iter()
                .filter(|file| !is_latest(file) && !file.is_restored)
                .filter(|file| !is_fetched || !self.is_last_copy(repo, file.item()));
            surplus.extend(files.map(|file| (file.item(), is_fetched)));
        }
        surplus
    }

    /// Whether the repository has an upstream that does not serve this now.
    fn is_last_copy(&self, repo: Repo, item: Item) -> bool {
        let is_served = !self.upstream.is_down && self.upstream.offers.contains_key(&(repo.0, item));
        self.has_upstream(repo) && !is_served
    }

    fn surplus_images(&self, repo: Repo, rule: Keep, has_grace: bool) -> BTreeSet<Build> {
        if rule.is_only_fetched {
            return BTreeSet::new();
        }
        let repository = self.at(repo);
        let is_fixed = |image: &Artifact| image.is_restored || self.has_immutable_tag(repo, image);
        let (untagged, mut tagged): (Vec<_>, Vec<_>) =
            repository.live.iter().partition(|it| it.names.is_empty());
        let of_tagged: BTreeSet<_> = tagged.iter().flat_map(|index| platforms(repo.0, index.build)).collect();
        tagged.retain(|image| !is_fixed(image));
        tagged.sort_by_key(|image| Reverse(image.names.values().max()));
        // A tagged platform is not counted. It stays with its index, and if the rule would keep it as a version.
        let is_platform = |image: &&Artifact| of_tagged.contains(&image.build);
        let mut surplus = self.beyond(repo, rule, tagged.iter().copied().filter(|image| !is_platform(image)));
        let is_gone =
            |index: &Artifact| index.names.is_empty() || surplus.iter().any(|it| it.build == index.build);
        let indexes = repository.live.iter().filter(|index| !is_gone(index));
        let needed: BTreeSet<_> = indexes.flat_map(|index| platforms(repo.0, index.build)).collect();
        let expired = self.beyond(repo, rule, tagged.into_iter()).into_iter().filter(is_platform);
        surplus.extend(expired.filter(|platform| !needed.contains(&platform.build)));
        surplus.extend(untagged.into_iter().filter(|image| {
            let is_abandoned = self
                .hours_since(image.pushed.max(image.lost_tag).max(repository.last_use(image.build)))
                >= Keep::HOURS;
            repository.is_listed(image.build) || (rule.has_untagged_for && is_abandoned && !image.is_restored)
        }));
        let is_spared =
            |image: &Artifact| has_grace && self.hours_since(image.pushed.max(image.attached)) == 0;
        surplus.into_iter().filter(|it| !is_spared(it)).map(|it| it.build).collect()
    }

    /// Those that no part of the rule keeps. The ones to keep come first.
    fn beyond<'a>(
        &self,
        repo: Repo,
        rule: Keep,
        all: impl Iterator<Item = &'a Artifact>,
    ) -> Vec<&'a Artifact> {
        if rule.versions.is_none() && !rule.has_older_than && !rule.has_unused_for {
            return Vec::new();
        }
        let is_protected = |it: &&Artifact| it.names.keys().any(|name| Some(name.1) == rule.protect);
        let is_recent = |time: &Time| self.hours_since(*time) < Keep::HOURS;
        let is_young =
            |it: &Artifact| (rule.has_older_than || rule.has_unused_for) && it.names.values().any(is_recent);
        let is_used = |it: &Artifact| rule.has_unused_for && is_recent(&self.at(repo).last_use(it.build));
        let uncounted = all.filter(|it| !is_protected(it)).skip(rule.versions.unwrap_or(0).into());
        uncounted.filter(|it| !is_young(it) && !is_used(it)).collect()
    }
}
