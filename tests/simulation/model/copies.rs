//! Promotions, snapshots, and the restore of one repository.

use std::collections::BTreeSet;

use super::repository::{Artifact, Repository};
use super::rights::Right;
use super::{Judgement, Model, Rule, Time, Verdict, exceptions, refuse_if, skip_if};
use crate::names::{Form, Item, Kind, Repo, Scope, Who};

impl Model {
    pub(super) fn judge_promote(
        &self,
        who: Who,
        [source, target]: [Repo; 2],
        item: Item,
        is_forced: bool,
    ) -> Judgement {
        skip_if(source == target)?;
        self.need(who, &[Right::Pull], source)?;
        self.need(who, &[Right::Promote], target)?;
        let artifact = self.at(source).own(item).ok_or(Verdict::Refuse(Rule::NotInSource))?;
        let present = self.at(target).own(item);
        skip_if(
            present.is_some_and(|present| exceptions::may_share_manifest(target.0, [present, artifact])),
        )?;
        skip_if(self.is_spared_by_undo(target, item))?;
        let lacks_attachments = present.is_some_and(|present| {
            !artifact.attachments.is_empty()
                && !exceptions::is_same_manifest(target.0, [present.upload, artifact.upload])
        });
        refuse_if(lacks_attachments, Rule::ForeignAttachments)?;
        let replaced = present.filter(|present| present.build != artifact.build);
        refuse_if(self.at(target).contradicts(item, artifact.build, false), Rule::Released)?;
        if replaced.is_some() {
            refuse_if(!is_forced, Rule::NeedsForce)?;
            refuse_if(self.is_immutable(target, item), Rule::Immutable)?;
            self.need(who, &[Right::Update], target)?;
        }
        let is_taken = self.at(target).taken.get(&item).is_some_and(|taken| *taken != artifact.build);
        refuse_if(is_taken, Rule::Released)?;
        let is_blocked_in_target = if target.0 == Kind::Image {
            self.is_build_blocked(target, artifact.build)
        } else {
            self.is_blocked(target, item)
        };
        let is_blocked = self.is_blocked(source, item) || is_blocked_in_target;
        let is_new = present.is_none() || replaced.is_some();
        let blobs = self.at(source).blobs_of(artifact);
        // A team counts what it stores once.
        let room =
            |freed| if source.team() == target.team() { Ok(true) } else { self.room(target, &blobs, freed) };
        // Such a promotion copies little or nothing, so a guard or a quota may have nothing to refuse.
        if !is_new {
            skip_if(is_blocked || room(0) != Ok(true))?;
            skip_if(self.check_not_hiding(target, item).is_err())?;
        }
        // A guard judges what is copied, and the target may have the blocked platform of an index already.
        skip_if(is_blocked && self.at(target).platforms_of(artifact.build).next().is_some())?;
        refuse_if(is_blocked, Rule::Guard)?;
        let is_latest = self.moves_latest([source, target], item);
        if is_latest && self.at(target).latest.contains_key(&item.0) {
            self.need(who, &[Right::Update], target)?;
        }
        refuse_if(
            present.is_none() && self.is_too_old_to_add(target, item, is_latest),
            Rule::TooOldToPromote,
        )?;
        self.check_not_hiding(target, item)?;
        let freed = replaced.map_or(0, |replaced| replaced.blobs(target.0).len());
        skip_if(!room(freed)?)?;
        Ok(true)
    }

    pub(super) fn promote(&mut self, [source, target]: [Repo; 2], item: Item) {
        let now = self.now;
        let moves_latest = self.moves_latest([source, target], item);
        let artifact = self.at(source).own(item).unwrap().clone();
        self.copy_platforms([source, target], artifact.build);
        let repository = self.at_mut(target);
        if repository.own(item).is_some_and(|present| present.build == artifact.build) {
            let present = repository.own_mut(item);
            if exceptions::is_same_manifest(target.0, [present.upload, artifact.upload]) {
                if artifact.attachments.contains(&Form::Tag) && !present.attachments.contains(&Form::Tag) {
                    present.attached = now;
                }
                present.attachments.extend(artifact.attachments);
            }
        } else {
            let copy = Artifact::new(item, artifact.build, now);
            repository
                .put(Artifact { upload: artifact.upload, attachments: artifact.attachments, ..copy }, now);
        }
        if moves_latest {
            repository.latest.insert(item.0, item.1);
        }
    }

    /// A tag never moves to a lower version.
    fn moves_latest(&self, [source, target]: [Repo; 2], Item(package, version): Item) -> bool {
        self.at(source).latest.get(&package) == Some(&version)
            && self.at(target).latest.get(&package).is_none_or(|from| *from < version)
    }

    pub(super) fn judge_snapshot(&self, who: Who, source: Repo, target: Repo) -> Judgement {
        skip_if(source == target)?;
        self.need(who, &[Right::Pull], source)?;
        self.need(who, &[Right::Create], target)?;
        if self.has_upstream(source) {
            // The model does not know what a snapshot withholds.
            skip_if(self.has_minimum_age(source))?;
            skip_if(self.settings.reserved.iter().any(|(kind, _)| *kind == source.0))?;
            // The snapshot gets the URL of the upstream.
            skip_if(self.at(target).snapshot_of == Some(source.1))?;
            self.need(who, &[Right::Configure], source)?;
        }
        if let Some(place) = self.at(target).snapshot_of {
            skip_if(place == source.1)?;
            return Err(Verdict::Refuse(Rule::OtherSnapshot));
        }
        let blobs: BTreeSet<_> = self.served(source).flat_map(|artifact| artifact.blobs(source.0)).collect();
        skip_if(blobs.is_empty())?;
        // An earlier snapshot of this name may have released other content. Both refusals can come halfway.
        let is_refused = |artifact: &Artifact| {
            self.is_blocked(target, artifact.item())
                || self.at(target).contradicts(artifact.item(), artifact.build, artifact.is_fetched)
        };
        skip_if(self.served(source).any(is_refused) || self.has_image_blocks(target))?;
        skip_if(!self.room(target, &blobs, 0)? || self.may_lack_room_for_index(target, blobs.len()))?;
        Ok(true)
    }

    pub(super) fn snapshot(&mut self, source: Repo, target: Repo) {
        let original = self.at(source).clone();
        let served = self.served(source).cloned().collect();
        let is_frozen_cache = self.has_upstream(source);
        let repository = self.at_mut(target);
        repository.live = served;
        repository.is_frozen_cache = is_frozen_cache;
        for artifact in repository.live.clone() {
            repository.record(&artifact);
        }
        repository.latest = original.latest;
        for (item, build) in original.taken {
            repository.record_tombstone(item, build);
        }
        repository.snapshot_of = Some(source.1);
    }

    /// A snapshot has all that its source serves, also fetched files and images without a tag.
    fn served(&self, source: Repo) -> impl Iterator<Item = &Artifact> {
        let serves_fetched = self.has_upstream(source);
        self.at(source).live.iter().filter(move |artifact| serves_fetched || !artifact.is_fetched)
    }

    pub(super) fn judge_restore(&self, who: Who, repo: Repo, overwrites: bool) -> Judgement {
        let (settings, repositories) = self.backup.as_ref().ok_or(Verdict::Skip)?;
        skip_if(who != Who::Admin || self.settings.quotas.contains_key(&repo.team()))?;
        skip_if(repositories[&repo].live.is_empty())?;
        for repo in repo.with_nested() {
            // The model does not know how settings come back.
            skip_if(settings.keep.contains_key(&Scope::Repo(repo)) || settings.upstreams.contains(&repo.0))?;
            skip_if([settings, &self.settings].iter().any(|it| it.minimum_ages.contains(&repo.0)))?;
            skip_if([settings, &self.settings].iter().flat_map(|it| &it.reserved).any(|it| it.0 == repo.0))?;
            // Settings without an upstream replace the present ones, and the model cannot tell them from none.
            skip_if(overwrites && self.has_upstream(repo))?;
            skip_if(self.rule_of(repo).is_some() && repo.0 != Kind::Image)?;
            let had_immutable = settings.immutable.iter().any(|(other, _)| *other == repo);
            skip_if(had_immutable && !self.settings.immutable.iter().any(|(other, _)| *other == repo))?;
            let mut lifted = settings.pattern_immutable.difference(&self.settings.pattern_immutable);
            skip_if(lifted.any(|(pattern, _)| pattern.covers(Kind::Image, repo)))?;
            // A deleted repository gets its guard back, and the model cannot tell it from an empty one.
            let mut lifted = settings.blocks.difference(&self.settings.blocks);
            let has_lost_block = lifted.clone().any(|(scope, ..)| *scope == Scope::Repo(repo));
            skip_if(has_lost_block && self.at(repo).live.is_empty())?;
            // Such a restore brings the content, and fails because it leaves the guard out.
            skip_if(overwrites && lifted.any(|(scope, ..)| scope.covers(repo)))?;
            let (then, now) = (&repositories[&repo], self.at(repo));
            // The blocks that have ended come back with the first push, and the model cannot always tell whether there is one.
            skip_if(!now.ended_blocks.is_empty() && (then.live.is_empty() || !now.live.is_empty()))?;
            skip_if(repo.0.items().into_iter().any(|item| exceptions::is_reused_name(then, now, item)))?;
            skip_if(exceptions::has_package_without_files(then))?;
            // The model does not know the dates with which platforms come back.
            skip_if(
                then.live.iter().any(|image| then.is_listed(image.build) && now.image(image.build).is_none()),
            )?;
            // Such a restore fails for that package, and brings the rest.
            let hides = |item: Item| {
                self.check_one_source(repo, item.0).is_err()
                    || self.would_hide(repo, item)
                    || self.may_replace_served(repo, item)
            };
            skip_if(then.live.iter().any(|file| !file.is_fetched && hides(file.item())))?;
            let would_move = |tag: Item| {
                then.own(tag).zip(now.own(tag)).is_some_and(|(then, now)| then.build != now.build)
            };
            // Such a restore fails for that tag, and brings the rest.
            skip_if(
                overwrites
                    && repo.0.items().into_iter().any(|tag| self.is_immutable(repo, tag) && would_move(tag)),
            )?;
            let has_earlier =
                |item| repo.0.has_groups() && exceptions::keeps_earlier_manifest(then, now, item);
            skip_if(overwrites && repo.0.items().into_iter().any(has_earlier))?;
            skip_if(
                repo.0 == Kind::Image && !overwrites && exceptions::restores_attachments_alone(then, now),
            )?;
        }
        Ok(true)
    }

    /// It deletes nothing. Images keep their dates, and files get new ones.
    pub(super) fn restore(&mut self, repo: Repo, overwrites: bool) {
        let now = self.now;
        for repo in repo.with_nested() {
            let then = self.backup.as_ref().unwrap().1[&repo].clone();
            let ended = self.at(repo).ended_blocks.clone();
            self.settings.blocks.extend(ended.into_iter().map(|item| (Scope::Repo(repo), repo.0, item)));
            let repository = self.at_mut(repo);
            for mut artifact in then.live {
                let present = |item: &Item| repository.find(*item, artifact.is_fetched);
                let is_same = |present: &Artifact| {
                    present.build == artifact.build
                        && exceptions::is_same_manifest(repo.0, [present.upload, artifact.upload])
                };
                let same: Vec<_> = artifact
                    .names
                    .keys()
                    .copied()
                    .filter(|item| present(item).is_some_and(is_same))
                    .collect();
                let is_untagged = artifact.names.is_empty();
                let mut names = artifact.names.clone();
                names.retain(|item, _| !same.contains(item) && (overwrites || present(item).is_none()));
                artifact.is_restored =
                    !names.is_empty() || (is_untagged && repository.image(artifact.build).is_none());
                artifact.names = names;
                if repo.0 == Kind::Image {
                    restore_image(repository, artifact, is_untagged, now);
                } else if !artifact.names.is_empty() {
                    artifact.names.values_mut().for_each(|time| *time = now);
                    repository.put(artifact, now);
                } else if let Some(item) = same.first().filter(|_| !artifact.is_fetched) {
                    repository.own_mut(*item).attachments.extend(artifact.attachments);
                }
            }
            repository.ever_taken.extend(then.ever_taken);
            for (item, build) in then.taken {
                if repository.own(item).is_none() {
                    repository.record_tombstone(item, build);
                }
            }
            for (package, version) in then.latest {
                if overwrites || !repository.latest.contains_key(&package) {
                    repository.latest.insert(package, version);
                }
            }
        }
    }
}

/// `image` has the tags that come back. Without any, it comes back only if it had none.
fn restore_image(repository: &mut Repository, mut image: Artifact, was_untagged: bool, now: Time) {
    let present = repository.image(image.build);
    if present.is_none() && image.names.is_empty() && !was_untagged {
        return;
    }
    let has_signature = |it: &Artifact| it.attachments.contains(&Form::Tag);
    let gains_signature = has_signature(&image) && !present.is_some_and(has_signature);
    // A tag keeps its date, but is spared for a grace period like any that has just been pushed.
    if !image.names.is_empty() || gains_signature {
        image.attached = now;
    }
    if present.is_none() && was_untagged {
        image.pushed = now;
    }
    repository.put(image, now);
}
