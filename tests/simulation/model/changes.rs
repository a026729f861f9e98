//! Changes of content: which module decides about each, and publishing.

use std::collections::BTreeSet;

use super::repository::Artifact;
use super::rights::Right;
use super::{Judgement, Model, Rule, Verdict, exceptions, refuse_if, skip_if};
use crate::names::{Blob, Build, Form, Item, Kind, Place, Repo, Who};
use crate::step::{Action, Change, Step, Way};

impl Model {
    pub(super) fn judge_change(&self, who: Who, repo: Repo, change: Change) -> Judgement {
        if let Step::Change(_, member, _) = self.in_member(Step::Change(who, repo, change))
            && member != repo
        {
            self.need(who, &[Right::Pull], repo)?;
            // The model does not know what the group's own guard does to an upload, or whose blobs it shows to a pusher.
            skip_if(self.has_image_blocks(repo))?;
            // A group of images refuses a name that has another source, and the model cannot tell which that is.
            let is_rival = |other: &Repo| other.0 == repo.0 && *other != member && self.at(*other).was_used;
            let has_rival = self.has_lost_image_member || self.settings.members.iter().any(is_rival);
            skip_if(repo.0 == Kind::Image && has_rival)?;
            return self.judge_change(who, member, change);
        }
        let is_about_snapshot = matches!(change, Change::Snapshot { .. } | Change::DeleteSnapshot);
        skip_if(repo.1 == Place::Group && (change != Change::DeleteRepository || repo.0 == Kind::Image))?;
        if repo.1 == Place::Snapshot && !is_about_snapshot {
            refuse_if(
                self.at(repo).snapshot_of.is_some() && self.would_change(repo, change),
                Rule::Snapshot,
            )?;
            return Err(Verdict::Skip);
        }
        match change {
            Change::Publish(item, build) => self.judge_publish(who, repo, item, build),
            Change::Push(build) => {
                self.need(who, &[Right::Create], repo)?;
                self.check_one_source(repo, Item::ANY.0)?;
                self.room(repo, &BTreeSet::from([Blob::of(repo.0, Item::ANY, build)]), 0)
            }
            Change::MoveLatest(item) => {
                skip_if(self.at(repo).latest.get(&item.0) == Some(&item.1))?;
                self.need(who, &[Right::Update], repo)?;
                refuse_if(self.at(repo).own(item).is_none(), Rule::Unpublished)?;
                Ok(true)
            }
            Change::Attach(item, form) => self.judge_attach(who, repo, item, form),
            Change::Delete(item, how) => self.judge_delete(who, repo, item, how),
            Change::Forget(package) => {
                self.need(who, &[Right::Delete], repo)?;
                Ok(self.at(repo).claims(package))
            }
            Change::DeleteImage { build, is_forever } => {
                self.judge_delete_image(who, repo, build, is_forever)
            }
            Change::DeleteRepository => self.judge_delete_repository(who, repo),
            Change::Purge(package) => {
                self.need(who, &[Right::Delete], repo)?;
                Ok(self.at(repo).has_fetched(package))
            }
            Change::Undo(item) => self.judge_undo(who, repo, item),
            Change::Promote { from, item, is_forced } => {
                self.judge_promote(who, [repo.beside(from), repo], item, is_forced)
            }
            Change::Snapshot { from } => self.judge_snapshot(who, repo.beside(from), repo),
            Change::DeleteSnapshot => {
                self.need(who, &[Right::Delete], repo)?;
                refuse_if(self.at(repo).snapshot_of.is_none(), Rule::NoSnapshot)?;
                self.check_mutable(repo, |_| true)?;
                Ok(true)
            }
            Change::Restore { overwrites } => self.judge_restore(who, repo, overwrites),
            Change::Sync => Err(Verdict::Skip),
        }
    }

    /// An upload through a group is one to a member. Any other step stays as it is.
    pub fn in_member(&self, step: Step) -> Step {
        if let Step::Change(who, Repo(kind, Place::Group), upload @ Change::Publish(..)) = step
            && let Some(place) = self.settings.upload_to.get(&kind)
        {
            return Step::Change(who, Repo(kind, *place), upload);
        }
        step
    }

    pub(super) fn change(&mut self, repo: Repo, change: Change) {
        let now = self.now;
        match change {
            Change::Publish(item, build) => {
                self.publish(repo, item, build);
                if repo.0 != Kind::Image {
                    self.clean_up(repo, true);
                }
            }
            Change::Push(build) => self.at_mut(repo).put(Artifact::untagged(build, now), now),
            Change::MoveLatest(Item(package, version)) => {
                self.at_mut(repo).latest.insert(package, version);
            }
            Change::Attach(item, form) => {
                self.note_use(repo, Way::Manifest(item));
                let subject = self.at_mut(repo).own_mut(item);
                subject.attachments.insert(form);
                if form == Form::Tag {
                    subject.attached = now;
                }
            }
            Change::Delete(item, how) => self.delete(repo, item, how),
            Change::Forget(package) => self.forget(repo, package),
            Change::DeleteImage { build, is_forever } => self.delete_image(repo, build, is_forever),
            Change::DeleteRepository | Change::DeleteSnapshot => {
                self.empty(repo);
                self.end_settings(repo);
            }
            Change::Purge(package) => {
                self.at_mut(repo).delete(now, |file| file.is_fetched && file.item().0 == package);
                self.at_mut(repo).served.retain(|item, _| item.0 != package);
            }
            Change::Undo(item) => self.undo(repo, item),
            Change::Promote { from, item, .. } => self.promote([repo.beside(from), repo], item),
            Change::Snapshot { from } => self.snapshot(repo.beside(from), repo),
            Change::Restore { overwrites } => self.restore(repo, overwrites),
            Change::Sync => unreachable!("only a follower is synced"),
        }
    }

    /// The blob of an upload that was refused may stay behind.
    pub fn refuse(&mut self, step: Step) {
        let Step::Change(who, repo, change) = self.in_member(step) else { return };
        if repo.1 != Place::Follower && self.may(who, Right::Create, repo) {
            let blob = self.uploaded_blob(repo, change);
            self.leave(repo, blob);
        }
    }

    /// An action that has lost a race, or was interrupted, may have passed its checks in the state `before`.
    pub(super) fn lose(&mut self, action: Action, before: &Self) {
        if action.step().in_follower().is_some() {
            return;
        }
        if let Step::Look(who, repo, way) = action.step()
            && let Some((cache, item, build)) = before.fetches(who, repo, way)
        {
            self.leave(cache, [Blob::of(cache.0, item, build)]);
        }
        let Step::Change(_, repo, change) = before.in_member(action.step()) else { return };
        if let Change::Snapshot { .. } = change {
            // Only a part of it may have been there to delete.
            self.at_mut(repo).deleted.iter_mut().for_each(|deletion| deletion.is_kept = false);
        }
        let copied = match change {
            Change::Promote { from, .. } | Change::Snapshot { from } => before.at(repo.beside(from)).blobs(),
            _ if repo.1 == Place::Group => return,
            Change::Publish(..)
            | Change::Push(_)
            | Change::MoveLatest(_)
            | Change::Attach(..)
            | Change::Delete(..)
            | Change::Forget(_)
            | Change::DeleteImage { .. }
            | Change::DeleteRepository
            | Change::Purge(_)
            | Change::Undo(_)
            | Change::DeleteSnapshot
            | Change::Sync
            | Change::Restore { .. } => BTreeSet::new(),
        };
        self.leave(repo, copied.into_iter().chain(before.uploaded_blob(repo, change)));
    }

    fn uploaded_blob(&self, repo: Repo, change: Change) -> Option<Blob> {
        if let Change::Publish(item, build) = change {
            Blob::unless_index(repo.0, item, build)
        } else if let Change::Push(build) = change {
            Some(Blob::of(repo.0, Item::ANY, build))
        } else if let Change::Attach(item, form) = change {
            self.at(repo).own(item).map(|subject| Blob::attached(repo.0, item, subject.build, form))
        } else {
            None
        }
    }

    fn leave(&mut self, repo: Repo, blobs: impl IntoIterator<Item = Blob>) {
        let repository = self.at_mut(repo);
        repository.was_used = true;
        for blob in blobs {
            repository.leftovers.insert(blob);
            repository.remains.insert(blob);
        }
    }

    /// A snapshot may accept what it has already.
    fn would_change(&self, repo: Repo, change: Change) -> bool {
        let own = |item| self.at(repo).own(item);
        match change {
            Change::Publish(item, build) => own(item).is_none_or(|present| present.build != build),
            Change::Push(build) => self.at(repo).image(build).is_none(),
            Change::MoveLatest(item) => self.at(repo).latest.get(&item.0) != Some(&item.1),
            Change::Attach(item, form) => {
                own(item).is_some_and(|subject| !subject.attachments.contains(&form))
            }
            Change::Promote { item, .. } | Change::Undo(item) => own(item).is_none(),
            Change::Delete(item, _) => own(item).is_some(),
            Change::DeleteImage { build, .. } => self.at(repo).image(build).is_some(),
            Change::Forget(package) => package.items().any(|item| own(item).is_some()),
            Change::DeleteRepository => true,
            Change::Purge(_)
            | Change::Sync
            | Change::Snapshot { .. }
            | Change::DeleteSnapshot
            | Change::Restore { .. } => false,
        }
    }

    fn judge_publish(&self, who: Who, repo: Repo, item: Item, build: Build) -> Judgement {
        self.need(who, &[Right::Create], repo)?;
        let repository = self.at(repo);
        let present = repository.own(item);
        let replaced = present.filter(|present| present.build != build);
        refuse_if(!repository.has_platforms_of(build), Rule::MissingPlatform)?;
        refuse_if(repository.contradicts(item, build, false), Rule::Released)?;
        if replaced.is_some() {
            refuse_if(self.is_immutable(repo, item), Rule::Immutable)?;
            self.need(who, &[Right::Update], repo)?;
        }
        let taken = repository.taken.get(&item);
        refuse_if(taken.is_some_and(|taken| *taken != build), Rule::Released)?;
        refuse_if(repo.0 == Kind::Npm && (present.is_some() || taken.is_some()), Rule::NpmOnce)?;
        skip_if(self.is_spared_by_undo(repo, item))?;
        if present.is_none() {
            self.check_not_hiding(repo, item)?;
            refuse_if(self.is_too_old_to_add(repo, item, repo.0 == Kind::Npm), Rule::TooOld)?;
        }
        let freed = replaced.map_or(0, |replaced| replaced.blobs(repo.0).len());
        let has_room =
            self.room(repo, &BTreeSet::from_iter(Blob::unless_index(repo.0, item, build)), freed)?;
        skip_if(!has_room && exceptions::may_stop_halfway(repo.0))?;
        Ok(has_room)
    }

    /// Builds would break if a package hid the one that an upstream has served, here or through the group.
    pub(super) fn check_not_hiding(&self, repo: Repo, item: Item) -> Result<(), Verdict> {
        self.check_one_source(repo, item.0)?;
        refuse_if(self.would_hide(repo, item), Rule::Hides)?;
        let may_replace = self.may_replace_served(repo, item);
        refuse_if(may_replace && repo.1 == Place::Shop, Rule::ReplacesServed)?;
        // The model does not know whether the group has served that version.
        skip_if(may_replace)
    }

    /// That also holds for a package which the repository has published already.
    pub(super) fn may_replace_served(&self, repo: Repo, item: Item) -> bool {
        let cache = repo.beside(Place::Shop);
        let is_beside = repo == cache || [repo, cache].iter().all(|it| self.settings.members.contains(it));
        let has_served = self.has_upstream(cache) && self.at(cache).served.contains_key(&item);
        is_beside && has_served && self.at(repo).own(item).is_none()
    }

    pub(super) fn would_hide(&self, repo: Repo, item: Item) -> bool {
        let cache = repo.beside(Place::Shop);
        let is_beside =
            repo == cache || (self.is_bound_by_group(repo) && self.settings.members.contains(&cache));
        let has_served = repo.0.has_groups() && self.has_upstream(cache) && self.at(cache).has_served(item.0);
        // Through the group, another member's package may hide it already.
        let mut members = self.settings.members.iter().filter(|member| member.0 == repo.0);
        let is_hidden = repo != cache && members.any(|member| self.at(*member).claims(item.0));
        let is_hidden = is_hidden || self.is_reserved(cache, item.0);
        is_beside && has_served && !is_hidden && !self.at(repo).claims(item.0)
    }

    fn publish(&mut self, repo: Repo, item: Item, build: Build) {
        let now = self.now;
        let repository = self.at_mut(repo);
        if repo.0 == Kind::Image || repository.own(item).is_none_or(|present| present.build != build) {
            repository.put(Artifact::new(item, build, now), now);
        } else if exceptions::renews_unchanged_upload(repo.0) {
            repository.own_mut(item).names.insert(item, now);
        }
        if repo.0 == Kind::Npm {
            repository.latest.insert(item.0, item.1);
        }
    }

    fn judge_attach(&self, who: Who, repo: Repo, item: Item, form: Form) -> Judgement {
        let subject = self.at(repo).own(item).ok_or(Verdict::Skip)?;
        self.need(who, &[Right::Create], repo)?;
        self.room(repo, &BTreeSet::from([Blob::attached(repo.0, item, subject.build, form)]), 0)
    }
}
