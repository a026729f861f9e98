//! Where the manual allows the registry to differ from its simple rules. Each entry names the page that says so.

use std::collections::BTreeSet;

use super::repository::Repository;
use super::{Model, Verdict, quota};
use crate::names::{Form, Item, Kind, Place, Repo, Scope, Team};
use crate::step::{Change, Deleting, Operation, Setting, Step};

const UNDO_HOURS: u64 = 7 * 24;

/// Whether the product may take a moment to agree with the model. After other steps, the very next look must agree.
pub fn takes_effect_later(before: &Model, step: Step) -> bool {
    match step {
        Step::Change(_, repo, change) => {
            // `reference/storage.md`, "Restoring one repository": these formats then update their indexes by events.
            let bypasses_format = matches!(
                change,
                Change::Undo(_) | Change::Restore { .. } | Change::Delete(_, Deleting::ThroughV2)
            );
            let has_stored_index = matches!(repo.0, Kind::Pypi | Kind::Yum);
            // `operating/retention.md`: packages and files are cleaned up after each upload.
            let is_cleaned_up = repo.0 != Kind::Image && before.rule_of(repo).is_some();
            (bypasses_format && has_stored_index) || is_cleaned_up
        }
        // `reference/formats.md`, "Upstreams": Python and plain files are passed on while they are stored.
        Step::Look(who, repo, way) => {
            matches!(repo.0, Kind::Pypi | Kind::Static) && before.fetches(who, repo, way).is_some()
        }
        // `operating/backup.md`: after a restore, each plugin brings itself in line with the registry.
        Step::Operate(operation) => operation == Operation::Restore,
        Step::Set(..) => false,
    }
}

/// `reference/formats.md`, "Rules of `repo keep`": a preview may succeed for a user who cannot save the rule.
pub fn may_preview_without_rights(step: Step, verdict: Verdict) -> bool {
    matches!(step, Step::Set(_, Setting::Keep(..))) && verdict != Verdict::Accept
}

/// The same page: once a team's rule is saved, a format may apply it before the command comes to that repository.
pub fn may_list_less_than_preview(step: Step) -> bool {
    matches!(step, Step::Set(_, Setting::Keep(Scope::Team(_), _)))
}

/// `reference/formats.md`, "Names of deleted files": a project keeps its name even if all its files went through `/v2`.
pub(super) fn keeps_name_of_package(kind: Kind) -> bool {
    kind == Kind::Pypi
}

/// `reference/storage.md`, "Garbage collection": a tag, an RPM or a plain file counts as new when it is pushed again.
pub(super) fn renews_unchanged_upload(kind: Kind) -> bool {
    matches!(kind, Kind::Image | Kind::Yum | Kind::Static)
}

/// `reference/formats.md`, "RPM": replaced lists still count, so the model cannot tell the size of the metadata.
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

/// `reference/storage.md`, "Restoring one repository": a restore does not check a name that was freed and used anew.
pub(super) fn is_reused_name(then: &Repository, now: &Repository, item: Item) -> bool {
    let build = |it: &Repository| it.own(item).map(|file| file.build).or(it.taken.get(&item).copied());
    let has_record = then.taken.contains_key(&item) || now.taken.contains_key(&item);
    has_record && build(then).is_some() && build(now).is_some() && build(then) != build(now)
}

impl Model {
    /// Whether only a step changes what the repository takes. `reference/formats.md`, "Upstreams" and "RPM", and
    /// `operating/retention.md`: indexes are stored and rules are applied in the background.
    pub fn is_at_rest(&self, repo: Repo) -> bool {
        !matches!(repo.0, Kind::Pypi | Kind::Yum) && !self.has_upstream(repo) && self.rule_of(repo).is_none()
    }

    /// `formats/promotion.md`: a snapshot has all tags, also cosign's for an image that it leaves out.
    pub(super) fn has_signature_apart(&self, source: Repo) -> bool {
        self.at(source)
            .live
            .iter()
            .any(|image| image.names.is_empty() && image.attachments.contains(&Form::Tag))
    }

    /// `reference/formats.md`, "Upstreams": above its quota, a cache does not pass on what a guard has to judge.
    pub(super) fn may_be_judged(&self, cache: Repo) -> bool {
        let mut near = vec![cache, cache.beside(Place::Nested), cache.beside(Place::Group)];
        near.extend(&self.settings.members);
        self.settings.blocks.iter().any(|(scope, ..)| near.iter().any(|repo| scope.covers(*repo)))
    }

    /// The same page: the index leaves out a fetched file that the upstream has withdrawn and then changed.
    pub(super) fn may_be_left_out(&self, cache: Repo, item: Item) -> bool {
        let stored = self.at(cache).find(item, true).map(|file| file.build);
        let is_changed = stored.is_some() && stored != self.upstream.offers.get(&(cache.0, item)).copied();
        is_changed && self.upstream.ever_withdrawn.contains(&(cache.0, item))
    }

    /// `reference/formats.md`, "a refusal halfway": a snapshot of RPMs also copies their metadata, which needs room too.
    pub(super) fn may_lack_room_for_index(&self, snapshot: Repo, blobs: usize) -> bool {
        snapshot.0 == Kind::Yum
            && self.free_bytes(snapshot.team()) < (blobs as u64 + 2) * quota::BLOB_BYTES_MAX
    }

    /// `reference/formats.md`, "Names of deleted files": `/v2` deletes one file, and neither npm's tag for it nor the
    /// record of an earlier deletion. Either keeps a name taken.
    pub(super) fn leaves_name_taken(&self, repo: Repo, item: Item) -> bool {
        self.at(repo).ever_taken.contains(&item) || self.at(repo).latest.get(&item.0) == Some(&item.1)
    }

    /// `reference/storage.md`, "What is live": an undo of what a clean-up has deleted pauses that for an hour. The model
    /// does not record who has deleted something.
    pub(super) fn may_be_paused(&self, repo: Repo) -> bool {
        self.at(repo).undone.is_some_and(|undone| self.hours_since(undone) == 0)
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
                    deletion.is_kept &= bytes <= quota && now.hours - deletion.time.hours < UNDO_HOURS;
                }
            }
        }
    }
}
