//! Leads from a group to its members, and from a member to its groups, within the caller's rights.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use gossamer_oci::RepositoryName;
use gossamer_policy::parts::Part;
use gossamer_server_access::access::{Action, Missing, Principal};
use gossamer_server_api::{Fields, api};
use gossamer_server_gateway::gateway::Gateway;
use gossamer_server_gateway::groups::Grouping;
use gossamer_server_gateway::responses::problem::Problem;
use gossamer_settings::images::Layout;
use gossamer_wildcard::is_reserved;

use super::parts::Reader;
use super::place::repository_of;

/// As many as a group can have, with those of nested ones.
const MEMBERS_MAX: usize = 128;

/// A repository whose packages a group serves.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) repository: RepositoryName,
    ways: Vec<Way>,
}

/// How a group includes a member, perhaps through other groups.
#[derive(Clone, Default)]
struct Way {
    groups: Vec<RepositoryName>,
    /// The patterns of each inclusion that has any.
    limits: Vec<Vec<String>>,
}

/// A group that serves a repository.
struct Serving {
    group: String,
    name_in_group: Option<String>,
    members: usize,
}

impl Member {
    pub(super) fn supplies(&self, package: &str) -> bool {
        self.ways.iter().any(|way| way.limits.iter().all(|patterns| is_reserved(patterns, package)))
    }
}

/// The repository itself, and then in their order the members that the caller may pull, also those of nested groups.
/// Each comes once.
pub(super) async fn members(reader: &mut Reader<'_>, group: &RepositoryName) -> Result<Vec<Member>, Problem> {
    let gateway = reader.gateway;
    let mut found: Vec<Member> = Vec::new();
    let mut unread = vec![(group.clone(), Way::default())];
    let mut visited = 0;
    while let Some((repository, way)) = unread.pop() {
        if visited == MEMBERS_MAX || !reader.may_go_on() {
            reader.is_partial = true;
            break;
        }
        visited += 1;
        let is_circle = way.groups.contains(&repository);
        if is_circle || !gateway.access.may_on_whole(reader.principal, Action::Pull, &repository).await {
            continue;
        }
        if let Some(part) = any_part(gateway, repository.as_str()) {
            let inclusions = Grouping::of(&*gateway.registry.records(), &part.repository).inclusions();
            for (included, patterns) in inclusions.into_iter().rev() {
                let mut further = way.clone();
                further.groups.push(repository.clone());
                further.limits.extend(Some(patterns).filter(|patterns| !patterns.is_empty()));
                unread.push((included, further));
            }
        }
        match found.iter_mut().find(|member| member.repository == repository) {
            Some(member) => member.ways.push(way),
            None => found.push(Member { repository, ways: vec![way] }),
        }
    }
    Ok(found)
}

pub async fn serving(
    gateway: &Gateway,
    principal: &Principal,
    layout: Option<&Layout>,
    (repository, package): (&RepositoryName, Option<&str>),
) -> Result<api::ContentGroups, Problem> {
    if !gateway.access.may_on_whole(principal, Action::Pull, repository).await {
        return Err(Problem::missing(&Missing::new(principal, Action::Pull, Some(repository))));
    }
    let mut reader = Reader::begin(gateway, principal).await?;
    let mut found = match (repository.plugin(), layout) {
        (Some(plugin), _) => of_packages(&mut reader, plugin.as_str(), repository, package).await?,
        (None, Some(layout)) => of_images(&reader, layout, repository).await,
        (None, None) => Vec::new(),
    };
    let teams = gateway.registry.team_shares();
    found.sort_by_cached_key(|Serving { group, members, .. }| {
        let role =
            teams.owner(group).and_then(|share| gateway.access.role_of(principal, share.team.as_str()));
        (role.is_none(), Reverse(*members))
    });
    let describe = |Serving { group, name_in_group, .. }| {
        Fields::<api::ContentGroup> { repository: group, name_in_group }.build()
    };
    let groups = found.into_iter().map(describe).collect();
    Ok(Fields::<api::ContentGroups> { groups, is_partial: reader.is_partial }.build())
}

async fn of_packages(
    reader: &mut Reader<'_>,
    plugin: &str,
    repository: &RepositoryName,
    package: Option<&str>,
) -> Result<Vec<Serving>, Problem> {
    let gateway = reader.gateway;
    let mut with_settings = BTreeSet::new();
    for row in reader.candidates(&format!("artifacts/{plugin}/")).await? {
        let Some(part) = any_part(gateway, repository_of(gateway, &row.name)) else { continue };
        if part.repository != *repository && part.settings().is_some_and(|(stored, _)| stored == row.name) {
            with_settings.insert(part.repository);
        }
    }
    let mut found = Vec::new();
    for group in with_settings {
        let members = members(reader, &group).await?;
        let supplies = |member: &Member| package.is_none_or(|package| member.supplies(package));
        if members.iter().any(|member| member.repository == *repository && supplies(member)) {
            found.push(Serving { group: group.to_string(), name_in_group: None, members: members.len() });
        }
    }
    Ok(found)
}

async fn of_images(reader: &Reader<'_>, layout: &Layout, repository: &RepositoryName) -> Vec<Serving> {
    let mut found = Vec::new();
    for candidates in layout.in_groups(repository) {
        let Ok(name) = format!("{}/{}", candidates.group, candidates.name).parse() else { continue };
        if reader.gateway.access.may(reader.principal, Action::Pull, &name).await {
            let members = layout.stored_below(&candidates.group).len();
            found.push(Serving { group: candidates.group, name_in_group: Some(name.to_string()), members });
        }
    }
    found
}

/// None for a kind of repository that has no groups.
fn any_part(gateway: &Gateway, repository: &str) -> Option<Part> {
    gateway.directory.snapshot().part(&format!("{repository}/files").parse().ok()?).filter(Part::is_immutable)
}
