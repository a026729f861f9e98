//! Where the manual allows the registry to differ from its simple rules. Each entry names the page that says so.

use std::collections::BTreeSet;

use super::orders::Outcome;
use super::repository::{Artifact, Repository};
use super::{Model, Verdict, quota};
use crate::generate::touched;
use crate::names::{Build, Item, Kind, Package, Place, Repo, Scope, Team, Who, platforms};
use crate::step::{Action, Change, Deleting, Operation, Setting, Step, Way};

const UNDO_HOURS: u64 = 7 * 24;

/// Three actions with their looks.
const STEPS_AFTER_RESTORE: u64 = 15;

/// Whether the product may take a moment to agree with the model. After other steps, the very next look must agree.
pub fn takes_effect_later(before: &Model, step: Step) -> bool {
    match before.in_member(step) {
        Step::Change(_, Repo(_, Place::Follower), _) => false,
        Step::Change(_, repo, change) => {
            // `reference/storage.md`, "Restoring one repository": these formats then update their indexes by events.
            let bypasses_format = matches!(
                change,
                Change::Undo(_) | Change::Restore { .. } | Change::Delete(_, Deleting::ThroughV2)
            );
            let has_stored_index = matches!(repo.0, Kind::Pypi | Kind::Yum);
            (bypasses_format && has_stored_index) || is_cleaned_up_later(before, repo)
        }
        // `operating/backup.md`: after a restore, each plugin brings itself in line with the registry.
        // `reference/formats/rpm.md`: replaced lists go in the background, and so does what a clean-up finds after a wait.
        Step::Operate(operation) => {
            let changes_rpms = matches!(operation, Operation::Wait { .. } | Operation::Apply);
            operation == Operation::Restore || (changes_rpms && before.kinds.contains(&Kind::Yum))
        }
        Step::Look(..) | Step::Set(..) | Step::Overlap(_) | Step::Interrupt(_) => false,
    }
}

/// `operating/retention.md`: packages and files are cleaned up after each upload.
pub fn is_cleaned_up_later(model: &Model, repo: Repo) -> bool {
    repo.0 != Kind::Image && repo.1 != Place::Follower && model.rule_of(repo).is_some()
}

/// `reference/storage.md`, "Requests at the same time": these are several changes, between which others can come.
pub(super) fn has_several_commits(model: &Model, action: Action) -> bool {
    let Action::Change(_, repo, change) = action else { return false };
    // A promotion copies attachments first. They stay if their subject is then refused, or has gone meanwhile.
    if let Change::Promote { from, item, .. } = change {
        return model.at(repo.beside(from)).own(item).is_some_and(|source| !source.attachments.is_empty());
    }
    // The client of an attachment asks for its subject first, and a version of Maven is two uploads.
    matches!(change, Change::Restore { .. } | Change::Attach(..))
        || (repo.0 == Kind::Maven && matches!(change, Change::Publish(..)))
}

/// The same section: `--forget` frees the name of a package after its files have gone. An upload in between keeps the name,
/// which matters if that could have another source.
pub(super) fn frees_name_later(model: &Model, action: Action) -> bool {
    let Action::Change(_, repo, Change::Forget(_)) = action else { return false };
    model.settings.members.contains(&repo) || model.has_upstream(repo)
}

/// The same section: an upload fails if its repository is deleted or its content dropped. So does the deletion of an image whose tags
/// change, `--forget` of a name that comes back, and what meets a sync. But an undo or a deletion that another has done succeeds.
pub(super) fn may_do_nothing(action: Action, outcome: &Outcome, other: Action) -> bool {
    let (Action::Change(_, repo, change), Action::Change(_, its, other_change)) = (action, other) else {
        return false;
    };
    match (change, outcome, other_change) {
        (Change::Publish(..) | Change::Push(_), Outcome::Refused, Change::DeleteRepository) => its == repo,
        (Change::Publish(item, _), Outcome::Refused, Change::Delete(dropped, Deleting::Forever)) => {
            // The content of npm's `latest` is its version, in whichever package.
            let shares_content = item == dropped || (repo.0 == Kind::Npm && item.1 == dropped.1);
            its == repo && shares_content && repo.0 != Kind::Image
        }
        (
            Change::Publish(_, build) | Change::Push(build),
            Outcome::Refused,
            Change::DeleteImage { build: dropped, is_forever: true },
        ) => its == repo && build == dropped,
        (_, Outcome::Refused, Change::Sync) | (Change::Sync, Outcome::Refused, _) => its == repo,
        (Change::Delete(_, Deleting::Forget), Outcome::Refused, _) => its == repo && other_change.adds(),
        (Change::DeleteImage { .. }, Outcome::Refused, _) => its == repo,
        (Change::Undo(_), Outcome::Accepted, Change::Undo(_) | Change::DeleteRepository) => its == repo,
        (_, Outcome::Accepted, _) => its == repo && change.deletes() && other_change.deletes(),
        _ => false,
    }
}

/// The same section: a command fails if another takes its result away before it has ended.
pub(super) fn may_be_undone(action: Action, other: Action) -> bool {
    let Action::Change(_, its, other) = other else { return false };
    let Action::Change(_, repo, change) = action else {
        return other == Change::DeleteRepository && touched(action.step()).0 == Some(its);
    };
    let is_undone = match (change, other) {
        (Change::Snapshot { .. }, Change::DeleteSnapshot) => true,
        (
            Change::DeleteRepository
            | Change::Delete(_, Deleting::Forever)
            | Change::DeleteImage { is_forever: true, .. },
            _,
        ) => other.adds(),
        (Change::Publish(item, _), Change::Delete(deleted, _)) => repo.0 == Kind::Yum && item == deleted,
        (Change::Publish(..), Change::DeleteRepository) => repo.0 == Kind::Yum,
        _ => false,
    };
    is_undone && its == repo
}

/// The same section: `--forever` deletes and then drops. Content that comes back in between stays, and it fails.
/// It also fails if another has dropped that content first.
pub(super) fn without_drop(action: Action, other: Action) -> Option<Action> {
    let (Action::Change(who, repo, change), Action::Change(.., other)) = (action, other) else { return None };
    let plain = if let Change::Delete(item, Deleting::Forever) = change {
        Change::Delete(item, Deleting::Plain)
    } else if let Change::DeleteImage { build, is_forever: true } = change {
        Change::DeleteImage { build, is_forever: false }
    } else {
        return None;
    };
    (other.adds() || other == change).then_some(Action::Change(who, repo, plain))
}

/// The same section: the deletion of a plain file spares content that has overwritten it meanwhile.
pub(super) fn may_spare_newer(action: Action, other: Action) -> bool {
    let (
        Action::Change(_, repo @ Repo(Kind::Static, _), Change::Delete(item, _)),
        Action::Change(.., change),
    ) = (action, other)
    else {
        return false;
    };
    change.adds() && touched(other.step()) == (Some(repo), Some(item))
}

/// The same section: rights are checked when a request begins, and a clean-up or the deletion of a repository is
/// several changes. So while `held` is under way, `ended` need not come before an action that has begun after it.
pub(super) fn may_count_as_later(ended: Action, held: Action) -> bool {
    matches!(ended, Action::Set(_, Setting::Role(..) | Setting::Rule(..)))
        || matches!(held, Action::Change(_, _, Change::DeleteRepository) | Action::Set(_, Setting::Keep(..)))
}

/// The same section: the settings of a repository end after its content has gone, also those that have come in between.
pub(super) fn may_end_with(action: Action, other: Action) -> bool {
    let Action::Set(_, Setting::Immutable(place, _, true)) = action else { return false };
    let Some((repo, change)) = other.change() else { return false };
    repo == Repo(Kind::Image, place) && matches!(change, Change::DeleteRepository | Change::DeleteSnapshot)
}

/// The same section: rights are checked when a request begins, and the readers of a repository end with it.
pub(super) fn may_have_read_before(action: Action, other: Action) -> bool {
    let Action::Set(_, Setting::Include(kind, place, true)) = action else { return false };
    other.change() == Some((Repo(kind, place), Change::DeleteRepository))
}

/// The same section: a promotion copies the platforms of an index first. They stay if the index is then refused.
pub(super) fn may_leave_platforms(
    model: &Model,
    action: Action,
    other: Action,
) -> Option<([Repo; 2], Build)> {
    let Action::Change(_, target, Change::Promote { from, item, .. }) = action else { return None };
    let source = target.beside(from);
    let index = model.at(source).own(item)?.build;
    let has_changed_target = touched(model.in_member(other.step())).0 == Some(target);
    (has_changed_target && !platforms(target.0, index).is_empty()).then_some(([source, target], index))
}

/// The same section: the deletion of a repository goes on until nothing is left. So it can take an upload that was only
/// possible after its first change.
pub(super) fn may_delete_again(action: Action, ended_before: Action) -> bool {
    let Some(((repo, change), (its, other))) = action.change().zip(ended_before.change()) else {
        return false;
    };
    change == Change::DeleteRepository && its == repo && other.adds()
}

/// The same section: a setting can stop a command of several changes halfway, which then waits for its repetition.
pub(super) fn may_stop_at_setting(actions: &[Action]) -> bool {
    let changes = || actions.iter().filter_map(|action| action.change()).map(|(_, change)| change);
    let is_snapshot = |change| matches!(change, Change::Snapshot { .. });
    let is_deletion = |change| {
        matches!(
            change,
            Change::DeleteSnapshot
                | Change::DeleteRepository
                | Change::Forget(_)
                | Change::Delete(_, Deleting::Forget | Deleting::Forever)
                | Change::DeleteImage { is_forever: true, .. }
        )
    };
    let is_setting = |action: &Action| matches!(action, Action::Set(..));
    let changes_rights =
        |action: &Action| matches!(action, Action::Set(_, Setting::Role(..) | Setting::Rule(..)));
    (changes().any(is_snapshot) && actions.iter().any(is_setting))
        || (changes().any(is_deletion) && actions.iter().any(changes_rights))
}

/// `operating/retention.md`: a clean-up follows an upload, so another action can come between the two. That matters if
/// it deletes, undoes, changes the rule, moves `latest`, or overwrites a plain file.
pub(super) fn may_outrun_clean_up(model: &Model, actions: &[Action]) -> bool {
    let changes = || actions.iter().filter_map(|action| action.change());
    let is_cleaned_up = |(repo, change): &(Repo, Change)| change.adds() && is_cleaned_up_later(model, *repo);
    let sets_rule = actions.iter().any(|action| matches!(action, Action::Set(_, Setting::Keep(..))));
    changes().filter(is_cleaned_up).any(|(repo, _)| {
        let beside = || changes().filter(|(other, _)| *other == repo).map(|(_, change)| change);
        let spares_a_version = |change| matches!(change, Change::Undo(_) | Change::MoveLatest(_));
        let depends_on_it = repo.0 == Kind::Static || beside().any(spares_a_version);
        sets_rule || beside().any(Change::deletes) || (depends_on_it && beside().count() > 1)
    })
}

/// `operating/deleting.md`: each undo of an overwritten file goes back once more.
pub(super) fn acts_again(action: Action) -> bool {
    matches!(action, Action::Change(_, _, Change::Undo(_)))
}

/// `reference/formats.md`, "Rules of `repo keep`": a preview may succeed for a user who cannot save the rule.
pub fn may_preview_without_rights(step: Step, verdict: Verdict) -> bool {
    matches!(step, Step::Set(_, Setting::Keep(..))) && verdict != Verdict::Accept
}

/// The same page: once the rule of a team or a pattern is saved, a format may apply it before the command comes to that repository.
pub fn may_list_less_than_preview(step: Step) -> bool {
    matches!(step, Step::Set(_, Setting::Keep(Scope::Team(_) | Scope::Pattern(..), _)))
}

/// `reference/formats.md`, "Released names": the restore of one repository brings only the records that its files and
/// tombstones carry. The page of a Python project keeps the name too, for as long as it is stored.
pub(super) fn has_package_without_files(then: &Repository) -> bool {
    then.packages.iter().any(|package| then.claims(*package) && !then.stores(*package))
}

/// `reference/storage.md`, "Garbage collection": a tag, an RPM or a plain file counts as new when it is pushed again.
pub(super) fn renews_unchanged_upload(kind: Kind) -> bool {
    matches!(kind, Kind::Image | Kind::Yum | Kind::Static)
}

/// `reference/formats/rpm.md`: replaced lists still count, so the model cannot tell the size of the metadata.
pub fn keeps_replaced_indexes(kind: Kind) -> bool {
    kind == Kind::Yum
}

/// `formats/maven.md`, "If a deployment fails": a version is several uploads, and a quota may refuse the second.
pub(super) fn may_stop_halfway(kind: Kind) -> bool {
    kind == Kind::Maven
}

/// `reference/formats.md`, "Attachments of copies": each upload of a package has a manifest of its own.
pub(super) fn is_same_manifest(kind: Kind, [one, other]: [u64; 2]) -> bool {
    !kind.has_groups() || one == other
}

/// The same section: a Python file's manifest has its time in seconds, so two quick uploads have the same. That matters
/// only for what is attached to the `other`.
pub(super) fn may_share_manifest(kind: Kind, [one, other]: [&Artifact; 2]) -> bool {
    kind == Kind::Pypi
        && one.build == other.build
        && one.upload != other.upload
        && !other.attachments.is_empty()
}

/// `reference/storage.md`, "Restoring one repository": a restore compares no deleted builds of a version.
pub(super) fn is_reused_name(then: &Repository, now: &Repository, item: Item) -> bool {
    let build = |it: &Repository| it.own(item).map(|file| file.build).or(it.taken.get(&item).copied());
    let has_record = then.taken.contains_key(&item) || now.taken.contains_key(&item);
    let is_refused = |file: &Artifact| file.has(item) && now.contradicts(item, file.build, file.is_fetched);
    then.live.iter().any(is_refused)
        || then.taken.get(&item).is_some_and(|taken| now.contradicts(item, *taken, false))
        || (has_record && build(then).is_some() && build(now).is_some() && build(then) != build(now))
}

/// The same section: the attachments of an image come back without it. In the model, each has its subject.
pub(super) fn restores_attachments_alone(then: &Repository, now: &Repository) -> bool {
    let is_left_out = |image: &&Artifact| {
        let has_lost_tags = !image.names.is_empty() && image.names.keys().all(|tag| now.own(*tag).is_some());
        has_lost_tags && now.image(image.build).is_none()
    };
    then.live.iter().filter(is_left_out).any(|image| !image.attachments.is_empty())
}

/// `reference/storage.md`, "What is live": once the `last` deletion of a name is given up, an undo may find an earlier one,
/// or the file without its attachments.
pub(super) fn may_undo_otherwise(repository: &Repository, item: Item, last: &Artifact) -> bool {
    let mut deleted = repository.deleted.iter().map(|deletion| &deletion.artifact);
    !last.attachments.is_empty() || deleted.any(|other| other.has(item) && other.build != last.build)
}

/// `reference/storage.md`, "What is live": a file keeps an earlier manifest that has attachments, and the model does not.
pub(super) fn keeps_earlier_manifest(then: &Repository, now: &Repository, item: Item) -> bool {
    then.own(item).zip(now.own(item)).is_some_and(|(then, now)| {
        then.build == now.build && then.upload != now.upload && !now.attachments.is_empty()
    })
}

/// `reference/guards.md`, "Before a download": a file that no index names is fetched first.
pub(super) fn is_judged_once_stored(kind: Kind) -> bool {
    matches!(kind, Kind::Maven | Kind::Static)
}

impl Model {
    /// `reference/admin-api.md`: a setting is in force at the other cores within two seconds.
    pub(super) fn may_be_unknown_yet(&self, action: Action) -> bool {
        self.has_two_cores && matches!(action, Action::Set(..))
    }

    /// `reference/storage.md`, "Garbage collection": a kill leaves uploads open, which keep a collection from unused blobs.
    /// It can also come between a deletion and the release of such blobs.
    pub(super) fn doubt_leftovers(&mut self, before: &Self) {
        self.may_have_open_uploads = true;
        for (repo, repository) in &mut self.repositories {
            repository.leftovers.extend(&before.at(*repo).leftovers);
        }
    }

    /// For [`without_drop`]: it may still have dropped what was deleted before.
    pub(super) fn doubt_earlier_deletions(&mut self, deletion: Action) {
        if let Action::Change(_, repo, _) = deletion {
            self.at_mut(repo).deleted.iter_mut().for_each(|deletion| deletion.is_kept = false);
        }
    }

    /// `reference/formats.md`, "uses": a core may not know that an image was pulled.
    pub(super) fn depends_on_use(&self, step: Step) -> bool {
        let cleans_up =
            matches!(step, Step::Set(_, Setting::Keep(..)) | Step::Operate(Operation::Collect { .. }));
        if !cleans_up || !self.kinds.contains(&Kind::Image) {
            return false;
        }
        let (mut known, mut unknown) = (self.clone(), self.clone());
        unknown
            .repositories
            .values_mut()
            .for_each(|repository| repository.used = repository.surely_used.clone());
        known.apply(step);
        unknown.apply(step);
        let left = |it: &Repository| (it.live.len(), it.published());
        self.repos().into_iter().any(|repo| left(known.at(repo)) != left(unknown.at(repo)))
    }

    /// `operating/deleting.md`: no clean-up deletes what was brought back, but a rule may refuse to take it once more.
    pub(super) fn is_spared_by_undo(&self, repo: Repo, item: Item) -> bool {
        let is_restored = self.at(repo).own(item).is_some_and(|file| file.is_restored);
        is_restored && repo.0.has_groups() && self.rule_of(repo).is_some()
    }

    /// `reference/formats.md`, "Upstreams": that is also so for a fetched package that the upstream has lost.
    pub(super) fn is_as_in_outage(&self, cache: Repo, package: Package) -> bool {
        let is_offered = package.items().any(|item| self.upstream.offers.contains_key(&(cache.0, item)));
        self.upstream.is_down || (cache.0.has_groups() && !is_offered && self.at(cache).has_fetched(package))
    }

    /// `operating/retention.md`: a version that is known to be withdrawn is not counted. This look makes that known.
    pub fn look_at_offer(&self, kind: Kind, Item(package, _): Item) -> Option<Step> {
        let cache = Repo(kind, Place::Shop);
        let is_cached = kind.has_groups() && self.has_upstream(cache) && self.at(cache).has_fetched(package);
        is_cached.then_some(Step::Look(Who::Admin, cache, Way::Index(package)))
    }

    /// The same page: without an index, the registry would count a version that has gone, or not one that is back.
    pub(super) fn would_miss_offer(&self, kind: Kind, item: Item, is_offered: bool) -> bool {
        let cache = Repo(kind, Place::Shop);
        let is_change = self.upstream.offers.contains_key(&(kind, item)) != is_offered;
        let has_index = self.has_upstream(cache) && !self.upstream.is_down && !self.at(cache).claims(item.0);
        kind.has_groups() && is_change && !has_index && self.at(cache).find(item, true).is_some()
    }

    /// `operating/backup.md`: after a restore, plugins write their indexes again, and a collection finds the replaced ones.
    pub fn may_replace_indexes_meanwhile(&self) -> bool {
        self.restored.is_some_and(|restored| self.now.step - restored.step < STEPS_AFTER_RESTORE)
    }

    /// `reference/formats.md`, "Released names": an earlier snapshot of this name has published the package. Only some
    /// formats let that hide what the present one has got from an upstream.
    pub(super) fn is_claimed_by_earlier_snapshot(&self, repo: Repo, package: Package) -> bool {
        let snapshot = self.at(repo);
        snapshot.is_frozen_cache && snapshot.claims(package) && !snapshot.stores(package)
    }

    /// `operating/retention.md`: a clean-up neither counts nor deletes what is relisted, or known to be withdrawn.
    pub(super) fn is_irreplaceable(&self, repo: Repo, item: Item) -> bool {
        let key = (repo.0, item);
        let is_withdrawn =
            self.settings.upstreams.contains(&repo.0) && !self.upstream.offers.contains_key(&key);
        // Plain files have no index that could show a withdrawal.
        repo.0.has_groups()
            && repo.1 == Place::Shop
            && (is_withdrawn || self.settings.relisted.contains(&key))
    }

    /// `reference/storage.md`, "What is live": beyond a quota, deleted and replaced blobs go in the background. A
    /// collection then finds fewer of them than its preview.
    pub fn may_free_blobs_meanwhile(&self) -> bool {
        !self.settings.quotas.is_empty()
    }

    /// Whether only a step changes what the repository takes. `reference/formats.md`, "Upstreams",
    /// `reference/formats/rpm.md` and `operating/retention.md`: indexes are stored and rules are applied in the background.
    /// So does a group record which member had a name first, when it looks for contested ones.
    pub fn is_at_rest(&self, repo: Repo) -> bool {
        let stores_by_itself = matches!(repo.0, Kind::Pypi | Kind::Yum) || repo.1 == Place::Group;
        !stores_by_itself && !self.has_upstream(repo) && self.rule_of(repo).is_none()
    }

    /// `reference/formats.md`, "Upstreams": above its quota, a cache does not pass on what a guard has yet to judge.
    /// Only the indexes of Python state a SHA-256.
    pub(super) fn may_be_judged(&self, cache: Repo) -> bool {
        let mut near = vec![cache, cache.beside(Place::Nested), cache.beside(Place::Group)];
        near.extend(&self.settings.members);
        let has_guard =
            self.settings.blocks.iter().any(|(scope, ..)| near.iter().any(|repo| scope.covers(*repo)));
        has_guard && cache.0 != Kind::Pypi
    }

    /// The same page: a withdrawn file has no entry if that was lost while the file was deleted, or the registry restored.
    pub(super) fn may_be_left_out(&self, cache: Repo, item: Item) -> bool {
        let stored = self.at(cache).find(item, true).map(|file| file.build);
        let differs = stored.is_some() && stored != self.upstream.offers.get(&(cache.0, item)).copied();
        let may_be_back = self.at(cache).undone.is_some() || self.backup.is_some();
        differs && may_be_back && self.upstream.ever_withdrawn.contains(&(cache.0, item))
    }

    /// `reference/formats.md`, "a refusal halfway": a snapshot of RPMs also copies their metadata, which needs room too.
    pub(super) fn may_lack_room_for_index(&self, snapshot: Repo, blobs: usize) -> bool {
        snapshot.0 == Kind::Yum
            && *self.free_bytes(snapshot.team()).start() < (blobs as u64 + 2) * quota::BLOB_BYTES_MAX
    }

    /// `reference/formats.md`, "Released names": `/v2` deletes one file, and neither npm's tag for it nor the tombstone of
    /// an earlier deletion.
    pub(super) fn leaves_name_taken(&self, repo: Repo, item: Item) -> bool {
        self.at(repo).ever_taken.contains(&item) || self.at(repo).latest.get(&item.0) == Some(&item.1)
    }

    /// `reference/console.md`: while no repository has the name of a part, that name stands for the part's repository.
    pub(super) fn may_mean_parent(&self, repo: Repo) -> bool {
        repo.1 == Place::Nested && repo.0 != Kind::Image && self.at(repo).live.is_empty()
    }

    /// `reference/formats.md`, "Groups": a member that returns gets its names back, which the model has forgotten.
    pub(super) fn doubt_suppliers(&mut self, members_before: &BTreeSet<Repo>) {
        for new in self.settings.members.difference(members_before) {
            if !self.former_members.insert(*new) {
                self.served_from.retain(|(kind, _), _| *kind != new.0);
            }
        }
    }

    /// `operating/deleting.md`: deletions are kept for a week, and up to the team's quota. The oldest go first.
    pub(super) fn doubt_deletions(&mut self) {
        let now = self.now;
        for team in Team::ALL {
            let quota = self.settings.quotas.get(team).map_or(u64::MAX, |quota| quota::bytes(*quota));
            let owned = self.repositories.iter_mut().filter(|(repo, _)| repo.team() == *team);
            let mut deletions: Vec<_> = owned.flat_map(|(_, repository)| &mut repository.deleted).collect();
            deletions.sort_by_key(|deletion| std::cmp::Reverse(deletion.time));
            // The indexes of a deleted repository count too.
            let mut bytes = 2 * quota::BLOB_BYTES_MAX;
            for together in deletions.chunk_by_mut(|one, other| one.time == other.time) {
                let blobs: usize =
                    together.iter().map(|deletion| 1 + deletion.artifact.attachments.len()).sum();
                bytes += blobs as u64 * quota::BLOB_BYTES_MAX;
                for deletion in together {
                    // `reference/storage.md`, "What is live": replaced files go first, after the grace period.
                    let is_first = deletion.is_overwritten && now.hours > deletion.time.hours;
                    deletion.is_kept &= !is_first || quota == u64::MAX;
                    deletion.is_kept &= bytes <= quota && now.hours - deletion.time.hours < UNDO_HOURS;
                }
            }
        }
    }
}
