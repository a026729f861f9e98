//! All that `gossamer export` writes, and who may change it.

use std::collections::{BTreeMap, BTreeSet};

use super::rights::Right;
use super::{Judgement, Model, Rule, Verdict, refuse_if, skip_if};
use crate::names::{Build, Grant, Item, Kind, Package, Pattern, Place, Repo, Role, Scope, Team, Who};
use crate::step::{Keep, Setting, Step};

#[derive(Clone, Debug, Default)]
pub(super) struct Settings {
    pub roles: BTreeMap<(Team, Who), Role>,
    pub quotas: BTreeMap<Team, u8>,
    pub rules: BTreeMap<Who, (Repo, Grant)>,
    pub readers: BTreeSet<(Repo, Who)>,
    pub pattern_readers: BTreeSet<(Kind, Pattern, Who)>,
    /// The kinds whose repository `Shop` has the upstream.
    pub upstreams: BTreeSet<Kind>,
    pub minimum_ages: BTreeSet<Kind>,
    pub reserved: BTreeSet<(Kind, Package)>,
    pub followers: BTreeSet<Kind>,
    /// The members of the groups.
    pub members: BTreeSet<Repo>,
    pub upload_to: BTreeMap<Kind, Place>,
    pub keep: BTreeMap<Scope, Keep>,
    pub blocks: BTreeSet<(Scope, Kind, Item)>,
    /// The images for which the blocks of tags hold.
    pub blocked_images: BTreeSet<(Scope, Item, Build)>,
    pub relisted: BTreeSet<(Kind, Item)>,
    pub immutable: BTreeSet<(Repo, Item)>,
    pub pattern_immutable: BTreeSet<(Pattern, Item)>,
}

impl Settings {
    /// A restore brings back no access that the `latest` settings lack, and lifts none of their blocks.
    pub fn withdraw_again(&mut self, latest: &Self) {
        self.roles.retain(|member, _| latest.roles.contains_key(member));
        for (member, role) in &mut self.roles {
            *role = latest.roles[member].min(*role);
        }
        self.rules.retain(|user, (repo, _)| latest.rules.get(user).is_some_and(|(other, _)| other == repo));
        for (user, (_, grant)) in &mut self.rules {
            *grant = match (*grant, latest.rules[user].1) {
                (Grant::All, other) | (other, Grant::All) => other,
                (one, other) if one == other => one,
                (_, _) => Grant::Pull,
            };
        }
        self.readers.retain(|reader| latest.readers.contains(reader));
        self.pattern_readers.retain(|reader| latest.pattern_readers.contains(reader));
        self.blocked_images.retain(|(scope, tag, _)| !latest.blocks.contains(&(*scope, Kind::Image, *tag)));
        self.blocked_images.extend(&latest.blocked_images);
        self.blocks.extend(&latest.blocks);
    }

    pub fn is_reader(&self, who: Who, repo: Repo) -> bool {
        let mut of_patterns = self.pattern_readers.iter();
        self.readers.contains(&(repo, who))
            || of_patterns.any(|(kind, pattern, reader)| *reader == who && pattern.covers(*kind, repo))
    }

    /// Whether the end of one of them may put a repository under another, which the registry refuses if that has content.
    pub fn has_several_wide_rules(&self) -> bool {
        self.keep.keys().filter(|scope| scope.is_wide()).count() > 1
    }

    /// Returns the versions that were blocked. Blocked images stay blocked.
    pub fn reset(&mut self, repo: Repo) -> Vec<Item> {
        self.readers.retain(|(other, _)| *other != repo);
        self.keep.remove(&Scope::Repo(repo));
        self.immutable.retain(|(other, _)| *other != repo);
        self.upstreams.retain(|kind| Repo(*kind, Place::Shop) != repo);
        self.minimum_ages.retain(|kind| Repo(*kind, Place::Shop) != repo);
        self.relisted.retain(|(kind, _)| Repo(*kind, Place::Shop) != repo);
        self.reserved.retain(|(kind, _)| Repo(*kind, Place::Shop) != repo);
        self.members.retain(|member| member.beside(Place::Group) != repo);
        self.upload_to.retain(|kind, _| Repo(*kind, Place::Group) != repo);
        let ends =
            |(scope, kind, _): &(Scope, Kind, Item)| *scope == Scope::Repo(repo) && *kind != Kind::Image;
        self.blocks.extract_if(.., ends).map(|(.., item)| item).collect()
    }
}

impl Model {
    pub(super) fn judge_setting(&self, who: Who, setting: Setting) -> Judgement {
        let settings = &self.settings;
        let need_role = |team, role| refuse_if(!self.has_role(who, team, role), Rule::Role);
        let need_administrator = || refuse_if(who != Who::Admin, Rule::Administrator);
        let need_authority = |scope, rights: &[Right]| match scope {
            Scope::Team(team) => need_role(team, Role::Owner),
            Scope::Pattern(_, Pattern::Wide) => need_administrator(),
            Scope::Pattern(..) => need_role(Team::Shop, Role::Owner),
            Scope::Repo(repo) => self.need(who, rights, repo),
        };
        // To take away what is not there changes nothing, whatever the answer is.
        match setting {
            Setting::Role(team, user, role) => {
                need_role(team, Role::Owner)?;
                Ok(role.is_some() || settings.roles.contains_key(&(team, user)))
            }
            Setting::Quota(team, quota) if settings.quotas.get(&team) == quota.as_ref() => Ok(false),
            Setting::Quota(..) => need_administrator().map(|()| true),
            Setting::Rule(user, rule) => {
                need_administrator()?;
                Ok(rule.is_some() || settings.rules.contains_key(&user))
            }
            Setting::Reader(repo, reader, is_set) if settings.readers.contains(&(repo, reader)) == is_set => {
                Ok(false)
            }
            Setting::Reader(repo, _, false) => {
                self.need(who, &[Right::Configure, Right::Delete], repo).map(|()| true)
            }
            Setting::Reader(repo, ..) => need_role(repo.team(), Role::Owner).map(|()| true),
            Setting::PatternReader(kind, pattern, reader, is_set) => {
                skip_if(settings.pattern_readers.contains(&(kind, pattern, reader)) == is_set)?;
                need_authority(Scope::Pattern(kind, pattern), &[]).map(|()| true)
            }
            Setting::PatternImmutable(pattern, tag, is_set) => {
                skip_if(settings.pattern_immutable.contains(&(pattern, tag)) == is_set)?;
                need_authority(Scope::Pattern(Kind::Image, pattern), &[]).map(|()| true)
            }
            Setting::Upstream(kind, is_set) if settings.upstreams.contains(&kind) == is_set => Ok(false),
            // The upstream is on this machine, and only an administrator may allow its address.
            Setting::Upstream(_, true) => need_administrator().map(|()| true),
            Setting::Upstream(kind, false) => self.judge_cache_setting(who, kind, true),
            Setting::MinimumAge(kind, is_set) => {
                self.judge_cache_setting(who, kind, settings.minimum_ages.contains(&kind) != is_set)
            }
            Setting::Relist(kind, item, is_set) => {
                self.judge_cache_setting(who, kind, settings.relisted.contains(&(kind, item)) != is_set)
            }
            Setting::Reserve(kind, package, is_set) => self.judge_reserve(who, kind, package, is_set),
            Setting::Follow(kind, is_set) => self.judge_follow(who, kind, is_set),
            Setting::UploadTo(kind, place) => self.judge_upload_to(who, kind, place),
            // The member that gets the uploads stays.
            Setting::Include(kind, place, false) if settings.upload_to.get(&kind) == Some(&place) => {
                Err(Verdict::Skip)
            }
            Setting::Immutable(place, tag, is_set) => {
                self.judge_immutable(who, Repo(Kind::Image, place), tag, is_set)
            }
            Setting::Include(Kind::Image, place, is_set) => {
                self.judge_include_of_images(who, Repo(Kind::Image, place), is_set)
            }
            // A name in a group of images is no repository.
            Setting::Keep(Scope::Repo(Repo(Kind::Image, Place::Group)), _)
            | Setting::Block(Scope::Repo(Repo(_, Place::Group)), Kind::Image, ..) => Err(Verdict::Skip),
            Setting::Include(kind, place, is_set) => self.judge_include(who, Repo(kind, place), is_set),
            Setting::Keep(scope, rule) => {
                self.judge_keep(need_authority(scope, &[Right::Configure, Right::Delete]), scope, rule)
            }
            Setting::Block(scope, kind, item, is_set) => {
                need_authority(scope, &[Right::Configure])?;
                skip_if(self.may_need_administrator(who, setting))?;
                self.judge_block(scope, kind, item, is_set)
            }
        }
    }

    /// Only an administrator ends a guard against malware on which that of somebody else may depend.
    fn may_need_administrator(&self, who: Who, setting: Setting) -> bool {
        let Setting::Block(scope, kind, item, false) = setting else { return false };
        let has_other = self.settings.blocks.iter().any(|it| (it.1, it.2) == (kind, item) && it.0 != scope);
        Step::Set(who, setting).is_against_malware() && has_other && who != Who::Admin
    }

    fn judge_block(&self, scope: Scope, kind: Kind, item: Item, is_set: bool) -> Judgement {
        if kind == Kind::Image {
            self.judge_image_block(scope, item, is_set)?;
        }
        Ok(self.settings.blocks.contains(&(scope, kind, item)) != is_set)
    }

    /// The model does not know what a group records of a reserved name.
    fn judge_reserve(&self, who: Who, kind: Kind, package: Package, is_set: bool) -> Judgement {
        skip_if(self.settings.members.contains(&Repo(kind, Place::Shop)))?;
        self.judge_cache_setting(who, kind, self.settings.reserved.contains(&(kind, package)) != is_set)
    }

    pub(super) fn is_reserved(&self, repo: Repo, package: Package) -> bool {
        repo.1 == Place::Shop && self.settings.reserved.contains(&(repo.0, package))
    }

    fn judge_upload_to(&self, who: Who, kind: Kind, place: Option<Place>) -> Judgement {
        skip_if(self.settings.upload_to.get(&kind) == place.as_ref())?;
        let members = || self.settings.members.iter().filter(|member| member.0 == kind);
        skip_if(place.is_some_and(|place| members().all(|member| member.1 != place)))?;
        if kind == Kind::Image {
            refuse_if(!self.has_role(who, Team::Web, Role::Maintainer), Rule::Role)?;
        } else {
            self.need(who, &[Right::Configure], Repo(kind, Place::Group))?;
        }
        // A member that one may not read shows as hidden.
        skip_if(members().any(|member| !self.has_role(who, member.team(), Role::Reader)))?;
        Ok(true)
    }

    fn judge_cache_setting(&self, who: Who, kind: Kind, is_change: bool) -> Judgement {
        skip_if(!self.settings.upstreams.contains(&kind) || !is_change)?;
        self.need(who, &[Right::Configure], Repo(kind, Place::Shop)).map(|()| true)
    }

    fn judge_keep(&self, allowed: Result<(), Verdict>, scope: Scope, rule: Option<Keep>) -> Judgement {
        let settings = &self.settings;
        skip_if(allowed.is_err() && rule.is_none() && !settings.keep.contains_key(&scope))?;
        allowed?;
        let ends_wide_rule = scope.is_wide() && rule.is_none() && settings.keep.contains_key(&scope);
        skip_if(ends_wide_rule && settings.has_several_wide_rules())?;
        // A format then applies the inherited rule once to what was brought back, which the model would go on sparing.
        if let (Scope::Repo(repo), None) = (scope, rule) {
            let inherits = settings.keep.keys().any(|other| other.is_wide() && other.covers(repo));
            skip_if(
                inherits && repo.0 != Kind::Image && self.at(repo).live.iter().any(|file| file.is_restored),
            )?;
        }
        if let Scope::Repo(group @ Repo(_, Place::Group)) = scope
            && self.may_refuse_rule(group, rule)
        {
            skip_if(self.at(group).was_used || !self.at(group).packages.is_empty())?;
            refuse_if(true, Rule::EmptyGroup)?;
        }
        if let Scope::Repo(repo @ Repo(_, Place::Snapshot)) = scope {
            skip_if(self.at(repo).snapshot_of.is_none() || rule.is_none())?;
            refuse_if(true, Rule::CleanUpOfSnapshot)?;
        }
        Ok(true)
    }

    /// A group that has no packages of its own takes no new clean-up.
    pub(super) fn may_refuse_rule(&self, group: Repo, rule: Option<Keep>) -> bool {
        let has_members = self.settings.members.iter().any(|member| member.0 == group.0);
        let is_new = rule.is_some() && self.settings.keep.get(&Scope::Repo(group)) != rule.as_ref();
        has_members && is_new && self.at(group).live.is_empty()
    }

    /// Ends the settings of a deleted repository. Its snapshot gets its blocks, and an undo brings them back. They stay for the snapshot of another team.
    pub(super) fn end_settings(&mut self, repo: Repo) {
        let ended = self.settings.reset(repo);
        if ended.is_empty() {
            return;
        }
        let snapshot = repo.beside(Place::Snapshot);
        if self.at(snapshot).snapshot_of == Some(repo.1) {
            if snapshot.team() != repo.team() {
                self.settings.blocks.extend(ended.iter().map(|item| (Scope::Repo(repo), repo.0, *item)));
                return;
            }
            self.settings.blocks.extend(ended.iter().map(|item| (Scope::Repo(snapshot), repo.0, *item)));
        }
        let now = self.now;
        let repository = self.at_mut(repo);
        repository.ended = now;
        repository.ended_blocks.extend(ended);
    }

    fn judge_include(&self, who: Who, member: Repo, is_set: bool) -> Judgement {
        self.need(who, &[Right::Configure], member.beside(Place::Group))?;
        if self.settings.members.contains(&member) == is_set {
            return Ok(false);
        }
        if is_set {
            self.need(who, &[Right::Pull], member)?;
            skip_if(Package::ALL.iter().any(|package| self.is_reserved(member, *package)))?;
        }
        // A member that one may not read shows as hidden.
        skip_if(!self.may(who, Right::Pull, member))?;
        Ok(true)
    }

    pub(super) fn set(&mut self, setting: Setting) {
        if let Setting::Include(Kind::Image, place, false) = setting {
            let member = Repo(Kind::Image, place);
            self.has_lost_image_member |= self.settings.members.contains(&member) && self.at(member).was_used;
        }
        let settings = &mut self.settings;
        match setting {
            Setting::Role(team, user, role) => assign(&mut settings.roles, (team, user), role),
            Setting::Quota(team, quota) => assign(&mut settings.quotas, team, quota),
            Setting::Rule(user, rule) => assign(&mut settings.rules, user, rule),
            Setting::Reader(repo, reader, is_set) => switch(&mut settings.readers, (repo, reader), is_set),
            Setting::PatternReader(kind, pattern, reader, is_set) => {
                switch(&mut settings.pattern_readers, (kind, pattern, reader), is_set)
            }
            Setting::PatternImmutable(pattern, tag, is_set) => {
                switch(&mut settings.pattern_immutable, (pattern, tag), is_set)
            }
            Setting::Upstream(kind, is_set) => switch(&mut settings.upstreams, kind, is_set),
            Setting::MinimumAge(kind, is_set) => switch(&mut settings.minimum_ages, kind, is_set),
            Setting::Reserve(kind, package, is_set) => {
                switch(&mut settings.reserved, (kind, package), is_set)
            }
            Setting::Follow(kind, is_set) => switch(&mut settings.followers, kind, is_set),
            Setting::UploadTo(kind, place) => assign(&mut settings.upload_to, kind, place),
            Setting::Relist(kind, item, is_set) => switch(&mut settings.relisted, (kind, item), is_set),
            Setting::Include(kind, place, is_set) => switch(&mut settings.members, Repo(kind, place), is_set),
            Setting::Immutable(place, tag, is_set) => {
                switch(&mut settings.immutable, (Repo(Kind::Image, place), tag), is_set)
            }
            Setting::Block(scope, kind, item, is_set) => {
                switch(&mut settings.blocks, (scope, kind, item), is_set);
                if kind == Kind::Image {
                    self.block_image(scope, item, is_set);
                }
            }
            Setting::Keep(scope, rule) => {
                assign(&mut settings.keep, scope, rule);
                self.apply_rule(scope);
            }
        }
    }

    pub(super) fn has_upstream(&self, repo: Repo) -> bool {
        repo.1 == Place::Shop && self.settings.upstreams.contains(&repo.0)
    }

    /// A snapshot stays under the guards of its source.
    pub(super) fn is_blocked(&self, repo: Repo, item: Item) -> bool {
        if repo.0 == Kind::Image {
            return self.is_image_blocked(repo, item);
        }
        let source = self.at(repo).snapshot_of.map_or(repo, |place| repo.beside(place));
        let covers = |scope: &Scope| scope.covers(repo) || scope.covers(source);
        self.settings
            .blocks
            .iter()
            .any(|(scope, kind, blocked)| (*kind, *blocked) == (repo.0, item) && covers(scope))
    }
}

pub(super) fn assign<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn switch<K: Ord>(set: &mut BTreeSet<K>, key: K, is_set: bool) {
    if is_set {
        set.insert(key);
    } else {
        set.remove(&key);
    }
}
