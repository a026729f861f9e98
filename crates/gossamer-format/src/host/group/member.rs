//! Which members of a group may supply a name. Pure.

use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::short;
use crate::host::settings::Settings;
use crate::host::store::Repository;
use crate::rules;

/// A repository, as one group includes it.
pub(super) struct Step {
    pub(super) repository: Repository,
    pub(super) settings: Arc<Settings>,
    /// The patterns of the inclusion. Without any, it is for all names.
    pub(super) names: Vec<String>,
    /// Those of its settings, as the format spells names.
    pub(super) merged: Vec<String>,
    /// Whether it is or was a group, and so may have records of the sources of names.
    pub(super) keeps_records: bool,
    /// What its former members had reserved.
    pub(super) formerly_reserved: Arc<[Reservation]>,
}

/// A repository with the groups that lead to it.
pub(super) struct Member {
    /// The outermost first.
    groups: Vec<Arc<Step>>,
    own: Arc<Step>,
}

/// A name that a member has or had: the one that is asked for, or one that contains it, as `a/b` does `a/b/c` in Go.
/// There is one for each way to the member.
#[derive(Clone)]
pub(super) struct Publication<'a> {
    pub(super) member: &'a Member,
    pub(super) name: String,
}

impl Step {
    pub(super) fn merges(&self, package: &str) -> bool {
        self.merged.iter().any(|pattern| rules::matches(pattern, package))
    }

    /// The members to whom it assigns a name.
    fn assignees(&self, package: &str) -> impl Iterator<Item = &str> {
        let matching = self
            .settings
            .assigned
            .iter()
            .filter(move |it| !package.is_empty() && rules::is_reserved(&it.names, package));
        matching.map(|assignment| assignment.repository.as_str())
    }

    pub(super) fn reserves(&self, package: &str) -> bool {
        !package.is_empty()
            && !self.settings.reserved.is_empty()
            && rules::is_reserved(&self.settings.reserved, package)
    }
}

/// A pattern of names that a member has reserved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Reservation {
    pub(super) member: String,
    pub(super) pattern: String,
}

impl Member {
    pub(super) fn top(step: Step) -> Self {
        Self { groups: Vec::new(), own: Arc::new(step) }
    }

    pub(super) fn including(&self, step: Step) -> Self {
        Self { groups: self.path().cloned().collect(), own: Arc::new(step) }
    }

    pub(super) fn groups(&self) -> &[Arc<Step>] {
        &self.groups
    }

    pub(super) fn path(&self) -> impl Iterator<Item = &Arc<Step>> {
        self.groups.iter().chain([&self.own])
    }

    pub(super) fn name(&self) -> &str {
        short(&self.repository)
    }

    /// Whether every inclusion on the way is for this name. What belongs to no package may come from any member.
    pub(super) fn admits(&self, package: &str) -> bool {
        package.is_empty()
            || self.path().all(|step| step.names.is_empty() || rules::is_reserved(&step.names, package))
    }

    pub(super) fn is_within(&self, group: &Repository) -> bool {
        self.path().any(|step| step.repository == *group)
    }

    /// Whether it is included only for some names.
    pub(super) fn is_limited(&self) -> bool {
        self.path().any(|step| !step.names.is_empty())
    }

    /// Whether a repository that has both in or below it merges the name.
    pub(super) fn merges_with(&self, other: &Self, package: &str) -> bool {
        self.path().any(|step| step.merges(package) && other.is_within(&step.repository))
    }

    /// Whether another member's upstream may add versions to a name that this one has published.
    pub(super) fn opens_to(&self, other: &Self, package: &str) -> bool {
        // Without an upstream in or below it, its merge can only mean those of others.
        let is_alone = self.settings.upstream.is_none() && self.settings.includes.is_empty();
        self.merges_with(other, package) || (is_alone && self.merges(package))
    }

    /// Whether its patterns keep a name from the upstream of the `other`. Both admit the name.
    ///
    /// Patterns count from the group at which the ways to the two part. If `other` is the name's recorded source, only
    /// those of that group itself count, or the team of a nested group could take any name.
    fn claims_from(&self, other: &Self, package: &str, is_recorded: bool) -> bool {
        let shared =
            self.path().zip(other.path()).take_while(|(own, its)| own.repository == its.repository).count();
        let depth = if is_recorded { 1 } else { usize::MAX };
        let has_patterns = self.path().skip(shared).take(depth).any(|step| !step.names.is_empty());
        let other_has_patterns = other.path().skip(shared).any(|step| !step.names.is_empty());
        has_patterns
            && !other_has_patterns
            && self != other
            && !self.opens_to(other, package)
            && !self.path().take(shared).any(|group| other.is_assigned_by(group, package))
    }

    /// Whether `group` assigns the name to this member, or to a group that leads to it.
    pub(super) fn is_assigned_by(&self, group: &Step, package: &str) -> bool {
        group.assignees(package).any(|name| {
            let mut below = self.path().skip_while(|step| step.repository != group.repository).skip(1);
            self.name() == name || below.any(|step| short(&step.repository) == name)
        })
    }
}

impl Deref for Member {
    type Target = Step;

    fn deref(&self) -> &Step {
        &self.own
    }
}

/// A repository is the same member by whichever way it is included.
impl PartialEq for Member {
    fn eq(&self, other: &Self) -> bool {
        self.repository == other.repository
    }
}

/// The members that supply and hide a name, each once.
pub(super) fn concerned<'a>(members: &'a [Member], package: &str) -> Vec<&'a Member> {
    let mut concerned = Vec::new();
    for member in members.iter().filter(|member| member.admits(package)) {
        if !concerned.contains(&member) {
            concerned.push(member);
        }
    }
    concerned
}

/// Whether the patterns of another member keep a name from this one's upstream, by whichever way it is included.
pub(super) fn is_claimed_from(members: &[Member], member: &Member, package: &str, is_recorded: bool) -> bool {
    let admitting = || members.iter().filter(|way| way.admits(package));
    let mut ways = admitting().filter(|way| *way == member);
    !package.is_empty()
        && members.iter().any(Member::is_limited)
        && ways.all(|way| admitting().any(|other| other.claims_from(way, package, is_recorded)))
}

/// The members whose upstreams may hear of a name. `recorded` is the one that has supplied it.
pub(super) fn upstreams<'a>(
    members: &'a [Member],
    package: &str,
    publications: &[Publication<'_>],
    recorded: Option<&Member>,
) -> Vec<&'a Member> {
    let mut concerned = concerned(members, package);
    if concerned.iter().any(|member| member.reserves(package)) {
        return Vec::new();
    }
    // A name that a group assigns to one of its upstreams does not go to the others.
    let all = concerned.clone();
    concerned.retain(|other| {
        other.path().all(|group| {
            let is_named = |member: &Member| {
                member.settings.upstream.is_some()
                    && group.assignees(package).any(|name| name == member.name())
            };
            is_named(other) || !all.iter().any(|member| is_named(member))
        })
    });
    concerned.retain(|other| {
        let is_open = |Publication { member, name }: &Publication<'_>| {
            member.opens_to(other, package) || member.opens_to(other, name)
        };
        other.settings.upstream.is_some()
            && publications.iter().all(is_open)
            && !is_claimed_from(members, other, package, recorded == Some(*other))
    });
    concerned
}

/// Those of several publishers to whom a group assigns the name. Only a group that lies on every way to the `first`
/// publisher can take it from that, and the outermost one decides.
pub(super) fn assigned<'a>(
    members: &[Member],
    first: &Member,
    publishers: &[&'a Member],
    package: &str,
) -> Option<Vec<&'a Member>> {
    let ways = members.iter().filter(|member| *member == first && member.admits(package));
    let mut groups = first.path().filter(|group| ways.clone().all(|way| way.is_within(&group.repository)));
    groups.find_map(|group| {
        let chosen: Vec<_> =
            publishers.iter().copied().filter(|member| member.is_assigned_by(group, package)).collect();
        (!chosen.is_empty()).then_some(chosen)
    })
}

impl Reservation {
    /// Its parts among the names for which the member is included.
    pub(super) fn within(&self, member: &Member) -> Vec<Self> {
        let included = member.path().flat_map(|step| &step.names);
        let patterns = included.filter(|pattern| self.covers(pattern)).chain([&self.pattern]);
        let patterns = patterns.filter(|pattern| member.admits(pattern));
        patterns.map(|pattern| Self { member: self.member.clone(), pattern: pattern.clone() }).collect()
    }

    pub(super) fn covers(&self, name: &str) -> bool {
        rules::is_reserved(std::slice::from_ref(&self.pattern), name)
    }

    /// The member's own settings then say what it reserves.
    pub(super) fn has_returned(&self, members: &[Member], group: &Member, name: &str) -> bool {
        members
            .iter()
            .any(|it| it.name() == self.member && it.is_within(&group.repository) && it.admits(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each bit of `choices` turns one setting on.
    fn step(name: &str, choices: u32) -> Step {
        let list = |bit: u32, pattern: &str| Vec::from_iter((choices & bit != 0).then(|| pattern.to_owned()));
        let settings = Settings {
            upstream: list(1, "https://example.org/").pop(),
            reserved: list(2, "p"),
            ..Settings::default()
        };
        let repository = Repository::of_plugin("npm", &format!("artifacts/npm/{name}")).unwrap();
        Step {
            repository,
            settings: Arc::new(settings),
            names: list(4, "other"),
            merged: list(8, "p"),
            keeps_records: false,
            formerly_reserved: Arc::default(),
        }
    }

    #[test]
    fn in_every_group_of_three_an_upstream_hears_of_a_name_only_if_no_member_keeps_it() {
        const PUBLISHES: u32 = 16;
        for all in 0..1 << 15 {
            let choices = [all & 31, all >> 5 & 31, all >> 10];
            let top = Member::top(step("all", 0));
            let members: Vec<_> = ["a", "b", "c"]
                .iter()
                .zip(choices)
                .map(|(name, bits)| top.including(step(name, bits)))
                .collect();
            let within = || members.iter().zip(choices).filter(|(_, bits)| bits & 4 == 0);
            let publishers = || within().filter(|(_, bits)| bits & PUBLISHES != 0);
            let publications: Vec<_> =
                publishers().map(|(member, _)| Publication { member, name: "p".into() }).collect();
            let expected = within().filter(|(member, bits)| {
                let is_let_in = publishers()
                    .all(|(publisher, its)| its & 8 != 0 && (its & 1 == 0 || publisher == *member));
                bits & 1 != 0 && is_let_in && within().all(|(_, bits)| bits & 2 == 0)
            });
            assert!(
                expected.map(|(member, _)| member).eq(upstreams(&members, "p", &publications, None)),
                "{choices:?}"
            );
        }
    }
}
