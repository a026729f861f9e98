//! What the records of groups say about the source of a name. Pure.
//!
//! A name has one source. While that is a member, the name stays with it. Once it is none, nobody supplies the name until
//! a group assigns it.

use serde::{Deserialize, Serialize};

use super::member::{self, Member, Publication};
use super::reservations;
use crate::host::store::hashed;

/// Stands for a source in a record. It consists of hashes, because all readers of the group can pull the record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Mark {
    Publisher(String),
    Upstream {
        member: String,
        url: String,
        /// In a format that merges upstreams, the other members that had the package at its first use.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        further: Vec<String>,
    },
}

/// What one group has recorded.
pub(super) struct Record<'a> {
    pub(super) group: &'a Member,
    /// The name that is asked for, or one that contains it.
    pub(super) name: String,
    pub(super) mark: Mark,
}

pub(super) enum Recorded<'a> {
    /// No record counts, so the members' order and what they have decide.
    Nothing,
    Publisher(&'a Member),
    Upstream(RecordedUpstream<'a>),
    /// The source no longer counts for the name. Only the members to whom the name is assigned may take its place.
    Gone {
        assignees: Vec<&'a Member>,
    },
}

#[derive(Clone, Copy)]
pub(super) struct RecordedUpstream<'a> {
    pub(super) member: &'a Member,
    /// The record holds only among the members of this group, which may belong to another team.
    pub(super) group: &'a Member,
    /// Whether the member or its URL is another since, so that its cache does not tell what was served.
    pub(super) has_moved: bool,
}

impl Mark {
    pub(super) fn of_publisher(member: &Member, name: &str) -> Self {
        Self::Publisher(hash_of(member, name))
    }

    /// None if the member has no upstream.
    pub(super) fn of_upstream(member: &Member, name: &str) -> Option<Self> {
        let upstream = member.settings.upstream.as_ref()?;
        let url = member.settings.cache_of.as_ref().unwrap_or(upstream);
        let url = hashed(&format!("{url} {name}"));
        Some(Self::Upstream { member: hash_of(member, name), url, further: Vec::new() })
    }

    pub(super) fn with_further(mut self, sources: &[&Member], name: &str) -> Self {
        if let Self::Upstream { further, .. } = &mut self {
            *further = sources.iter().map(|source| hash_of(source, name)).collect();
        }
        self
    }

    pub(super) fn has_further(&self, source: &Member, name: &str) -> bool {
        matches!(self, Self::Upstream { further, .. } if further.contains(&hash_of(source, name)))
    }

    /// Whether the first source is this member, with the URL that it has now.
    pub(super) fn is_of_upstream(&self, member: &Member, name: &str) -> bool {
        Self::of_upstream(member, name) == Some(self.clone().with_further(&[], name))
    }

    /// The member that it stands for. Another cache of the same upstream is the same source.
    pub(super) fn find<'a>(&self, members: &'a [Member], name: &str) -> Option<&'a Member> {
        let concerned = member::concerned(members, name);
        let Self::Upstream { member: recorded_member, url: recorded_url, .. } = self else {
            return concerned.into_iter().find(|member| Self::of_publisher(member, name) == *self);
        };
        let mut with_same_url = None;
        for candidate in concerned {
            let Some(Self::Upstream { member, url, .. }) = Self::of_upstream(candidate, name) else {
                continue;
            };
            if member == *recorded_member {
                return Some(candidate);
            }
            if url == *recorded_url {
                with_same_url = with_same_url.or(Some(candidate));
            }
        }
        with_same_url
    }
}

impl<'a> Recorded<'a> {
    /// The records of the package come before those of the names that contain it, and a group's before its members'.
    pub(super) fn decide(
        members: &'a [Member],
        package: &str,
        publications: &[Publication<'a>],
        records: &[Record<'a>],
    ) -> Self {
        let mut decided = Self::Nothing;
        let mut settled: Vec<&Member> = Vec::new();
        for Record { group, name, mark } in records {
            let is_publisher = matches!(mark, Mark::Publisher(_));
            if settled.iter().any(|outer| group.is_within(&outer.repository)) {
                continue;
            }
            // Only a published name owns the names below it.
            if name != package && !is_publisher {
                continue;
            }
            let Some(member) = mark.find(members, name) else {
                // A group that merges a name has accepted all its upstreams as sources.
                if group.path().any(|step| step.merges(package)) {
                    continue;
                }
                return Self::Gone { assignees: assignees(members, group, package) };
            };
            // A member that has forgotten the name has given it up.
            if is_publisher && !publications.iter().any(|it| it.member == member) {
                continue;
            }
            settled.push(group);
            if !matches!(decided, Self::Nothing) || name != package {
                continue;
            }
            if !is_publisher {
                let has_moved = !mark.is_of_upstream(member, name);
                decided = Self::Upstream(RecordedUpstream { member, group, has_moved });
            } else if publications.iter().all(|it| it.member.is_within(&group.repository)) {
                decided = Self::Publisher(member);
            }
        }
        let is_unpublished = publications.is_empty() && !package.is_empty();
        match reservations::former_holder(members, package) {
            Some(group) if is_unpublished => Self::Gone { assignees: assignees(members, group, package) },
            Some(_) | None => decided,
        }
    }

    pub(super) fn upstream(&self) -> Option<&'a Member> {
        if let Self::Upstream(recorded) = self { Some(recorded.member) } else { None }
    }

    /// False for a member that would take the place of a source that is gone, without anybody having said so.
    pub(super) fn allows(&self, member: &Member) -> bool {
        if let Self::Gone { assignees } = self { assignees.contains(&member) } else { true }
    }
}

fn hash_of(member: &Member, name: &str) -> String {
    hashed(&format!("{} {name}", member.name()))
}

/// The members to whom the group, or one that includes it, assigns the name.
fn assignees<'a>(members: &'a [Member], group: &Member, package: &str) -> Vec<&'a Member> {
    let is_assigned = |member: &&Member| {
        member.admits(package) && group.path().any(|step| member.is_assigned_by(step, package))
    };
    members.iter().filter(is_assigned).collect()
}
