//! The rules that only images have: immutable tags, groups of prefixes, and blocks that follow an image.

use super::platforms::with_platforms;
use super::repository::Artifact;
use super::rights::Right;
use super::{Judgement, Model, Rule, Verdict, refuse_if, skip_if};
use crate::names::{Build, Item, Kind, Pattern, Place, Repo, Role, Scope, Team, Who};

impl Model {
    pub(super) fn judge_immutable(&self, who: Who, repo: Repo, tag: Item, is_set: bool) -> Judgement {
        skip_if(repo.1 == Place::Group || self.settings.immutable.contains(&(repo, tag)) == is_set)?;
        self.need(who, &[Right::Configure, Right::Delete], repo).map(|()| true)
    }

    pub(super) fn is_immutable(&self, repo: Repo, tag: Item) -> bool {
        let mut of_patterns = self.settings.pattern_immutable.iter();
        self.settings.immutable.contains(&(repo, tag))
            || of_patterns.any(|(pattern, its)| *its == tag && pattern.covers(Kind::Image, repo))
    }

    pub(super) fn has_immutable_tag(&self, repo: Repo, image: &Artifact) -> bool {
        image.names.keys().any(|tag| self.is_immutable(repo, *tag))
    }

    /// For a step that would delete these images.
    pub(super) fn check_mutable(&self, repo: Repo, goes: impl Fn(&Artifact) -> bool) -> Result<(), Verdict> {
        let mut deleted = self.at(repo).live.iter().filter(|image| goes(image));
        refuse_if(deleted.any(|image| self.has_immutable_tag(repo, image)), Rule::LosesImmutable)
    }

    /// Members are the prefixes `shop` and `web`, so rights on single repositories do not count.
    pub(super) fn judge_include_of_images(&self, who: Who, member: Repo, is_set: bool) -> Judgement {
        skip_if(![Place::Shop, Place::Web].contains(&member.1))?;
        skip_if(self.settings.members.contains(&member) == is_set)?;
        refuse_if(!self.has_role(who, Team::Web, Role::Maintainer), Rule::Role)?;
        let may_read_all = self.has_role(who, member.team(), Role::Reader);
        // The readers of `shop/*` may pull any name directly below the prefix, which is all that the registry asks.
        let mut readers = self.settings.pattern_readers.iter();
        let is_shared = readers.any(|(kind, pattern, _)| (*kind, *pattern) == (Kind::Image, Pattern::Beside));
        skip_if(is_shared && !may_read_all)?;
        refuse_if(is_set && !may_read_all, Rule::Right)?;
        skip_if(!may_read_all)?;
        Ok(true)
    }

    /// The member that the group must answer from. `Err` if it may have several, or one without images.
    pub(super) fn member_with_images(&self, group: Repo) -> Result<Option<Repo>, ()> {
        let members = self.settings.members.iter().filter(|it| it.0 == Kind::Image && self.at(**it).was_used);
        let first = self.served_from.get(&(group.0, group.0.packages()[0])).map(|place| group.beside(*place));
        match (&members.copied().collect::<Vec<_>>()[..], first) {
            ([], _) => Ok(None),
            (&[member], _) | (_, Some(member)) if !self.at(member).published().is_empty() => Ok(Some(member)),
            _ => Err(()),
        }
    }

    pub(super) fn judge_image_block(&self, scope: Scope, tag: Item, is_set: bool) -> Result<(), Verdict> {
        // A block that precedes its image gets the digest only a moment after that arrives.
        skip_if(is_set && self.at(scope.images()).own(tag).is_none())
    }

    /// A block is for the image that has the tag when it is added. Adding it again blocks the tag's next image too.
    pub(super) fn block_image(&mut self, scope: Scope, tag: Item, is_set: bool) {
        if is_set {
            let build = self.at(scope.images()).own(tag).unwrap().build;
            self.settings.blocked_images.insert((scope, tag, build));
        } else {
            self.settings
                .blocked_images
                .retain(|(its_scope, its_tag, _)| (*its_scope, *its_tag) != (scope, tag));
        }
    }

    pub(super) fn is_image_blocked(&self, repo: Repo, tag: Item) -> bool {
        self.at(repo).own(tag).is_some_and(|image| self.is_build_blocked(repo, image.build))
    }

    /// A block follows the bytes: under every tag, in every repository of its guard, and in their snapshots. It covers
    /// the platforms of an index, and an index cannot be pulled without those.
    pub(super) fn is_build_blocked(&self, repo: Repo, build: Build) -> bool {
        !with_platforms(self.blocked_builds(repo)).is_disjoint(&with_platforms([build]))
    }

    /// Whether any block may concern this repository of images.
    pub(super) fn has_image_blocks(&self, repo: Repo) -> bool {
        self.blocked_builds(repo).next().is_some()
    }

    fn blocked_builds(&self, repo: Repo) -> impl Iterator<Item = Build> {
        let source = self.at(repo).snapshot_of.map_or(repo, |place| repo.beside(place));
        let covers =
            move |scope: Scope| repo.0 == Kind::Image && (scope.covers(repo) || scope.covers(source));
        self.settings
            .blocked_images
            .iter()
            .filter(move |(scope, ..)| covers(*scope))
            .map(|(.., build)| *build)
    }
}
