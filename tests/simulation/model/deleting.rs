//! Deleting, and bringing back.

use std::collections::BTreeMap;

use super::repository::{Artifact, Deletion};
use super::rights::Right;
use super::{Judgement, Model, Rule, Verdict, exceptions, refuse_if, skip_if};
use crate::names::{self, Build, Item, Kind, Package, Place, Repo, Scope, Who};
use crate::step::Deleting;

/// What an undo of one name would bring back.
struct Return {
    /// The position of the deletion.
    position: usize,
    artifact: Artifact,
    is_kept: bool,
    is_overwritten: bool,
}

impl Model {
    pub(super) fn judge_delete(&self, who: Who, repo: Repo, item: Item, how: Deleting) -> Judgement {
        self.need(who, &[Right::Delete], repo)?;
        let repository = self.at(repo);
        skip_if(how == Deleting::ThroughV2 && self.leaves_name_taken(repo, item))?;
        if repository.own(item).is_some() {
            refuse_if(self.is_immutable(repo, item), Rule::Immutable)?;
            return Ok(true);
        }
        match how {
            Deleting::Forget if repository.released.contains_key(&item) => Ok(true),
            Deleting::Forever if repository.deleted.iter().any(|deletion| deletion.artifact.has(item)) => {
                Ok(false)
            }
            Deleting::Plain | Deleting::Forget | Deleting::Forever | Deleting::ThroughV2 => {
                Err(Verdict::Refuse(Rule::Unpublished))
            }
        }
    }

    pub(super) fn delete(&mut self, repo: Repo, item: Item, how: Deleting) {
        let now = self.now;
        let is_meant = |file: &Artifact| file.has(item) && !file.is_fetched;
        // Forgetting or purging what is deleted already is no deletion.
        if self.at(repo).own(item).is_some() {
            // Each Python project is stored by itself.
            let mut apart = self.at(repo).leftovers.clone();
            apart.retain(|blob| repo.0 == Kind::Pypi && blob.item.is_some_and(|its| its.0 != item.0));
            self.free_leftovers(repo);
            self.at_mut(repo).leftovers.extend(apart);
        }
        let repository = self.at_mut(repo);
        match how {
            _ if repo.0 == Kind::Image => repository.delete_tags(&[item], now),
            Deleting::Plain => repository.delete_versions(now, is_meant),
            Deleting::ThroughV2 => drop(repository.delete(now, is_meant)),
            Deleting::Forget => {
                repository.delete(now, is_meant);
                repository.taken.remove(&item);
                repository.released.remove(&item);
            }
            Deleting::Forever => {
                repository.delete_versions(now, is_meant);
                repository.deleted.retain(|deletion| !deletion.artifact.has(item));
            }
        }
    }

    pub(super) fn forget(&mut self, repo: Repo, package: Package) {
        let now = self.now;
        let repository = self.at_mut(repo);
        repository.delete(now, |file| file.item().0 == package && !file.is_fetched);
        repository.taken.retain(|item, _| item.0 != package);
        repository.released.retain(|item, _| item.0 != package);
        repository.packages.remove(&package);
    }

    pub(super) fn judge_delete_image(
        &self,
        who: Who,
        repo: Repo,
        build: Build,
        is_forever: bool,
    ) -> Judgement {
        self.need(who, &[Right::Delete], repo)?;
        let repository = self.at(repo);
        let was_deleted = repository.deleted.iter().any(|deletion| deletion.artifact.build == build);
        let is_live = repository.image(build).is_some();
        refuse_if(!(is_live || (is_forever && was_deleted)), Rule::NoImage)?;
        refuse_if(is_live && repository.is_listed(build), Rule::ListedPlatform)?;
        self.check_mutable(repo, |image| image.build == build)?;
        Ok(is_live)
    }

    pub(super) fn delete_image(&mut self, repo: Repo, build: Build, is_forever: bool) {
        let now = self.now;
        if self.at(repo).image(build).is_some() {
            self.free_leftovers(repo);
        }
        let repository = self.at_mut(repo);
        if !repository.delete(now, |image| image.build == build).is_empty() {
            repository.delete_platforms(build, now);
        }
        if is_forever {
            repository.deleted.retain(|deletion| deletion.artifact.build != build);
            // `operating/deleting.md`: its platforms go for good too, as far as nothing else has them.
            let platforms = repository.deleted.iter_mut();
            platforms
                .filter(|it| names::platforms(repo.0, build).contains(&it.artifact.build))
                .for_each(|it| it.is_kept = false);
        }
    }

    pub(super) fn judge_delete_repository(&self, who: Who, repo: Repo) -> Judgement {
        self.need(who, &[Right::Delete], repo)?;
        if repo.0 == Kind::Image {
            self.need(who, &[Right::Administer], repo)?;
        }
        self.check_mutable(repo, |_| true)?;
        // A group of images includes a prefix, which stays.
        refuse_if(repo.0 != Kind::Image && self.is_bound_by_group(repo), Rule::Member)?;
        Ok(!self.at(repo).live.is_empty())
    }

    pub(super) fn empty(&mut self, repo: Repo) {
        let now = self.now;
        let repository = self.at_mut(repo);
        repository.delete(now, |_| true);
        repository.taken.clear();
        repository.leftovers.clear();
        repository.snapshot_of = None;
        repository.is_frozen_cache = false;
    }

    /// Where a quota applies, whoever deletes also gets back the room of refused uploads.
    pub(super) fn free_leftovers(&mut self, repo: Repo) {
        if self.settings.quotas.contains_key(&repo.team()) {
            self.at_mut(repo).leftovers.clear();
        }
    }

    pub(super) fn judge_undo(&self, who: Who, repo: Repo, item: Item) -> Judgement {
        self.need(who, &[Right::Delete], repo)?;
        // What was in a snapshot does not come back past a guard of its source, which the model has forgotten.
        let has_blocks = !self.settings.blocks.is_empty()
            || self.repositories.values().any(|it| !it.ended_blocks.is_empty());
        skip_if(repo.1 == Place::Snapshot && has_blocks)?;
        let judgement = self.judge_return(who, repo, item);
        // The guard comes back first, and so also with an undo that then fails.
        skip_if(judgement != Ok(true) && !self.at(repo).ended_blocks.is_empty())?;
        judgement
    }

    fn judge_return(&self, who: Who, repo: Repo, item: Item) -> Judgement {
        let returns = self.returns(repo, item);
        // An own file and a fetched one come back one after the other, so one may fail alone.
        skip_if(returns.len() > 1)?;
        let Return { artifact, is_kept, is_overwritten, .. } =
            returns.first().ok_or(Verdict::Refuse(Rule::NotDeleted))?;
        let repository = self.at(repo);
        skip_if(!is_kept && exceptions::may_undo_otherwise(repository, item, artifact))?;
        if let Some(present) = repository.find(item, artifact.is_fetched) {
            if *is_overwritten && present.build != artifact.build {
                self.need(who, &[Right::Update], repo)?;
                return Ok(self.room(repo, &artifact.blobs(repo.0), present.blobs(repo.0).len())? && *is_kept);
            }
            refuse_if(present.build != artifact.build, Rule::Newer)?;
            return Err(Verdict::Skip);
        }
        if !artifact.is_fetched {
            self.check_one_source(repo, item.0)?;
        }
        refuse_if(!artifact.is_fetched && self.would_hide(repo, item), Rule::Hides)?;
        skip_if(!artifact.is_fetched && self.may_replace_served(repo, item))?;
        let is_taken = repository.contradicts(item, artifact.build, artifact.is_fetched);
        refuse_if(is_taken, Rule::Released)?;
        let mut blobs = repository.blobs_of(artifact);
        for position in repository.deletions_of_platforms(artifact.build) {
            let deletion = &repository.deleted[position.ok_or(Verdict::Skip)?];
            skip_if(!deletion.is_kept)?;
            blobs.extend(deletion.artifact.blobs(repo.0));
        }
        Ok(self.room(repo, &blobs, 0)? && *is_kept)
    }

    pub(super) fn undo(&mut self, repo: Repo, item: Item) {
        let now = self.now;
        for Return { position, mut artifact, .. } in self.returns(repo, item) {
            if self.at(repo).deleted[position].time <= self.at(repo).ended {
                let ended = std::mem::take(&mut self.at_mut(repo).ended_blocks);
                self.settings.blocks.extend(ended.into_iter().map(|item| (Scope::Repo(repo), repo.0, item)));
            }
            let repository = self.at_mut(repo);
            // The image's other tags come back if they are free.
            let later = repository.deleted.iter().skip(position + 1);
            // A tag that the image has lost again since then belongs to that deletion.
            let lost_again =
                |name| later.clone().any(|it| it.artifact.build == artifact.build && it.artifact.has(name));
            let is_free = |name: &Item| repository.own(*name).is_none() && !lost_again(*name);
            let (free, taken): (BTreeMap<_, _>, _) =
                artifact.names.clone().into_iter().partition(|(name, _)| *name == item || is_free(name));
            let mut deletion = repository.deleted.remove(position);
            let deleted = deletion.time;
            artifact.is_restored = true;
            if deletion.was_latest {
                repository.latest.entry(item.0).or_insert(item.1);
            }
            if !taken.is_empty() {
                let is_back =
                    |name: &Item| repository.own(*name).is_some_and(|it| it.build == artifact.build);
                deletion.is_kept &= !taken.keys().any(is_back);
                deletion.artifact.names = taken;
                repository.deleted.insert(position, deletion);
            }
            // If a name was deleted twice with the same content, the registry remembers only the last deletion.
            for earlier in repository.deleted.iter_mut().filter(|it| it.artifact.build == artifact.build) {
                earlier.is_kept &= !free.keys().any(|name| earlier.artifact.has(*name));
            }
            artifact.names = free;
            artifact.pushed = now;
            repository.undone = Some(now);
            let build = artifact.build;
            repository.put(artifact, now);
            repository.undo_platforms(build, deleted, now);
        }
    }

    /// The names that `repo undo` must list, and those that it may list.
    pub fn undoable(&self, repo: Repo) -> [Vec<Item>; 2] {
        let is_due = |item: &Item| {
            let is_missing = |it: &Return| self.at(repo).find(*item, it.artifact.is_fetched).is_none();
            let is_replaced = |it: &Return| {
                it.is_overwritten
                    && self.at(repo).own(*item).is_some_and(|own| own.build != it.artifact.build)
            };
            self.returns(repo, *item).iter().any(|it| it.is_kept && (is_missing(it) || is_replaced(it)))
        };
        let was_deleted =
            |item: &Item| self.at(repo).deleted.iter().any(|deletion| deletion.artifact.has(*item));
        let items = repo.0.items().into_iter();
        [items.clone().filter(is_due).collect(), items.filter(was_deleted).collect()]
    }

    /// The last deletion of the own file, and that of the fetched one.
    fn returns(&self, repo: Repo, item: Item) -> Vec<Return> {
        let last = |is_fetched| {
            let deletions = self.at(repo).deleted.iter().enumerate().rev();
            let mut meant =
                deletions.filter(|(_, it)| it.artifact.has(item) && it.artifact.is_fetched == is_fetched);
            meant.find_map(|(position, deletion)| self.return_of(repo, position, deletion))
        };
        [false, true].into_iter().filter_map(last).collect()
    }

    /// A tag comes back with its image as that is now, or as it was when it was last deleted.
    fn return_of(&self, repo: Repo, position: usize, deletion: &Deletion) -> Option<Return> {
        let Deletion { artifact, is_kept, .. } = deletion;
        let is_overwritten = deletion.is_overwritten;
        if repo.0 != Kind::Image {
            return Some(Return { position, artifact: artifact.clone(), is_kept: *is_kept, is_overwritten });
        }
        let repository = self.at(repo);
        let last =
            repository.deleted.iter().rfind(|it| it.artifact.build == artifact.build && !it.is_only_tag);
        let live = repository.image(artifact.build).map(|image| (image, true));
        let (image, has_image) = live.or(last.map(|last| (&last.artifact, last.is_kept)))?;
        let artifact = Artifact { names: artifact.names.clone(), ..image.clone() };
        Some(Return { position, artifact, is_kept: *is_kept && has_image, is_overwritten })
    }
}
