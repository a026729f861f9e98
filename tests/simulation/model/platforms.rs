//! Images for several platforms: an index lists images, each of which can have tags of its own.

use std::collections::BTreeSet;

use super::repository::{Artifact, Repository};
use super::rights::Right;
use super::{Model, Time};
use crate::names::{Build, Form, Kind, Place, Repo, Who, platforms};
use crate::step::Way;

impl Repository {
    pub(super) fn platforms_of(&self, build: Build) -> impl Iterator<Item = &Artifact> {
        platforms(self.kind, build).iter().filter_map(|platform| self.image(*platform))
    }

    pub(super) fn has_platforms_of(&self, build: Build) -> bool {
        self.platforms_of(build).count() == platforms(self.kind, build).len()
    }

    pub(super) fn is_listed(&self, platform: Build) -> bool {
        self.live.iter().any(|index| platforms(self.kind, index.build).contains(&platform))
    }

    /// The pull of a platform is a use of its index.
    pub(super) fn last_use(&self, image: Build) -> Time {
        with_platforms([image])
            .iter()
            .filter_map(|part| self.used.get(part))
            .max()
            .copied()
            .unwrap_or_default()
    }

    /// The platforms of a deleted index go with it, unless they have a tag or are in another index.
    pub(super) fn delete_platforms(&mut self, index: Build, now: Time) {
        let unneeded = self.platforms_of(index).filter(|it| it.names.is_empty() && !self.is_listed(it.build));
        let unneeded: Vec<_> = unneeded.map(|platform| platform.build).collect();
        self.delete(now, |image| unneeded.contains(&image.build));
    }

    /// The last deletion of each platform that the index would lack.
    pub(super) fn deletions_of_platforms(&self, index: Build) -> Vec<Option<usize>> {
        let missing = platforms(self.kind, index).iter().filter(|platform| self.image(**platform).is_none());
        let last = |build: &Build| {
            self.deleted.iter().rposition(|it| it.artifact.build == *build && !it.is_only_tag)
        };
        missing.map(last).collect()
    }

    /// A platform's own tag comes back only if it has gone with the index.
    pub(super) fn undo_platforms(&mut self, index: Build, deleted: Time, now: Time) {
        while let Some(Some(position)) = self.deletions_of_platforms(index).pop() {
            let deletion = &mut self.deleted[position];
            let mut platform = Artifact { is_restored: true, pushed: now, ..deletion.artifact.clone() };
            let is_with_index = deletion.time == deleted;
            platform.names.retain(|tag, _| is_with_index && self.own(*tag).is_none());
            let deletion = &mut self.deleted[position];
            deletion.artifact.names.retain(|tag, _| !platform.has(*tag));
            deletion.artifact.attachments.clear();
            deletion.is_only_tag = true;
            self.put(platform, now);
        }
    }
}

impl Model {
    /// Unlike [`Self::note_use`], this is only for a pull that the core is sure to know of.
    pub(super) fn note_pull(&mut self, who: Who, repo: Repo, way: Way) {
        let (Way::File(tag) | Way::Manifest(tag)) = way else { return };
        let is_served = self.may(who, Right::Pull, repo) && !self.has_image_blocks(repo);
        let image = self.at(repo).own(tag).map(|image| image.build);
        if repo.0 == Kind::Image && is_served && !self.has_two_cores {
            let now = self.now;
            self.at_mut(repo).surely_used.extend(with_platforms(image).into_iter().map(|part| (part, now)));
        }
    }

    /// A core stores uses only now and then.
    pub(super) fn doubt_pulls(&mut self) {
        self.repositories.values_mut().for_each(|repository| repository.surely_used.clear());
    }

    /// A look pulls an image with its platforms. Through the group, that is in one of the members.
    pub fn note_use(&mut self, asked: Repo, way: Way) {
        let now = self.now;
        let is_meant = |repo: &Repo| *repo == asked || (asked.1 == Place::Group && repo.0 == asked.0);
        for repo in self.repos().into_iter().filter(|repo| repo.0 == Kind::Image && is_meant(repo)) {
            let repository = self.at_mut(repo);
            let image = if let Way::File(tag) | Way::Manifest(tag) | Way::Attachments(tag) = way {
                repository.own(tag).map(|image| image.build)
            } else if let Way::Image(build) | Way::Digest { build, .. } = way {
                Some(build)
            } else {
                None
            };
            repository.used.extend(with_platforms(image).into_iter().map(|part| (part, now)));
        }
    }

    /// A copy of an index brings its platforms with their attachments, and without their tags.
    pub(super) fn copy_platforms(&mut self, [source, target]: [Repo; 2], index: Build) {
        let now = self.now;
        for platform in self.at(source).platforms_of(index).cloned().collect::<Vec<_>>() {
            let repository = self.at_mut(target);
            let is_signed = |it: &Artifact| it.attachments.contains(&Form::Tag);
            let present = repository.image(platform.build);
            let mut copy = Artifact {
                attachments: platform.attachments.clone(),
                ..Artifact::untagged(platform.build, now)
            };
            if let Some(present) = present {
                copy.pushed = present.pushed;
                copy.attached =
                    if is_signed(&platform) && !is_signed(present) { now } else { present.attached };
            }
            repository.put(copy, now);
        }
    }
}

/// These images and their platforms.
pub(super) fn with_platforms(images: impl IntoIterator<Item = Build>) -> BTreeSet<Build> {
    let of_image = |image| platforms(Kind::Image, image).iter().copied().chain([image]);
    images.into_iter().flat_map(of_image).collect()
}
